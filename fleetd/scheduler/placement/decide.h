/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the plan into a Schedule command. One command is in flight at a time: the next one is made when the
 * outcome of the last one is known.
 *
 * The command also updates the registry about units that stay where they are: a handover is over, every copy
 * is under a lease now, or the unit's previous machines need not be remembered any more. */
#pragma once

#include "fleetd/scheduler/state.h"

/* Whether the registry needs such an update for the unit. */
bool scheduler_needs_update(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Wants a decision at once if the kept copy of a marked unit must stop, or become the current one.
 * Notes the marked units that have moved, for the next decision. */
void scheduler_review_kept_copies(struct scheduler *scheduler, struct effects *out);

/* Proposes a command if a decision is due and changes anything. Sets placing.wanted if one command could not
 * hold all of it. */
void scheduler_decide(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_decision_deadline_ms(const struct scheduler *scheduler);
void scheduler_begin_placing(struct scheduler *scheduler);
void scheduler_forget_placing(struct scheduler *scheduler);

/* The command's outcome is known: logs those of its placements that the registry has now. */
void scheduler_end_decision(struct scheduler *scheduler, bool applied, struct effects *out);
