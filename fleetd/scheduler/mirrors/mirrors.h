/* SPDX-License-Identifier: Apache-2.0 */
/* The controller of mirrors (docs/design/mirrors.md): it orders their rounds, begins failovers, switchovers
 * and the moves before a reboot, and has the files of ended mirrors deleted. */
#pragma once

#include "fleetd/scheduler/move/attempt.h"

/* The reply to an EFFECT_MOVE_TASK. 'error' is NULL after a success. */
void mirrors_take_reply(struct scheduler *scheduler, uint64_t request, const char *error,
                        struct move_progress progress);

/* The controller (turn.c). */
void mirrors_init(struct scheduler *scheduler);
void mirrors_review(struct scheduler *scheduler, struct effects *out);
uint64_t mirrors_deadline_ms(const struct scheduler *scheduler);
void mirrors_done(struct scheduler *scheduler);
