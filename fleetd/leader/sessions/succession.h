/* SPDX-License-Identifier: Apache-2.0 */
/* Whether the next leader could renew all leases in time. Voters report their spare connections
 * (invitations.h) with their heartbeats. While a voter lacks many, the others postpone their stop, and the
 * leader also a transfer of leadership and the end of a CA rotation. Only the reports of voters count. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SUCCESSION_WAIT_MS_MAX 60000u

struct leader;

/* The machines that a new leader expects: those that are not lost. */
size_t succession_machine_count(const struct leader *leader);
/* Whether leases could expire before a new leader has made the handshakes that it lacks. */
bool succession_endangers_leases(const struct leader *leader, size_t machine_count, size_t spare_count);

/* Notes the machine's number of spare connections. 0 also means that its last report is outdated. */
void succession_note(struct leader *leader, const char *machine_id, size_t spare_count);
/* Whether this voter may stop. If so, its spare connections no longer count, so the next one waits. */
bool succession_grant_stop(struct leader *leader, const char *machine_id);

/* Whether the action 'what' must wait. Logs the beginning of a wait, and its timeout. The caller asks again
 * with the same 'since_ms', which is 0 at first. */
bool succession_postpones(const struct leader *leader, const char *what, uint64_t *since_ms);
/* The same for the stop of fleetd, on any host. A follower passes uplink_may_stop(). */
bool succession_postpones_stop(const struct leader *leader, bool is_allowed, uint64_t *since_ms);
/* On the leader, for a caller that may not ask again: ends a wait whose reason is gone. */
void succession_review(const struct leader *leader, uint64_t *since_ms);
