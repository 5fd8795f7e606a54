/* SPDX-License-Identifier: Apache-2.0 */
/* The states in which the leader sees a machine (docs/design/liveness.md):
 *
 *      EXPECTED ------------.
 *         |                 | a full ttl without a heartbeat
 *         | opens a session +------------> HUNG, MISSING or LOST
 *         v                 |
 *       READY ---------> SUSPECTED
 *              its session ends, or half a ttl passes without a heartbeat
 *
 * From every state, a new session makes the machine READY. */
#pragma once

enum machine_state {
    MACHINE_EXPECTED, /* It has not called this leader yet. */
    MACHINE_READY,
    MACHINE_SUSPECTED,
    MACHINE_HUNG,    /* Its fleetd is silent, or was stopped on purpose, but the machine itself answers. */
    MACHINE_MISSING, /* It would be LOST, but the mass-failure brake is on, or it has not joined a restored
                        cluster yet. */
    MACHINE_LOST,    /* Its units are placed elsewhere. */
};

/* "expected", "ready", "suspected", "hung", "missing", "lost" */
const char *machine_state_to_string(enum machine_state state);
