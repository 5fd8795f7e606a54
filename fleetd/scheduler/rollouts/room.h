/* SPDX-License-Identifier: Apache-2.0 */
/* A step of a rollout stops nothing for content that would find no machine (placement/recheck.h). */
#pragma once

#include "fleetd/scheduler/rollouts/instances.h"

/* If the step's updates would leave a unit without a machine, the step becomes a failure; or a wait, while
 * another rollout runs that may make room. 'is_first': the command has no other step, which could take the
 * same room. */
void rollout_check_room(const struct review *r, bool is_first, struct rollout_step *step);
