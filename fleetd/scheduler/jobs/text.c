/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/jobs/text.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/scheduler/drains/drain.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/jobs/moves.h"
#include "fleetd/scheduler/jobs/runs.h"
#include "fleetd/scheduler/jobs/tries.h"

/* Rounded up, so that it does not change every moment. */
static char *about(uint64_t ms)
{
    const uint64_t minute = 60000, step = ms > 10 * minute ? 10 * minute : ms > minute ? minute : 10000;

    return duration_format((ms + step - 1) / step * step);
}

/* The command runs on a machine that the unit is to leave. */
static char *last_run_text(const struct scheduler *scheduler, const struct host *host)
{
    _cleanup_(freep) char *time = NULL;

    if (host->drain_due_ms == UINT64_MAX)
        return xasprintf("running on %s, which is shutting down; the shutdown will interrupt it",
                         scheduler_hostname(scheduler, host->id));
    time = about(host->drain_due_ms - scheduler->now_ms);
    return xasprintf("still running on %s; it will be interrupted unless it finishes within %s",
                     scheduler_hostname(scheduler, host->id), time);
}

static bool awaits_previous_run(const struct scheduler *scheduler, const struct registry_unit *unit,
                                const struct scheduler_report *report)
{
    if (!scheduler_is_at_work(scheduler, unit) || streq(report->hash, unit->content->hash))
        return false;
    return copy_is_behind(report, unit->generation) ||
           (scheduler_is_job(unit) && unit->desired == UNIT_STATE_LAUNCHED &&
            copy_refused_revision(report, unit) && !scheduler_try_is_over(scheduler, unit));
}

char *scheduler_job_text(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);
    const struct scheduler_report *report;
    _cleanup_(freep) char *time = NULL, *why = NULL;
    uint64_t in_ms;

    if (host == NULL || host->state != MACHINE_READY)
        return NULL;
    if (scheduler_is_at_work(scheduler, unit) && scheduler_is_drained(scheduler, unit) &&
        scheduler_keeps_job(scheduler, unit))
        return last_run_text(scheduler, host);
    report = host_report(host, unit->name);
    if (awaits_previous_run(scheduler, unit, report))
        return xasprintf(
            "waiting for the run of the previous revision on %s to end (to interrupt it: fleetctl "
            "stop %s)",
            scheduler_hostname(scheduler, host->id), unit->name);
    if (!scheduler_is_job(unit) || unit->desired != UNIT_STATE_LAUNCHED)
        return NULL;
    if (copy_has_reached(report, unit->generation) && !scheduler_try_is_over(scheduler, unit))
        return xasprintf("failed on %s; systemd is restarting it there",
                         scheduler_hostname(scheduler, host->id)); /* Restart= */
    if (scheduler_cannot_start(scheduler, unit))
        return xasprintf("cannot start on %s (%s); it will move as soon as another machine fits",
                         scheduler_hostname(scheduler, host->id), report->error);
    if (scheduler_has_open_run(scheduler, unit->name))
        return xstrdup("the run has ended; recording its result");
    if (!scheduler_next_try(scheduler, unit, &in_ms))
        return scheduler_job_is_down(scheduler, unit)
                   ? xstrdup("not running; waiting for its machine to report the result")
                   : NULL;
    why = scheduler_try_text(scheduler, unit);
    if (scheduler_drain_move(scheduler, unit->name) != NULL || in_ms == 0)
        return xasprintf("%s; retrying now", why);
    time = about(in_ms);
    return xasprintf("%s; retrying within %s", why, time);
}
