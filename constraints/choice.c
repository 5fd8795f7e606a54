/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/choice.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "constraints/domains.h"
#include "constraints/placing.h"
#include "constraints/ranking.h"
#include "constraints/room.h"
#include "constraints/spread.h"

#define COPIES_MAX 1000 /* As many replicas as a template may have. */

static bool lacks_device_of_follower(const struct planner *p, uint32_t id, uint32_t machine)
{
    const struct id_list *followers = &p->cluster.units[id].ties->followers;

    for (size_t i = 0; i < followers->count; i++)
        if (fit_missing_device(p->cluster.machines[machine],
                               p->cluster.units[followers->items[i]].facts->requirements) != NULL)
            return true;
    return false;
}

static bool avoids_any(const struct cluster_unit *unit)
{
    return unit->facts->avoided_count > 0 || unit->facts->last_resort != NULL ||
           unit->facts->avoids_reboots || unit->ties->followers.count > 0 ||
           quadlet_may_create_devices(unit->facts->requirements->quadlet);
}

/* 0: the unit does not avoid the machine. It takes a machine with a higher number only if no other fits. */
static uint32_t avoidance(const struct planner *p, uint32_t id, uint32_t machine)
{
    const struct plan_unit *unit = p->cluster.units[id].facts;

    if (lacks_device_of_follower(p, id, machine))
        return 5;
    if (unit->last_resort != NULL && streq(unit->last_resort, p->cluster.machines[machine]->id))
        return 4;
    for (size_t i = 0; i < unit->avoided_count; i++)
        if (streq(unit->avoided[i], p->cluster.machines[machine]->id))
            return 3;
    if (quadlet_may_create_devices(unit->requirements->quadlet) &&
        fit_absent_device(p->cluster.machines[machine], unit->requirements) != NULL)
        return 2;
    return unit->avoids_reboots && p->cluster.machines[machine]->awaits_reboot;
}

void choice_score(const struct planner *p, uint32_t id, uint32_t machine, struct choice_score *ret)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    uint32_t *item = ret->items;

    *item++ = avoids_any(unit) ? avoidance(p, id, machine) : 0;
    *item++ = spread_unmet(p, machine);
    for (size_t i = 0; i < p->spread.spread_count; i++)
        *item++ = spread_instances(p, i, machine);
    if (unit->weighs && unit->facts->last_resort != NULL && p->spread.starts_first && !p->packing) {
        *item++ = spread_twins_in_rollout(p, machine);
        *item++ = room_score(p, id, machine);
    } else {
        *item++ = room_score(p, id, machine);
        *item++ = unit->weighs ? spread_twins(p, machine) : 0;
    }
    *item++ = (uint32_t)planner_load(p, machine) - planner_has(p, id, machine);
    ret->spread_count = p->spread.spread_count;
    ret->count = (size_t)(item - ret->items);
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
    for (uint32_t value = 1; value < domain->value_count; value++)
        if (copies[value] > copies[best])
            best = value;
    p->work += p->cluster.machine_count;
    spread_gather(p, index, best);
}

/* ---- the search ---- */

struct search {
    struct planner *planner;
    uint32_t unit;
    uint32_t best; /* NONE: none so far. */
    struct choice_score best_score;
};

static bool is_better(const struct search *s, const struct choice_score *score, uint32_t machine)
{
    for (size_t i = 0; s->best != NONE && i < score->count; i++)
        if (score->items[i] != s->best_score.items[i])
            return score->items[i] < s->best_score.items[i];
    return s->best == NONE || s->planner->cluster.ranks[machine] < s->planner->cluster.ranks[s->best];
}

/* Returns whether a machine below this one in a ranking's heap may be better than the best one so far. */
static bool consider(struct search *s, uint32_t machine)
{
    struct choice_score score;

    s->planner->work++;
    choice_score(s->planner, s->unit, machine, &score);
    if (is_better(s, &score, machine) && planner_fit(s->planner, s->unit, machine) == FIT_YES) {
        s->best = machine;
        s->best_score = score;
    }
    score.items[0] = score.items[choice_share_item(&score) + 1] = 0;
    return is_better(s, &score, machine);
}

static void search_heap(struct search *s, const struct ranking_group *group)
{
    uint32_t stack[2 * 32] = {0}; /* A heap has at most 32 levels. */

    for (size_t depth = 1; depth > 0;) {
        const uint32_t position = stack[--depth];

        if (position >= group->count || !consider(s, group->heap[position]))
            continue;
        stack[depth++] = 2 * position + 2;
        stack[depth++] = 2 * position + 1;
    }
}

/* The searches return whether any machine may have the right state, id and metadata. */
static bool search_ranking(struct search *s, struct prospect *prospect)
{
    const struct ranking *ranking;

    if (prospect_update(s->planner, s->unit, prospect) != PROSPECT_ROOM)
        return prospect->level != PROSPECT_NONE;
    ranking = ranking_get(s->planner, s->unit);
    *prospect = (struct prospect){ranking->allowed_count > 0 ? PROSPECT_FULL : PROSPECT_NONE, ranking->seen};
    for (size_t i = 0; i < ranking->group_count; i++) {
        if (ranking->groups[i].count == 0)
            continue;
        prospect->level = PROSPECT_ROOM;
        if (spread_fits_values(s->planner, ranking->groups[i].heap[0]))
            search_heap(s, &ranking->groups[i]);
    }
    return prospect->level != PROSPECT_NONE;
}

static bool search_list(struct search *s, const struct id_list *machines)
{
    bool any = false;

    for (size_t i = 0; i < machines->count; i++) {
        consider(s, machines->items[i]);
        any = any || s->planner->cluster.machines[machines->items[i]]->available;
    }
    return any;
}

bool choice_confines(const struct planner *p, uint32_t id, struct id_list *ret)
{
    const struct cluster_unit *unit = &p->cluster.units[id];

    if (unit->facts->bound_to != NULL && unit->ties->peers.count == 0) {
        const uint32_t home = cluster_find_machine(&p->cluster, unit->facts->bound_to);

        if (home != NONE)
            id_list_add(ret, home);
        return true;
    }
    for (size_t i = 0; i < unit->ties->peers.count; i++) {
        const uint32_t peer = unit->ties->peers.items[i];

        if (peer != NONE && p->cluster.units[peer].global && p->cluster.units[peer].active)
            continue;
        if (peer != NONE && p->places[peer].machine != NONE)
            id_list_add(ret, p->places[peer].machine);
        return true;
    }
    if (unit->facts->requirements->has_machine_id)
        cluster_find_named_machines(&p->cluster, unit->facts->requirements->machine_id, ret);
    return unit->facts->requirements->has_machine_id;
}

uint32_t choice_machine(struct planner *p, uint32_t id, struct prospect *prospect, bool *ret_dormant)
{
    const uint32_t origin = p->places[id].origin;
    _cleanup_(id_list_done) struct id_list confines = {0};
    struct search search = {.planner = p, .unit = id, .best = NONE};

    *ret_dormant = false;
    if (origin != NONE && planner_fit(p, id, origin) == FIT_YES)
        return origin;
    for (size_t i = 0; i < p->spread.gather_count; i++)
        if (p->spread.gather[i].number == 0)
            gather(p, id, i);
    if (!p->reference && choice_confines(p, id, &confines))
        *ret_dormant = !search_list(&search, &confines);
    else if (p->reference || p->packing || p->cluster.units[id].facts->copy_count > 0)
        search_list(&search, &p->cluster.by_id);
    else
        *ret_dormant = !search_ranking(&search, prospect);
    return search.best;
}
