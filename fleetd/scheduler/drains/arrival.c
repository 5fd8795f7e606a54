/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/drains/arrival.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/scheduler/drains/failure_limit.h"
#include "fleetd/scheduler/drains/start_result.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/problems/kinds.h"
#include "fleetd/scheduler/status.h"
#include "raftstore/registry/events/problems.h"
#include "raftstore/registry/feature_level.h"

#define RESTARTS_MAX 3u     /* With a long RestartSec=, systemd never gives up. */
#define RETRIES_MS   10000u /* In this time, a machine repeats a failed operation three times. */

/* ---- who is arriving ---- */

/* A failed start may have written data, too. */
static bool may_have_data(const struct registry *registry, const struct registry_unit *unit)
{
    const struct state_rules *state = &unit->requirements->state;

    if (registry_binding(registry, unit) != NULL || registry_is_sticky(registry, unit->requirements))
        return true;
    return state->sticky != STICKY_NO &&
           (state->written.count + state->opened.count > 0 || state->has_unnamed);
}

static bool is_rolled_out_to(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(registry_history_owner(registry, unit));

    return rollout != NULL && rollout->content == unit->content && !rollout->healthy;
}

static bool may_try_machines(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct requirements *rules = unit->requirements;

    if (unit->desired != UNIT_STATE_LAUNCHED || !str_has_suffix(unit->name, ".service"))
        return false;
    if (rules->job.ends || scheduler_is_job(unit) || rules->placement.scheduler != NULL)
        return false;
    if (rules->has_failure_limit && rules->failure_burst == 0)
        return false;
    return !may_have_data(scheduler->registry, unit) && !is_rolled_out_to(scheduler->registry, unit);
}

/* A new leader has no report from a lost machine, but the problems are in the registry. */
static bool was_healthy(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    static const enum problem_kind kinds[] = {PROBLEM_UNIT_FAILED, PROBLEM_UNIT_FLAPPING,
                                              PROBLEM_UNIT_WAITING, PROBLEM_UNIT_UNHEALTHY};
    const struct host *host = host_find(scheduler->hosts, unit->target);
    const struct scheduler_report *report = host_report(host, unit->name);

    if (unit->target[0] == '\0' || scheduler_avoids(scheduler, unit, unit->target) != NULL)
        return false;
    for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
        if (registry_problem(scheduler->registry, problem_kind_row(kinds[i])->name, unit->name,
                             unit->target) != NULL)
            return false;
    if (host == NULL || host->removed || host->state != MACHINE_READY || host->shutdown != SHUTDOWN_NONE)
        return true;
    return copy_serves(report) && copy_is_current(report, unit, unit->generation);
}

bool scheduler_will_be_arriving(const struct scheduler *scheduler, const struct registry_unit *unit,
                                bool stays)
{
    if (stays)
        return unit->is_arriving && !name_set_has(&scheduler->arrivals.healthy, unit->name);
    return registry_level(scheduler->registry) >= FEATURE_LEVEL_ARRIVALS &&
           may_try_machines(scheduler, unit) && (unit->is_arriving || was_healthy(scheduler, unit));
}

/* ---- how it ends ---- */

/* A service that is inactive for no known cause may have been stopped on its host. */
static bool may_be_stopped(const struct scheduler_report *report, const struct registry_unit *unit)
{
    return copy_phase(report) == PHASE_STOPPED && !copy_is_relaunched(report) && report->skipped[0] == '\0' &&
           (copy_has_ended(report, unit) || copy_result(report) == JOB_RESULT_CANCELED);
}

/* A failure limit counts the restarts itself. */
static bool keeps_restarting(const struct scheduler_report *report, const struct registry_unit *unit)
{
    return !unit->requirements->has_failure_limit && copy_has_reached(report, unit->generation) &&
           copy_awaits_restart(report) && report->restarts >= RESTARTS_MAX;
}

