/* SPDX-License-Identifier: Apache-2.0 */
/* Whether units that move together fit on a machine. */
#pragma once

#include "fleetd/scheduler/scheduler.h"
#include "raftstore/registry/move/moves.h"

/* Why they do not; NULL: they do. The caller owns the text. */
char *move_misfit(const struct scheduler *scheduler, const struct move_group *group, const char *machine_id);
/* The same for their previous home. If that is cordoned or drained, it has got no other units, and takes them
 * back. */
char *move_return_misfit(const struct scheduler *scheduler, const struct move_group *group,
                         const char *machine_id);
/* move_misfit() in a trial of the planner, during which the kept plan must not be used. */
char *move_misfit_in(const struct scheduler *scheduler, const struct plan *plan,
                     const struct move_group *group, const char *machine_id);

/* Adds the group's reservations to 'room'. Returns false, and adds nothing, if they exceed its capacity. */
bool move_reserve(const struct registry *registry, const struct move_group *group, struct plan_room *room);
