/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/relaunch/relaunch.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/agent/local_unit.h"

/* A service is "failed" or "inactive" for a moment before systemd restarts it. */
#define MOMENT_MS 500u

/* ---- facts ---- */

/* Only systemd knows the value of Restart=. This test spares most other units their record and survey. */
static bool has_restart(const struct local_unit *unit)
{
    return !unit->is_job && unit->watch == NULL && str_has_suffix(unit->name, ".service") &&
           revision_contains(unit->written, "\nRestart=");
}

static bool applies(const struct local_unit *unit)
{
    return (unit->desired == AGENT_DESIRED_LAUNCHED || unit->desired == AGENT_DESIRED_UNKNOWN) &&
           unit->record.launched && !unit->lease.has_ended && !agent_unit_is_foreign(unit) &&
           has_restart(unit);
}

static bool has_own_limit(const struct local_unit *unit)
{
    const struct unit_file *file = revision_file(unit->written);

    for (size_t i = 0; file != NULL && i < file->count; i++)
        if (str_has_prefix(file->options[i].name, "StartLimit"))
            return true;
    return false;
}

/* From version 254 on, a service stays "auto-restart-queued" if a requirement ends its start job. */
static bool is_down(const struct local_unit *unit)
{
    if (unit->job.type != AGENT_JOB_NONE || unit->job.is_queued)
        return false;
    return agent_unit_is_down(unit) ||
           (unit->state.sub == SUB_STATE_AUTO_RESTART_QUEUED &&
            (unit->relaunch.trace == TRACE_DEPENDENCY || unit->relaunch.trace == TRACE_UNSEEN));
}

/* Whether the agent has nothing else to do for the unit. Without a leader, only the record tells. */
static bool is_settled(const struct local_unit *unit)
{
    const struct agent_record *record = &unit->record;

    if (unit->desired != AGENT_DESIRED_UNKNOWN)
        return agent_facts(unit).done;
    return !record->restart && record->asked == record->generation &&
           revision_has_hash(unit->written, record->hash);
}

/* ---- steps ---- */

static void set_due(struct agent *agent, struct local_unit *unit, uint64_t ms)
{
    unit->relaunch.due_ms = uv_now(agent->loop) + ms;
    unit->relaunch.due_wall_ms = wall_ms() + ms;
    agent_unit_wake(agent, unit, ms);
}

/* The service is no longer down in the way that was found. */
static void forget_outage(struct agent *agent, struct local_unit *unit)
{
    unit->relaunch.step = AGENT_RELAUNCH_NOTHING;
    unit->relaunch.is_outdated = true;
    unit->relaunch.due_ms = 0;
    free(TAKE_PTR(unit->relaunch.awaited));
    if (unit->record.relaunch.cause == RELAUNCH_NONE)
        return;
    unit->record.relaunch.cause = RELAUNCH_NONE;
    agent_unit_save_record(agent, unit);
    agent_unit_mark_unreported(agent, unit);
}

static void leave_alone(struct agent *agent, struct local_unit *unit)
{
    struct agent_relaunch *record = &unit->record.relaunch;

    forget_outage(agent, unit);
    if (record->up_us == 0)
        return;
    if (record->pause_ms != 0)
        agent_unit_mark_unreported(agent, unit);
    *record = (struct agent_relaunch){.stopped_us = record->stopped_us};
    agent_unit_save_record(agent, unit);
}

static void note_up(struct agent *agent, struct local_unit *unit, uint64_t up_us)
{
    struct agent_relaunch *record = &unit->record.relaunch;

    unit->relaunch.trace = sub_state_is_auto_restart(unit->state.sub) ? TRACE_RESTARTING : TRACE_RAN;
    forget_outage(agent, unit);
    if (up_us <= record->up_us && !record->was_stopped)
        return;
    record->up_us = MAX(up_us, record->up_us);
    record->was_stopped = false;
    agent_unit_save_record(agent, unit);
}

static void begin_pause(struct agent *agent, struct local_unit *unit, const struct relaunch_verdict *verdict)
{
    struct agent_relaunch *record = &unit->record.relaunch;
    const bool is_news = record->pause_ms == 0;
    _cleanup_(freep) char *text = NULL;

    record->cause = verdict->cause;
    record->pause_ms = relaunch_next_pause_ms(record->pause_ms);
    set_due(agent, unit, record->pause_ms);
    unit->relaunch.awaited = xstrdup(verdict->awaited);
    if (verdict->awaited != NULL)
        name_set_add(&agent->awaited, verdict->awaited);
    agent_unit_save_record(agent, unit);
    text = relaunch_text(unit);
    agent_log(unit->name, is_news ? LOG_WARNING : LOG_DEBUG, "%s", text);
}