/* As in a rollout, healthy means good for UpdateWatchSec=. */
static enum unit_fate arrival_fate(const struct scheduler *scheduler, const struct host *host,
                                   const struct registry_unit *unit, uint64_t *ret_due_ms)
{
    const struct scheduler_report *report = host_report(host, unit->name);
    const enum unit_fate fate = scheduler_unit_fate(scheduler, host, unit, unit->generation, ret_due_ms);
    uint64_t end_ms = host_report_since_ms(host, unit->name);

    if (keeps_restarting(report, unit))
        return FATE_DOWN;
    if (fate == FATE_DOWN && may_be_stopped(report, unit))
        return FATE_OPEN;
    if (fate == FATE_GOOD)
        end_ms += unit->requirements->update.watch_ms;
    else if (fate == FATE_DOWN && copy_result(report) == JOB_RESULT_ERROR)
        end_ms += RETRIES_MS;
    if (scheduler->now_ms >= end_ms)
        return fate;
    *ret_due_ms = end_ms;
    return FATE_OPEN;
}

static char *failure_text(const struct scheduler *scheduler, const struct host *host,
                          const struct registry_unit *unit)
{
    const struct scheduler_report *report = host_report(host, unit->name);
    const char *last_exit = report->details->last_exit;

    if (keeps_restarting(report, unit))
        return xasprintf("systemd has restarted it %u times%s%s", report->restarts,
                         last_exit[0] != '\0' ? ", and it last ended with " : "", last_exit);
    if (copy_has_ended(report, unit) && copy_is_relaunched(report))
        return xstrdup("a unit that it requires is down");
    return scheduler_failure_text(scheduler, host->id, unit, report);
}

static void review_unit(struct scheduler *scheduler, const char *name, const struct registry_unit *unit,
                        struct effects *out)
{
    const struct host *host =
        unit != NULL && unit->is_arriving ? host_find(scheduler->hosts, unit->target) : NULL;
    _cleanup_(freep) char *why = NULL;
    enum unit_fate fate;
    uint64_t due_ms;

    name_set_remove(&scheduler->arrivals.healthy, name);
    timetable_remove(&scheduler->arrivals.due, name);
    if (host == NULL || host->state != MACHINE_READY || host->shutdown != SHUTDOWN_NONE ||
        registry_in_handover(unit))
        return;
    fate = arrival_fate(scheduler, host, unit, &due_ms);
    timetable_add(&scheduler->arrivals.due, name, due_ms);
    if (fate == FATE_GOOD) {
        name_set_add(&scheduler->arrivals.healthy, name);
        scheduler->placing.updates_due_ms =
            earlier_ms(scheduler->placing.updates_due_ms, scheduler->now_ms + SCHEDULER_UPDATES_MS);
    }
    if (fate != FATE_DOWN || !may_try_machines(scheduler, unit) ||
        !scheduler_may_avoid_target(scheduler, unit))
        return;
    why = failure_text(scheduler, host, unit);
    scheduler_avoid_unable(scheduler, unit, "could not run", why, out);
}

void scheduler_review_arrivals(struct scheduler *scheduler, struct effects *out)
{
    _cleanup_(strlist_done) struct strlist due = {0};

    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        review_unit(scheduler, mark->unit, mark->found, out);
    timetable_list_due(&scheduler->arrivals.due, scheduler->now_ms, SIZE_MAX, &due);
    for (size_t i = 0; i < due.count; i++)
        review_unit(scheduler, due.items[i], registry_unit(scheduler->registry, due.items[i]), out);
}

uint64_t scheduler_arrivals_deadline_ms(const struct scheduler *scheduler)
{
    return timetable_deadline_ms(&scheduler->arrivals.due);
}

void scheduler_forget_arrivals(struct scheduler *scheduler)
{
    timetable_done(&scheduler->arrivals.due);
    name_set_done(&scheduler->arrivals.healthy);
}
