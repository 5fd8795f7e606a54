/* SPDX-License-Identifier: Apache-2.0 */
/* Whether other machines can open new connections to a machine's cluster port (docs/design/problems.md). The
 * leader makes the checks. This module says which one is due, and what the results mean. */
#pragma once

#include "fleetd/scheduler/problems/findings.h"
#include "raftstore/registry/registry.h"

#define PORT_CHECK_INTERVAL_MS 30000u
#define PORT_CHECK_AGAIN_MS    5000u /* After a failure. */
#define PORT_CHECK_FAILURES    2u    /* In a row, for a problem. */

struct host;
struct scheduler;

/* The machine whose check is overdue longest; NULL: none is due. Its next check is due after the interval. */
const struct registry_machine *scheduler_take_port_check(struct scheduler *scheduler, uint64_t now_ms);

/* 'failure' says which connection has failed; NULL: the port is open. */
void scheduler_port_checked(struct scheduler *scheduler, const char *machine_id, const char *failure,
                            uint64_t now_ms);

void problems_find_in_cluster_port(const struct host *host, struct findings *out);
