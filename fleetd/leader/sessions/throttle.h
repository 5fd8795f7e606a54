/* SPDX-License-Identifier: Apache-2.0 */
/* The downlink hands each decoded message of a session to the throttle, and acts only on those that the
 * throttle delivers. The throttle charges the machine's budget (fleetd/scheduler/machine_budget.h), and holds
 * messages back in an inbox while the budget is in debt. It never ends a session.
 *
 * Messages also wait when those of all machines together have used up the slice of one turn of the loop.
 * Raft's heartbeats and the hosts' heartbeats are handled between two slices. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "protocol/fleet.pb-c.h"

#define THROTTLE_SLICE_MS 10u

struct throttle_callbacks {
    /* From when on the machine's messages are passed on. */
    uint64_t (*ready_ms)(const char *machine_id, void *data);
    /* A message was passed on. The downlink and its owner charge for a SessionOpen themselves: a
     * refused one may come from another host with the same machine id. */
    void (*charge)(const char *machine_id, unsigned cost, void *data);
    /* Too many messages wait, so some are dropped. Called once for a connection. */
    void (*on_flood)(const char *machine_id, void *data);
};

struct throttle {
    const struct throttle_callbacks *callbacks;
    void *data;
    struct throttled *waiting;  /* The connections with messages in their inbox. */
    uint64_t slice_ms;          /* 0: a turn has no limit. */
    uint64_t spent_ms;          /* Since throttle_step() began last. */
    bool paused;                /* Set by the owner: the turns have no slice. */
    struct throttle_work *work; /* throttle_defer() */
};

typedef void throttle_deliver(const Fleet__SessionUp *message, void *data);

/* The throttle's state for one connection. It borrows 'machine_id'. 'deliver' must not free it. */
struct throttled *throttled_new(struct throttle *throttle, const char *machine_id, throttle_deliver *deliver,
                                void *data);
/* Delivers the message now or later. 'bytes' are its encoded form, which is kept if it must wait. */
void throttled_receive(struct throttled *link, const Fleet__SessionUp *message, const uint8_t *bytes,
                       size_t size);
/* While a connection is held, its messages wait as if the budget were in debt. */
void throttled_hold(struct throttled *link, bool is_held);
/* Drops the messages that wait. The host reports all its units again in its next session. */
void throttled_free(struct throttled *link);

/* Calls 'run' now, or in a later turn if the slice is used up. Then frees 'data'. */
void throttle_defer(struct throttle *throttle, void (*run)(void *data), void *data);
void throttle_drop_deferred(struct throttle *throttle);

/* Once in each turn of the loop: passes on the messages whose wait is over; and when to call that next
 * (UINT64_MAX: never). */
void throttle_step(struct throttle *throttle);
uint64_t throttle_deadline_ms(const struct throttle *throttle);

/* How many sessions have yet to open only because the slice is used up. */
unsigned throttle_waiting_openings(const struct throttle *throttle);
