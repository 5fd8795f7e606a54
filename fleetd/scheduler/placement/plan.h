/* SPDX-License-Identifier: Apache-2.0 */
/* The plan (constraints/plan.h) for what the registry and the machines say now. */
#pragma once

#include "fleetd/scheduler/state.h"

/* Makes the plan if there is none. Borrowed until anything changes. */
const struct plan *scheduler_plan(const struct scheduler *scheduler);

/* Makes a plan. 'drained': as if machines that are drained or shut down were lost, and as if units that keep
 * failing where they are were not placed, except for those in 'stays' (one entry for each unit of the
 * registry, in its order; NULL: no exceptions). Not 'drained': plan_rebalance() moves no unit in 'stays'. */
struct decision *scheduler_decision_new(const struct scheduler *scheduler, bool drained, const bool *stays);
/* The same without the plan, for a caller that changes the facts first. */
struct decision *scheduler_gather_facts(const struct scheduler *scheduler, bool drained, const bool *stays);

/* The facts of one unit; NULL: the decision has no such unit. */
struct plan_unit *scheduler_find_plan_unit(const struct decision *decision, const char *name);

/* Why the plan has no place for the unit; "" if it has. */
const char *scheduler_pending_reason(const struct plan *plan, const char *unit);
