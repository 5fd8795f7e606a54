/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/choice.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "constraints/domains.h"
#include "constraints/placing.h"
#include "constraints/room.h"
#include "constraints/spread.h"

#define COPIES_MAX 1000 /* As many replicas as a template may have. */

static bool avoids_any(const struct plan_unit *unit)
{
    return unit->avoided_count > 0 || unit->last_resort != NULL;
}

/* 0: the unit does not avoid the machine. It takes a machine with a higher number only if no other fits. */
static uint32_t avoidance(const struct planner *p, uint32_t id, uint32_t machine)
{
    const struct plan_unit *unit = p->cluster.units[id].facts;

    if (unit->last_resort != NULL && streq(unit->last_resort, p->cluster.machines[machine]->id))
        return 2;
    for (size_t i = 0; i < unit->avoided_count; i++)
        if (streq(unit->avoided[i], p->cluster.machines[machine]->id))
            return 1;
    return 0;
}

/* ---- units that are placed by load alone ---- */

static uint32_t least_loaded(const struct planner *p, uint32_t id)
{
    const bool may_avoid = avoids_any(p->cluster.units[id].facts);
    uint32_t best = NONE;
    size_t best_load = 0;
    uint32_t best_avoided = 0;

    for (uint32_t m = 0; m < p->cluster.machine_count; m++) { /* Sorted by id. */
        size_t load = planner_load(p, m);
        uint32_t avoided = may_avoid ? avoidance(p, id, m) : 0;

        if ((best == NONE || avoided < best_avoided || (avoided == best_avoided && load < best_load)) &&
            planner_fit(p, id, m) == FIT_YES) {
            best = m;
            best_load = load;
            best_avoided = avoided;
        }
    }
    return best;
}

/* ---- units that reserve something, or have instances that are spread ---- */

static uint32_t score_item(const struct planner *p, uint32_t id, uint32_t machine, size_t index)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    const size_t share = CHOICE_SPREAD + p->spread.spread_count;

    if (index == 0)
        return avoids_any(unit->facts) ? avoidance(p, id, machine) : 0;
    if (index == 1)
        return p->spread.preferred_count > 0 ? spread_unmet(p, machine) : 0;
    if (index < share)
        return spread_instances(p, index - CHOICE_SPREAD, machine);
    if (index == share && unit->job)
        return room_job_score(p, id, machine);
    if (index == share)
        return !unit->reserves ? 0
               : p->packing    ? UINT32_MAX - room_share(p, machine)
                               : room_share(p, machine);
    if (index == share + 1)
        return unit->weighs ? spread_twins(p, machine) : 0;
    return (uint32_t)planner_load(p, machine) - planner_has(p, id, machine);
}

/* Returns whether the score is better than 'than'; NULL: that does not matter. If it is worse, *ret is not
 * complete. */
static bool fill_score(const struct planner *p, uint32_t id, uint32_t machine,
                       const struct choice_score *than, struct choice_score *ret)
{
    bool better = than == NULL;

    ret->spread_count = p->spread.spread_count;
    ret->count = choice_share_item(ret) + 3;
    for (size_t i = 0; i < ret->count; i++) {
        ret->items[i] = score_item(p, id, machine, i);
        if (!better && ret->items[i] > than->items[i])
            return false;
        better = better || ret->items[i] < than->items[i];
    }
    return better;
}

void choice_score(const struct planner *p, uint32_t id, uint32_t machine, struct choice_score *ret)
{
    fill_score(p, id, machine, NULL, ret);
}

/* Finds the value of a key in GatherBy= with room for the most instances, and gathers them there. */
static void gather(struct planner *p, uint32_t id, size_t index)
{
    const struct domain *domain = p->spread.gather[index].domain;
    _cleanup_(freep) uint32_t *copies = xcalloc(domain->value_count, sizeof *copies);
    uint32_t best = 0;

    for (uint32_t m = 0; m < p->cluster.machine_count; m++)
        if (planner_fit(p, id, m) == FIT_YES)
            copies[domain->value_of[m]] += room_copies(p, id, m, COPIES_MAX);
    for (uint32_t m = 0; m < p->cluster.machine_count; m++)
        if (copies[domain->value_of[m]] > copies[best])
            best = domain->value_of[m];
    spread_gather(p, index, best);
}

/* A quick answer for most machines, by the two numbers that differ most: the instances for the only key of
 * SpreadBy=, and the share that is reserved. */
static bool is_worse(const struct planner *p, uint32_t machine, const struct choice_score *than)
{
    const uint32_t share = than->items[choice_share_item(than)];

    if (p->spread.spread_count == 1) {
        const uint32_t instances = spread_instances(p, 0, machine);

        if (instances != than->items[CHOICE_SPREAD])
            return instances > than->items[CHOICE_SPREAD];
    }
    return room_share(p, machine) > share;
}

static uint32_t best_score(struct planner *p, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    const bool quick = unit->reserves && !unit->job && !p->packing && p->spread.spread_count <= 1 &&
                       p->spread.preferred_count == 0 && !avoids_any(unit->facts);
    struct choice_score score, best_score;
    uint32_t best = NONE;

    for (size_t i = 0; i < p->spread.gather_count; i++)
        if (p->spread.gather[i].number == 0)
            gather(p, id, i);
    for (uint32_t m = 0; m < p->cluster.machine_count; m++) { /* Sorted by id. */
        if (quick && best != NONE && is_worse(p, m, &best_score))
            continue;
        if (fill_score(p, id, m, best != NONE ? &best_score : NULL, &score) &&
            planner_fit(p, id, m) == FIT_YES) {
            best = m;
            best_score = score;
        }
    }
    return best;
}

uint32_t choice_machine(struct planner *p, uint32_t id)
{
    const uint32_t origin = p->places[id].origin;

    if (origin != NONE && planner_fit(p, id, origin) == FIT_YES)
        return origin;
    return p->cluster.units[id].weighs ? best_score(p, id) : least_loaded(p, id);
}
