/* SPDX-License-Identifier: Apache-2.0 */
/* Records in the registry that a unit which waits for others has been started (has_run). So every later
 * leader knows that the unit only moves, or returns after a reboot (needs.h). */
#pragma once

#include "fleetd/scheduler/state.h"

/* Whether the machine has launched the copy. One that is down, and whose launch a restore has lost, may have
 * had other needs, so it does not count. 'report' may be NULL. */
bool starts_count_launch(const struct registry *registry, const struct scheduler_report *report);

extern const struct unit_batch first_starts_batch;
