/* SPDX-License-Identifier: Apache-2.0 */
/* When systemd stops the whole host, fleetd stays until the mirrored units have stopped and their mirrors
 * have had a last round (fleetd/scheduler/mirrors/switchover.h). This needs no delay from logind (delay.h).
 *
 *      UNASKED --a stop of fleetd--> ASKING --systemd is stopping--> WAITING --ready, no leader, timeout-->
 * OVER */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct worker;

struct last_rounds {
    enum { LAST_ROUNDS_UNASKED, LAST_ROUNDS_ASKING, LAST_ROUNDS_WAITING, LAST_ROUNDS_OVER } state;
    bool has_mirrors;   /* This process has had a task for a mirror. */
    bool is_understood; /* By the leader of the latest session. */
    uint64_t begin_ms, connected_ms;
};

#define LAST_ROUNDS_MS 120000u /* systemd's default stop timeout, and time for the rounds. */

/* fleetd is to stop. Returns whether it must ask again later. */
bool last_rounds_postpone_stop(struct worker *worker);

/* Events of the session, as in delay.h. */
void last_rounds_accepted(struct worker *worker, bool is_understood);
void last_rounds_ready(struct worker *worker);
