/* SPDX-License-Identifier: Apache-2.0 */
/* What would happen if machines were lost or drained, or if units changed (docs/design/placement.md). A
 * scenario is a trial of the kept plan, so it costs as much as it changes, and leaves no trace. */
#pragma once

#include "base/name_set.h"
#include "constraints/forecast.h"
#include "fleetd/scheduler/scenarios/outcome.h"

struct scheduler;

/* All of it happens at once. {0} is the present state. */
struct scenario {
    struct name_set lost, drained; /* Ids. Unknown ones are ignored. A machine in both sets is lost. */
    const struct forecast *units;  /* Borrowed; NULL: no unit changes. */
    bool loses_leader;             /* The leader's own machine is among the lost ones. */
    bool lists_waiting;            /* This looks at all units that have no machine at present. */
};

/* Returns NULL if the leader cannot tell yet: it is new, or is still placing many units. The caller owns the
 * result. */
struct scenario_outcome *scheduler_try_scenario(const struct scheduler *scheduler,
                                                const struct scenario *scenario);
