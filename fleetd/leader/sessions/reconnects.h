/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's part when all hosts reconnect at once (docs/design/liveness.md). It tells the hosts over how
 * long to spread their calls. A machine that waits for its turn is not silent by its own fault, so that time
 * does not count towards its agent_ttl. Pure. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct reconnects {
    uint64_t spread_end_ms; /* Hosts of the previous leader make their first call before this time. */
    size_t expected;        /* The machines that were not lost at the election. */
    uint64_t storm_end_ms;  /* The latest end of their reconnections; 0: nearly all have had sessions. */
    uint64_t checked_ms;
    size_t most_sessions; /* In this term, or since many sessions have ended. */
    uint64_t grown_ms;    /* When that number last grew. */
    uint64_t refused_ms; /* Set by the owner: when a host was last told to wait because of its new boot id. */
};

/* For Heartbeat.reconnect_ms. */
uint64_t reconnects_spread_ms(size_t machine_count, uint64_t ttl_ms);

/* This host has become the leader. */
void reconnects_begin(struct reconnects *reconnects, size_t expected, uint64_t spread_ms, uint64_t now_ms);

/* Returns how much of the time since the previous call is excused for machines without a session. 'port_busy'
 * is port_is_busy(). That excuses time only while the number of sessions reaches new highs. So neither
 * strangers who keep the port busy nor a machine that comes and goes can hide a dead machine.
 *
 * After an election, while many machines have yet to connect, one of the two conditions is enough. A leader
 * that lacks processor time may gain no session for long, or turn no caller away. The busy port
 * does not count alone while rebooted hosts are refused. */
uint64_t reconnects_excused_ms(struct reconnects *reconnects, bool port_busy, size_t session_count,
                               uint64_t now_ms);
