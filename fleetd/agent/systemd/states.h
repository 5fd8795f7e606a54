/* SPDX-License-Identifier: Apache-2.0 */
/* Asks systemd for the states of units. Signals (signals.h) only tell of changes. */
#pragma once

#include "fleetd/agent/state.h"

void systemd_read_states(struct agent *agent, struct local_unit **units, size_t count);
