/* SPDX-License-Identifier: Apache-2.0 */
/* The throttle stands between a session's connection and the downlink, so every message of a machine passes
 * it. It charges the machine's budget (fleetd/scheduler/machine_budget.h), and holds messages back in an
 * inbox while the budget is in debt. It never ends a session. */
#pragma once

#include <stdint.h>

#include "net/cluster_port.h"

struct throttle_callbacks {
    /* From when on the machine's messages are passed on. */
    uint64_t (*ready_ms)(const char *machine_id, void *data);
    /* A message was passed on. The owner itself charges for a SessionOpen, and only if it accepts it: a
     * refused one may come from another host with the same machine id. */
    void (*charge)(const char *machine_id, unsigned cost, void *data);
    /* Too many messages wait, so some are dropped. Called once for a connection. */
    void (*on_flood)(const char *machine_id, void *data);
};

struct throttle {
    const struct throttle_callbacks *callbacks;
    void *data;
    struct throttled *waiting; /* The connections with messages in their inbox. */
};

/* Replaces the callbacks of an accepted connection, and their data, by those of the throttle. */
void throttle_wrap(struct throttle *throttle, struct conn *conn, const char *machine_id,
                   const struct conn_callbacks **callbacks, void **data);

/* Passes on the messages whose wait is over; and when to call that next (UINT64_MAX: never). */
void throttle_step(struct throttle *throttle);
uint64_t throttle_deadline_ms(const struct throttle *throttle);
