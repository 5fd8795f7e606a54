/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/jobs/timer_jobs.h"

#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/jobs/runs.h"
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

void scheduler_review_timer_jobs(struct scheduler *scheduler, struct effects *out)
{
    struct effect effect = {.kind = EFFECT_TIMER_JOBS, .term = scheduler->term};
    size_t count;
    const struct registry_unit *const *units;

    if (scheduler->timer_jobs_in_flight || registry_level(scheduler->registry) < FEATURE_LEVEL_JOBS ||
        scheduler->now_ms < scheduler->timer_jobs_due_ms ||
        (scheduler->timer_jobs_due_ms == 0 && !is_any_marked(scheduler)))
        return;
    scheduler->timer_jobs_due_ms = 0;
    units = registry_units(scheduler->registry, &count);
    for (size_t i = 0; i < count && effect.names.count + effect.removed.count < CHANGES_PER_COMMAND_MAX;
         i++) {
        const struct requirements *timer = units[i]->requirements;
        const struct registry_unit *job =
            timer->timer_starts != NULL && !timer->global && units[i]->desired == UNIT_STATE_LAUNCHED
                ? registry_unit(scheduler->registry, timer->timer_starts)
                : NULL;

        if (job == NULL || strlist_has(&effect.names, job->name) || strlist_has(&effect.removed, job->name))
            continue;
        if (must_load(job))
            strlist_add(&effect.names, job->name);
        else if (timer->timer_persists && must_start(scheduler, job))
            strlist_add(&effect.removed, job->name);
    }
    if (effect.names.count + effect.removed.count == 0)
        return;
    scheduler->timer_jobs_in_flight = true;
    *effects_add(out, EFFECT_TIMER_JOBS) = effect;
}

void scheduler_end_timer_jobs(struct scheduler *scheduler, bool applied)
{
    scheduler->timer_jobs_in_flight = false;
    scheduler->timer_jobs_due_ms = applied ? scheduler->now_ms : scheduler->now_ms + SCHEDULER_RETRY_MS;
}

uint64_t scheduler_timer_jobs_deadline_ms(const struct scheduler *scheduler)
{
    return scheduler->timer_jobs_due_ms > 0 && !scheduler->timer_jobs_in_flight ? scheduler->timer_jobs_due_ms
                                                                                : UINT64_MAX;
}
