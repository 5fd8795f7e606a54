/* SPDX-License-Identifier: Apache-2.0 */
/* Records in the registry that a unit which waits for others has been started (has_run). So every later
 * leader knows that the unit only moves, or returns after a reboot (needs.h). */
#pragma once

#include "fleetd/scheduler/state.h"

extern const struct unit_batch first_starts_batch;
