/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/drains/start_result.h"

#include "fleetd/scheduler/drains/failure_limit.h"

/* A state that began at 'since_ms' counts after 'ms'. */
static enum unit_fate settle(const struct scheduler *scheduler, uint64_t since_ms, uint64_t ms,
                             enum unit_fate fate, uint64_t *ret_due_ms)
{
    if (scheduler->now_ms >= since_ms + ms)
        return fate;
    *ret_due_ms = since_ms + ms;
    return FATE_OPEN;
}

enum unit_fate scheduler_unit_fate(const struct scheduler *scheduler, const struct host *host,
                                   const struct registry_unit *unit, uint64_t generation,
                                   uint64_t *ret_due_ms)
{
    const struct scheduler_report *report = host_report(host, unit->name);
    const uint64_t since_ms = host_report_since_ms(host, unit->name);
    const enum unit_outcome outcome = copy_outcome_for(report, unit, generation);

    *ret_due_ms = UINT64_MAX;
    if (outcome == OUTCOME_WAITING || copy_awaits_restart(report))
        return FATE_OPEN;
    if (outcome == OUTCOME_FAILED || copy_has_ended(report, unit))
        return settle(scheduler, since_ms, FAILED_FOR_GOOD_MS, FATE_DOWN, ret_due_ms);
    return outcome == OUTCOME_ACTIVE ? settle(scheduler, since_ms, FATE_ACTIVE_MS, FATE_GOOD, ret_due_ms)
                                     : FATE_GOOD;
}
