/* SPDX-License-Identifier: Apache-2.0 */
/* Watches whether this host's active units serve (docs/design/agent.md). It decides when to probe a unit
 * (inspection.h), and when a fault has lasted long enough to be reported. It never changes a unit. */
#pragma once

#include "fleetd/agent/health/inspection.h"
#include "fleetd/agent/state.h"

void serving_start(struct agent *agent, const struct agent_config *config);
int serving_close(struct agent *agent); /* Returns how many calls of agent_part_closed() follow. */
void serving_free(struct agent *agent);

/* To be called before each report of a changed unit. */
void serving_review(struct agent *agent, struct local_unit *unit);
void serving_fill_report(const struct agent *agent, Fleet__UnitReport *report);

/* The ports that a unit or a surge copy serves (units/port_set.h). *ret_fault says why others do not serve,
 * or is "". It is borrowed, and 'ret_fault' may be NULL. */
uint32_t serving_ports(const struct agent *agent, const char *name, const char **ret_fault);

/* Begins to probe a surge copy, unless that has begun. */
void serving_add_surge(struct agent *agent, const char *helper, const struct inspection *inspection);
void serving_remove_surge(struct agent *agent, const char *helper);
