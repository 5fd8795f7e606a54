/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/systemd/failure_reason.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include <systemd/sd-id128.h>
#include <systemd/sd-journal.h>
#include <systemd/sd-messages.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "base/str.h"
#include "fleetd/agent/containers/last_words.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/health/status.h"
#include "fleetd/agent/systemd/journal_fields.h"

/* journald has read systemd's messages after this time at the latest. */
#define WAIT_US UINT64_C(300000)

#define REASON_MAX 512 /* In bytes. */

struct question {
    char *unit, *error; /* The error whose reason is searched. */
    uint64_t since_us;  /* CLOCK_MONOTONIC: older messages have other causes. */
    bool is_container;
    uint64_t start_us; /* When the agent has started the unit; 0: unknown. */
    char *reason;      /* The answer; NULL: none was found. */

    /* A question about the OOM killer has these instead of an error. */
    char *oom_cause;       /* The reason, if the journal confirms it. */
    uint64_t run, exit_id; /* Of the unit, when the question was asked. */
};

struct failure_reason {
    uv_work_t work;
    struct agent *agent;
    struct question *questions;
    size_t count, capacity;
};

static void why_free(struct failure_reason *why)
{
    if (why == NULL)
        return;
    for (size_t i = 0; i < why->count; i++) {
        free(why->questions[i].unit);
        free(why->questions[i].error);
        free(why->questions[i].reason);
        free(why->questions[i].oom_cause);
    }
    free(why->questions);
    free(why);
}

/* ---- in the thread ---- */

static bool has_field(sd_journal *journal, const char *field)
{
    const void *data;
    size_t size;

    return sd_journal_get_data(journal, field, &data, &size) >= 0;
}

enum rank { /* How well a message explains a failure, best first. */
            RANK_ERROR,
            RANK_EXIT, /* The exit status of the unit's process. */
            RANK_WARNING,
            RANK_IGNORED, /* A harmless problem in the unit's file. */
            RANK_NONE,
};

static enum rank rank_entry(sd_journal *journal)
{
    _cleanup_(freep) char *priority = journal_field_text(journal, "PRIORITY", REASON_MAX),
                          *message = journal_field_text(journal, "MESSAGE", REASON_MAX),
                          *pid = journal_field_text(journal, "_PID", REASON_MAX);

    if (priority == NULL || has_field(journal, "JOB_RESULT")) /* "Failed to start ..." says nothing new. */
        return RANK_NONE;
    if (message == NULL || (pid != NULL && atoi(pid) == getpid())) /* fleetd's own message. */
        return RANK_NONE;
    if (strstr(message, "ignoring") != NULL && priority[0] <= '4')
        return RANK_IGNORED;
    if (priority[0] <= '3')
        return RANK_ERROR;
    if (has_field(journal, "EXIT_STATUS"))
        return RANK_EXIT;
    return priority[0] == '4' ? RANK_WARNING : RANK_NONE;
}

/* Reads the new entries up to the end or an error, and keeps the first message of the best rank. */
static void read_entries(sd_journal *journal, struct question *q, enum rank *best)
{
    while (*best > RANK_ERROR && sd_journal_next(journal) > 0) {
        enum rank rank = journal_entry_is_since(journal, q->since_us) ? rank_entry(journal) : RANK_NONE;

        if (rank >= *best)
            continue;
        free(q->reason);
        q->reason = journal_field_text(journal, "MESSAGE", REASON_MAX);
        *best = rank;
    }
}

/* The messages of systemd about the unit, and those of the unit's health checker. With SyslogIdentifier=,
 * which each container has, only the name of its process identifies the checker. */
static bool match_unit(sd_journal *journal, const char *unit)
{
    _cleanup_(freep) char *about = xasprintf("UNIT=%s", unit), *by = xasprintf("_SYSTEMD_UNIT=%s", unit);

    sd_journal_flush_matches(journal);
    return sd_journal_add_match(journal, about, 0) >= 0 && sd_journal_add_match(journal, "_UID=0", 0) >= 0 &&
           sd_journal_add_disjunction(journal) >= 0 && sd_journal_add_match(journal, by, 0) >= 0 &&
           sd_journal_add_match(journal, "SYSLOG_IDENTIFIER=" HEALTH_PROCESS, 0) >= 0 &&
           sd_journal_add_disjunction(journal) >= 0 && sd_journal_add_match(journal, by, 0) >= 0 &&
           sd_journal_add_match(journal, "_COMM=" HEALTH_PROCESS, 0) >= 0;
}

