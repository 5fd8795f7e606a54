/* SPDX-License-Identifier: Apache-2.0 */
/* Brings this host's units to their desired state: plans the dirty units (plan.h), carries the operations
 * out, writes the state file and sends the reports. */
#pragma once

#include "fleetd/agent/state.h"

/* The callback of agent->idle. */
void agent_reconcile(uv_idle_t *idle);

/* Calls 'each' with the unit's report. 'gone': nothing of the unit is left on this host. */
void agent_report_unit(const struct agent *agent, struct local_unit *unit, bool gone,
                       agent_report_handler *each, void *data);
