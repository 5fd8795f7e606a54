/* SPDX-License-Identifier: Apache-2.0 */
/* Records in the registry which announced ports of a unit have served. From then on, each copy of the unit
 * must serve them to be healthy (copy_state.h), also under a new leader. */
#pragma once

#include "fleetd/scheduler/state.h"

extern const struct unit_batch served_ports_batch;
