/* SPDX-License-Identifier: Apache-2.0 */
/* Finds an order of placing that leaves out no new unit. The planner places one unit after another, each
 * where it fits best, so the last one may find no machine although there is room for all. Then other orders
 * are tried, up to a limit: a unit that was left out comes first in the next one, and every other time the
 * fullest machine is taken instead of the emptiest, which leaves room for large units. The first order that
 * leaves none out wins; if there is none, the first try stays. Internal to constraints/. */
#pragma once

#include "constraints/planner.h"

#define TOGETHER_ROUNDS_MAX 32
#define TOGETHER_STEPS_MAX  2000000 /* Pairs of a unit and a machine that all rounds together may check. */

/* After a complete planner_run(). Leaves the planner after the same run, or after a better one. */
void together_run(struct planner *p);
