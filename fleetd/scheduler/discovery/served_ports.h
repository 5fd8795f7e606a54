/* SPDX-License-Identifier: Apache-2.0 */
/* Records in the registry which announced ports of a unit have served. From then on, each copy of the unit
 * must serve them to be healthy (copy_state.h), also under a new leader. */
#pragma once

#include "fleetd/scheduler/state.h"

extern const struct unit_batch served_ports_batch;

/* The step replaces the unit's copy on this machine. Adds the ports which that copy has closed, so that its
 * successor need not serve them. Returns by how many bytes the step has grown. */
size_t served_ports_add_closed(const struct scheduler *scheduler, const struct registry_unit *unit,
                               const char *machine_id, Fleet__RolloutChange *step);
