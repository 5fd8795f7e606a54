/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/settle.h"

#include <assert.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "constraints/conflicts.h"
#include "constraints/placing.h"
#include "constraints/ports.h"
#include "constraints/room.h"
#include "constraints/spread.h"
#include "constraints/waiting.h"

static const char *unit_name(const struct planner *p, uint32_t unit)
{
    return p->cluster.units[unit].facts->name;
}

void settle_note_move(struct planner *p, uint32_t unit)
{
    if (!p->places[unit].moved)
        id_list_add(&p->moved, unit);
    p->places[unit].moved = true;
}

/* Takes the unit off its machine, but leaves it in the room's list until sweep(). Takes ownership of 'cause'.
 */
static void evict(struct planner *p, uint32_t unit, char *cause)
{
    struct place *place = &p->places[unit];

    assert(place->machine != NONE);
    if (place->machine == place->origin) {
        free(place->cause);
        place->cause = cause;
    } else {
        free(cause);
    }
    settle_note_move(p, unit);
    planner_unsettle(p, place->machine); /* The next run begins with the facts again. */
    planner_take(p, unit);
    waiting_add(p, unit);
    place->opened_round = place->done_round = p->round; /* It is placed in the next round. */
}

/* Removes evicted units from the room's list. Returns whether there were any. */
static bool sweep(struct planner *p, uint32_t machine)
{
    struct id_list *units = &p->rooms[machine].units;
    size_t kept = 0, before = units->count;

    for (size_t i = 0; i < before; i++)
        if (p->places[units->items[i]].machine == machine)
            units->items[kept++] = units->items[i];
    units->count = kept;
    return kept < before;
}

static void evict_unfit(struct planner *p, uint32_t machine)
{
    const struct id_list *units = &p->rooms[machine].units;

    for (size_t i = 0; i < units->count; i++) {
        const struct requirements *r = p->cluster.units[units->items[i]].facts->requirements;
        struct strbuf why = {0};

        if (fit_machine(&p->cluster, r, machine, true, &why) != FIT_YES)
            evict(p, units->items[i], xasprintf("its machine no longer fits: %s", why.text));
        strbuf_done(&why);
    }
    sweep(p, machine);
}

/* Evicts 'id' if one of its peers is not on the machine. Then adds it to 'gone', because its followers may
 * have to leave, too. */
static void evict_without_peer(struct planner *p, uint32_t id, uint32_t machine, struct id_list *gone)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    const struct strlist *names = &unit->ties->peer_names;

    for (size_t i = 0; i < unit->ties->peers.count; i++)
        if (!planner_has(p, unit->ties->peers.items[i], machine)) {
            evict(p, id, xasprintf("MachineOf=%s is no longer on the same machine", names->items[i]));
            id_list_add(gone, id);
            return;
        }
}

static bool evict_without_peers(struct planner *p, uint32_t machine)
{
    const struct id_list *units = &p->rooms[machine].units;
    struct id_list gone = {0};

    for (size_t i = 0; i < units->count; i++)
        evict_without_peer(p, units->items[i], machine, &gone);
    for (size_t i = 0; i < gone.count; i++) {
        const struct id_list *followers = &p->cluster.units[gone.items[i]].ties->followers;

        for (size_t j = 0; j < followers->count; j++)
            if (p->places[followers->items[j]].machine == machine)
                evict_without_peer(p, followers->items[j], machine, &gone);
    }
    free(gone.items);
    return sweep(p, machine);
}

/* Adds a unit to the set number 'tick'. The set is kept as notes in the units' patterns, so all conflicts of
 * a unit with the set are found in as many steps as the unit has patterns. */
static void note_in_set(struct planner *p, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];

    for (size_t i = 0; i < unit->ties->conflicts.count; i++) {
        struct pattern *pattern = unit->ties->conflicts.items[i];

        if (pattern->owner_tick != p->tick)
            pattern->owner = id;
        pattern->owner_tick = p->tick;
    }
    for (size_t i = 0; i < unit->ties->conflicted_by.count; i++) {
        struct pattern *pattern = unit->ties->conflicted_by.items[i];

        if (pattern->matched_tick != p->tick)
            pattern->match = id;
        pattern->matched_tick = p->tick;
    }
}

/* Returns a unit of the set that conflicts with 'id', which is not in the set; or NONE. */
static uint32_t find_conflict_in_set(const struct planner *p, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];

    for (size_t i = 0; i < unit->ties->conflicts.count; i++)
        if (unit->ties->conflicts.items[i]->matched_tick == p->tick)
            return unit->ties->conflicts.items[i]->match;
    for (size_t i = 0; i < unit->ties->conflicted_by.count; i++)
        if (unit->ties->conflicted_by.items[i]->owner_tick == p->tick)
            return unit->ties->conflicted_by.items[i]->owner;
    return NONE;
}

