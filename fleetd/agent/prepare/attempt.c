/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/prepare/attempt.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/agent/prepare/steps.h"
#include "protocol/decode.h"

static bool applies(const struct prepare_step *step, const struct preparation *p)
{
    return p->assignment->text.len > 0 && step->applies(p);
}

bool preparation_is_needed(const Fleet__ShareUnit *wanted, const struct unit_file *file)
{
    _cleanup_(requirements_freep) struct requirements *requirements = NULL;
    const struct prepare_step *step;
    struct preparation p = {.name = wanted->name, .assignment = (Fleet__ShareUnit *)wanted, .file = file};

    if (file == NULL)
        return false;
    requirements = requirements_new(file, wanted->name);
    p.requirements = requirements;
    for (size_t i = 0; (step = prepare_step_at(i)) != NULL; i++)
        if (applies(step, &p))
            return true;
    return false;
}

/* ---- attempts ---- */

static void release_steps(struct preparation *p)
{
    const struct prepare_step *step;

    for (size_t i = 0; (step = prepare_step_at(i)) != NULL; i++) {
        void *state = TAKE_PTR(p->states[i]);

        if (state != NULL && step->release != NULL)
            step->release(p, state);
    }
}

/* The steps keep their states, so work that is under way goes on. They name their tokens again. */
static void rewind_steps(struct preparation *p)
{
    if (p->result != PREPARE_WAITING || p->deadline_ms == 0)
        p->deadline_ms = uv_now(p->agent->loop) + prepare_timeout_ms(&p->requirements->prepare);
    p->result = PREPARE_WAITING;
    p->step = 0;
    p->dropins.is_answered = false;
    p->agent->prepare.collect_due = p->agent->prepare.collect_due || p->tokens.count > 0;
    for (size_t i = 0; i < p->tokens.count; i++)
        if (!strlist_has(&p->earlier_tokens, p->tokens.items[i]))
            strlist_add(&p->earlier_tokens, p->tokens.items[i]);
    strlist_done(&p->tokens);
    written_unit_done(&p->written);
    free(TAKE_PTR(p->text));
    prepare_wake(p);
}

static void end_with_failure(struct preparation *p)
{
    const bool is_first = p->retry_ms == 0;

    release_steps(p);
    if (prepare_is_attempt_of_job(p)) {
        p->deadline_ms = UINT64_MAX;
        agent_log(p->name, LOG_WARNING, "%s", p->failure);
        return;
    }
    p->retry_ms = is_first ? PREPARE_RETRY_MIN_MS : 2 * p->retry_ms;
    if (p->retry_ms > PREPARE_RETRY_MAX_MS)
        p->retry_ms = PREPARE_RETRY_MAX_MS;
    p->deadline_ms = uv_now(p->agent->loop) + p->retry_ms;
    agent_log(p->name, is_first ? LOG_WARNING : LOG_INFO, "%s; retrying in %" PRIu64 " s", p->failure,
              p->retry_ms / 1000);
}

static enum prepare_result run_steps(struct preparation *p)
{
    const struct prepare_step *step;
    struct err err = {0};
    int r;

    for (; (step = prepare_step_at(p->step)) != NULL; p->step++) {
        enum prepare_result result = PREPARE_DONE;

        if (!applies(step, p))
            continue;
        p->step_name = step->name;
        if (step->prepare != NULL)
            result = step->prepare(p, &p->states[p->step]);
        if (result != PREPARE_DONE)
            return result;
        if (step->write != NULL)
            step->write(p, p->states[p->step], &p->written);
    }
    r = p->assignment->text.len > 0 ? prepare_render(p, &p->text, &err) : 0;
    return r < 0 ? prepare_fail(p, "%s", err_text(&err, r)) : PREPARE_DONE;
}

static void attempt(struct preparation *p)
{
    const uint64_t now_ms = uv_now(p->agent->loop),
                   timeout_ms = prepare_timeout_ms(&p->requirements->prepare);

    if (p->unlimited)
        p->deadline_ms = now_ms + timeout_ms;
    p->woken = p->unlimited = false;
    p->wake_ms = 0;
    p->result = run_steps(p);
    if (p->result == PREPARE_WAITING && !p->unlimited && now_ms >= p->deadline_ms) {
        _cleanup_(freep) char *time = duration_format(timeout_ms);

        p->result = prepare_fail(p, "timed out after %s (PrepareTimeoutSec=): %s", time, p->progress);
    }
    if (p->result == PREPARE_WAITING)
        return;
    if (p->result == PREPARE_FAILED) {
        end_with_failure(p);
    } else {
        if (p->progress != NULL || p->failure != NULL)
            agent_log(p->name, LOG_INFO, "its revision is prepared");
        free(TAKE_PTR(p->failure));
    }
    free(TAKE_PTR(p->progress));
    prepare_mark_unreported(p);
}

