/* SPDX-License-Identifier: Apache-2.0 */
/* New content that asks more of a machine than the old one: a larger reservation, or other rules about its
 * neighbours. When a rollout gives an instance such content, the planner checks the instance's machine again.
 * If it does not fit, that instance leaves, with its followers. The way back is not checked: it must not fail
 * for lack of room.
 *
 * The check follows from the revision that the machine reports, so a new leader makes it, too. */
#pragma once

#include "fleetd/scheduler/state.h"

/* What the planner must check again: nothing once the instance's machine was sent the content. */
struct plan_recheck scheduler_recheck(const struct scheduler *scheduler,
                                      const struct registry_unit *instance);
