/* SPDX-License-Identifier: Apache-2.0 */
/* The planner's index as the source of a walk over tied units. It has only the ties that count in placement.
 */
#pragma once

#include "constraints/plan.h"
#include "raftstore/registry/ties.h"

static inline const char *planned_tie(const void *plan, const char *unit, enum tie_kind kind, size_t index)
{
    return kind == TIE_TIMER ? plan_timer(plan, unit, index) : plan_follower(plan, unit, index);
}

static inline struct tie_source planned_ties(const struct plan *plan)
{
    return (struct tie_source){planned_tie, plan, .replaces_indexes = true};
}
