/* SPDX-License-Identifier: Apache-2.0 */
/* Rebalancing: units move to machines that have less to do (constraints/rebalance.h), one at a time. Mostly a
 * user asks for each move (scheduler_moves() in scheduler.h).
 *
 * The leader also moves units by itself if the setting rebalance_moves_per_hour allows it: with N moves an
 * hour, the next one begins an Nth of an hour after the last one at the earliest. A new leader waits for that
 * long, too, so the budget needs no memory. It moves each unit once a day at most: a unit that fails on the
 * other machine comes back, and would move there again. */
#pragma once

#include "fleetd/scheduler/state.h"

/* Finds the move that the leader makes by itself now, and counts it. The caller frees its reason. */
bool scheduler_take_own_move(struct scheduler *scheduler, struct scheduler_move *ret);

/* This leader begins, or a setting has changed. */
void scheduler_pace_own_moves(struct scheduler *scheduler);
