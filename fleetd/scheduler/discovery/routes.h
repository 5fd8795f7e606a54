/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the credential CREDENTIAL_ROUTES equal to the route table (raftstore/registry/route_table.h), and
 * restarts the units that load it. A restart waits for the unit's own rollout; the table waits for nothing.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct effects;
struct registry;
struct registry_machine;
struct registry_unit;
struct scheduler;

/* False from a change of a route until the credential has it. */
bool scheduler_routes_are_current(const struct scheduler *scheduler);

/* For the table in turn.c. */
void scheduler_init_routes(struct scheduler *scheduler);
void scheduler_forget_routes(struct scheduler *scheduler);
void scheduler_write_routes(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_routes_deadline_ms(const struct scheduler *scheduler);
extern const struct unit_batch proxy_restarts_batch;
