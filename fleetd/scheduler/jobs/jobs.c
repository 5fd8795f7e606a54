/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/jobs/jobs.h"

bool scheduler_is_job(const struct registry_unit *unit)
{
    return unit->requirements->job.run_once && !unit->requirements->global;
}

unsigned scheduler_tries(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct requirements *r = unit->requirements;
    const unsigned burst =
        r->has_failure_limit
            ? r->failure_burst
            : (unsigned)registry_setting_number(scheduler->registry, SETTING_FAILURE_LIMIT_BURST);

    return burst > 0 ? burst : 1;
}

bool scheduler_is_job_running(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return scheduler_is_job(unit) && copy_may_run(scheduler_report(scheduler, unit->target, unit->name));
}

bool scheduler_is_at_work(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct scheduler_report *report =
        unit->requirements->global ? NULL : scheduler_report(scheduler, unit->target, unit->name);

    return copy_may_run(report) && (scheduler_is_job(unit) || copy_has_run(report));
}

bool scheduler_timer_keeps_job(const struct scheduler *scheduler, const struct registry_unit *job,
                               const char *machine_id)
{
    const struct registry_unit *timer;

    if (registry_level(scheduler->registry) < FEATURE_LEVEL_KEEP_RUNS)
        return false;
    REGISTRY_FOREACH (timer, scheduler->registry, INDEX_NAMING, job->name)
        if (streq(timer->requirements->timer_starts ?: "", job->name) &&
            timer->desired == UNIT_STATE_LAUNCHED && streq(timer->target, machine_id))
            return true;
    return false;
}

bool scheduler_fails_beside_timer(const struct scheduler *scheduler, const struct registry_unit *job)
{
    return copy_refused_revision(scheduler_report(scheduler, job->target, job->name), job) &&
           scheduler_timer_keeps_job(scheduler, job, job->target);
}

bool scheduler_try_is_over(const struct scheduler *scheduler, const struct registry_unit *job)
{
    const struct scheduler_report *report = scheduler_report(scheduler, job->target, job->name);

    return (copy_has_reached(report, job->generation) && copy_is_down(report)) ||
           scheduler_fails_beside_timer(scheduler, job);
}

bool scheduler_cannot_start(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct scheduler_report *report =
        scheduler_is_job(unit) ? scheduler_report(scheduler, unit->target, unit->name) : NULL;

    return copy_result(report) == JOB_RESULT_ERROR && scheduler_try_is_over(scheduler, unit) &&
           (!streq(report->hash, unit->content->hash) || copy_is_masked(report));
}

bool scheduler_runs_any_job(const struct scheduler *scheduler, const struct host *host)
{
    for (const struct host_report *entry = host->reports; entry != NULL; entry = entry->hh.next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, entry->unit);

        if (unit != NULL && streq(unit->target, host->id) && scheduler_is_at_work(scheduler, unit))
            return true;
    }
    return false;
}

/* A later run may be of a machine that was given up, and is back. */
const struct registry_run *scheduler_run_of_try(const struct registry_unit *unit)
{
    for (size_t i = unit->runs.count; i-- > 0;) {
        const struct registry_run *run = &unit->runs.items[i];

        if (streq(run->machine_id, unit->target) && run->generation >= unit->generation)
            return run->result == RUN_INTERRUPTED && streq(run->reason, RUN_REASON_RESTARTED) ? NULL : run;
    }
    return NULL;
}
