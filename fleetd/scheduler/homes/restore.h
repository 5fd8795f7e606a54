/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies the homes from a backup: a unit may have moved since, and left old data behind. When all machines
 * have called or are lost, the registry learns whether another one has used a home's data last. Until then,
 * and after that if one has, no unit comes to the home. A unit that the backup lacks is checked in the same
 * way before its first start, and a machine that calls late can still dispute a home
 * (docs/design/local-state.md). */
#pragma once

#include "fleetd/scheduler/scheduler.h"

struct host;

/* Called before scheduler_session_open(), with the same message. */
void scheduler_take_data_uses(struct scheduler *scheduler, const char *machine_id,
                              const Fleet__SessionOpen *open);

/* If the lost changes have moved a unit away from its restored home and back, the machine that had it in
 * between; otherwise NULL. Called with each use of a machine, before scheduler_take_data_uses(). */
const char *scheduler_interim_home(const struct scheduler *scheduler, const char *machine_id,
                                   const Fleet__DataUse *use);

/* Whether an assignment would load or start the unit on data that may be outdated. */
bool scheduler_doubts_data(const struct scheduler *scheduler, const struct host *host,
                           const struct registry_unit *unit);

/* Has such a unit marked when the machines have called. */
void scheduler_await_data(struct scheduler *scheduler, const char *unit);

/* The home's 'rival_id', also if the registry does not have it yet; NULL: none is known. */
const char *scheduler_rival_id(const struct scheduler *scheduler, const struct registry_home *home);
/* Why the home has that rival. */
enum rival_cause scheduler_rival(const struct scheduler *scheduler, const struct registry_home *home);
/* The rival of a unit that has not started yet, unless the registry has it. */
const char *scheduler_rival_of_new(const struct scheduler *scheduler, const struct registry_unit *unit);
/* The machine that has used the data in the lost changes, if no home has it; NULL: none. */
const char *scheduler_lost_owner(const struct scheduler *scheduler, const char *data);

/* The controllers (turn.c). */
void scheduler_review_data_waits(struct scheduler *scheduler, struct effects *out);
void scheduler_find_restored_homes(struct scheduler *scheduler);
void scheduler_store_uses(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_store_uses_deadline_ms(const struct scheduler *scheduler);
void scheduler_verify_homes(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_verify_deadline_ms(const struct scheduler *scheduler);
void scheduler_forget_restored_homes(struct scheduler *scheduler);
