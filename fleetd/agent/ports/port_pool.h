/* SPDX-License-Identifier: Apache-2.0 */
/* The host's range of dynamic ports, and the order in which they are handed out. A freed port is used last,
 * so that a client with an old record reaches no other service. Pure. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* All zero: it is not set up. */
struct port_pool {
    unsigned first, count;
    unsigned start;  /* The index at which a search begins. */
    uint64_t *freed; /* For each port: PORT_TAKEN, or the time at which it was freed; 0: never. */
    uint64_t clock;
};

void port_pool_init(struct port_pool *pool, unsigned first, unsigned last, uint64_t random);
void port_pool_done(struct port_pool *pool);

/* Exactly these ports are taken; all others are freed. Ports outside the range are ignored. */
void port_pool_set_taken(struct port_pool *pool, const unsigned *ports, size_t count);

/* Takes the port that has been free the longest, among those that pass 'is_free'. 0: there is none. */
unsigned port_pool_take(struct port_pool *pool, bool (*is_free)(unsigned port));
