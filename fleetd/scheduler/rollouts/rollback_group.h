/* SPDX-License-Identifier: Apache-2.0 */
/* The units that go back together. A machine holds the new revision of a co-located unit back only until the
 * failed unit is rolled back. So a unit that has only waited goes back, too (docs/design/rollouts.md). */
#pragma once

#include "base/str.h"

struct scheduler;

/* Begins the stored reason of a revision that was rolled back only because another unit was. */
#define ROLLBACK_GROUP_REASON "together with a co-located unit: "

/* A format for the names of waiting units that cannot go back, and the cause. */
#define ROLLBACK_GROUP_REFUSED "not rolling back %s, which may now start the new revision: %s"

/* Appends the units and templates that go back with 'names', each once. 'whole_pods': including the units of
 * their pods that have started the new revision; all of 'names' must then have a rollout. Returns how many
 * names, from the first, must go back. The rest have only waited. */
size_t scheduler_rollback_group(const struct scheduler *scheduler, bool whole_pods, struct strlist *names);
