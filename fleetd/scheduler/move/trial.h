/* SPDX-License-Identifier: Apache-2.0 */
/* No check can tell whether a unit will run on its new home. So the units that were healthy before a move are
 * on trial until they are healthy again (docs/design/local-state.md). If one fails, all return once: by an
 * ordinary move, or after a failover by a revert. */
#pragma once

#include "fleetd/scheduler/drains/start_result.h"
#include "raftstore/registry/move/moves.h"

#define TRIAL_RESTARTS 2u /* With fewer, a unit does not keep restarting. */

/* Whether the unit, which may be NULL, is to keep running on one machine. */
bool trial_applies_to(const struct registry_unit *unit);

/* FATE_GOOD: the launched unit has run on the machine for its UpdateWatchSec=. FATE_DOWN also if it keeps
 * restarting well after 'since_ms'. */
enum unit_fate trial_judge_unit(const struct scheduler *scheduler, const struct registry_unit *unit,
                                const char *machine_id, uint64_t since_ms);
/* The same for a mirror's launched sticky units on their home, together. FATE_OPEN if there is none. */
enum unit_fate trial_judge_sticky(const struct scheduler *scheduler, const struct registry_move *mirror);

/* Adds the units for the move's trial to a command of the leader. */
void trial_add_units(const struct scheduler *scheduler, const struct registry_move *move,
                     Fleet__ChangeMove *body);

/* Whether the unit has returned since this version of the registry. */
bool trial_has_returned(const struct registry *registry, const char *unit, uint64_t version);

/* Whether the unit has got another home since, or there is nothing to return to. */
bool trial_is_void(const struct scheduler *scheduler, const struct registry_move *move);
/* Fails if the units cannot return now; with -EAGAIN and no text while the move is not done. */
int trial_check_return(const struct scheduler *scheduler, const struct registry_move *move, struct err *err);
