/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/rebalance.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "constraints/choice.h"
#include "constraints/make_room.h"
#include "constraints/placing.h"
#include "constraints/planner.h"
#include "constraints/room.h"
#include "constraints/spread.h"

#define STEPS_MAX   2000000u /* Pairs of a unit and a machine that one call may compare. */
#define WAITING_MAX 16u      /* Units without a place for which one call may try to make room. */

/* What a move is good for, the most important first. */
enum gain_kind {
    GAIN_FAILED, /* The unit has failed on its machine. */
    GAIN_PREFERRED,
    GAIN_SPREAD,
    GAIN_RESERVED,
    GAIN_INSTANCES,
    GAIN_UNITS,
};

struct gain {
    uint32_t unit, to;
    size_t item; /* Of the score. */
    enum gain_kind kind;
    uint32_t before, after;
};

static enum gain_kind kind_of(const struct choice_score *score, size_t item)
{
    const size_t share = choice_share_item(score);

    if (item < CHOICE_SPREAD)
        return item == 0 ? GAIN_FAILED : GAIN_PREFERRED;
    return item < share ? GAIN_SPREAD : (enum gain_kind)(GAIN_RESERVED + item - share);
}

static bool may_move(const struct planner *p, uint32_t id)
{
    return planner_moves_alone(p, id) && p->places[id].machine == p->places[id].origin &&
           p->cluster.units[id].facts->desired == UNIT_STATE_LAUNCHED;
}

/* Whether 'a' is better than 'b', which may have no unit. */
static bool is_greater(const struct gain *a, const struct gain *b)
{
    if (b->unit == NONE || a->kind != b->kind)
        return b->unit == NONE || a->kind < b->kind;
    return a->before - a->after > b->before - b->after;
}

/* Compares the unit's machine with another one. Returns false if nothing is gained there.
 *
 * A small gain in what is reserved does not count, but a small loss does: if other gains could outweigh it,
 * small losses would add up to a large one, and units would move in circles. */
static bool compare(const struct choice_score *here, const struct choice_score *there, struct gain *gain)
{
    for (size_t i = 0; i < here->count; i++) {
        const uint32_t least = i == choice_share_item(here) ? REBALANCE_GAIN_MIN : 1;

        if (there->items[i] > here->items[i])
            return false;
        gain->item = i;
        gain->kind = kind_of(here, i);
        gain->before = here->items[i];
        gain->after = there->items[i];
        if (here->items[i] >= there->items[i] + least)
            return true;
    }
    return false;
}

static void consider(struct planner *p, uint32_t id, struct gain *best)
{
    const uint32_t from = p->places[id].machine;
    struct choice_score here, there;

    planner_mark(p, id);
    spread_begin(p, id);
    room_begin(p, id);
    choice_score(p, id, from, &here);
    for (uint32_t m = 0; m < p->cluster.machine_count; m++) {
        struct gain gain = {.unit = id, .to = m};

        if (m == from)
            continue;
        choice_score(p, id, m, &there);
        if (compare(&here, &there, &gain) && is_greater(&gain, best) && planner_fit(p, id, m) == FIT_YES)
            *best = gain;
    }
}

/* "zone=x has 4 instances, zone=y has 0". */
static char *spread_text(const struct planner *p, const struct gain *gain)
{
    const struct domain *domain = p->spread.spread[gain->item - CHOICE_SPREAD].domain;
    const uint32_t from = domain->value_of[p->places[gain->unit].machine], to = domain->value_of[gain->to];

    if (from == 0)
        return xasprintf("%s has no %s", cluster_machine_name(&p->cluster, p->places[gain->unit].machine),
                         domain->key);
    return xasprintf("%s=%s has %u instances, %s=%s has %u", domain->key, domain->texts[from],
                     gain->before + 1, domain->key, domain->texts[to], gain->after);
}

static char *gain_text(const struct planner *p, const struct gain *gain)
{
    const char *from = cluster_machine_name(&p->cluster, p->places[gain->unit].machine),
               *to = cluster_machine_name(&p->cluster, gain->to);

    switch (gain->kind) {
    case GAIN_FAILED: return xasprintf("it failed on %s recently", from);
    case GAIN_PREFERRED: return xasprintf("%s matches its Prefer=", to);
    case GAIN_SPREAD: return spread_text(p, gain);
    case GAIN_RESERVED:
        return xasprintf("reserved, this unit included: %u%% of %s, %u%% of %s", gain->before, from,
                         gain->after, to);
    case GAIN_INSTANCES:
    case GAIN_UNITS: break;
    }
    return xasprintf("%s has %u %s, %s has %u", from, gain->before + 1,
                     gain->kind == GAIN_INSTANCES ? "instances" : "units", to, gain->after);
}

/* Finds a move that frees capacity for a unit without a place, and carries out both in the plan. */
static bool make_room(struct planner *p, struct plan_move *ret)
{
    size_t tried = 0;

    for (uint32_t i = 0; i < p->cluster.unit_count && tried < WAITING_MAX; i++) {
        const struct cluster_unit *unit = &p->cluster.units[i];
        struct room_maker move;

        if (!unit->active || unit->global || unit->external || unit->job || !unit->reserves ||
            p->places[i].machine != NONE) /* A job waits until others have ended. */
            continue;
        tried++;
        if (!make_room_find(p, i, &move) || !may_move(p, move.unit))
            continue;
        *ret = (struct plan_move){
            .unit = p->cluster.units[move.unit].facts->name,
            .from = p->cluster.machines[move.from]->id,
            .to = p->cluster.machines[move.to]->id,
            .reason = xasprintf("frees capacity for %s", unit->facts->name),
        };
        planner_move(p, move.unit, move.to);
        planner_move(p, i, move.from);
        return true;
    }
    return false;
}

bool plan_rebalance(struct plan *plan, struct plan_move *ret)
{
    struct planner *p = plan->planner;
    const size_t machines = p->cluster.machine_count,
                 share = machines > 0 ? STEPS_MAX / (machines * machines) + 1 : 0;
    struct gain best = {.unit = NONE};

    if (make_room(p, ret))
        return true;
    for (uint32_t m = 0; m < machines; m++) {
        const struct id_list *units = &p->rooms[m].units;
        size_t looked = 0;

        for (size_t i = 0; i < units->count && looked < share; i++)
            if (may_move(p, units->items[i])) {
                consider(p, units->items[i], &best);
                looked++;
            }
    }
    if (best.unit == NONE)
        return false;
    spread_begin(p, best.unit);
    *ret = (struct plan_move){
        .unit = p->cluster.units[best.unit].facts->name,
        .from = p->cluster.machines[p->places[best.unit].machine]->id,
        .to = p->cluster.machines[best.to]->id,
        .reason = gain_text(p, &best),
    };
    planner_move(p, best.unit, best.to);
    return true;
}
