/* SPDX-License-Identifier: Apache-2.0 */
/* Takes each move through its phases (raftstore/registry/move/moves.h): gives the two machines their tasks,
 * and proposes the next phase when those are done. A new leader begins the present phase again. */
#pragma once

#include "fleetd/scheduler/move/attempt.h"

struct host;

/* The move for which the host must not have the unit; NULL: there is none. */
const struct registry_move *mover_hold(const struct scheduler *scheduler, const struct host *host,
                                       const struct registry_unit *unit);

/* "moving to node2: copying". The caller owns the text. */
char *mover_describe(const struct scheduler *scheduler, const struct registry_move *move);
struct move_progress mover_progress(const struct scheduler *scheduler, const struct registry_move *move);

/* The reply to an EFFECT_MOVE_TASK. 'error' is NULL after a success. */
void mover_take_reply(struct scheduler *scheduler, uint64_t request, const char *error,
                      struct move_progress progress);

/* The controllers (turn.c). The first one marks the units that may have stayed for a last run. */
void mover_mark_stopping(struct scheduler *scheduler, struct effects *out);
void mover_review(struct scheduler *scheduler, struct effects *out);
uint64_t mover_deadline_ms(const struct scheduler *scheduler);
void mover_done(struct scheduler *scheduler);
