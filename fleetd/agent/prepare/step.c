/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/prepare/step.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"

void prepare_mark_unreported(struct preparation *p)
{
    p->unreported = true;
    agent_wake_prepare(p->agent);
    if (p->unit != NULL && (!p->is_carried_out || !revision_has_hash(p->unit->written, p->assignment->hash)))
        agent_unit_mark_unreported(p->agent, p->unit);
}

static void __attribute__((format(printf, 3, 0)))
set_text(struct preparation *p, char **text, const char *format, va_list ap)
{
    char *new = xvasprintf(format, ap);

    if (*text == NULL || !streq(*text, new))
        prepare_mark_unreported(p);
    free(*text);
    *text = new;
}

enum prepare_result prepare_wait(struct preparation *p, const char *format, ...)
{
    va_list ap;

    va_start(ap, format);
    set_text(p, &p->progress, format, ap);
    va_end(ap);
    return PREPARE_WAITING;
}

enum prepare_result prepare_wait_unlimited(struct preparation *p, const char *format, ...)
{
    va_list ap;

    va_start(ap, format);
    set_text(p, &p->progress, format, ap);
    va_end(ap);
    p->unlimited = true;
    return PREPARE_WAITING;
}

enum prepare_result prepare_fail(struct preparation *p, const char *format, ...)
{
    _cleanup_(freep) char *why = NULL;
    va_list ap;

    va_start(ap, format);
    why = xvasprintf(format, ap);
    va_end(ap);
    free(p->failure);
    p->failure = xasprintf("cannot prepare it: %s", why);
    prepare_mark_unreported(p);
    return PREPARE_FAILED;
}

void prepare_wake(void *preparation)
{
    struct preparation *p = preparation;

    p->woken = true;
    agent_wake_prepare(p->agent);
}

void prepare_wake_in(struct preparation *p, uint64_t ms)
{
    p->wake_ms = uv_now(p->agent->loop) + ms;
}

void prepare_use(struct preparation *p, const char *token)
{
    _cleanup_(freep) char *word = xasprintf("%s:%s", p->step_name, token);

    if (!strlist_has(&p->tokens, word))
        strlist_add(&p->tokens, word);
}

void prepare_set_digest(struct preparation *p, const char *digest)
{
    if (streq(p->digest, digest))
        return;
    snprintf(p->digest, sizeof p->digest, "%s", digest);
    if (digest[0] != '\0' && p->unit != NULL) /* Also if the assignment does not wait. */
        agent_unit_mark_unreported(p->agent, p->unit);
    if (digest[0] != '\0')
        prepare_mark_unreported(p);
}

int prepare_render(const struct preparation *p, char **ret, struct err *err)
{
    return written_unit_render(&p->written, (const char *)p->assignment->text.data, p->assignment->text.len,
                               &p->tokens, ret, err);
}

bool prepare_is_attempt_of_job(const struct preparation *p)
{
    return p->unit != NULL && p->assignment->job && assignment_launches(p->assignment);
}

/* The report keeps the hash and the states of the previous revision. */
void prepare_fill_report(const struct local_unit *unit, Fleet__UnitReport *report)
{
    struct preparation *p = unit->pending;
    char *failure;

    if (p == NULL)
        return;
    if (report->gone) /* The unit's file is a placeholder. */
        report->hash = "";
    report->gone = false;
    report->resolved = p->digest[0] != '\0' ? &p->resolved : NULL;
    if (p->is_carried_out && report->hash[0] != '\0')
        return;
    /* It is to be stopped, and has never run. If the next attempt fails, too, it cannot be loaded. */
    if (p->is_carried_out && p->failure == NULL) {
        report->generation = p->assignment->generation;
        report->result = "done";
        return;
    }
    failure = p->failure != NULL ? p->failure : p->tie_failed ? p->tie : NULL;
    if (failure != NULL) {
        report->generation = p->assignment->generation;
        report->result = prepare_is_attempt_of_job(p) ? "failed" : "error";
        report->error = failure;
        return;
    }
    if (report->generation >= p->assignment->generation) /* Only its stop was carried out. */
        report->generation = p->assignment->generation - 1;
    report->preparing = p->progress != NULL ? p->progress : p->tie != NULL ? p->tie : "";
    /* If neither a deadline nor a timer ends the wait, the leader must not take it for progress. */
    if (p->unlimited && p->wake_ms == 0 && p->progress != NULL)
        report->error = p->progress;
}