static void evict_conflicting_among(struct planner *p, const struct id_list *units, bool bound)
{
    for (size_t i = 0; i < units->count; i++) {
        uint32_t culprit;

        if ((p->cluster.units[units->items[i]].facts->bound_to != NULL) != bound)
            continue;
        culprit = find_conflict_in_set(p, units->items[i]);
        if (culprit != NONE)
            evict(p, units->items[i], xasprintf("conflicts with %s", unit_name(p, culprit)));
        else
            note_in_set(p, units->items[i]);
    }
}

/* Of two units, the one that can go elsewhere leaves. */
static bool evict_conflicting(struct planner *p, uint32_t machine)
{
    p->tick++;
    evict_conflicting_among(p, &p->rooms[machine].units, true);
    evict_conflicting_among(p, &p->rooms[machine].units, false);
    return sweep(p, machine);
}

struct ranked {
    uint32_t circle, id;
    size_t position;
};

static int compare_ranked(const void *a, const void *b)
{
    const struct ranked *x = a, *y = b;

    if (x->circle != y->circle)
        return x->circle > y->circle ? -1 : 1;
    return (x->position > y->position) - (x->position < y->position);
}

/* Checks a unit before those that it replaces. So in a chain in which a replaces b, and b replaces c, only b
 * must leave. */
static bool evict_replaced(struct planner *p, uint32_t machine)
{
    const struct id_list *units = &p->rooms[machine].units;
    _cleanup_(freep) struct ranked *ranked = xcalloc(units->count, sizeof *ranked);
    size_t count = 0;

    for (size_t i = 0; i < units->count; i++)
        if (p->cluster.units[units->items[i]].ties->replaced_by.count > 0)
            ranked[count++] = (struct ranked){p->cluster.units[units->items[i]].circle, units->items[i], i};
    if (count > 1)
        qsort(ranked, count, sizeof *ranked, compare_ranked);
    for (size_t i = 0; i < count; i++) {
        uint32_t culprit = planner_replacer(p, ranked[i].id, machine);

        if (culprit != NONE)
            evict(p, ranked[i].id, xasprintf("replaced by %s", unit_name(p, culprit)));
    }
    return sweep(p, machine);
}

/* Whether the held back copy of global unit number 'index' applies by its own revision. The patterns of that
 * revision are not indexed. */
static bool held_copy_fits(const struct planner *p, size_t index, uint32_t machine)
{
    const struct id_list *units = &p->rooms[machine].units, *globals = &p->cluster.globals;
    const struct plan_unit old = {.name = unit_name(p, globals->items[index]),
                                  .requirements =
                                      planner_held(p, globals->items[index], machine)->requirements};

    if (!old.requirements->global ||
        fit_machine(&p->cluster, old.requirements, machine, false, NULL) != FIT_YES)
        return false;
    for (size_t i = 0; i < units->count; i++)
        if (conflicts_between(&old, p->cluster.units[units->items[i]].facts))
            return false;
    for (size_t i = 0; i < index; i++) {
        const struct global_place *other = planner_global(p, globals->items[i], machine);

        if (other->applies && other->held == NULL &&
            conflicts_between(&old, p->cluster.units[globals->items[i]].facts))
            return false;
    }
    return planner_old_rival(p, &old, machine) == NONE;
}

static void set_global(struct planner *p, uint32_t id, uint32_t machine, bool fits, bool applies)
{
    struct global_place *place = planner_global(p, id, machine);
    struct room *room = &p->rooms[machine];

    if (fits == place->fits && applies == place->applies)
        return;
    if (applies != place->applies) {
        room_occupy(p, id, machine, applies ? 1 : -1);
        room->global_count = applies ? room->global_count + 1 : room->global_count - 1;
    }
    if (fits < place->fits || applies < place->applies)
        p->waiting.events |= WAKE_ROOM | WAKE_RIVALS;
    if (p->cluster.units[id].ties->followers.count > 0)
        p->waiting.events |= WAKE_ALL;
    if (!room->regrouped) {
        id_list_add(&p->regrouped, machine);
        room->did_fit = place->fits;
        room->did_apply = place->applies;
    }
    room->regrouped_by = !room->regrouped || room->regrouped_by == id ? id : NONE;
    room->regrouped = true;
    place->fits = fits;
    place->applies = applies;
    p->version++;
}

void settle_withdraw_global(struct planner *p, uint32_t unit, uint32_t machine)
{
    set_global(p, unit, machine, false, false);
    cluster_list_remove(&p->cluster, &p->rooms[machine].held, unit);
}

static bool any_global_conflicts(const struct cluster *c)
{
    for (size_t i = 0; i < c->globals.count; i++)
        if (c->units[c->globals.items[i]].ties->conflicts.count +
                c->units[c->globals.items[i]].ties->conflicted_by.count >
            0)
            return true;
    return false;
}

/* Finds the global units that apply to the machine, given the units that are placed there. A held back copy
 * that is present also stays if only the newest revision applies: an older leader has started it. */
