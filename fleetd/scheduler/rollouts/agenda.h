/* SPDX-License-Identifier: Apache-2.0 */
/* Which rollouts are reviewed when. A review looks at all instances of a rollout. So it happens only when one
 * of them was marked or a time has come, and large rollouts share a budget: their reviews wait for some
 * milliseconds, and then see many reports at once. */
#pragma once

#include "fleetd/scheduler/rollouts/rollouts.h"

/* The view's next review is at 'due_ms' at the latest. */
void agenda_add(struct scheduler *scheduler, struct rollout_view *view, uint64_t due_ms);
/* The same for each rollout in a set, which is empty afterwards. */
void agenda_add_all(struct scheduler *scheduler, struct name_set *units, uint64_t due_ms);

/* Reads the marks, and adds the units whose rollouts are to be reviewed now, or have ended. */
void agenda_take_due(struct scheduler *scheduler, struct name_set *ret);
uint64_t agenda_deadline_ms(const struct scheduler *scheduler);

struct rollout_view *agenda_find_view(const struct scheduler *scheduler, const char *unit);

/* If the only change of a global unit is a step of its rollout, returns the hosts that the step has reached.
 * Otherwise the list is empty. 'unit' may be NULL. The caller owns the list. */
struct host_list agenda_reached_hosts(const struct scheduler *scheduler,
                                      const struct registry_changes *changes,
                                      const struct registry_unit *unit);

#define AGENDA_INSTANCES_AT_ONCE 2000u

/* Whether the first review of the unit's rollout may wait: it is large, and has changed no instance yet. */
bool agenda_may_postpone(const struct scheduler *scheduler, const struct registry_unit *unit);
