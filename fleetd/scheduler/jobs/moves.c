/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/jobs/moves.h"

#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/jobs/runs.h"
#include "fleetd/scheduler/jobs/timers.h"
#include "fleetd/scheduler/placement/plan.h"
#include "raftstore/registry/reboots/reboots.h"

/* A run that begins so soon after the one before was overdue. */
#define BACK_TO_BACK_MS 1000u

/* Whether the time is over that a drain leaves to running jobs. A machine that is shut down leaves them all
 * that it has, and a rolling reboot interrupts no job. */
static bool is_time_over(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);
    const struct registry_machine *machine = registry_machine(scheduler->registry, unit->target);

    if (machine_has_reboot_mark(machine) && machine->availability != MACHINE_DRAINING)
        return false;
    return host == NULL || (host->shutdown == SHUTDOWN_NONE && host->drain_due_ms == UINT64_MAX);
}

/* Whether the machine is drained, and its running jobs have had their time. */
static bool is_past_deadline(const struct scheduler *scheduler, const struct host *host)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, host->id);

    return machine != NULL && machine->availability == MACHINE_DRAINING && host->shutdown == SHUTDOWN_NONE &&
           host->drain_due_ms == UINT64_MAX;
}

/* Whether a timer starts the unit again as soon as a run has ended, so that there is no pause to wait for. */
static bool runs_back_to_back(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct scheduler_run *present =
        &scheduler_report(scheduler, unit->target, unit->name)->details->present_run;
    const struct registry_run *last = registry_last_run(unit);

    return present->planned_wall_ms != 0 && last != NULL && last->end_wall_ms != 0 &&
           streq(last->machine_id, unit->target) &&
           present->begin_wall_ms < last->end_wall_ms + BACK_TO_BACK_MS;
}

/* Whether the job has failed, and its machine is yet to report the run. That takes further calls to systemd.
 */
static bool owes_failed_run(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct scheduler_report *report = scheduler_report(scheduler, unit->target, unit->name);

    return scheduler_is_job(unit) && unit->desired == UNIT_STATE_LAUNCHED &&
           copy_was_started_for(report, unit->generation) && copy_phase(report) == PHASE_FAILED &&
           scheduler_run_of_try(unit) == NULL;
}

bool scheduler_keeps_job(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    if (scheduler_has_open_run(scheduler, unit->name))
        return true;
    if (owes_failed_run(scheduler, unit))
        return !is_time_over(scheduler, unit);
    return scheduler_is_at_work(scheduler, unit) && !is_time_over(scheduler, unit) &&
           !runs_back_to_back(scheduler, unit);
}

bool scheduler_interrupts(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);
    const bool may_finish = host != NULL && host->state == MACHINE_READY && !host->removed &&
                            host->shutdown == SHUTDOWN_NONE && !is_past_deadline(scheduler, host);

    if (unit->requirements->timer_starts != NULL)
        return may_finish ? scheduler_timer_lacks_run(scheduler, unit)
                          : scheduler_timer_is_interrupted(scheduler, unit);
    return scheduler_is_job(unit) && unit->desired == UNIT_STATE_LAUNCHED && unit->target[0] != '\0' &&
           registry_level(scheduler->registry) >= FEATURE_LEVEL_JOBS && scheduler_run_of_try(unit) == NULL &&
           !scheduler_cannot_start(scheduler, unit) &&
           (host == NULL || !host->called || host_may_run(host, unit->name)) &&
           !(may_finish && scheduler_is_at_work(scheduler, unit));
}

/* ---- the last run on a previous machine ---- */

/* Whether a timer that is leaving the host may still start the unit there. */
static bool has_leaving_timer(const struct scheduler *scheduler, const struct host *host, const char *service)
{
    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next) {
        const struct registry_unit *timer =
            str_has_suffix(entry->unit, ".timer") ? registry_unit(scheduler->registry, entry->unit) : NULL;

        if (timer != NULL && !timer->requirements->global && !streq(timer->target, host->id) &&
            streq(timer->requirements->timer_starts, service))
            return true;
    }
    return false;
}

