/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the active units that a scenario stops while no other instance is active: no other unit of the same
 * template, and no copy of the unit on another machine. Jobs do not count. */
#pragma once

#include "fleetd/scheduler/scenarios/scenario.h"

/* The outcome has its prospects already. */
void scenario_find_outages(const struct scheduler *scheduler, const struct scenario *scenario,
                           struct scenario_outcome *outcome);
