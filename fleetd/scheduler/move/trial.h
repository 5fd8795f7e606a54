/* SPDX-License-Identifier: Apache-2.0 */
/* No check can tell whether a unit will run on its new home. So the units that were healthy before a move are
 * on trial until they are healthy again (docs/design/local-state.md). If one fails, all return once: by an
 * ordinary move, or after a failover by a revert. */
#pragma once

#include "fleetd/scheduler/drains/start_result.h"
#include "raftstore/registry/move/moves.h"

/* FATE_GOOD: the launched unit has run on the machine for its UpdateWatchSec=. FATE_DOWN also if it keeps
 * restarting well after 'since_ms'. */
enum unit_fate trial_judge_unit(const struct scheduler *scheduler, const struct registry_unit *unit,
                                const char *machine_id, uint64_t since_ms);
/* The same for a mirror's launched sticky units on their home, together. FATE_OPEN if there is none. */
enum unit_fate trial_judge_sticky(const struct scheduler *scheduler, const struct registry_move *mirror);

/* Adds the units for the move's trial to a command of the leader. */
void trial_add_units(const struct scheduler *scheduler, const struct registry_move *move,
                     Fleet__ChangeMove *body);

/* Why the units of a failed trial cannot return yet; NULL: it has not failed, or they can. Borrowed. */
const char *trial_obstacle(const struct scheduler *scheduler, const struct registry_move *move);
/* Whether the unit has returned since this version of the registry. */
bool trial_has_returned(const struct registry *registry, const char *unit, uint64_t version);

/* The controller (turn.c). */
void trials_init(struct scheduler *scheduler);
void trials_review(struct scheduler *scheduler, struct effects *out);
uint64_t trials_deadline_ms(const struct scheduler *scheduler);
void trials_done(struct scheduler *scheduler);
