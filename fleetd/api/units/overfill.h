/* SPDX-License-Identifier: Apache-2.0 */
/* A rollback is not refused for lack of room, and moves no unit. So an earlier revision that reserves more
 * can overfill a machine, and the user is warned. The same holds for a new revision without a rollout. */
#pragma once

#include <jansson.h>

#include "base/name_map.h"
#include "constraints/plan.h"
#include "fleetd/scheduler/scheduler.h"
#include "raftstore/registry/registry.h"

/* Adds each machine's present struct plan_room to 'ret', by its id. */
void overfill_read_present(const struct registry *registry, const struct scheduler *scheduler,
                           struct name_map *ret);

/* Adds a warning for each resource of the machine that 'next' overfills more than 'present' does. */
void overfill_compare(const struct name_map *present, const struct plan *next,
                      const struct registry_machine *machine, const char *cause, struct strlist *warnings);

/* Returns an array with a text for each machine that the rollbacks would overfill. The caller owns it. */
json_t *overfill_find(const struct registry *registry, const struct scheduler *scheduler,
                      const Fleet__ChangeRollouts *rollbacks);