static void judge(struct agent *agent, struct local_unit *unit, struct relaunch_facts *facts)
{
    const struct agent_relaunch *record = &unit->record.relaunch;
    struct relaunch_verdict verdict;

    facts->has_own_limit = has_own_limit(unit);
    facts->has_failed = unit->state.active == ACTIVE_STATE_FAILED;
    facts->trace = record->was_stopped ? TRACE_STOPPED : unit->relaunch.trace;
    facts->cause = record->cause;
    facts->up_us = record->up_us;
    verdict = relaunch_judge(facts);
    free(TAKE_PTR(unit->relaunch.awaited));
    if (verdict.cause == RELAUNCH_NONE)
        leave_alone(agent, unit);
    else if (record->cause == RELAUNCH_NONE || verdict.awaited != NULL)
        begin_pause(agent, unit, &verdict);
    else
        unit->relaunch.step = AGENT_RELAUNCH_START;
    if (record->pause_ms != 0)
        agent_unit_mark_unreported(agent, unit);
}

/* A service that is found up may have been started at any time. One with a job may be about to be stopped,
 * for a cause that lies in the past. */
static void review_up(struct agent *agent, struct local_unit *unit)
{
    struct unit_relaunch *relaunch = &unit->relaunch;
    struct agent_relaunch *record = &unit->record.relaunch;
    const uint64_t now_ms = uv_now(agent->loop);

    relaunch->step = AGENT_RELAUNCH_NOTHING;
    if ((relaunch->trace == TRACE_UNSEEN || record->up_us == 0) && unit->job.type != AGENT_JOB_STOP &&
        unit->state.active != ACTIVE_STATE_DEACTIVATING)
        note_up(agent, unit, record->up_us == 0 || unit->job.type == AGENT_JOB_NONE ? uv_hrtime() / 1000 : 0);
    if (record->pause_ms == 0 || !active_state_is_active_or_reloading(unit->state.active))
        return;
    if (relaunch->steady_ms == 0)
        relaunch->steady_ms = now_ms + RELAUNCH_STEADY_MS;
    if (now_ms < relaunch->steady_ms) {
        agent_unit_wake(agent, unit, relaunch->steady_ms - now_ms);
        return;
    }
    record->pause_ms = 0;
    agent_unit_save_record(agent, unit);
    agent_unit_mark_unreported(agent, unit);
}

static void review_down(struct agent *agent, struct local_unit *unit, struct relaunch_facts *survey)
{
    struct unit_relaunch *relaunch = &unit->relaunch;
    const struct agent_relaunch *record = &unit->record.relaunch;

    if (record->cause != RELAUNCH_NONE && unit->lease.is_missing) {
        relaunch->step = AGENT_RELAUNCH_NOTHING;
        return; /* The next lease marks the unit. */
    }
    if (survey != NULL && !relaunch->is_outdated) {
        judge(agent, unit, survey);
    } else if (relaunch->due_ms == 0) {
        set_due(agent, unit, record->cause != RELAUNCH_NONE ? record->pause_ms : MOMENT_MS);
        if (record->cause != RELAUNCH_NONE)
            agent_unit_mark_unreported(agent, unit);
    } else if (uv_now(agent->loop) < relaunch->due_ms) {
        agent_unit_wake(agent, unit, relaunch->due_ms - uv_now(agent->loop));
    } else if (relaunch->step == AGENT_RELAUNCH_NOTHING) {
        relaunch->step = AGENT_RELAUNCH_SURVEY;
    }
}

void relaunch_review(struct agent *agent, struct local_unit *unit)
{
    struct relaunch_facts *survey;

    if (unit->work.busy)
        return;
    survey = TAKE_PTR(unit->relaunch.survey);
    if (!applies(unit))
        leave_alone(agent, unit);
    else if (unit->state.known && !is_down(unit))
        review_up(agent, unit);
    else if (unit->state.known && unit->record.relaunch.up_us != 0 && is_settled(unit))
        review_down(agent, unit, survey);
    else if (unit->state.known)
        unit->relaunch.step = AGENT_RELAUNCH_NOTHING;
    relaunch_facts_free(survey);
}

