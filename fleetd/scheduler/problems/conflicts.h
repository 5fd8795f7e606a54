/* SPDX-License-Identifier: Apache-2.0 */
/* The problem "unit-conflict": a stored unit fails a check of new files (fleetd/scheduler/checks/checks.h),
 * because an earlier version, --force or a paused rollout has brought that about. A unit is checked when this
 * leader first sees it and when its file changes. A unit with the problem is also checked when the file of
 * another unit changes. */
#pragma once

#include "base/name_map.h"
#include "base/name_set.h"
#include "fleetd/scheduler/problems/findings.h"

struct scheduler;

struct conflicts {
    struct name_map checked; /* The revision of each unit that can have the problem, when it was checked. */
    struct name_map reasons; /* A text for each unit that has the problem. */
};

void conflicts_done(struct conflicts *conflicts);

/* Checks the marked units, and has those examined whose problem has begun or ended. */
void conflicts_review(struct scheduler *scheduler);

bool conflicts_has(const struct scheduler *scheduler, const char *unit);
void conflicts_find(const struct scheduler *scheduler, const char *unit, struct findings *out);
