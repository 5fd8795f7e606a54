/* SPDX-License-Identifier: Apache-2.0 */
/* When a host calls again for a session, and how long it waits for a response (docs/design/liveness.md). All
 * hosts lose their leader at the same moment, so every pause is random, and grows until a session opens.
 * Pure: the caller passes a random number. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define REDIAL_MS_MIN        50u
#define REDIAL_MS_MAX        1000u /* Or the spread, if that is longer. */
#define REDIAL_SPREAD_MS_MAX 10000u

/* {0} is a host that has not called yet. */
struct redial {
    uint64_t spread_ms;  /* Heartbeat.reconnect_ms of the latest leader. */
    uint64_t backoff_ms; /* The upper limit of the latest pause after a failure; 0: there was none. */
    unsigned timeouts;   /* Calls that were connected, and got no response in time. */
    bool must_spread;    /* The leader has closed the session, and no call has failed since. */
    bool urgent;         /* The host holds a lease, has a waiting request, or keeps the data. */
};

/* How a call or a session has ended. */
enum redial_cause {
    REDIAL_CLOSED,     /* The leader has closed an open session, maybe those of all hosts. */
    REDIAL_LEFT,       /* This host has ended an open session. */
    REDIAL_REDIRECTED, /* A member has named the leader. */
    REDIAL_FAILED,
    REDIAL_TIMED_OUT, /* The peer has accepted the connection, and not responded. */
};

/* The pause before the next call. 'busy_ms' is the time within which the peer asks to be called again; 0: it
 * has named none. */
uint64_t redial_pause_ms(struct redial *redial, enum redial_cause cause, uint64_t busy_ms, uint32_t random);

/* How long to wait for a peer that has accepted the connection, if 'usual_ms' is enough for an idle one. */
uint64_t redial_patience_ms(const struct redial *redial, uint64_t usual_ms);

void redial_set_spread(struct redial *redial, uint64_t spread_ms);
void redial_succeeded(struct redial *redial);
