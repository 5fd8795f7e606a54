/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/together.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "constraints/placing.h"

/* Jobs do not count: they wait in their own order (queue.h). */
static bool is_new(const struct planner *p, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];

    return unit->active && !unit->global && !unit->external && !unit->job && unit->facts->target == NULL;
}

static bool any_is_placed(const struct planner *p)
{
    for (uint32_t i = 0; i < p->cluster.unit_count; i++)
        if (is_new(p, i) && p->places[i].machine != NONE)
            return true;
    return false;
}

static bool has_new_peer(const struct planner *p, uint32_t id)
{
    const struct id_list *peers = &p->cluster.units[id].peers;

    for (size_t i = 0; i < peers->count; i++)
        if (peers->items[i] != NONE && is_new(p, peers->items[i]))
            return true;
    return false;
}

/* Whether the unit would fit on some machine if no other new unit were there. */
static bool may_fit(struct planner *alone, uint32_t id)
{
    planner_mark(alone, id);
    for (uint32_t m = 0; m < alone->cluster.machine_count; m++) {
        enum fit fit = planner_fit(alone, id, m);

        if (fit == FIT_YES || (fit == FIT_MACHINE_OF && has_new_peer(alone, id)))
            return true;
    }
    return false;
}

/* Finds the new units that some order can place: the others are left aside. The caller owns the result. */
static bool *find_hopeful(const struct plan_facts *facts, const struct planner *tried)
{
    struct planner *alone = planner_new(facts);
    bool *hopeful = xcalloc(tried->cluster.unit_count, sizeof *hopeful);

    alone->without_new = true;
    planner_run(alone);
    for (uint32_t i = 0; i < tried->cluster.unit_count; i++)
        hopeful[i] = is_new(tried, i) && (tried->places[i].machine != NONE || may_fit(alone, i));
    planner_free(alone);
    return hopeful;
}

/* Puts the units that were left out in front of 'first'. Returns whether there are any. */
static bool bring_forward(const struct planner *p, const bool *hopeful, struct id_list *first)
{
    struct id_list order = {0};

    for (uint32_t i = 0; i < p->cluster.unit_count; i++)
        if (hopeful[i] && p->places[i].machine == NONE)
            id_list_add(&order, i);
    if (order.count == 0)
        return false;
    for (size_t i = 0; i < first->count; i++)
        if (p->places[first->items[i]].machine != NONE)
            id_list_add(&order, first->items[i]);
    free(first->items);
    *first = order;
    return true;
}

static size_t rounds_for(const struct planner *p)
{
    size_t rounds = TOGETHER_STEPS_MAX / (p->cluster.unit_count * (p->cluster.machine_count + 1) + 1);

    return rounds < TOGETHER_ROUNDS_MAX ? rounds : TOGETHER_ROUNDS_MAX;
}

struct planner *together_run(const struct plan_facts *facts, struct planner *tried)
{
    _cleanup_(freep) bool *hopeful = NULL;
    struct id_list first = {0};
    struct planner *found = NULL;
    size_t rounds = rounds_for(tried);

    if (rounds == 0 || !any_is_placed(tried)) /* Only placed units can be in the way: no order helps. */
        return tried;
    for (uint32_t i = 0; i < tried->cluster.unit_count && hopeful == NULL; i++)
        if (is_new(tried, i) && tried->places[i].machine == NONE)
            hopeful = find_hopeful(facts, tried);
    if (hopeful == NULL || !bring_forward(tried, hopeful, &first))
        return tried;
    for (; rounds > 0 && found == NULL; rounds--) {
        struct planner *next = planner_new(facts);

        next->first = &first;
        next->packing = rounds % 2 == 1;
        planner_run(next);
        next->first = NULL;
        if (bring_forward(next, hopeful, &first))
            planner_free(next);
        else
            found = next;
    }
    free(first.items);
    if (found == NULL)
        return tried;
    planner_free(tried);
    return found;
}
