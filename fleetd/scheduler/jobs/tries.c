/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/jobs/tries.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/drains/failure_limit.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/jobs/runs.h"
#include "fleetd/scheduler/jobs/state.h"

/* A job that is down on its machine, and is to be started again. */
struct job_try {
    uint64_t generation; /* Of the try that has ended. */
    uint64_t due_ms;     /* When the next one begins there. */
    bool due;            /* That time has come. */
    bool silent;         /* The machine has told of no run. */
    bool in_time;        /* When that was last checked, its heartbeats were in time. */
};

static void forget_try(struct scheduler *scheduler, struct job_try *next)
{
    name_set_remove(&scheduler->jobs->due_tries, name_map_name(next));
    name_map_remove(&scheduler->jobs->tries, next);
}

bool scheduler_job_is_down(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    if (unit == NULL || !scheduler_is_job(unit) || unit->desired != UNIT_STATE_LAUNCHED ||
        unit->target[0] == '\0' || scheduler_machine_state(scheduler, unit->target) != MACHINE_READY)
        return false;
    if (scheduler_has_open_run(scheduler, unit->name))
        return scheduler_fails_beside_timer(scheduler, unit);
    return scheduler_try_is_over(scheduler, unit);
}

/* It doubles with each run of this launch that has ended. */
static uint64_t pause_ms(const struct registry_unit *unit)
{
    uint64_t pause = JOB_PAUSE_MS / 2;

    for (size_t i = 0; i < unit->runs.count && pause < JOB_PAUSE_MAX_MS; i++)
        if (unit->runs.items[i].generation >= unit->runs.launch)
            pause *= 2;
    return pause < JOB_PAUSE_MAX_MS ? pause : JOB_PAUSE_MAX_MS;
}

/* Whether the job waits for another try: after a run, or after a start of which nothing was heard. If its
 * machine cannot start it, that one goes on trying by itself. */
static bool needs_try(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return scheduler_job_is_down(scheduler, unit) && !scheduler_cannot_start(scheduler, unit);
}

static void add_try(struct scheduler *scheduler, const struct registry_unit *unit, struct effects *out)
{
    const struct registry_run *run = scheduler_run_of_try(unit);
    struct job_try *next = name_map_get(&scheduler->jobs->tries, unit->name);

    if (next != NULL && next->generation == unit->generation && next->silent == (run == NULL)) {
        /* A timer's runs would push this one out of the registry, and the try would fail a second time. */
        if (run != NULL && !next->due && unit->runs.all - run->number >= RUNS_MAX / 2)
            scheduler->jobs->tries_due_ms = next->due_ms = scheduler->now_ms;
        return;
    }
    next = NAME_MAP_ENSURE(&scheduler->jobs->tries, unit->name, struct job_try);
    next->generation = unit->generation;
    next->due = false;
    name_set_remove(&scheduler->jobs->due_tries, unit->name);
    next->silent = run == NULL;
    next->in_time = false;
    next->due_ms = scheduler->now_ms + (run == NULL ? JOB_SILENT_MS - JOB_SILENT_AGAIN_MS : pause_ms(unit));
    scheduler->jobs->tries_due_ms = earlier_ms(scheduler->jobs->tries_due_ms, next->due_ms);
    if (run != NULL && run->result == RUN_FAILED)
        scheduler_avoid_after_run(scheduler, unit, out);
    /* Nobody has stopped it: its machine could not start it. */
    else if (run != NULL && copy_has_failed(scheduler_report(scheduler, unit->target, unit->name)))
        scheduler_avoid_unable(scheduler, unit, "was interrupted", run->reason, out);
}

/* The machine has told of no run: systemd has refused the unit or skipped it, or nobody knows. */
static void give_up_waiting(struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct scheduler_report *report = scheduler_report(scheduler, unit->target, unit->name);
    const bool is_unknown = copy_result(report) == JOB_RESULT_DONE && report->skipped[0] == '\0';
    /* Its start job was replaced by a stop, and fleetd did not run when that ended. */
    const bool is_stopped = copy_result(report) == JOB_RESULT_CANCELED;
    _cleanup_(freep) char *why =
        is_unknown                   ? xstrdup("its machine has no record of the result")
        : is_stopped                 ? xstrdup("it was stopped on its machine")
        : report->skipped[0] != '\0' ? xasprintf("systemd did not start it: %s is not met", report->skipped)
        : report->error[0] != '\0'   ? xstrdup(report->error)
                                     : xasprintf("systemd did not start it (%s)", report->result);

    if (is_unknown && scheduler_carry_over_success(scheduler, unit))
        return;
    scheduler_add_unseen_run(scheduler, unit, is_unknown || is_stopped ? RUN_INTERRUPTED : RUN_FAILED, why);
}

