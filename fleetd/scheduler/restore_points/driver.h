/* SPDX-License-Identifier: Apache-2.0 */
/* Takes each restore point through its phases (raftstore/registry/restore_points/points.h): gives the homes
 * their tasks, and proposes the next phase. A new leader begins the present phase again.
 *
 * Before the new revisions start, each obstacle ends the update, and the old ones go on. Afterwards only a
 * verdict ends it, and a return waits for each home. */
#pragma once

#include "fleetd/scheduler/move/attempt.h"
#include "protocol/contacts.h"

/* The reply to an EFFECT_MOVE_TASK. 'error' is NULL after a success. */
void points_take_reply(struct scheduler *scheduler, uint64_t request, const char *error);
/* The reply to an EFFECT_ASK_CONTACTS. 'error' is NULL after a success. */
void points_take_contacts(struct scheduler *scheduler, uint64_t request, const char *error,
                          const struct contact *contacts, size_t count);

/* The controller (turn.c). */
void points_review(struct scheduler *scheduler, struct effects *out);
uint64_t points_deadline_ms(const struct scheduler *scheduler);
void points_done(struct scheduler *scheduler);
