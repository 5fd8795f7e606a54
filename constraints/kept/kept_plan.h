/* SPDX-License-Identifier: Apache-2.0 */
/* A plan that is kept while its facts change (docs/design/placement.md, "The kept plan"). It equals
 * plan_new() of the same facts, and costs as much as has changed. Pure.
 *
 * It copies the facts that it is given, and holds a reference to their requirements. */
#pragma once

#include "constraints/plan.h"

/* Work is counted in checks of a unit on a machine. This much is about 500 placements. */
#define KEPT_PLAN_WORK 20000u

struct kept_plan;

/* A plan that needs more than 'work' is incomplete. Once it is carried out, the next one goes on. */
struct kept_plan *kept_plan_new(uint64_t work);
void kept_plan_free(struct kept_plan *kept);
DEFINE_FREEP(struct kept_plan, kept_plan)

/* Facts that the plan has already, and the removal of what it does not have, cost only the comparison. */
void kept_plan_set_machine(struct kept_plan *kept, const struct plan_machine *facts);
void kept_plan_set_unit(struct kept_plan *kept, const struct plan_unit *facts);
void kept_plan_remove_machine(struct kept_plan *kept, const char *id);
void kept_plan_remove_unit(struct kept_plan *kept, const char *name);
void kept_plan_set_destroyed_jobs(struct kept_plan *kept, const struct strlist *names);
/* Says whether the held back copy of a global unit is present, at a cost that does not depend on the number
 * of machines. A 'copy' without requirements stands for none. Returns false if the plan needs all facts of
 * the unit instead. */
bool kept_plan_renew_held(struct kept_plan *kept, const char *name, const struct plan_copy *copy);

/* The facts that the plan has; NULL: none. Borrowed until they change. */
const struct plan_machine *kept_plan_machine(const struct kept_plan *kept, const char *id);
const struct plan_unit *kept_plan_unit(const struct kept_plan *kept, const char *name);

/* Does the part of the next kept_plan_get() that needs only the facts so far. */
void kept_plan_prepare(struct kept_plan *kept);
/* Borrowed until a fact changes, or until kept_plan_continue(). */
const struct plan *kept_plan_get(struct kept_plan *kept);
/* An incomplete plan has no change to carry out: the next kept_plan_get() goes on, with twice the work. */
void kept_plan_continue(struct kept_plan *kept);

/* Adds the ids of the machines where a global unit has begun or ceased to apply since the last call. */
void kept_plan_take_regrouped(struct kept_plan *kept, struct strlist *ret);

/* Adds the names of the units that have a plan_recheck. */
void kept_plan_add_rechecked(struct kept_plan *kept, struct strlist *ret);

/* ---- trials ---- */

/* Makes the plan as it would be with these facts instead of the present ones of the same names, and with
 * additional units and machines. The trial is complete if the kept plan is. It answers all questions of
 * plan.h, and the kept plan must not be used, until kept_plan_end_trial(). */
struct plan *kept_plan_begin_trial(struct kept_plan *kept, const struct plan_facts *changes);
/* From now on the trial has only its changes, and the reasons of units that were asked for or that lose their
 * machines. The caller frees it with plan_free(). All that was borrowed from the kept plan is still valid. */
void kept_plan_end_trial(struct kept_plan *kept, struct plan *trial);

/* ---- checks ---- */

/* How the kept plan differs from a plan from scratch with these facts; NULL: it does not. Of an incomplete
 * plan, only the facts are compared. The caller owns the text. */
char *kept_plan_compare(struct kept_plan *kept, const struct plan_facts *facts);

/* The same for any complete plan, such as a trial. */
char *plan_compare(const struct plan *plan, const struct plan_facts *facts);