/* Whether the machine may have told of a run in reports that have not been read yet: it is silent, or this
 * leader has stood still. With a long agent_ttl, a machine can be silent for the whole wait, and not late. */
static bool may_have_told(const struct scheduler *scheduler, const struct registry_unit *unit,
                          struct job_try *next)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);
    const bool was_in_time = next->in_time;

    next->in_time = !scheduler_host_is_late(scheduler, host);
    return !next->in_time || !was_in_time || scheduler->now_ms > host->heard_ms + JOB_SILENT_MS / 2;
}

void scheduler_review_tries(struct scheduler *scheduler, struct effects *out)
{
    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next) {
        const struct registry_unit *unit = mark->found;
        struct job_try *next;

        if (needs_try(scheduler, unit)) {
            add_try(scheduler, unit, out);
            continue;
        }
        next = name_map_get(&scheduler->jobs->tries, mark->unit);
        if (next != NULL)
            forget_try(scheduler, next);
        if (scheduler_job_is_down(scheduler, unit))
            scheduler_avoid_unable(scheduler, unit, "could not start",
                                   scheduler_report(scheduler, unit->target, unit->name)->error, out);
    }
    if (scheduler->now_ms < scheduler->jobs->tries_due_ms)
        return;
    NAME_MAP_FOREACH (struct job_try, next, &scheduler->jobs->tries) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, name_map_name(next));

        if (!needs_try(scheduler, unit) || next->generation != unit->generation) {
            forget_try(scheduler, next);
        } else if (scheduler->now_ms >= next->due_ms && next->silent &&
                   (registry_level(scheduler->registry) < FEATURE_LEVEL_JOBS ||
                    may_have_told(scheduler, unit, next))) {
            next->due_ms = scheduler->now_ms + JOB_SILENT_AGAIN_MS;
        } else if (scheduler->now_ms >= next->due_ms && next->silent) {
            give_up_waiting(scheduler, unit);
            forget_try(scheduler, next);
        } else if (scheduler->now_ms >= next->due_ms && !next->due) {
            next->due = true;
            name_set_add(&scheduler->jobs->due_tries, name_map_name(next));
            scheduler->placing.wanted = true;
            scheduler_mark(scheduler, name_map_name(next));
        }
    }
    scheduler->jobs->tries_due_ms = UINT64_MAX;
    NAME_MAP_FOREACH (struct job_try, next, &scheduler->jobs->tries)
        if (!next->due)
            scheduler->jobs->tries_due_ms = earlier_ms(scheduler->jobs->tries_due_ms, next->due_ms);
}

char *scheduler_try_text(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_run *run = scheduler_run_of_try(unit);
    const char *name = scheduler_hostname(scheduler, run->machine_id);

    if (run->result != RUN_FAILED)
        return xasprintf("its run on %s was interrupted%s%s", name, run->reason[0] != '\0' ? ": " : "",
                         run->reason);
    return xasprintf("failed on %s (attempt %u of %u)%s%s", name, unit->runs.failures,
                     scheduler_tries(scheduler, unit), run->reason[0] != '\0' ? ": " : "", run->reason);
}

char *scheduler_try_reason(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct job_try *next = name_map_get(&scheduler->jobs->tries, unit->name);
    _cleanup_(freep) char *why = NULL;

    if (next == NULL || next->silent || !next->due || !scheduler_job_is_down(scheduler, unit) ||
        scheduler_run_of_try(unit) == NULL)
        return NULL;
    why = scheduler_try_text(scheduler, unit);
    return xasprintf("retried; %s", why);
}

uint64_t scheduler_tries_deadline_ms(const struct scheduler *scheduler)
{
    return name_map_count(&scheduler->jobs->tries) > 0 ? scheduler->jobs->tries_due_ms : UINT64_MAX;
}

bool scheduler_next_try(const struct scheduler *scheduler, const struct registry_unit *unit,
                        uint64_t *ret_in_ms)
{
    const struct job_try *next = name_map_get(&scheduler->jobs->tries, unit->name);

    if (next == NULL || scheduler_run_of_try(unit) == NULL)
        return false;
    *ret_in_ms = next->due || next->due_ms <= scheduler->now_ms ? 0 : next->due_ms - scheduler->now_ms;
    return true;
}

const struct name_set *scheduler_due_tries(const struct scheduler *scheduler)
{
    return &scheduler->jobs->due_tries;
}
