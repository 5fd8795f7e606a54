/* SPDX-License-Identifier: Apache-2.0 */
/* A rollout updates no instance before the needs of its revision are met (docs/design/rollouts.md). Units
 * that are updated together (tied_updates.h) also wait for each other's needs. Nothing here depends on the
 * leader's memory of the rollout. */
#pragma once

#include "fleetd/scheduler/need_cause.h"

/* Finds the worst need that the open rollout of 'unit' waits for. */
void rollout_find_need(const struct scheduler *scheduler, const struct registry_unit *unit,
                       struct need_cause *ret);

/* Whether the rollout was paused for its needs, and can go on with 'cause' as it is now. */
bool rollout_may_continue(const struct scheduler *scheduler, const struct registry_unit *unit,
                          const struct need_cause *cause);
