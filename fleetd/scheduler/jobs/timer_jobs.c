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

static bool is_any_marked(const struct scheduler *scheduler)
{
    for (const struct mark *mark = scheduler->marks; mark != NULL; mark = mark->hh.next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, mark->unit);

        if (unit != NULL && (must_load(unit) || must_start(scheduler, unit)))
            return true;
    }
    return false;
}

static bool has_job(const Fleet__ChangeUnits *body, const struct registry_unit *job)
{
    for (size_t i = 0; i < body->n_changes; i++)
        if (streq(body->changes[i]->name, job->name))
            return true;
    return false;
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

void scheduler_review_timer_jobs(struct scheduler *scheduler, struct effects *out)
{
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command *command;
    size_t count;
    const struct registry_unit *const *units;

    if (scheduler->now_ms < proposal_next_ms(&scheduler->proposals[PROPOSAL_TIMER_JOBS]) ||
        registry_level(scheduler->registry) < FEATURE_LEVEL_JOBS ||
        (!scheduler->jobs->timer_jobs_due && !is_any_marked(scheduler)))
        return;
    scheduler->jobs->timer_jobs_due = false;
    units = registry_units(scheduler->registry, &count);
    for (size_t i = 0; i < count && body.n_changes < CHANGES_PER_COMMAND_MAX; i++) {
        const struct requirements *timer = units[i]->requirements;
        const struct registry_unit *job =
            timer->timer_starts != NULL && !timer->global && units[i]->desired == UNIT_STATE_LAUNCHED
                ? registry_unit(scheduler->registry, timer->timer_starts)
                : NULL;

        if (job == NULL || has_job(&body, job))
            continue;
        if (must_load(job))
            add_job(&body, job, FLEET__DESIRED_STATE__DESIRED_LOADED, "its timer starts it");
        else if (timer->timer_persists && must_start(scheduler, job))
            add_job(&body, job, FLEET__DESIRED_STATE__DESIRED_LAUNCHED,
                    "its machine went down during the run");
    }
    if (body.n_changes == 0)
        return;
    command = scheduler_propose(scheduler, PROPOSAL_TIMER_JOBS, out);
    command->body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command->change_units = xmemdup(&body, sizeof body);
}

void scheduler_end_timer_jobs(struct scheduler *scheduler, bool applied, struct effects *out)
{
    scheduler->jobs->timer_jobs_due = true; /* Marks were ignored while the command was in flight. */
}

uint64_t scheduler_timer_jobs_deadline_ms(const struct scheduler *scheduler)
{
    return scheduler->jobs->timer_jobs_due ? proposal_next_ms(&scheduler->proposals[PROPOSAL_TIMER_JOBS])
                                           : UINT64_MAX;
}
