/* SPDX-License-Identifier: Apache-2.0 */
/* Planned moves share the budget of rollouts: a replica that must stop before it starts elsewhere
 * (handover.h) moves only while fewer than UpdateParallel= replicas of its template are away, for whatever
 * reason. Replicas without a machine do not count, because no wait brings them back.
 *
 * The budget ends with the deadline of a drain, and after half of the time that a shutdown waits. */
#pragma once

#include "base/cleanup.h"
#include "fleetd/scheduler/state.h"

/* Counts the replicas that are away, for one decision. */
struct move_budget;

/* 'settled': a replica counts as back only when it has been active for a moment (start_result.h). */
struct move_budget *move_budget_new(const struct scheduler *scheduler, bool settled);
void move_budget_free(struct move_budget *budget);
DEFINE_FREEP(struct move_budget, move_budget)

bool move_budget_allows(struct move_budget *budget, const struct registry_unit *unit);
/* A failed replica that keeps the unit from moving until a user acts, or until the deadline; NULL: none. */
const char *move_budget_failed_replica(struct move_budget *budget, const struct registry_unit *unit);

/* A unit that is to leave a drained machine, and waits for the budget. */
struct move_wait {
    char *reason;
    bool stuck; /* Replicas have failed, so only a user or the deadline ends the wait. */
};

/* Decides which moves of the drain (may be NULL) must wait. Returns whether any other can be made now. */
bool scheduler_spend_budget(struct scheduler *scheduler, const struct drain *drain);
/* As decided last; NULL: the unit does not wait. */
const struct move_wait *scheduler_move_wait(const struct scheduler *scheduler, const char *unit);

/* Before decisions are made: wants a new one if a move that has waited can be made. */
void scheduler_review_budget(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_budget_deadline_ms(const struct scheduler *scheduler);
void scheduler_forget_budget(struct scheduler *scheduler);

/* Whether a command in flight may take replicas away. A rollout must not take others meanwhile. */
static inline bool scheduler_budget_is_in_flight(const struct scheduler *scheduler)
{
    return scheduler->budget.spent && scheduler->proposals[PROPOSAL_SCHEDULE].in_flight;
}
