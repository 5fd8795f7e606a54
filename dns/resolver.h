/* SPDX-License-Identifier: Apache-2.0 */
/* Answers queries from what fleetd has said. The first look-up of a name waits for fleetd, for
 * RESOLVER_WAIT_MS at most:
 *
 *      query --> known: answered at once
 *            --> new: a waiter --> fleetd answers, or the time is over: the transport asks again, for the
 * last time
 *
 * Resolvers repeat a query that has failed. So once a name has had its time, further queries for it fail at
 * once, until fleetd has answered.
 *
 * A known name is answered for as long as this process lives, whatever happens to fleetd. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uv.h>

#include "protocol/fleet.pb-c.h"

#define RESOLVER_WAIT_MS     500u
#define RESOLVER_WAITERS_MAX 1000u

struct resolver;

/* Tells fleetd which names somebody wants to know, or nobody any more. */
typedef void resolver_on_names(const Fleet__WatchServices *message, void *data);

struct resolver *resolver_new(uv_loop_t *loop, const char *machine_id, resolver_on_names *on_names,
                              void *data);
void resolver_free(struct resolver *resolver); /* Nothing waits any more. Needs one more turn of the loop. */

/* Answers the query in 'packet'. 'by_tcp': the answer may be as long as 'answer_size'; otherwise also the
 * client's limit counts, and for a client on 'another_host' that of the network. Returns the size of the
 * answer. 0: there is none. -EAGAIN: the caller must wait (resolver_wait()); never if 'last'. */
struct resolver_client {
    bool by_tcp, another_host, last;
};
int resolver_answer(struct resolver *resolver, const uint8_t *packet, size_t size,
                    const struct resolver_client *client, uint8_t *answer, size_t answer_size);

/* One for each query that waits; part of what the transport keeps about it. */
struct resolver_waiter {
    /* The query waits no more, and is to be asked again; 'last' as above. */
    void (*on_ready)(struct resolver_waiter *waiter, bool last);
    uint64_t until_ms; /* 0 for a query that has not waited yet. */
    struct resolver_waiter *prev, *next;
};

/* To be called right after -EAGAIN. False: too many wait already; ask again with 'last'. */
bool resolver_wait(struct resolver *resolver, struct resolver_waiter *waiter);
void resolver_stop_waiting(struct resolver *resolver, struct resolver_waiter *waiter);

/* fleetd is connected: it gets all names. */
void resolver_connected(struct resolver *resolver);
void resolver_told(struct resolver *resolver, const Fleet__ServiceRecords *records);
