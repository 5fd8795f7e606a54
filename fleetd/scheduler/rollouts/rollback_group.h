/* SPDX-License-Identifier: Apache-2.0 */
/* The units that go back together. A unit that waits for another one's update would start its own new
 * revision when that unit is rolled back. So it goes back, too, or is named (docs/design/rollouts.md). */
#pragma once

#include "base/err.h"
#include "base/str.h"

struct scheduler;

/* Begins the reason of a revision that was rolled back only because another unit was. Only for people. */
#define ROLLBACK_GROUP_REASON "together with a co-located unit: "

/* A format for the name of a waiting unit that cannot go back, and the cause. */
#define ROLLBACK_GROUP_REFUSED "not rolling back %s, which may now start the new revision: %s"

struct rollback_group {
    struct strlist names; /* Units and templates. */
    size_t required;      /* How many names, from the first, must go back. The rest have only waited. */
    struct strlist left, causes; /* The waiting units that do not go back, and a cause for each. */
};

void rollback_group_done(struct rollback_group *group);

/* Completes a group that has only its first 'names' (rollback_search.c). 'whole_pods': the units of their
 * pods are required, too; all of 'names' must then have a rollout. */
void scheduler_rollback_group(const struct scheduler *scheduler, bool whole_pods,
                              struct rollback_group *group);

/* Moves the waiting unit at this index of 'names' to 'left'. */
void rollback_group_leave(struct rollback_group *group, size_t index, const char *cause);

/* Removes the unit from 'left', if it is there. */
void rollback_group_forget(struct rollback_group *group, const char *name);

/* Checks the rollback of all 'names'. If 'check' refuses it, leaves the waiting units, and checks the
 * required ones alone. Returns the result of the last check. */
int rollback_group_check(struct rollback_group *group,
                         int (*check)(void *data, const struct rollback_group *group, struct err *err),
                         void *data, struct err *err);