char *relaunch_text(const struct local_unit *unit)
{
    const struct agent_relaunch *record = &unit->record.relaunch;
    const char *why = record->cause == RELAUNCH_START_LIMIT ? "it has hit systemd's start limit"
                                                            : "a unit that it requires was down";
    _cleanup_(freep) char *time = NULL;

    if (record->pause_ms == 0)
        return xstrdup("");
    if (record->cause == RELAUNCH_NONE)
        return xstrdup("it was started again, but has not run steadily yet");
    if (unit->relaunch.awaited != NULL)
        return xasprintf("it requires %s, and fleet starts it again when that runs", unit->relaunch.awaited);
    if (unit->relaunch.due_ms == 0)
        return xasprintf("%s, and fleet starts it again within a minute", why);
    time = wall_format(unit->relaunch.due_wall_ms);
    return xasprintf("%s, and fleet starts it again at %s", why, time);
}

/* ---- events ---- */

void relaunch_note_states(struct agent *agent, struct local_unit *unit, uint64_t began_us, bool has_job)
{
    if (!active_state_is_active_or_reloading(unit->state.active))
        unit->relaunch.steady_ms = 0;
    else
        relaunch_note_active(agent, unit->name);
    if (agent_unit_is_down(unit) || unit->state.active == ACTIVE_STATE_DEACTIVATING ||
        (unit->state.sub == SUB_STATE_AUTO_RESTART_QUEUED && !has_job))
        return;
    if (applies(unit))
        note_up(agent, unit, began_us);
}

void relaunch_note_job(struct agent *agent, struct local_unit *unit, const char *result)
{
    struct agent_relaunch *record = &unit->record.relaunch;

    if (record->up_us == 0)
        return;
    agent_unit_mark_dirty(agent, unit);
    if (streq(result, "dependency")) {
        unit->relaunch.trace = TRACE_DEPENDENCY;
        record->was_stopped = false;
    } else if (streq(result, "done") && agent_unit_is_down(unit)) {
        if (record->cause != RELAUNCH_NONE || unit->relaunch.trace == TRACE_DEPENDENCY) {
            leave_alone(agent, unit); /* It was down before this stop. */
            return;
        }
        record->was_stopped = true;
    } else {
        return;
    }
    agent_unit_save_record(agent, unit);
}

/* A requirement that keeps crashing is active for a moment each time. So the shortest pause still applies. */
void relaunch_note_active(struct agent *agent, const char *name)
{
    const uint64_t now_ms = uv_now(agent->loop);

    if (!name_set_has(&agent->awaited, name))
        return;
    name_set_remove(&agent->awaited, name);
    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next) {
        const uint64_t pause_ms = unit->record.relaunch.pause_ms, end_ms = unit->relaunch.due_ms;

        if (unit->relaunch.awaited == NULL || !streq(unit->relaunch.awaited, name))
            continue;
        free(TAKE_PTR(unit->relaunch.awaited));
        set_due(agent, unit,
                MAX(end_ms + RELAUNCH_PAUSE_MIN_MS, now_ms + pause_ms + MOMENT_MS) - pause_ms - now_ms);
        agent_unit_mark_unreported(agent, unit);
    }
}

void relaunch_note_request(struct agent *agent, struct local_unit *unit)
{
    struct agent_relaunch *record = &unit->record.relaunch;

    /* Otherwise a user, a new revision or a new placement is behind it. */
    if (unit->relaunch.step != AGENT_RELAUNCH_START || !is_settled(unit)) {
        leave_alone(agent, unit);
        if (has_restart(unit)) { /* fleetd may be killed before the answer. */
            record->up_us = uv_hrtime() / 1000;
            agent_unit_save_record(agent, unit);
        }
    }
    unit->relaunch.due_ms = 0; /* If systemd refuses the start, another pause begins. */
    unit->relaunch.step = AGENT_RELAUNCH_NOTHING;
}

void relaunch_note_start(struct local_unit *unit)
{
    struct agent_relaunch *record = &unit->record.relaunch;

    if (!applies(unit))
        return;
    record->up_us = MAX(record->up_us, unit->job.asked_us);
    record->cause = RELAUNCH_NONE;
    record->was_stopped = false;
    unit->relaunch.trace = TRACE_RAN;
}

void relaunch_connection_lost(struct local_unit *unit)
{
    relaunch_facts_free(TAKE_PTR(unit->relaunch.survey));
    unit->relaunch.trace = TRACE_UNSEEN;
    unit->relaunch.step = AGENT_RELAUNCH_NOTHING;
    unit->relaunch.steady_ms = 0;
}
