/* SPDX-License-Identifier: Apache-2.0 */
/* The problem "cluster-unfit": the cluster has changed, so that "apply" would now refuse a unit's file. The
 * same checks decide both (check_fit() in fleetd/scheduler/checks/checks.h). This file decides when a unit is
 * examined for that: when this leader first sees it, when its file changes, and when an input of its checks
 * does. */
#pragma once

#include "base/name_map.h"
#include "fleetd/scheduler/problems/findings.h"

struct scheduler;

struct unfit {
    struct name_map units;   /* Those that can have the problem. */
    unsigned changed_inputs; /* Since the last review: enum fit_input. */
};

void unfit_done(struct unfit *unfit);

/* Queues the units whose result may have changed. */
void unfit_review(struct scheduler *scheduler);

/* Whether the unit is queued for that reason. */
bool unfit_is_due(const struct scheduler *scheduler, const char *unit);
/* Afterwards it is no longer due. */
void unfit_find(const struct scheduler *scheduler, const char *unit, struct findings *out);
