/* SPDX-License-Identifier: Apache-2.0 */
/* The rollouts that one request has begun for units that are co-located or require each other. One failure
 * pauses all of them, so one "resume" continues them. */
#pragma once

#include <jansson.h>

#include "base/name_set.h"
#include "raftstore/registry/registry.h"

/* Adds the names of the unit, which must have a revision, and of the others in its group. */
void rollout_group_find(const struct registry *registry, const struct registry_unit *owner,
                        struct name_set *group);

/* The units to resume for 'names'. Adds the paused rollouts of their groups, and leaves out a unit that was
 * resumed with its group already. The caller owns the array. */
json_t *rollout_group_to_resume(const struct registry *registry, const json_t *names);

/* Whether the rollback of another unit has already done what the rollback of 'names' asks for this one. Not
 * if 'names' includes that other unit: then both go further back. 'to': a revision, or 0. */
bool rollout_group_is_back(const struct registry *registry, const char *name, uint64_t to,
                           const struct strlist *names);
