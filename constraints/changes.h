/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a planner, and derives the changes of a plan and their reasons from it. Internal to constraints/. */
#pragma once

#include "constraints/planner_state.h"

/* Fills a plan that has only its planner. It is incomplete if it needs more work than 'work_max'. */
void changes_make(struct plan *plan, uint64_t work_max);
/* Only the run. */
void changes_run(struct planner *p, uint64_t work_max);
/* Frees all but the planner. */
void changes_forget(struct plan *plan);
/* The plan gives up its planner and the facts. It still has its changes, and the reasons of the units that
 * they leave without a machine. */
void changes_detach(struct plan *plan);
