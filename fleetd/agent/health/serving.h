/* SPDX-License-Identifier: Apache-2.0 */
/* Watches whether this host's active units serve (docs/design/agent.md). It decides when to probe a unit
 * (inspection.h), and when a fault has lasted long enough to be reported. It never changes a unit. */
#pragma once

#include "fleetd/agent/state.h"

void serving_start(struct agent *agent, const struct agent_config *config);
int serving_close(struct agent *agent); /* Returns how many calls of agent_part_closed() follow. */
void serving_free(struct agent *agent);

/* To be called before each report of a changed unit. */
void serving_review(struct agent *agent, struct local_unit *unit);
void serving_fill_report(const struct agent *agent, Fleet__UnitReport *report);
