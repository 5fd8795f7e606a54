/* SPDX-License-Identifier: Apache-2.0 */
/* Finds unresponsive machines long before agent_ttl, so that clients go to other instances
 * (docs/design/discovery.md). Only records of services depend on this; no unit moves.
 *
 * Silence is counted in rounds. A leader that stands still makes none, and so blames no machine. */
#pragma once

#include <stdint.h>

#include "base/str.h"

struct scheduler;

/* Of the next slice of a round. UINT64_MAX: no service has several instances. */
uint64_t scheduler_pings_due_ms(const struct scheduler *scheduler);

/* Makes that slice, and appends the machines that are to get a Ping. 'servers' has the ids of the Raft
 * servers. The next turn sends the changed records. */
void scheduler_ping_round(struct scheduler *scheduler, const uint64_t *servers, size_t server_count,
                          uint64_t now_ms, struct strlist *ret);
