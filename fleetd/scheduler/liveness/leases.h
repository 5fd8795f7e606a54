/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's side of leases (docs/design/leases.md): when the leases that machines hold have ended, and the
 * longest lease length, which the registry must know before it is granted. scheduler_lease_grant() is in
 * scheduler.h. */
#pragma once

#include "fleetd/scheduler/state.h"

/* How long any copy of the unit that may run takes to stop when its lease ends. */
uint64_t scheduler_stop_ms(const struct registry_unit *unit);

/* When a unit that takes 'stop_ms' to stop has surely ended on a silent host, because all leases of the host
 * have ended; 0: it has. */
uint64_t scheduler_lease_end_after_ms(const struct scheduler *scheduler, const struct host *host,
                                      uint64_t stop_ms);
/* The same for a unit of the registry; 0, too, if the unit has OnDisconnect=keep. */
uint64_t scheduler_lease_end_ms(const struct scheduler *scheduler, const struct host *host,
                                const struct registry_unit *unit);
/* The latest of these times, for all units of the registry. */
uint64_t scheduler_lease_last_end_ms(const struct scheduler *scheduler, const struct host *host);

/* Notes that a unit with OnDisconnect=stop waits for 'holder', and is not assigned to 'host' before a lease
 * has ended, if there is one. */
void scheduler_lease_await(struct scheduler *scheduler, struct host *host, const struct host *holder,
                           const struct registry_unit *unit);
/* The earliest end that was noted; UINT64_MAX: none was. */
uint64_t scheduler_lease_awaited_ms(const struct scheduler *scheduler);

/* This host begins to lead: machines may hold leases that earlier leaders have granted. */
void scheduler_lease_lead(struct scheduler *scheduler);

/* Proposes a command if the registry must learn another lease length. */
void scheduler_lease_propose(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_lease_deadline_ms(const struct scheduler *scheduler); /* When to call it again. */
