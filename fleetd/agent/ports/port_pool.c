/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/ports/port_pool.h"

#include <stdlib.h>

#include "base/alloc.h"

#define PORT_TAKEN UINT64_MAX

/* Each probe costs a few system calls on the event loop. The next attempt continues with other ports. */
#define PROBES_MAX 512u

void port_pool_init(struct port_pool *pool, unsigned first, unsigned last, uint64_t random)
{
    const unsigned count = last - first + 1;

    *pool = (struct port_pool){.first = first,
                               .count = count,
                               .start = (unsigned)(random % count),
                               .freed = xcalloc(count, sizeof *pool->freed)};
}

void port_pool_done(struct port_pool *pool)
{
    free(pool->freed);
    *pool = (struct port_pool){0};
}

void port_pool_set_taken(struct port_pool *pool, const unsigned *ports, size_t count)
{
    pool->clock++;
    for (unsigned i = 0; i < pool->count; i++)
        if (pool->freed[i] == PORT_TAKEN)
            pool->freed[i] = pool->clock;
    for (size_t i = 0; i < count; i++)
        if (ports[i] >= pool->first && ports[i] - pool->first < pool->count)
            pool->freed[ports[i] - pool->first] = PORT_TAKEN;
}

static unsigned find_oldest(const struct port_pool *pool)
{
    unsigned oldest = pool->start;

    for (unsigned n = 1; n < pool->count && pool->freed[oldest] != 0; n++) {
        const unsigned i = (pool->start + n) % pool->count;

        if (pool->freed[i] < pool->freed[oldest])
            oldest = i;
    }
    return oldest;
}

unsigned port_pool_take(struct port_pool *pool, bool (*is_free)(unsigned port))
{
    const uint64_t began = pool->clock;

    for (unsigned probes = 0; probes < PROBES_MAX; probes++) {
        const unsigned i = find_oldest(pool);

        if (pool->freed[i] > began) /* It is taken, or this search has tried it. */
            break;
        pool->start = i;
        if (is_free(pool->first + i)) {
            pool->freed[i] = PORT_TAKEN;
            return pool->first + i;
        }
        pool->freed[i] = ++pool->clock;
    }
    return 0;
}
