/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/jobs/timer_jobs.h"

#include "base/alloc.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/jobs/runs.h"
#include "raftstore/registry/timer_instances.h"

bool scheduler_loads_for_timer(const struct registry_unit *job)
{
    return scheduler_is_job(job) && job->desired == UNIT_STATE_INACTIVE && job->runs.finished != RUN_NONE;
}

/* Whether the job's machine went down during its last run. Runs of an earlier generation have been dealt
 * with. A run that somebody has stopped has an end. */
static bool must_start(const struct scheduler *scheduler, const struct registry_unit *job)
{
    const struct registry_run *last = registry_last_run(job);

    return scheduler_is_job(job) && job->desired == UNIT_STATE_LOADED && job->target[0] != '\0' &&
           last != NULL && last->generation >= job->generation && last->result == RUN_INTERRUPTED &&
           last->end_wall_ms == 0 && !scheduler_has_open_run(scheduler, job->name);
}

/* A service that was started before its timer, or with it, is meant to run on each new machine. */
static bool was_started_by_hand(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_unit *timer;

    if (unit->desired != UNIT_STATE_LAUNCHED || !unit->requirements->job.ends ||
        unit->requirements->job.remains || unit->requirements->job.run_once ||
        registry_level(scheduler->registry) < FEATURE_LEVEL_KEEP_RUNS)
        return false;
    REGISTRY_FOREACH (timer, scheduler->registry, INDEX_NAMING, unit->name)
        if (streq(timer->requirements->timer_starts ?: "", unit->name) &&
            timer->desired == UNIT_STATE_LAUNCHED && timer->runs.launch < unit->runs.launch)
            return true;
    return false;
}

/* Whether the host lacks the unit, and the unit's last start is a thing of the past. The registry has no runs
 * of a global unit, so its start is meant for the hosts that had a session at that time. */
static bool comes_after_start(const struct scheduler *scheduler, const struct host *host,
                              const struct registry_unit *unit)
{
    const struct registry_run *last = registry_last_run(unit);

    if (host == NULL || host->session_id == 0 || host_report(host, unit->name) != NULL)
        return false;
    if (unit->requirements->global)
        return host->session_version >= unit->runs.launch &&
               scheduler_machine_wants(scheduler, host->id, unit);
    return last != NULL && last->generation >= unit->runs.launch;
}

bool scheduler_would_repeat_start(const struct scheduler *scheduler, const struct host *host,
                                  const struct registry_unit *unit)
{
    return was_started_by_hand(scheduler, unit) &&
           comes_after_start(scheduler,
                             unit->requirements->global ? host : host_find(scheduler->hosts, unit->target),
                             unit);
}

static bool would_repeat_anywhere(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    if (!unit->requirements->global)
        return scheduler_would_repeat_start(scheduler, NULL, unit);
    for (const struct host *host = was_started_by_hand(scheduler, unit) ? scheduler->hosts : NULL;
         host != NULL; host = host->hh.next)
        if (comes_after_start(scheduler, host, unit))
            return true;
    return false;
}

static bool may_run_on(const struct host *host, const struct registry_unit *unit)
{
    return host != NULL && host->state != MACHINE_LOST &&
           (host_is_unknown(host) || copy_may_run(host_report(host, unit->name)));
}

/* Whether the unit is an instance whose timer has gone, and whose last run has ended. */
static bool must_destroy(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    if (!registry_has_lost_timer(scheduler->registry, unit))
        return false;
    for (const struct host *host = unit->requirements->global ? scheduler->hosts : NULL; host != NULL;
         host = host->hh.next)
        if (may_run_on(host, unit))
            return false;
    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy))
        if (may_run_on(host_find(scheduler->hosts, copy->machine_id), unit))
            return false;
    return !scheduler_has_open_run(scheduler, unit->name);
}

/* Whether the job needs one of these changes for one of its timers. */
static bool needs_change(const struct scheduler *scheduler, const struct registry_unit *job)
{
    const struct registry_unit *unit;

    if (must_destroy(scheduler, job) || would_repeat_anywhere(scheduler, job))
        return true;
    if ((!scheduler_loads_for_timer(job) && !must_start(scheduler, job)) ||
        registry_level(scheduler->registry) < FEATURE_LEVEL_JOBS)
        return false;
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_NAMING, job->name) {
        const struct requirements *timer = unit->requirements;

        if (timer->timer_starts != NULL && streq(timer->timer_starts, job->name) && !timer->global &&
            unit->desired == UNIT_STATE_LAUNCHED && (scheduler_loads_for_timer(job) || timer->timer_persists))
            return true;
    }
    return false;
}

static bool add_change(const struct scheduler *scheduler, const struct registry_unit *job, void *body)
{
    Fleet__UnitChange *change = PROPOSAL_ADD((Fleet__ChangeUnits *)body, changes, fleet__unit_change__init);
    const bool loads = !must_start(scheduler, job);

    change->name = xstrdup(job->name);
    change->if_generation = job->generation;
    change->destroy = must_destroy(scheduler, job);
    if (change->destroy) {
        change->reason = xstrdup("no timer starts it any more");
        return true;
    }
    change->keep_run = loads && registry_level(scheduler->registry) >= FEATURE_LEVEL_KEEP_RUNS;
    change->desired = loads ? FLEET__DESIRED_STATE__DESIRED_LOADED : FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
    change->reason = xstrdup(loads ? "its timer starts it" : "its machine went down during the run");
    return true;
}

const struct unit_batch timer_jobs_batch = {
    .kind = PROPOSAL_TIMER_JOBS,
    .body = &fleet__change_units__descriptor,
    .is_due = needs_change,
    .add = add_change,
};
