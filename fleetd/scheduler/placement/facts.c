/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/placement/facts.h"

#include "fleetd/scheduler/placement/plan.h"

const struct plan_facts *scheduler_facts(const struct scheduler *scheduler)
{
    scheduler_plan(scheduler);
    return &scheduler->decision->facts;
}