static void answer(sd_journal *journal, struct question *q, uint64_t deadline_us)
{
    enum rank best = RANK_NONE;
    sd_id128_t boot;
    uint64_t now_us;

    if (!match_unit(journal, q->unit) || sd_id128_get_boot(&boot) < 0 ||
        sd_journal_seek_monotonic_usec(journal, boot, q->since_us) < 0)
        return;
    for (;;) {
        read_entries(journal, q, &best);
        now_us = uv_hrtime() / 1000;
        if (best < RANK_IGNORED || now_us >= deadline_us ||
            sd_journal_wait(journal, deadline_us - now_us) < 0)
            return;
    }
}

static void add_last_words(sd_journal *journal, struct question *q)
{
    _cleanup_(freep) char *words = container_last_words(journal, q->unit, q->since_us, q->start_us);
    _cleanup_(freep) char *reason = words != NULL ? TAKE_PTR(q->reason) : NULL;

    if (reason != NULL)
        q->reason = xasprintf("%.*s; %s", (int)(strlen(reason) - str_has_suffix(reason, ".")), reason, words);
    else if (words != NULL)
        q->reason = TAKE_PTR(words);
}

/* Recognizes a service that the OOM killer has ended. With OOMPolicy=stop or kill, systemd's result is
 * "oom-kill". With OOMPolicy=continue, which is the default of containers, the result is that of any other
 * SIGKILL. Then only a message of systemd in the journal tells the two apart. */

static bool field_begins(sd_journal *journal, const char *field, const char *prefix)
{
    _cleanup_(freep) char *value = journal_field_text(journal, field, REASON_MAX);

    return value != NULL && str_has_prefix(value, prefix);
}

/* Only root's entries count: any user can send these fields. */
static bool seek_exit(sd_journal *journal, const char *unit, uint64_t since_us)
{
    _cleanup_(freep) char *about = xasprintf("UNIT=%s", unit);
    const char *const matches[] = {about, "_UID=0", "MESSAGE_ID=" SD_MESSAGE_UNIT_OUT_OF_MEMORY_STR,
                                   "MESSAGE_ID=" SD_MESSAGE_UNIT_PROCESS_EXIT_STR};
    sd_id128_t boot;

    sd_journal_flush_matches(journal);
    for (size_t i = 0; i < ARRAY_SIZE(matches); i++)
        if (sd_journal_add_match(journal, matches[i], 0) < 0)
            return false;
    return sd_id128_get_boot(&boot) >= 0 && sd_journal_seek_monotonic_usec(journal, boot, since_us) >= 0;
}

/* Whether systemd has logged an OOM kill in this run of the unit since 'since_us'. 'run' has the first bytes
 * of the InvocationID; 0: any run. Blocks until the journal has the exit of the main process, or until
 * 'deadline_us'. Times are CLOCK_MONOTONIC. Changes the journal's matches.
 * systemd checks for an OOM kill before it logs the exit of a process. */
static bool oom_is_logged(sd_journal *journal, const char *unit, uint64_t run, uint64_t since_us,
                          uint64_t deadline_us)
{
    char invocation[2 * sizeof run + 1] = "";
    bool has_exited = false;
    uint64_t now_us;

    if (run != 0)
        id_to_hex((const uint8_t *)&run, sizeof run, invocation);
    if (!seek_exit(journal, unit, since_us))
        return false;
    do {
        while (sd_journal_next(journal) > 0) {
            if (!journal_entry_is_since(journal, since_us) ||
                !field_begins(journal, "INVOCATION_ID", invocation))
                continue;
            if (field_begins(journal, "MESSAGE_ID", SD_MESSAGE_UNIT_OUT_OF_MEMORY_STR))
                return true;
            has_exited = true;
        }
        now_us = uv_hrtime() / 1000;
    } while (!has_exited && now_us < deadline_us && sd_journal_wait(journal, deadline_us - now_us) >= 0);
    return false;
}

