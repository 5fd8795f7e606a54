/* SPDX-License-Identifier: Apache-2.0 */
/* Sends the leader the stops that this host's lease has caused, and that have ended, until it has noted them.
 */
#pragma once

#include <stdint.h>

#include "protocol/fleet.pb-c.h"

struct worker;

/* All zero: the stops are sent in the next turn. */
struct stop_sender {
    uint64_t due_ms, pause_ms;
    uint64_t ended_count; /* That of the list when it was last sent. */
};

/* To be called in each turn of the loop. Heartbeats cause enough turns. */
void lease_stops_send(struct worker *worker);
void lease_stops_noted(struct worker *worker, const Fleet__LeaseStops *message);
