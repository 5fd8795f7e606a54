/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/jobs/timers.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/scheduler/jobs/state.h"

/* The rest comes with the next command. */
#define TIMERS_PER_COMMAND_MAX 1000u

/* A new fleetd that is told to remove a timer cannot tell a run from the time in the stamp file. */
static bool is_stamp(const struct registry_unit *unit, const struct registry_timer *run)
{
    const uint64_t ms = run->triggered_wall_ms;

    return ms == run->planned_wall_ms &&
           (ms == registry_extras(unit)->timer.triggered_wall_ms ||
            ms == registry_extras(unit)->timer_before.triggered_wall_ms ||
            ms == unit->runs.first_start_wall_ms || ms == unit->runs.calendar_wall_ms);
}

static void add_trigger(struct scheduler *scheduler, const struct registry_unit *timer,
                        struct registry_timer run)
{
    struct registry_timer *open =
        NAME_MAP_ENSURE(&scheduler->jobs->open_timers, timer->name, struct registry_timer);

    if (run.planned_wall_ms > open->planned_wall_ms)
        *open = run;
}

/* The only timer that starts the service; NULL: it has none, or several. */
static const struct registry_unit *only_timer(const struct registry *registry, const char *service)
{
    const struct registry_unit *timer, *found = NULL;

    REGISTRY_FOREACH (timer, registry, INDEX_NAMING, service) {
        if (!streq(timer->requirements->timer_starts ?: "", service))
            continue;
        if (found != NULL)
            return NULL;
        found = timer;
    }
    return found;
}

void scheduler_take_timer_of_run(struct scheduler *scheduler, const char *service,
                                 const struct registry_run *run)
{
    const struct registry_timer trigger = {run->planned_wall_ms,
                                           later_ms(run->planned_wall_ms, run->begin_wall_ms)};
    const struct registry_unit *timer =
        trigger.planned_wall_ms != 0 ? only_timer(scheduler->registry, service) : NULL;

    if (timer == NULL || timer->requirements->global || run->result == RUN_INTERRUPTED ||
        trigger.triggered_wall_ms > scheduler_wall_ms(scheduler) + TIMER_AHEAD_MS)
        return;
    /* A trigger that the timer has forgotten, to repeat its run, is no news. */
    if (trigger.planned_wall_ms > registry_extras(timer)->timer.planned_wall_ms &&
        trigger.planned_wall_ms != registry_extras(timer)->timer_before.planned_wall_ms)
        add_trigger(scheduler, timer, trigger);
}

void scheduler_take_timer(struct scheduler *scheduler, const struct checked_report *report)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, checked_report_unit(report));
    const Fleet__TimerReport *message = checked_report_timer(report);
    struct registry_timer run;

    if (message == NULL || !str_has_suffix(unit->name, ".timer") ||
        registry_level(scheduler->registry) < FEATURE_LEVEL_JOBS)
        return;
    run = (struct registry_timer){message->planned_wall_ms, message->triggered_wall_ms};
    if (registry_timer_is_new(unit, &run) && !is_stamp(unit, &run))
        add_trigger(scheduler, unit, run);
}

void scheduler_add_timers(struct scheduler *scheduler, Fleet__RecordRuns *body)
{
    for (const struct registry_timer *open = name_map_first(&scheduler->jobs->open_timers);
         open != NULL && body->n_timers < TIMERS_PER_COMMAND_MAX; open = name_map_next(open)) {
        Fleet__TimerRun *run = PROPOSAL_ADD(body, timers, fleet__timer_run__init);

        run->unit = xstrdup(name_map_name(open));
        run->planned_wall_ms = open->planned_wall_ms;
        run->triggered_wall_ms = open->triggered_wall_ms;
    }
}

void scheduler_end_timers(struct scheduler *scheduler)
{
    NAME_MAP_FOREACH (struct registry_timer, open, &scheduler->jobs->open_timers) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, name_map_name(open));

        if (unit == NULL || !registry_timer_is_new(unit, open))
            name_map_remove(&scheduler->jobs->open_timers, open);
    }
}

char *scheduler_timer_text(const char *hostname, const struct scheduler_report *report)
{
    _cleanup_(freep) char *time = wall_format(report->details->timer_held_wall_ms);

    return xasprintf("the timer last ran at %s; it waits until the clock of %s reaches that time", time,
                     hostname);
}

/* ---- interrupted jobs ---- */

/* The job that the timer starts, on the timer's machine; NULL: it starts no job of the cluster. */
static const struct registry_unit *job_of(const struct registry *registry, const struct registry_unit *timer)
{
    const char *name = timer->requirements->timer_starts;
    const struct registry_unit *job = name != NULL ? registry_unit(registry, name) : NULL;

    return job != NULL && job->requirements->job.run_once && !job->requirements->global ? job : NULL;
}

/* The job's newest run for this trigger of its timer; NULL: none has ended. The run may have been on another
 * machine: the timer has moved since. A timer never goes on before its last trigger, so the clocks can be
 * compared. But a run that claims an end in the future is not the run of all triggers until then. */
