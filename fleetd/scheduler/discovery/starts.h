/* SPDX-License-Identifier: Apache-2.0 */
/* Records in the registry that a unit which waits for others has been started (has_run). So every later
 * leader knows that the unit only moves, or returns after a reboot (needs.h). */
#pragma once

#include "fleetd/scheduler/state.h"

/* Called at the end of each turn, before the marks are cleared. */
void scheduler_record_starts(struct scheduler *scheduler, struct effects *out);

uint64_t scheduler_starts_deadline_ms(const struct scheduler *scheduler);
