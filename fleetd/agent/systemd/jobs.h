/* SPDX-License-Identifier: Apache-2.0 */
/* Starts, restarts and stops units through systemd, and reads their states. */
#pragma once

#include "fleetd/agent/state.h"

/* Starts the unit, or restarts it if a process of an older content may be running. */
void systemd_start_unit(struct agent *agent, struct local_unit *unit);
void systemd_stop_unit(struct agent *agent, struct local_unit *unit);
