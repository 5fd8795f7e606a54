/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "forward/pools.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"

/* So many pools may join several groups. Each of them can list all instances once more. */
#define JOINED_MAX 32u

struct entry {
    bool udp;
    uint32_t port, group;
};

/* Sorted, and without repetitions. */
struct entries {
    struct entry *items;
    size_t count, capacity;
};

/* The entries of one port number and protocol: one for each group that has the number. */
struct number {
    const struct entry *entries;
    size_t count;
};

static int compare_groups(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;

    return (x->group > y->group) - (x->group < y->group);
}

static int compare_numbers(const struct entry *x, const struct entry *y)
{
    return x->udp != y->udp ? x->udp - y->udp : (x->port > y->port) - (x->port < y->port);
}

static int compare_entries(const void *a, const void *b)
{
    const int r = compare_numbers(a, b);

    return r != 0 ? r : compare_groups(a, b);
}

static void add_entries(struct entries *all, Fleet__ServicePort *const *ports, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        GROW(all->items, all->capacity, all->count + 1);
        all->items[all->count++] = (struct entry){ports[i]->udp, ports[i]->port, ports[i]->group};
    }
}

static struct entries entries_of(const Fleet__ServiceRecord *record)
{
    struct entries all = {0};
    size_t kept = 1;

    add_entries(&all, record->announced, record->n_announced);
    for (size_t i = 0; i < record->n_instances; i++)
        add_entries(&all, record->instances[i]->ports, record->instances[i]->n_ports);
    if (all.count == 0)
        return all;
    qsort(all.items, all.count, sizeof *all.items, compare_entries);
    for (size_t i = 1; i < all.count; i++)
        if (compare_entries(&all.items[kept - 1], &all.items[i]) != 0)
            all.items[kept++] = all.items[i];
    all.count = kept;
    return all;
}

static struct number number_at(const struct entries *all, size_t at)
{
    struct number number = {&all->items[at], 1};

    while (at + number.count < all->count &&
           compare_numbers(number.entries, number.entries + number.count) == 0)
        number.count++;
    return number;
}

static bool has_same_groups(struct number a, struct number b)
{
    bool same = a.count == b.count;

    for (size_t i = 0; i < a.count && same; i++)
        same = a.entries[i].udp == b.entries[i].udp && a.entries[i].group == b.entries[i].group;
    return same;
}

static bool has_number(const Fleet__ServicePort *port, struct number number)
{
    return port->port == number.entries->port;
}

static bool has_group(const Fleet__ServicePort *port, struct number number)
{
    const struct entry key = {.group = port->group};

    return bsearch(&key, number.entries, number.count, sizeof key, compare_groups) != NULL;
}

/* Makes the ports that fit the targets of the pool. Returns false if two ports of one instance fit: these
 * serve different purposes, and must not be mixed. */
static bool set_targets(struct pool *pool, const Fleet__ServiceRecord *record, struct number number,
                        bool (*fits)(const Fleet__ServicePort *port, struct number number))
{
    pool->target_count = 0;
    pool->is_private = false;
    for (size_t i = 0; i < record->n_instances; i++) {
        const Fleet__ServiceInstance *instance = record->instances[i];
        const size_t before = pool->target_count;

        for (size_t j = 0; j < instance->n_ports; j++) {
            if (instance->ports[j]->udp != pool->udp || !fits(instance->ports[j], number))
                continue;
            if (pool->target_count > before)
                return false;
            GROW(pool->targets, pool->target_capacity, pool->target_count + 1);
            pool->targets[pool->target_count++] = (struct pool_target){instance, instance->ports[j]->port};
            pool->is_private = pool->is_private || instance->ports[j]->is_private;
        }
    }
    return true;
}

/* Returns whether the new pool has whole groups. Otherwise it has only the instances with this number. */
static bool add_pool(struct pools *pools, const Fleet__ServiceRecord *record, struct number number,
                     bool may_join)
{
    struct pool pool = {.udp = number.entries->udp};
    const bool grouped = number.entries->group != 0 && (number.count == 1 || may_join) &&
                         set_targets(&pool, record, number, has_group);

    if (!grouped)
        set_targets(&pool, record, number, has_number);
    GROW(pools->items, pools->capacity, pools->count + 1);
    pools->items[pools->count++] = pool;
    return grouped;
}

void pools_init(struct pools *pools, const Fleet__ServiceRecord *record)
{
    const struct entries all = entries_of(record);
    /* The first number of each pool that has whole groups. */
    _cleanup_(freep) struct number *first = xcalloc(all.count, sizeof *first);
    size_t joined = 0;

    *pools = (struct pools){0};
    for (size_t at = 0; at < all.count;) {
        const struct number number = number_at(&all, at);
        size_t i = 0;

        while (i < pools->count && !has_same_groups(first[i], number))
            i++;
        if (i == pools->count && add_pool(pools, record, number, joined < JOINED_MAX)) {
            first[i] = number;
            joined += number.count > 1;
        }
        strlist_take(&pools->items[i].ports, xasprintf("%" PRIu32, number.entries->port));
        at += number.count;
    }
    free(all.items);
}

void pools_done(struct pools *pools)
{
    for (size_t i = 0; i < pools->count; i++) {
        strlist_done(&pools->items[i].ports);
        free(pools->items[i].targets);
    }
    free(pools->items);
    *pools = (struct pools){0};
}

struct pool pool_of_gates(const Fleet__ServiceRecord *record)
{
    const bool has_active = record->n_instances > 0;
    const size_t count = has_active ? record->n_instances : record->n_starting;
    struct pool pool = {.is_private = true};

    for (size_t i = 0; i < count; i++) {
        const Fleet__ServiceInstance *instance = has_active ? record->instances[i] : record->starting[i];

        if (instance->gate == 0)
            continue;
        GROW(pool.targets, pool.target_capacity, pool.target_count + 1);
        pool.targets[pool.target_count++] = (struct pool_target){instance, instance->gate};
    }
    return pool;
}
