/* SPDX-License-Identifier: Apache-2.0 */
/* Which run of a unit a timer has started (timers.h), for the reports of runs. */
#pragma once

#include "fleetd/agent/state.h"

/* For which time a timer of the cluster has started 'unit', if it has run at 'begin_wall_ms'; 0: none has
 * started it. */
uint64_t agent_timer_planned_ms(const struct agent *agent, const char *unit, uint64_t begin_wall_ms);