static const struct registry_run *run_of_trigger(const struct scheduler *scheduler,
                                                 const struct registry_unit *job,
                                                 const struct registry_timer *trigger)
{
    const uint64_t latest_ms = scheduler_wall_ms(scheduler) + TIMER_AHEAD_MS;

    /* A placement may have noted an interruption while the result was on its way into the log. */
    for (size_t i = 0; i < job->runs.count; i++)
        if (job->runs.items[i].result != RUN_INTERRUPTED &&
            job->runs.items[i].planned_wall_ms == trigger->planned_wall_ms)
            return &job->runs.items[i];
    for (size_t i = job->runs.count; i-- > 0;) {
        const struct registry_run *run = &job->runs.items[i];

        if (run->planned_wall_ms == trigger->planned_wall_ms ||
            (run->end_wall_ms >= trigger->triggered_wall_ms && run->end_wall_ms <= latest_ms))
            return run;
    }
    return NULL;
}

/* The job that the timer has started last, unless the timer has forgotten that; NULL: none. */
static const struct registry_unit *started_job(const struct scheduler *scheduler,
                                               const struct registry_unit *timer)
{
    if (timer->requirements->global || timer->desired != UNIT_STATE_LAUNCHED ||
        registry_extras(timer)->timer.planned_wall_ms <= registry_extras(timer)->timer_before.planned_wall_ms)
        return NULL;
    return job_of(scheduler->registry, timer);
}

bool scheduler_timer_is_interrupted(const struct scheduler *scheduler, const struct registry_unit *timer)
{
    const struct registry_unit *job = started_job(scheduler, timer);
    const struct registry_run *run =
        job != NULL ? run_of_trigger(scheduler, job, &registry_extras(timer)->timer) : NULL;

    return job != NULL && (run == NULL || run->result == RUN_INTERRUPTED);
}

/* Whether a machine that the job has left is still finishing its run. */
static bool finishes_elsewhere(const struct scheduler *scheduler, const struct registry_unit *job)
{
    for (const struct registry_copy *copy = registry_first_previous(job); copy != NULL;
         copy = registry_next_copy(copy))
        if (scheduler_machine_state(scheduler, copy->machine_id) == MACHINE_READY &&
            (copy_may_run(scheduler_report(scheduler, copy->machine_id, job->name)) ||
             jobs_have_open_run(scheduler->jobs, job->name)))
            return true;
    return false;
}

bool scheduler_timer_lacks_run(const struct scheduler *scheduler, const struct registry_unit *timer)
{
    const struct registry_unit *job = started_job(scheduler, timer);

    return job != NULL && run_of_trigger(scheduler, job, &registry_extras(timer)->timer) == NULL &&
           !scheduler_is_at_work(scheduler, job) && !finishes_elsewhere(scheduler, job);
}

/* Whether the timer has forgotten its last run to repeat it, and that run has come to its end after all. A
 * run far in the future was forgotten because of a wrong clock. */
static bool has_ended_after_all(const struct scheduler *scheduler, const struct registry_unit *timer)
{
    const struct registry_timer *forgotten = &registry_extras(timer)->timer_before;
    const struct registry_unit *job = job_of(scheduler->registry, timer);
    const uint64_t wall_ms = scheduler_wall_ms(scheduler);
    const struct registry_run *run;

    if (job == NULL || forgotten->planned_wall_ms <= registry_extras(timer)->timer.planned_wall_ms ||
        forgotten->planned_wall_ms > wall_ms + TIMER_AHEAD_MS)
        return false;
    run = run_of_trigger(scheduler, job, forgotten);
    return run != NULL && run->result != RUN_INTERRUPTED;
}

/* Whether the timer has moved on while its job was finishing a run, and that run has no result. */
static bool has_lost_last_run(const struct scheduler *scheduler, const struct registry_unit *timer)
{
    const struct host *host = host_find(scheduler->hosts, timer->target);

    return host != NULL && host->session_id != 0 && host_report(host, timer->name) == NULL &&
           scheduler_timer_lacks_run(scheduler, timer) &&
           !jobs_have_open_run(scheduler->jobs, timer->requirements->timer_starts);
}

struct registry_timer scheduler_timer_run(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_timer *open = name_map_get(&scheduler->jobs->open_timers, unit->name);
    struct registry_timer run = registry_extras(unit)->timer;

    if (!str_has_suffix(unit->name, ".timer") || unit->requirements->global)
        return (struct registry_timer){0};
    if (has_ended_after_all(scheduler, unit) || has_lost_last_run(scheduler, unit))
        run = registry_extras(unit)->timer_before;
    if (open != NULL && registry_timer_is_new(unit, open))
        run = *open;
    if (run.triggered_wall_ms == 0) /* It has never run. */
        run.triggered_wall_ms = unit->runs.first_start_wall_ms;
    return run;
}
