/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/overdue_runs.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/scheduler/copies.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/timer_instances.h"
#include "units/schedule/schedule.h"

#define OVERDUE_INTERVALS 3u
#define OVERDUE_MIN_MS    30000u /* A timer of a few seconds may skip some elapses on any busy host. */

/* The shortest interval among the started timers of the unit; UINT64_MAX: none of them repeats. */
static uint64_t find_interval_ms(const struct registry *registry, const char *unit)
{
    const struct registry_unit *timer;
    uint64_t interval_ms = UINT64_MAX;

    REGISTRY_FOREACH (timer, registry, INDEX_NAMING, unit)
        if (timer->desired == UNIT_STATE_LAUNCHED && streq(timer->requirements->timer_starts ?: "", unit)) {
            _cleanup_(unit_file_freep) struct unit_file *file = registry_content_parse(timer->content);

            interval_ms = earlier_ms(interval_ms, schedule_interval_ms(file, timer->name));
        }
    return interval_ms;
}

/* Whether the unit file says that a run may take this long. */
static bool allows(const struct registry_content *content, const char *option, uint64_t run_ms)
{
    _cleanup_(unit_file_freep) struct unit_file *file = registry_content_parse(content);
    uint64_t limit_ms;

    return streq(unit_file_last(file, "Service", "Restart"), "always") ||
           (duration_parse(unit_file_last(file, "Service", option), &limit_ms, NULL) >= 0 &&
            run_ms <= limit_ms);
}

/* Only the host knows the begin, so a new leader does not count from zero. */
static uint64_t run_time_ms(const struct scheduler *scheduler, const struct host *host,
                            const struct scheduler_run *run)
{
    const uint64_t host_wall_ms = scheduler_wall_ms(scheduler) + (uint64_t)host->diagnosis.clock_ahead_ms;

    return run->begin_wall_ms != 0 && run->begin_wall_ms < host_wall_ms ? host_wall_ms - run->begin_wall_ms
                                                                        : 0;
}

void problems_find_overdue_run(const struct scheduler *scheduler, const struct registry_unit *unit,
                               const struct host *host, struct findings *out)
{
    const struct scheduler_report *report = host_report(host, unit->name);
    const char *option = unit->requirements->job.ends ? "TimeoutStartSec" : "RuntimeMaxSec";
    _cleanup_(freep) char *time = NULL, *interval = NULL;
    uint64_t interval_ms, run_ms;
    struct finding *finding;

    if (!copy_has_run(report) || !copy_may_run(report) || !registry_has_timer(scheduler->registry, unit))
        return;
    out->depends_on_time = true;
    run_ms = run_time_ms(scheduler, host, &report->details->present_run);
    if (run_ms < OVERDUE_MIN_MS)
        return;
    interval_ms = find_interval_ms(scheduler->registry, unit->name);
    if (run_ms / OVERDUE_INTERVALS < interval_ms ||
        allows(scheduler_content_on(scheduler, host, unit), option, run_ms))
        return;
    time = duration_format(later_ms(OVERDUE_INTERVALS * interval_ms, OVERDUE_MIN_MS) / 1000 * 1000);
    interval = duration_format((interval_ms + 999) / 1000 * 1000);
    finding = findings_add(
        out, PROBLEM_RUN_OVERDUE, host->id,
        xasprintf(
            "it has run for more than %s, and is due about every %s; no further run begins until it ends: "
            "end it, and limit later runs with %s=",
            time, interval, option));
    if (unit->requirements->global) { /* "fleetctl stop" would end its runs on all machines. */
        _cleanup_(freep) char *command = problem_advice("systemctl stop %s", unit->name);

        finding->advice = xasprintf("fleetctl ssh %s %s", scheduler_hostname(scheduler, host->id), command);
    }
}