static void apply_globals(struct planner *p, uint32_t machine)
{
    struct room *room = &p->rooms[machine];
    const bool lost = p->cluster.machines[machine]->lost, conflicts = any_global_conflicts(&p->cluster);

    p->tick++;
    room->held.count = 0;
    for (size_t i = 0; conflicts && i < room->units.count; i++)
        note_in_set(p, room->units.items[i]);
    for (size_t i = 0; i < p->cluster.globals.count; i++) {
        const uint32_t id = p->cluster.globals.items[i];
        const struct plan_unit *facts = p->cluster.units[id].facts;
        const struct global_place *place = planner_global(p, id, machine);
        const bool fits = !lost &&
                          fit_machine(&p->cluster, facts->requirements, machine, false, NULL) == FIT_YES &&
                          find_conflict_in_set(p, id) == NONE && planner_old_rival(p, facts, machine) == NONE;
        const bool applies = place->held == NULL
                                 ? fits
                                 : (fits && place->held->present) || (!lost && held_copy_fits(p, i, machine));

        set_global(p, id, machine, fits, applies);
        if (applies && place->held != NULL)
            id_list_add(&room->held, id);
        else if (applies)
            note_in_set(p, id);
    }
}

static void settle(struct planner *p, uint32_t machine)
{

    evict_unfit(p, machine);
    do {
        do
            apply_globals(p, machine);
        while (evict_without_peers(p, machine));
    } while (evict_conflicting(p, machine) || evict_replaced(p, machine));
}

/* Evicts a unit whose new revision does not fit on its machine. */
static void recheck(struct planner *p, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    const struct plan_recheck wanted = unit->facts->recheck;
    const uint32_t machine = p->places[id].machine;
    const char *device =
        wanted.devices ? fit_missing_device(p->cluster.machines[machine], unit->facts->requirements) : NULL;
    _cleanup_(strbuf_done) struct strbuf why = {0};
    struct rival rival;
    enum fit fit;

    apply_globals(p, machine);
    planner_mark(p, id);
    rival = planner_rival(p, id, machine);
    if (device != NULL)
        strbuf_addf(&why, "it needs the device %s", device);
    else if (wanted.rules && rival.fit == FIT_CONFLICTS)
        strbuf_addf(&why, "it conflicts with %s", unit_name(p, rival.unit));
    else if (wanted.rules && unit->weighs && (fit = spread_fit(p, machine)) != FIT_YES)
        spread_explain(p, machine, fit, &why);
    else if (wanted.room && (fit = room_fit(p, id, machine)) != FIT_YES)
        room_explain(p, id, machine, fit, &why);
    else if (wanted.ports_before == NULL ||
             !ports_explain(p, id, machine, &wanted.ports_before->service, &why))
        return;
    evict(p, id,
          xasprintf("its new revision does not fit on %s: %s", cluster_machine_name(&p->cluster, machine),
                    why.text));
    sweep(p, machine);
}

void settle_displace(struct planner *p, uint32_t id)
{
    const struct pattern_list *patterns = &p->cluster.units[id].ties->replaces;
    uint32_t machine = p->places[id].machine;
    bool any = false;

    for (size_t i = 0; i < patterns->count; i++) {
        const struct id_list *matched = &patterns->items[i]->matched;

        for (size_t j = 0; j < matched->count; j++)
            if (p->places[matched->items[j]].machine == machine &&
                planner_replaces(p, id, matched->items[j])) {
                evict(p, matched->items[j], xasprintf("replaced by %s", unit_name(p, id)));
                any = true;
            }
    }
    if (!any)
        return;
    sweep(p, machine);
    p->another_round = true;
    settle(p, machine);
}

void settle_evict(struct planner *p, uint32_t unit, char *cause)
{
    const uint32_t machine = p->places[unit].machine;

    evict(p, unit, cause);
    sweep(p, machine);
    settle(p, machine);
}

/* A placed unit depends on a global one only by its MachineOf=. */
static void apply_globals_everywhere(struct planner *p)
{
    bool followed = false;

    for (size_t i = 0; i < p->cluster.globals.count; i++)
        followed = followed || p->cluster.units[p->cluster.globals.items[i]].ties->followers.count > 0;
    for (uint32_t m = 0; m < p->cluster.machine_count; m++)
        if (followed)
            planner_unsettle(p, m);
        else if (!p->rooms[m].unsettled)
            apply_globals(p, m);
}

void settle_changes(struct planner *p)
{
    _cleanup_(id_list_done) struct id_list machines = {0};
    union ordered_item item;

    for (struct ordered_cursor at = ordered_begin(&p->rechecked); ordered_next(&at, &item);)
        if (p->places[item.number].machine != NONE)
            recheck(p, item.number);
    if (p->globals_changed)
        apply_globals_everywhere(p);
    p->globals_changed = false;
    machines = p->unsettled;
    p->unsettled = (struct id_list){0};
    for (size_t i = 0; i < machines.count; i++) {
        const uint32_t machine = machines.items[i];

        p->rooms[machine].unsettled = false;
        if (machine < p->cluster.machine_count)
            settle(p, machine);
    }
    /* A machine is settled again if a unit has left it because of its new revision. */
    for (size_t i = 0; i < p->moved.count; i++)
        planner_unsettle(p, p->places[p->moved.items[i]].origin);
}
