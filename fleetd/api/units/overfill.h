/* SPDX-License-Identifier: Apache-2.0 */
/* A rollback is not refused for lack of room, and moves no unit. So an earlier revision that reserves more
 * can overfill a machine, and the user is warned. */
#pragma once

#include <jansson.h>

#include "fleetd/scheduler/scheduler.h"
#include "raftstore/registry/registry.h"

/* Returns an array with a text for each machine that the rollbacks would overfill. The caller owns it. */
json_t *overfill_find(const struct registry *registry, const struct scheduler *scheduler,
                      const Fleet__ChangeRollouts *rollbacks);
