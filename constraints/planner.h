/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a plan: takes units off machines where they may not stay, and places those that have none. After
 * planner_run() the state shows the cluster as it is when the plan has been carried out; plan.c derives the
 * changes and their reasons from it. Each run begins with the facts (update.h), and looks only at what has
 * changed since the last one. Internal to constraints/. */
#pragma once

#include "constraints/planner_state.h"

/* Sets 'incomplete' if it has stopped at 'work_max'. The placements so far are the first ones of the whole
 * plan. */
void planner_run(struct planner *p);

/* Moves a unit after planner_run(), or places it; NONE: takes it off its machine. The caller has checked that
 * it fits. */
void planner_move(struct planner *p, uint32_t id, uint32_t machine);
