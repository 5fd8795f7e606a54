/* SPDX-License-Identifier: Apache-2.0 */
/* The copies that a move keeps until the new machine is prepared (successor.h). Placement reads this, too. */
#pragma once

#include "fleetd/scheduler/state.h"

/* Whether the host has an old copy that is worth keeping, and the new machine has none yet. A job is not
 * kept: the move has interrupted it. A machine that shuts down cannot wait. */
bool scheduler_has_old_copy(const struct scheduler *scheduler, const struct host *host,
                            const struct registry_unit *unit);

/* Whether such a copy runs on without a handover, because its unit, or one that moves with it, needs a
 * preparation. It keeps its reservation, its ports and its Conflicts=. */
bool scheduler_old_copy_reserves(const struct scheduler *scheduler, const struct registry_copy *copy);