/* Whether a user has stopped or restarted the unit since the host last acted on it. */
static bool is_told_to_end(const struct registry_unit *unit, const struct scheduler_report *report)
{
    const uint64_t told = unit->runs.stop > unit->restart ? unit->runs.stop : unit->restart;

    return unit->desired == UNIT_STATE_INACTIVE ||
           (copy_is_behind(report, told) && !copy_was_started_for(report, told));
}

/* Whether the job has finished on the host, and is about to be loaded again for its timer there
 * (timer_jobs.h). The timer may begin the next run meanwhile. */
static bool returns_to_timer(const struct scheduler *scheduler, const struct host *host,
                             const struct registry_unit *job)
{
    const struct registry_run *last = registry_last_run(job);

    if (!scheduler_is_job(job) || job->target[0] != '\0' || last == NULL ||
        !streq(last->machine_id, host->id) || job->runs.stop >= job->runs.launch ||
        !scheduler_timer_keeps_job(scheduler, job, host->id))
        return false;
    if (job->desired == UNIT_STATE_LOADED)
        return plan_find_change(scheduler_plan(scheduler), job->name) != NULL;
    return job->runs.finished != RUN_NONE;
}

bool scheduler_finishes_run(const struct scheduler *scheduler, const struct host *host,
                            const struct registry_unit *unit)
{
    const struct scheduler_report *report;
    const struct host *target;

    if (unit->requirements->global || registry_previous_on(unit, host->id) == NULL)
        return false;
    report = host_report(host, unit->name);
    target = host_find(scheduler->hosts, unit->target);
    if (report == NULL || host->state == MACHINE_LOST || host_is_letting_go(host, unit->name) ||
        is_past_deadline(scheduler, host) || (target != NULL && host_may_have(target, unit->name)))
        return false;
    if (returns_to_timer(scheduler, host, unit))
        return true;
    if (is_told_to_end(unit, report))
        return false;
    if (copy_is_down(report) || !copy_has_run(report))
        return has_leaving_timer(scheduler, host, unit->name);
    return scheduler_is_job(unit) || !copy_is_launched(report) ||
           report->details->present_run.planned_wall_ms != 0;
}

/* ---- drains ---- */

void scheduler_read_drain(struct scheduler *scheduler, struct host *host)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, host->id);
    const uint64_t until_ms =
        machine != NULL && machine->availability == MACHINE_DRAINING ? machine->drain_until_wall_ms : 0;
    const int64_t left_ms = (int64_t)until_ms - ((int64_t)scheduler->now_ms + scheduler->wall_offset_ms);

    if (host->drain_until_wall_ms == until_ms)
        return;
    host->drain_until_wall_ms = until_ms;
    host->drain_due_ms = until_ms > 0 && left_ms > 0 ? scheduler->now_ms + (uint64_t)left_ms : UINT64_MAX;
    scheduler->moves.jobs_due_ms = earlier_ms(scheduler->moves.jobs_due_ms, host->drain_due_ms);
    scheduler_forget_plan(scheduler);
}

void scheduler_review_drains(struct scheduler *scheduler, struct effects *out)
{
    if (scheduler->now_ms < scheduler->moves.jobs_due_ms)
        return;
    scheduler->moves.jobs_due_ms = UINT64_MAX;
    for (struct host *host = scheduler->hosts; host != NULL; host = host->hh.next) {
        if (scheduler->now_ms < host->drain_due_ms) {
            scheduler->moves.jobs_due_ms = earlier_ms(scheduler->moves.jobs_due_ms, host->drain_due_ms);
            continue;
        }
        host->drain_due_ms = UINT64_MAX;
        scheduler_forget_plan(scheduler);
        scheduler_mark_host_soon(scheduler, host);
    }
}

uint64_t scheduler_drains_deadline_ms(const struct scheduler *scheduler)
{
    return scheduler->moves.jobs_due_ms;
}
