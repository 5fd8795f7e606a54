/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/growth.h"

#include "raftstore/registry/replicas.h"

uint64_t scheduler_growth_deadline_ms(const struct scheduler *scheduler)
{
    return registry_is_growing(scheduler->registry)
               ? proposal_next_ms(&scheduler->proposals[PROPOSAL_REPLICAS])
               : UINT64_MAX;
}

void scheduler_propose_growth(struct scheduler *scheduler, struct effects *out)
{
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;

    body.adds_replicas = true;
    if (scheduler_growth_deadline_ms(scheduler) <= scheduler->now_ms)
        scheduler_propose(scheduler, PROPOSAL_REPLICAS, &body.base, out);
}

/* A unit may have lacked only a replica in its MachineOf=. */
void scheduler_end_growth(struct scheduler *scheduler, bool applied, struct effects *out)
{
    if (!registry_is_growing(scheduler->registry))
        scheduler_mark_unplaced(scheduler);
}
