/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/placing.h"

#include <assert.h>

#include "constraints/conflicts.h"
#include "constraints/ports.h"
#include "constraints/room.h"
#include "constraints/spread.h"

bool planner_moves_alone(const struct planner *p, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];

    return !unit->facts->pinned && !unit->external && !unit->job && unit->facts->copy_count == 0 &&
           unit->peers.count == 0 && unit->followers.count == 0 && unit->replaces.count == 0 &&
           unit->service == NONE && unit->timers.count == 0;
}

/* The machine on which the kept copy of 'other' conflicts with the unit; or NONE. */
static uint32_t machine_of_kept_rival(const struct planner *p, const struct plan_unit *unit, uint32_t other)
{
    const struct plan_unit *facts = p->cluster.units[other].facts;

    return conflicts_with_copy(unit, facts, &facts->copies[0])
               ? cluster_find_machine(&p->cluster, facts->copies[0].machine)
               : NONE;
}

static uint32_t find_held_rival(const struct planner *p, const struct plan_unit *unit, uint32_t machine)
{
    const struct id_list *held = &p->rooms[machine].held;

    for (size_t i = 0; i < held->count; i++)
        if (conflicts_with_copy(unit, p->cluster.units[held->items[i]].facts,
                                planner_held(p, held->items[i], machine)))
            return held->items[i];
    return NONE;
}

uint32_t planner_old_rival(const struct planner *p, const struct plan_unit *unit, uint32_t machine)
{
    for (size_t i = 0; i < p->keeping.count; i++)
        if (machine_of_kept_rival(p, unit, p->keeping.items[i]) == machine)
            return p->keeping.items[i];
    return find_held_rival(p, unit, machine);
}

void planner_put(struct planner *p, uint32_t id, uint32_t machine)
{
    assert(p->places[id].machine == NONE);
    p->places[id].machine = machine;
    id_list_add(&p->rooms[machine].units, id);
    room_occupy(p, id, machine, 1);
    domains_count(p, id, machine, 1);
    ports_add_placed(p, id);
}

void planner_take(struct planner *p, uint32_t id)
{
    const uint32_t machine = p->places[id].machine;

    assert(machine != NONE);
    p->places[id].machine = NONE;
    room_occupy(p, id, machine, -1);
    domains_count(p, id, machine, -1);
}

static void mark_machine(struct planner *p, uint32_t machine, enum fit fit, uint32_t culprit)
{
    if (p->marks[machine].tick != p->tick)
        p->marks[machine] = (struct mark){p->tick, fit, culprit};
}

static void mark_where(struct planner *p, uint32_t other, enum fit fit)
{
    const struct cluster_unit *unit = &p->cluster.units[other];

    if (!unit->global) {
        if (p->places[other].machine != NONE)
            mark_machine(p, p->places[other].machine, fit, other);
        return;
    }
    for (uint32_t m = 0; m < p->cluster.machine_count; m++)
        if (planner_has(p, other, m))
            mark_machine(p, m, fit, other);
}

static void mark_all(struct planner *p, const struct id_list *others, uint32_t unit, enum fit fit)
{
    for (size_t i = 0; i < others->count; i++)
        if (others->items[i] != unit)
            mark_where(p, others->items[i], fit);
}

static void mark_port(struct planner *p, uint32_t rival, uint32_t machine)
{
    mark_machine(p, machine, FIT_PORT, rival);
}

void planner_mark(struct planner *p, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];

    p->tick++;
    for (size_t i = 0; i < unit->conflicts.count; i++)
        mark_all(p, &unit->conflicts.items[i]->matched, id, FIT_CONFLICTS);
    for (size_t i = 0; i < unit->conflicted_by.count; i++)
        mark_all(p, &unit->conflicted_by.items[i]->owners, id, FIT_CONFLICTS);
    for (size_t i = 0; i < p->keeping.count; i++) {
        const uint32_t machine = machine_of_kept_rival(p, unit->facts, p->keeping.items[i]);

        if (machine != NONE)
            mark_machine(p, machine, FIT_CONFLICTS, p->keeping.items[i]);
    }
    for (uint32_t m = 0; p->any_held && m < p->cluster.machine_count; m++) {
        const uint32_t rival = find_held_rival(p, unit->facts, m);

        if (rival != NONE)
            mark_machine(p, m, FIT_CONFLICTS, rival);
    }
    for (size_t i = 0; i < unit->replaced_by.count; i++) {
        const struct id_list *owners = &unit->replaced_by.items[i]->owners;

        for (size_t j = 0; j < owners->count; j++)
            if (planner_replaces(p, owners->items[j], id))
                mark_where(p, owners->items[j], FIT_REPLACES);
    }
    ports_find_rivals(p, id, mark_port);
    if (unit->weighs) {
        spread_begin(p, id);
        room_begin(p, id);
    }
}

static enum fit fit_on(const struct planner *p, uint32_t id, uint32_t machine, bool cordoned)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    const struct plan_machine *m = p->cluster.machines[machine];
    enum fit fit;

    if (m->lost)
        return m->drain_cause != NULL ? FIT_LEFT : FIT_LOST;
    if (!m->available && p->places[id].origin != machine && !(cordoned && m->cordoned))
        return FIT_NOT_AVAILABLE;
    fit = fit_machine(&p->cluster, unit->facts->requirements, machine, p->places[id].origin == machine, NULL);
    if (fit != FIT_YES)
        return fit;
    for (size_t i = 0; i < unit->peers.count; i++)
        if (!planner_has(p, unit->peers.items[i], machine))
            return FIT_MACHINE_OF;
    if (p->marks[machine].tick == p->tick)
        return p->marks[machine].fit;
    if (!unit->weighs)
        return FIT_YES;
    fit = spread_fit(p, machine);
    if (fit == FIT_YES)
        fit = room_fit(p, id, machine);
    return fit == FIT_YES && queue_keeps_out(p, id, machine) ? FIT_KEPT : fit;
}

enum fit planner_fit(const struct planner *p, uint32_t id, uint32_t machine)
{
    return fit_on(p, id, machine, false);
}

enum fit planner_fit_cordoned(const struct planner *p, uint32_t id, uint32_t machine)
{
    return fit_on(p, id, machine, true);
}
