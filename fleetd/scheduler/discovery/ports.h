/* SPDX-License-Identifier: Apache-2.0 */
/* Records the ports of copies with DynamicPort=yes in the registry. So a new leader can list an instance
 * whose machine has not reported, because its fleetd is away. */
#pragma once

#include "fleetd/scheduler/state.h"

extern const struct unit_batch copy_ports_batch;

/* The port of the unit's machine for an announced one; 0: the registry has none. */
unsigned stored_port(const struct registry_unit *unit, unsigned announced);
