/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/placing.h"

#include <assert.h>

#include "constraints/conflicts.h"
#include "constraints/index/patterns.h"
#include "constraints/ports.h"
#include "constraints/room.h"
#include "constraints/spread.h"
#include "constraints/waiting.h"

bool planner_moves_alone(const struct planner *p, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];

    return !unit->facts->pinned && unit->facts->bound_to == NULL && !unit->external && !unit->job &&
           unit->facts->copy_count == 0 && unit->ties->peers.count == 0 && unit->ties->followers.count == 0 &&
           unit->ties->replaces.count == 0 && unit->service == NONE && unit->ties->timers.count == 0;
}

bool planner_awaits_service(const struct planner *p, uint32_t id)
{
    const uint32_t service = p->cluster.units[id].service;

    if (service != NONE && p->places[service].machine != NONE) {
        const struct plan_machine *machine = p->cluster.machines[p->places[service].machine];

        if (machine->lost)
            return machine->drain_cause == NULL;
        /* A new leader does not know yet that a machine is lost. */
        return !machine->available && !machine->cordoned && p->cluster.units[service].facts->pinned &&
               p->cluster.units[id].facts->target == NULL;
    }
    return service != NONE && (!p->cluster.units[service].job ||
                               p->cluster.units[service].facts->requirements->machine_of.count > 0);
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
    const struct id_list *copies = &p->rooms[machine].copies;

    for (size_t i = 0; i < copies->count; i++) {
        const struct plan_unit *other = p->cluster.units[copies->items[i]].facts;

        if (other->keeps_copy && streq(other->copies[0].machine, p->cluster.machines[machine]->id) &&
            conflicts_with_copy(unit, other, &other->copies[0]))
            return copies->items[i];
    }
    return find_held_rival(p, unit, machine);
}

void planner_put(struct planner *p, uint32_t id, uint32_t machine)
{
    const struct cluster_unit *unit = &p->cluster.units[id];

    assert(p->places[id].machine == NONE);
    waiting_remove(p, id);
    p->version++;
    p->places[id].machine = machine;
    cluster_list_add(&p->cluster, &p->rooms[machine].units, id);
    room_occupy(p, id, machine, 1);
    domains_count(p, id, machine, 1);
    waiting_note_arrival(p, id);
    if (unit->service != NONE)
        cluster_set_add(&p->cluster, &p->timers, id);
    for (size_t i = 0; i < unit->ties->timers.count; i++)
        cluster_set_add(&p->cluster, &p->timers, unit->ties->timers.items[i]);
}

void planner_take(struct planner *p, uint32_t id)
{
    const uint32_t machine = p->places[id].machine;

    assert(machine != NONE);
    waiting_note_departure(p, id);
    p->version++;
    p->places[id].machine = NONE;
    room_occupy(p, id, machine, -1);
    domains_count(p, id, machine, -1);
}

void planner_lift(struct planner *p, uint32_t id)
{
    cluster_list_remove(&p->cluster, &p->rooms[p->places[id].machine].units, id);
    planner_take(p, id);
}

/* ---- rivals ---- */

/* The first other unit on the machine, by name, that has the pattern of Conflicts= ('owns'), or that the
 * pattern matches; or NONE. */
static uint32_t find_related(const struct planner *p, uint32_t id, uint32_t machine,
                             const struct pattern *pattern, bool owns)
{
    const struct id_list *all = owns ? &pattern->owners : &pattern->matched;
    const struct id_list *here[] = {&p->rooms[machine].units, &p->cluster.globals};
    uint32_t first = NONE;

    if (all->count <= here[0]->count + here[1]->count) {
        for (size_t i = 0; i < all->count; i++)
            if (all->items[i] != id && planner_has(p, all->items[i], machine))
                return all->items[i];
        return NONE;
    }
    for (size_t i = 0; i < ARRAY_SIZE(here); i++)
        for (size_t j = 0; j < here[i]->count; j++) {
            const uint32_t other = here[i]->items[j];
            const struct cluster_unit *unit = &p->cluster.units[other];

            if (other == id ||
                !pattern_list_has(owns ? &unit->ties->conflicts : &unit->ties->conflicted_by, pattern) ||
                !planner_has(p, other, machine))
                continue;
            if (first == NONE || strcmp(unit->facts->name, cluster_unit_name(&p->cluster, first)) < 0)
                first = other;
            break;
        }
    return first;
}

static uint32_t find_conflicting(const struct planner *p, uint32_t id, uint32_t machine)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    uint32_t rival = NONE;

    if (unit->ties->conflicts.count + unit->ties->conflicted_by.count == 0)
        return NONE;
    for (size_t i = 0; i < unit->ties->conflicts.count && rival == NONE; i++)
        rival = find_related(p, id, machine, unit->ties->conflicts.items[i], false);
    for (size_t i = 0; i < unit->ties->conflicted_by.count && rival == NONE; i++)
        rival = find_related(p, id, machine, unit->ties->conflicted_by.items[i], true);
    return rival != NONE ? rival : planner_old_rival(p, unit->facts, machine);
}

uint32_t planner_replacer(const struct planner *p, uint32_t id, uint32_t machine)
{
    const struct pattern_list *patterns = &p->cluster.units[id].ties->replaced_by;

    for (size_t i = 0; i < patterns->count; i++) {
        const struct id_list *owners = &patterns->items[i]->owners;

        for (size_t j = 0; j < owners->count; j++)
            if (p->places[owners->items[j]].machine == machine && planner_replaces(p, owners->items[j], id))
                return owners->items[j];
    }
    return NONE;
}

struct rival planner_rival(const struct planner *p, uint32_t id, uint32_t machine)
{
    uint32_t rival = find_conflicting(p, id, machine);

    if (rival != NONE)
        return (struct rival){FIT_CONFLICTS, rival};
    rival = planner_replacer(p, id, machine);
    if (rival != NONE)
        return (struct rival){FIT_REPLACES, rival};
    rival = ports_rival(p, id, machine);
    return (struct rival){rival != NONE ? FIT_PORT : FIT_YES, rival};
}

/* ---- whether a unit fits ---- */

void planner_mark(struct planner *p, uint32_t id)
{
    if (p->cluster.units[id].weighs) {
        spread_begin(p, id);
        room_begin(p, id);
    } else {
        p->spread.limit_count = p->spread.spread_count = p->spread.gather_count = p->spread.preferred_count =
            0;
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
    if (planner_is_bound_elsewhere(p, id, machine))
        return FIT_HOME;
    fit = fit_machine(&p->cluster, unit->facts->requirements, machine, p->places[id].origin == machine, NULL);
    if (fit != FIT_YES)
        return fit;
    /* A unit that has lost its place needs its devices to get it back. */
    if (fit_missing_device(m, unit->facts->requirements) != NULL && p->places[id].machine != machine)
        return FIT_DEVICE;
    for (size_t i = 0; i < unit->ties->peers.count; i++)
        if (!planner_has(p, unit->ties->peers.items[i], machine))
            return FIT_MACHINE_OF;
    fit = planner_rival(p, id, machine).fit;
    if (fit != FIT_YES || !unit->weighs)
        return fit;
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
