/* SPDX-License-Identifier: Apache-2.0 */
/* Ends the trials of moves (trial.h), and begins the return of units that have failed. */
#pragma once

#include "fleetd/scheduler/move/attempt.h"

/* Why the units of a failed trial cannot return yet; NULL: it has not failed, or they can. Borrowed. */
const char *returns_obstacle(const struct scheduler *scheduler, const struct registry_move *move);

/* The controller (turn.c). */
void returns_init(struct scheduler *scheduler);
void returns_review(struct scheduler *scheduler, struct effects *out);
uint64_t returns_deadline_ms(const struct scheduler *scheduler);
void returns_done(struct scheduler *scheduler);