static uint64_t due_ms(const struct preparation *p)
{
    const uint64_t deadline_ms = p->unlimited ? UINT64_MAX : p->deadline_ms;

    if (p->result != PREPARE_WAITING)
        return p->result == PREPARE_FAILED ? p->deadline_ms : UINT64_MAX;
    return p->wake_ms != 0 && p->wake_ms < deadline_ms ? p->wake_ms : deadline_ms;
}

uint64_t preparation_advance(struct preparation *p)
{
    const bool is_due = uv_now(p->agent->loop) >= due_ms(p);

    if (p->result == PREPARE_FAILED && is_due)
        rewind_steps(p);
    if (p->result == PREPARE_WAITING && (p->woken || is_due))
        attempt(p);
    return due_ms(p);
}

/* ---- begin and end ---- */

/* Without a text, the unit's present file tells which units it is tied to. */
static struct revision *find_revision(struct agent *agent, const Fleet__ShareUnit *wanted)
{
    const struct local_unit *unit = agent_find(agent, wanted->name);

    if (wanted->text.len == 0 && unit != NULL && unit->written != NULL &&
        streq(unit->written->hash, wanted->hash))
        return revision_get(&agent->revisions, wanted->hash, unit->written->text, unit->written->size);
    return assignment_revision(agent, wanted);
}

struct preparation *preparation_new(struct agent *agent, const Fleet__ShareUnit *wanted)
{
    _cleanup_(revision_releasep) struct revision *stored = find_revision(agent, wanted);
    const struct unit_file *file = revision_file(stored);
    struct preparation *p;

    if (file == NULL)
        return NULL;
    p = NEW0(struct preparation);
    p->agent = agent;
    p->stored = TAKE_PTR(stored);
    revision_pin(p->stored);
    p->name = xstrdup(wanted->name);
    p->assignment = decode_copy(wanted);
    p->file = file;
    p->requirements = requirements_new(file, wanted->name);
    fleet__image_digest__init(&p->resolved);
    p->resolved.hash = p->assignment->hash;
    p->resolved.digest = p->digest;
    DL_APPEND(agent->prepare.all, p);
    rewind_steps(p);
    return p;
}

void preparation_renew(struct preparation *p, const Fleet__ShareUnit *wanted, bool is_new)
{
    Fleet__ShareUnit merged = *wanted, *old = p->assignment;

    if (merged.text.len == 0)
        merged.text = old->text;
    p->assignment = decode_copy(&merged);
    p->resolved.hash = p->assignment->hash;
    decode_free(old);
    if (is_new) {
        free(TAKE_PTR(p->failure));
        p->retry_ms = 0;
    }
    rewind_steps(p);
    prepare_mark_unreported(p);
}

bool preparation_redo_outdated(struct preparation *p)
{
    const struct prepare_step *step;

    for (size_t i = 0; (step = prepare_step_at(i)) != NULL; i++)
        if (p->states[i] != NULL && step->is_outdated != NULL && step->is_outdated(p, p->states[i])) {
            rewind_steps(p);
            return true;
        }
    return false;
}

void preparation_free(struct preparation *p)
{
    struct agent *agent = p->agent;

    release_steps(p);
    DL_DELETE(agent->prepare.all, p);
    agent->prepare.changed = true;
    agent->prepare.collect_due =
        agent->prepare.collect_due || p->tokens.count > 0 || p->earlier_tokens.count > 0;
    agent_wake(agent);
    requirements_free(p->requirements);
    revision_unpin(p->stored);
    revision_release(p->stored);
    decode_free(p->assignment);
    written_unit_done(&p->written);
    strlist_done(&p->tokens);
    strlist_done(&p->earlier_tokens);
    strlist_done(&p->dropins.paths);
    free(p->name);
    free(p->progress);
    free(p->failure);
    free(p->text);
    free(p->tie);
    free(p);
}
