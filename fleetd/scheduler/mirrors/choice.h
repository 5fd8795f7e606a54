/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the machine of a mirror, and another one if that is of no use any more. */
#pragma once

#include "fleetd/scheduler/mirrors/state.h"

#define MIRROR_DOUBT_MS 60000u /* A machine may be silent or full for this long, as during a reboot. */

/* Proposes a change of a mirror or a move, unless another one is in flight. Returns whether it has. */
bool mirror_propose(struct scheduler *scheduler, Fleet__ChangeMove body, struct effects *out);
bool mirror_propose_machine(struct scheduler *scheduler, const char *unit, const char *machine_id,
                            const char *reason, struct effects *out);

/* Data has one mirror. Returns the unit that has it for data of this group, if neither is in the other's
 * group; or NULL. */
const struct registry_unit *mirror_other_owner(const struct registry *registry, const char *unit,
                                               const struct move_group *group);

/* Finds mirrors for the units that have none. */
void mirror_review_wishes(struct scheduler *scheduler, struct effects *out);

/* Lets the mirror's machine prepare the units, and finds out whether they fit there. Replaces the machine if
 * they do not, or if it stays silent or without space. The mirror must have an owner. */
void mirror_review_machine(struct scheduler *scheduler, const struct registry_move *mirror,
                           struct mirror_run *run, struct effects *out);
bool mirror_is_prepared(const struct scheduler *scheduler, const struct mirror_run *run);
void mirror_end_preparations(struct scheduler *scheduler, struct mirror_run *run);

/* Makes a machine on which the unit has failed the last choice for its mirror, for one hour. */
void mirror_avoid_machine(struct scheduler *scheduler, const char *unit, const char *machine_id);

/* Whether the mirror is to take over from one without space. It must have an owner. */
bool mirror_replaces_full_one(const struct scheduler *scheduler, const struct registry_move *mirror);
