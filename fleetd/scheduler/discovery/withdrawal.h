/* SPDX-License-Identifier: Apache-2.0 */
/* An active instance of a service leaves the names first, and is stopped or changed a moment later. Otherwise
 * clients would connect to it until they hear of the stop. That costs time only if somebody uses the name,
 * and another instance can take over. */
#pragma once

#include "fleetd/scheduler/state.h"

/* Longer than a record needs from the leader to the rules of a host. */
#define WITHDRAWAL_MS 200u

/* Whether the host must keep an assigned unit as it is for a moment. scheduler_withdraw() begins it. */
bool scheduler_awaits_withdrawal(const struct scheduler *scheduler, const struct host *host,
                                 const char *unit);
void scheduler_withdraw(struct scheduler *scheduler, struct host *host, const char *unit);
/* The unit stays on the host as it is after all. */
void scheduler_end_withdrawal(struct scheduler *scheduler, struct host *host, const char *unit);

/* Marks the units whose moment is over. Called before the shares are updated. */
void scheduler_note_withdrawals(struct scheduler *scheduler);
