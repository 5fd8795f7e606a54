/* SPDX-License-Identifier: Apache-2.0 */
/* The plan (constraints/kept/kept_plan.h) for what the registry and the machines say now. The leader keeps
 * it, and reads the facts (facts.h) again only of the units and machines that are outdated. */
#pragma once

#include "fleetd/scheduler/state.h"

/* Brings the plan up to date. Borrowed until anything changes. */
const struct plan *scheduler_plan(const struct scheduler *scheduler);
/* Also reads the facts that no waiting unit cares about, such as memory that a stopped unit has freed. */
void scheduler_refresh_plan(const struct scheduler *scheduler);

/* Notes which facts the registry's changes outdate. Those that an earlier call has seen are skipped. */
void scheduler_note_changes(struct scheduler *scheduler, const struct registry_changes *changes);
/* While scheduler_is_loading(): reads some more units. scheduler_plan() would read them all. */
void scheduler_load_plan(struct scheduler *scheduler);
/* Reads the facts if many are outdated, so that no later update is long. Called at the end of a turn. */
void scheduler_catch_up(struct scheduler *scheduler);
/* Marks the global units on the machines where the plan has changed which of them apply. */
void scheduler_mark_regrouped(struct scheduler *scheduler, struct effects *out);

/* The changes of the plan as it would be with the facts of 'changed' instead of the present ones. The caller
 * frees it with plan_free(). */
struct plan *scheduler_try_plan(const struct scheduler *scheduler, const struct decision *changed);

/* scheduler_explain() for the first 'max' machines. */
struct machine_reason *scheduler_explain_first(const struct scheduler *scheduler,
                                               const struct registry_unit *unit, size_t max,
                                               size_t *ret_count);

bool scheduler_checks_plans(void); /* scheduler_check_plans() */

/* Why the plan has no place for the unit; "" if it has. */
const char *scheduler_pending_reason(const struct plan *plan, const char *unit);
