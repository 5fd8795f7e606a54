/* SPDX-License-Identifier: Apache-2.0 */
/* Follows rollouts (GET /rollouts) to their end, and says how far they are. */
#pragma once

#include <jansson.h>

#include "fleetctl/ctl.h"

/* The command that has begun the rollouts. It chooses the words for their progress and their end. */
enum rollout_kind { ROLLOUT_KIND_UPDATE, ROLLOUT_KIND_RESTART, ROLLOUT_KIND_ROLLBACK };

/* 'revisions' is name -> the number of the revision to wait for. Returns an enum ctl_exit: CTL_EXIT_DONE if
 * all instances of all units are healthy with it. */
int rollout_wait(struct ctl *ctl, enum rollout_kind kind, const json_t *revisions);

/* For "apply": also waits for units that start without a rollout, and for destroyed ones. Each failure is
 * reported at once, with its journal entries. */
int rollout_wait_with_units(struct ctl *ctl, const json_t *revisions, const struct strlist *started,
                            const struct strlist *destroyed);

/* Combines two exit statuses. The higher one counts, but a silent machine does not hide a failure. */
int rollout_worse_status(int a, int b);