static void on_work(uv_work_t *work)
{
    struct failure_reason *why = work->data;
    uint64_t deadline_us = uv_hrtime() / 1000 + WAIT_US;
    sd_journal *journal;

    if (sd_journal_open(&journal, SD_JOURNAL_LOCAL_ONLY | SD_JOURNAL_SYSTEM) < 0)
        return; /* The errors stay without a reason. */
    for (size_t i = 0; i < why->count; i++) {
        struct question *q = &why->questions[i];

        if (q->oom_cause == NULL)
            answer(journal, q, deadline_us);
        else if (oom_is_logged(journal, q->unit, q->run, q->since_us, deadline_us))
            q->reason = xstrdup(q->oom_cause);
        if (q->is_container)
            add_last_words(journal, q);
    }
    sd_journal_close(journal);
}

/* ---- on the loop ---- */

/* Skips the unit's name in "a.mount: Where= ...": the report has it already. */
static const char *without_name(const char *reason, const char *unit)
{
    size_t size = strlen(unit);

    return strncmp(reason, unit, size) == 0 && str_has_prefix(reason + size, ": ") ? reason + size + 2
                                                                                   : reason;
}

static void explain(struct agent *agent, const struct question *q)
{
    struct local_unit *unit = agent_find(agent, q->unit);
    char *error;

    if (unit == NULL || !unit->error.is_pending || !streq(unit->error.text, q->error))
        return; /* The unit has another error now, or none. */
    unit->error.is_pending = false;
    agent_unit_mark_unreported(agent, unit);
    if (q->reason == NULL)
        return;
    if (strstr(unit->error.text, without_name(q->reason, q->unit)) != NULL)
        return; /* The error quotes systemd's words already. */
    if (unit->error.kind == AGENT_ERROR_UNEXPLAINED)
        error = xstrdup(without_name(q->reason, q->unit));
    else /* The reason continues the error's sentence. */
        error = xasprintf("%.*s: %s", (int)(strlen(unit->error.text) - str_has_suffix(unit->error.text, ".")),
                          unit->error.text, without_name(q->reason, q->unit));
    unit->error.bare = unit->error.text; /* It is the same error, so it keeps its kind. */
    unit->error.text = error;
}

static void explain_exit(struct agent *agent, const struct question *q)
{
    struct local_unit *unit = agent_find(agent, q->unit);

    if (unit == NULL || unit->exit.id != q->exit_id)
        return;
    unit->exit.is_pending = false;
    if (q->reason != NULL)
        agent_unit_set_exit_cause(agent, unit, q->reason);
    agent_wake(agent);
}

static void start(struct agent *agent);

static void on_done(uv_work_t *work, int status)
{
    struct failure_reason *why = work->data;
    struct agent *agent = why->agent;

    agent->why_works = false;
    for (size_t i = 0; i < why->count && !agent->closing; i++)
        if (why->questions[i].oom_cause != NULL)
            explain_exit(agent, &why->questions[i]);
        else
            explain(agent, &why->questions[i]);
    why_free(why);
    if (agent->closing)
        agent_part_closed(agent);
    else if (agent->why != NULL)
        start(agent);
}

static void start(struct agent *agent)
{
    struct failure_reason *why = TAKE_PTR(agent->why);

    why->work.data = why;
    agent->why_works = true;
    if (uv_queue_work(agent->loop, &why->work, on_work, on_done) < 0)
        abort(); /* Fails only without a callback. */
}

/* Takes over the question's texts. */
static void ask(struct agent *agent, const struct question *q)
{
    struct failure_reason *why = agent->why;

    if (why == NULL) {
        why = agent->why = NEW0(struct failure_reason);
        why->agent = agent;
    }
    GROW(why->questions, why->capacity, why->count + 1);
    why->questions[why->count++] = *q;
    if (!agent->why_works)
        start(agent);
}

void failure_reason_ask(struct agent *agent, struct local_unit *unit, uint64_t since_us)
{
    if (unit->error.is_pending || unit->error.bare != NULL || unit->error.text == NULL)
        return;
    unit->error.is_pending = true;
    ask(agent, &(struct question){.unit = xstrdup(unit->name),
                                  .error = xstrdup(unit->error.text),
                                  .since_us = since_us,
                                  .is_container = container_is_unit(unit->written),
                                  .start_us = unit->job.asked_us});
}

void failure_reason_ask_oom(struct agent *agent, struct local_unit *unit, uint64_t since_us,
                            const char *cause)
{
    ask(agent, &(struct question){.unit = xstrdup(unit->name),
                                  .since_us = since_us,
                                  .oom_cause = xstrdup(cause),
                                  .run = unit->state.run,
                                  .exit_id = unit->exit.id});
}

void failure_reason_drop(struct agent *agent)
{
    why_free(TAKE_PTR(agent->why));
}
