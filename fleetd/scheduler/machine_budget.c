/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/machine_budget.h"

#include "base/budget.h"
#include "fleetd/scheduler/state.h"

static const struct budget_rate rate = {
    .burst = MACHINE_BUDGET_BURST,
    .refill_ms = 1000 * MACHINE_BUDGET_BURST / MACHINE_BUDGET_PER_SECOND,
};

void machine_budget_charge(struct scheduler *scheduler, const char *machine_id, enum machine_cost cost,
                           uint64_t now_ms)
{
    struct host *host = host_find(scheduler->hosts, machine_id);

    if (host != NULL)
        budget_charge(&host->budget, rate, cost, now_ms);
}

uint64_t machine_budget_ready_ms(const struct scheduler *scheduler, const char *machine_id)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return host != NULL ? budget_ready_ms(&host->budget, rate, 1) : 0;
}
