/* SPDX-License-Identifier: Apache-2.0 */
/* The leader grants leases in its answers to heartbeats. A leader that was deposed and does not know it must
 * never extend a lease. So each answer waits for a barrier of the store that began after the heartbeat had
 * arrived: only a leader that still leads completes a barrier. Heartbeats of many hosts share one
 * (docs/design/leases.md). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct leader;
struct lease_grants;

struct lease_grants *lease_grants_new(struct leader *leader);
void lease_grants_free(struct lease_grants *lease_grants);
void lease_grants_request(struct lease_grants *lease_grants, const char *machine_id, uint64_t session_id,
                          uint64_t sequence, bool urgent);
void lease_grants_step(struct lease_grants *lease_grants); /* Once in a turn of the loop. */
uint64_t lease_grants_deadline_ms(const struct lease_grants *lease_grants);
void lease_grants_yield(struct lease_grants *lease_grants); /* This host does not lead any more. */
