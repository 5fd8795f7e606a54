/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/jobs/moves.h"

#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/jobs/runs.h"

/* Whether the time is over that a drain leaves to running jobs. A machine that is shut down leaves them all
 * that it has. */
static bool is_time_over(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);

    return host == NULL || (host->shutdown == SHUTDOWN_NONE && host->drain_due_ms == UINT64_MAX);
}

bool scheduler_keeps_job(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return scheduler_has_open_run(scheduler, unit->name) ||
           (scheduler_is_at_work(scheduler, unit) && !is_time_over(scheduler, unit));
}

bool scheduler_interrupts(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);

    return scheduler_is_job(unit) && unit->desired == UNIT_STATE_LAUNCHED && unit->target[0] != '\0' &&
           registry_level(scheduler->registry) >= FEATURE_LEVEL_JOBS && scheduler_run_of_try(unit) == NULL &&
           !scheduler_cannot_start(scheduler, unit) &&
           (host == NULL || !host->called || host_may_run(host, unit->name));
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
    scheduler_forget_plan(scheduler);
}

void scheduler_review_drains(struct scheduler *scheduler)
{
    for (struct host *host = scheduler->hosts; host != NULL; host = host->hh.next) {
        if (host->drain_due_ms == UINT64_MAX || scheduler->now_ms < host->drain_due_ms)
            continue;
        host->drain_due_ms = UINT64_MAX;
        scheduler_forget_plan(scheduler);
        scheduler_mark_host(scheduler, host);
    }
}

uint64_t scheduler_drains_deadline_ms(const struct scheduler *scheduler)
{
    uint64_t deadline_ms = UINT64_MAX;

    for (const struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
        deadline_ms = earlier_ms(deadline_ms, host->drain_due_ms);
    return deadline_ms;
}
