/* SPDX-License-Identifier: Apache-2.0 */
/* The agent's connection to systemd: what happens when it opens, and when it is lost. */
#pragma once

#include "fleetd/agent/state.h"

extern const struct bus_callbacks agent_bus_callbacks;

/* Forgets the connection and the calls on it. */
void agent_detach(struct agent *agent);
