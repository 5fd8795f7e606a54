/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/jobs/timer_jobs.h"

#include "base/alloc.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/jobs/runs.h"
#include "fleetd/scheduler/jobs/state.h"
#include "protocol/limits.h"

/* Whether a user has started the job, and it has finished. */
static bool must_load(const struct registry_unit *job)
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

static void add_job(Fleet__ChangeUnits *body, const struct registry_unit *job, Fleet__DesiredState desired,
                    const char *reason)
{
    Fleet__UnitChange *change = NEW0(Fleet__UnitChange);

    fleet__unit_change__init(change);
    change->name = xstrdup(job->name);
    change->desired = desired;
    change->if_generation = job->generation;
    change->reason = xstrdup(reason);
    PROPOSAL_APPEND(body, changes) = change;
}

/* Adds the change that the job needs for one of its timers, if any. */
static void review_job(const struct scheduler *scheduler, const struct registry_unit *job,
                       Fleet__ChangeUnits *body)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_NAMING, job->name) {
        const struct requirements *timer = unit->requirements;

        if (timer->timer_starts == NULL || !streq(timer->timer_starts, job->name) || timer->global ||
            unit->desired != UNIT_STATE_LAUNCHED)
            continue;
        if (must_load(job))
            add_job(body, job, FLEET__DESIRED_STATE__DESIRED_LOADED, "its timer starts it");
        else if (timer->timer_persists && must_start(scheduler, job))
            add_job(body, job, FLEET__DESIRED_STATE__DESIRED_LAUNCHED,
                    "its machine went down during the run");
        else
            continue;
        return;
    }
}

void scheduler_review_timer_jobs(struct scheduler *scheduler, struct effects *out)
{
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    _cleanup_(name_set_done) struct name_set names = {0};
    struct name_set *due = &scheduler->jobs->timer_jobs;
    const struct registry_unit *job;
    Fleet__Command *command;

    if (registry_level(scheduler->registry) < FEATURE_LEVEL_JOBS)
        return;
    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        if ((job = registry_unit(scheduler->registry, mark->unit)) != NULL &&
            (must_load(job) || must_start(scheduler, job)))
            name_set_add(due, job->name);
    if (scheduler->now_ms < scheduler_timer_jobs_deadline_ms(scheduler))
        return;
    /* The jobs of the command stay due, and are checked again when its outcome is known. */
    names = name_set_take(due);
    NAME_SET_FOREACH (entry, &names) {
        const size_t before = body.n_changes;

        job = registry_unit(scheduler->registry, entry->name);
        if (job != NULL && before < CHANGES_PER_COMMAND_MAX)
            review_job(scheduler, job, &body);
        if (body.n_changes > before || before == CHANGES_PER_COMMAND_MAX)
            name_set_add(due, entry->name);
    }
    if (body.n_changes == 0)
        return;
    command = scheduler_propose(scheduler, PROPOSAL_TIMER_JOBS, out);
    command->body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command->change_units = xmemdup(&body, sizeof body);
}

uint64_t scheduler_timer_jobs_deadline_ms(const struct scheduler *scheduler)
{
    return name_set_count(&scheduler->jobs->timer_jobs) > 0
               ? proposal_next_ms(&scheduler->proposals[PROPOSAL_TIMER_JOBS])
               : UINT64_MAX;
}
