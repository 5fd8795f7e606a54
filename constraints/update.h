/* SPDX-License-Identifier: Apache-2.0 */
/* Gives the planner its facts, one unit or machine at a time, and notes what the next run has to look at.
 * Internal to constraints/.
 *
 * A unit is attached if its facts count in the state: it is on its machine or waits, and its copies have
 * their reservations. A change detaches the units that it concerns, and planner_prepare() attaches them
 * again. */
#pragma once

#include "constraints/planner_state.h"

struct planner *planner_new(void);
void planner_free(struct planner *p);

/* The facts are borrowed until they are replaced or removed. These return the former ones, or NULL. */
const struct plan_machine *planner_set_machine(struct planner *p, const struct plan_machine *facts);
const struct plan_unit *planner_set_unit(struct planner *p, const struct plan_unit *facts);
const struct plan_machine *planner_remove_machine(struct planner *p, const char *id);
const struct plan_unit *planner_remove_unit(struct planner *p, const char *name);
/* The list is copied. Returns whether it has changed. */
bool planner_set_destroyed_jobs(struct planner *p, const struct strlist *names);

/* Takes back what the last run has done, so that the state shows the facts. */
void planner_prepare(struct planner *p);
