/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies the homes from a backup: a unit may have moved since, and left old data behind. When all machines
 * have called or are lost, the registry learns whether another one has used a home's data last. Until then,
 * and after that if one has, no unit comes to the home (docs/design/local-state.md). */
#pragma once

#include "fleetd/scheduler/scheduler.h"

struct host;

/* Called before scheduler_session_open(), with the same message. */
void scheduler_take_data_uses(struct scheduler *scheduler, const char *machine_id,
                              const Fleet__SessionOpen *open);

/* Whether an assignment would load or start the unit on data that may be outdated. */
bool scheduler_doubts_data(const struct scheduler *scheduler, const struct host *host,
                           const struct registry_unit *unit);

/* The controller (turn.c). */
void scheduler_find_restored_homes(struct scheduler *scheduler);
void scheduler_verify_homes(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_verify_deadline_ms(const struct scheduler *scheduler);
void scheduler_forget_restored_homes(struct scheduler *scheduler);
