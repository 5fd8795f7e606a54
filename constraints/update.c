/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/update.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "constraints/index/cycles.h"
#include "constraints/index/patterns.h"
#include "constraints/index/ties.h"
#include "constraints/placing.h"
#include "constraints/ranking.h"
#include "constraints/room.h"
#include "constraints/settle.h"
#include "constraints/waiting.h"

/* ---- taking a run back ---- */

static void undo(struct planner *p)
{
    p->queue.first = p->queue.kept = NONE;
    p->order = 0;
    for (; p->lingering.count > 0; p->lingering.count -= 2) {
        const uint32_t *pair = &p->lingering.items[p->lingering.count - 2];

        room_reserve(p, pair[0], pair[1], -1);
        planner_touch(p, pair[1]);
    }
    for (size_t i = 0; i < p->moved.count; i++) {
        const uint32_t id = p->moved.items[i];
        struct place *place = &p->places[id];

        if (place->machine != place->origin && place->machine != NONE)
            planner_lift(p, id);
        if (place->machine != place->origin)
            planner_put(p, id, place->origin);
        if (place->origin != NONE)
            free(TAKE_PTR(place->cause));
        else if (place->wait == WAIT_NONE)
            waiting_add(p, id);
        place->tries = 0;
        place->moved = false;
    }
    p->moved.count = 0;
}

/* ---- attaching units ---- */

/* Whether it matters to other units on its machine that the unit is there, other than for their load. */
static bool concerns_neighbours(const struct cluster_unit *unit)
{
    return unit->ties->conflicts.count + unit->ties->conflicted_by.count + unit->ties->replaces.count +
               unit->ties->replaced_by.count + unit->ties->peers.count + unit->ties->followers.count >
           0;
}

static void attach_global(struct planner *p, uint32_t id)
{
    const struct plan_unit *facts = p->cluster.units[id].facts;

    p->places[id].globals = xcalloc(p->room_capacity, sizeof(struct global_place));
    for (size_t i = 0; i < facts->copy_count; i++) {
        const uint32_t machine = cluster_find_machine(&p->cluster, facts->copies[i].machine);

        if (machine != NONE)
            planner_global(p, id, machine)->held = &facts->copies[i];
    }
    p->globals_changed = true;
}

static void detach_global(struct planner *p, uint32_t id)
{
    for (uint32_t m = 0; m < p->cluster.machine_count; m++)
        settle_withdraw_global(p, id, m);
    free(TAKE_PTR(p->places[id].globals));
    p->globals_changed = true;
}

/* Why the unit cannot stay on its machine in the facts, whatever else is there; NULL: it may. */
static char *find_cause(const struct planner *p, uint32_t id, uint32_t machine)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    const char *why;

    if (!unit->active)
        return xstrdup("desired state is inactive");
    if (unit->global)
        return xstrdup("a global unit is not placed on a single machine");
    if (machine != NONE && (!p->cluster.machines[machine]->lost || unit->facts->pinned))
        return NULL;
    if (machine == NONE)
        return xstrdup("its machine was removed");
    why = p->cluster.machines[machine]->drain_cause;
    /* "is being drained" has become "was" when a user reads the reason. */
    return xasprintf("machine %s was%s", cluster_machine_name(&p->cluster, machine),
                     why != NULL ? why + strlen("is") : " lost");
}

/* A kept copy may keep global units off its machine. */
static void count_copies(struct planner *p, uint32_t id, int by)
{
    const struct plan_unit *facts = p->cluster.units[id].facts;
    const uint32_t kept =
        facts->keeps_copy ? cluster_find_machine(&p->cluster, facts->copies[0].machine) : NONE;

    room_reserve_copies(p, id, by);
    if (kept != NONE)
        planner_unsettle(p, kept);
    if (by > 0) {
        cluster_set_add(&p->cluster, &p->with_copies, id);
        return;
    }
    cluster_set_remove(&p->cluster, &p->with_copies, id);
    p->waiting.events |= WAKE_ROOM | WAKE_RIVALS;
}

static void attach(struct planner *p, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    const struct plan_unit *facts = unit->facts;
    const uint32_t machine = facts->target != NULL ? cluster_find_machine(&p->cluster, facts->target) : NONE;
    struct place *place = &p->places[id];

    place->attached = true;
    if (unit->global && unit->active)
        attach_global(p, id);
    if (facts->copy_count > 0)
        count_copies(p, id, 1);
    if (plan_rechecks(facts->recheck))
        cluster_set_add(&p->cluster, &p->rechecked, id);
    place->cause = facts->target != NULL ? find_cause(p, id, machine) : NULL;
    if (place->cause != NULL)
        cluster_set_add(&p->cluster, &p->homeless, id);
    if (facts->target != NULL && place->cause == NULL) {
        place->origin = machine;
        planner_put(p, id, machine);
        if (concerns_neighbours(unit) || p->rooms[machine].held.count > 0 ||
            fit_machine(&p->cluster, facts->requirements, machine, true, NULL) != FIT_YES)
            planner_unsettle(p, machine);
    } else if (planner_wants_place(p, id)) {
        waiting_add(p, id);
    }
}

static void detach(struct planner *p, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    struct place *place = &p->places[id];

    if (!place->attached)
        return;
    place->attached = false;
    id_list_add(&p->loose, id);
    waiting_remove(p, id);
    if (place->machine != NONE) {
        if (concerns_neighbours(unit))
            planner_unsettle(p, place->machine);
        planner_lift(p, id);
    }
    place->origin = NONE;
    if (place->cause != NULL)
        cluster_set_remove(&p->cluster, &p->homeless, id);
    free(TAKE_PTR(place->cause));
    cluster_set_remove(&p->cluster, &p->rechecked, id);
    cluster_set_remove(&p->cluster, &p->timers, id);
    if (unit->facts->copy_count > 0)
        count_copies(p, id, -1);
    if (place->globals != NULL)
        detach_global(p, id);
}

static void detach_set(struct planner *p, const struct ordered *set)
{
    _cleanup_(id_list_done) struct id_list units = {0};

    id_list_add_set(&units, set);
    for (size_t i = 0; i < units.count; i++)
        detach(p, units.items[i]);
}

/* The unit's patterns or ties have changed. */
static void review_affected(struct planner *p, uint32_t id)
{
    const struct place *place = &p->places[id];

    p->cluster.units[id].affected = false;
    if (!place->attached)
        return;
    waiting_renew(p, id);
    if (place->machine != NONE)
        planner_unsettle(p, place->machine);
    if (p->cluster.units[id].service != NONE)
        cluster_set_add(&p->cluster, &p->timers, id);
}

static void renew_circles(struct planner *p)
{
    circles_find(&p->cluster);
    for (size_t i = 0; i < p->cluster.circled.count; i++)
        if (p->places[p->cluster.circled.items[i]].machine != NONE)
            planner_unsettle(p, p->places[p->cluster.circled.items[i]].machine);
    p->waiting.events |= WAKE_RIVALS;
}

void planner_prepare(struct planner *p)
{
    struct cluster *c = &p->cluster;

    undo(p);
    if (p->homes_changed)
        detach_set(p, &p->homeless);
    if (p->sizes_changed && room_find_largest(p))
        rankings_forget_packing(p);
    if (p->cordons_changed)
        waiting_renew_all(p);
    p->homes_changed = p->sizes_changed = p->cordons_changed = false;
    if (c->circles_stale)
        renew_circles(p);
    for (size_t i = 0; i < c->affected.count; i++)
        review_affected(p, c->affected.items[i]);
    c->affected.count = 0;
    for (size_t i = 0; i < p->loose.count; i++)
        if (c->units[p->loose.items[i]].facts != NULL && !p->places[p->loose.items[i]].attached)
            attach(p, p->loose.items[i]);
    p->loose.count = 0;
}

/* ---- units ---- */

static void link_unit(struct planner *p, uint32_t id)
{
    const struct plan_unit *facts = p->cluster.units[id].facts;
    _cleanup_(id_list_done) struct id_list twins = {0};

    patterns_add_unit(&p->cluster, id);
    ties_add_unit(&p->cluster, id);
    if (facts->requirements->service.port_count + facts->copy_count > 0)
        cluster_find_twins(&p->cluster, id, &twins);
    for (size_t i = 0; i < twins.count; i++)
        cluster_affect(&p->cluster, twins.items[i]);
}

static void unlink_unit(struct planner *p, uint32_t id)
{
    waiting_confirm_departure(p, id);
    ties_remove_unit(&p->cluster, id);
    patterns_remove_unit(&p->cluster, id);
}

static void add_unit(struct planner *p, const struct plan_unit *facts)
{
    const uint32_t id = cluster_add_unit(&p->cluster, facts);

    GROW(p->places, p->place_capacity, id + 1);
    p->places[id] = (struct place){.machine = NONE, .origin = NONE, .left = NONE};
    id_list_add(&p->loose, id);
    link_unit(p, id);
    ties_renew(&p->cluster, facts->name);
}

/* Whether the two are the same for units that name them. */
static bool has_same_role(const struct plan_unit *a, const struct plan_unit *b)
{
    return (a->desired == UNIT_STATE_INACTIVE) == (b->desired == UNIT_STATE_INACTIVE) &&
           a->has_ended == b->has_ended && a->requirements->global == b->requirements->global &&
           (a->requirements->timer_starts == NULL) == (b->requirements->timer_starts == NULL);
}

const struct plan_unit *planner_set_unit(struct planner *p, const struct plan_unit *facts)
{
    const uint32_t id = cluster_find_unit(&p->cluster, facts->name);
    const struct plan_unit *before = id != NONE ? p->cluster.units[id].facts : NULL;
    uint32_t service;
    bool relinks;

    undo(p);
    if (before == NULL) {
        add_unit(p, facts);
        return NULL;
    }
    relinks = before->requirements != facts->requirements || before->desired != facts->desired ||
              before->has_ended != facts->has_ended || before->copy_count + facts->copy_count > 0;
    detach(p, id);
    if (relinks)
        unlink_unit(p, id);
    cluster_set_unit(&p->cluster, id, facts);
    if (relinks)
        link_unit(p, id);
    if (!has_same_role(before, facts))
        ties_renew(&p->cluster, facts->name);
    service = p->cluster.units[id].service;
    if (service != NONE && p->places[service].machine == NONE) /* A job may follow its timer. */
        cluster_affect(&p->cluster, service);
    return before;
}

const struct plan_unit *planner_remove_unit(struct planner *p, const char *name)
{
    const uint32_t id = cluster_find_unit(&p->cluster, name);
    const struct plan_unit *before = id != NONE ? p->cluster.units[id].facts : NULL;

    if (before == NULL)
        return NULL;
    undo(p);
    detach(p, id);
    unlink_unit(p, id);
    cluster_hide_unit(&p->cluster, id);
    ties_renew(&p->cluster, name);
    cluster_free_unit(&p->cluster, id);
    return before;
}

static bool are_equal(const struct strlist *a, const struct strlist *b)
{
    for (size_t i = 0; i < a->count && a->count == b->count; i++)
        if (!streq(a->items[i], b->items[i]))
            return false;
    return a->count == b->count;
}

bool planner_set_destroyed_jobs(struct planner *p, const struct strlist *names)
{
    _cleanup_(strlist_done) struct strlist before = {0};

    if (are_equal(&p->cluster.destroyed_jobs, names))
        return false;
    undo(p);
    strlist_copy(&before, &p->cluster.destroyed_jobs);
    strlist_copy(&p->cluster.destroyed_jobs, names);
    for (size_t i = 0; i < before.count; i++)
        ties_renew(&p->cluster, before.items[i]);
    for (size_t i = 0; i < names->count; i++)
        ties_renew(&p->cluster, names->items[i]);
    return true;
}

/* ---- machines ---- */

/* Takes all units off the machine, until planner_prepare(). */
static void vacate(struct planner *p, uint32_t machine)
{
    const struct id_list *units = &p->rooms[machine].units, *globals = &p->cluster.globals;

    while (units->count > 0)
        detach(p, units->items[units->count - 1]);
    for (size_t i = 0; i < globals->count; i++)
        if (p->places[globals->items[i]].globals != NULL)
            settle_withdraw_global(p, globals->items[i], machine);
    p->rooms[machine].regrouped_by = NONE;
    planner_unsettle(p, machine);
    p->homes_changed = true;
}

static bool changes_most(uint64_t before, uint64_t now, uint64_t most)
{
    return now != before && (now > most || before == most);
}

/* Whether room_find_largest() may have another result. It ignores unknown capacities. */
static bool changes_largest(const struct planner *p, const struct plan_capacity *had,
                            const struct plan_capacity *has)
{
    return changes_most(had->known ? had->memory : 0, has->known ? has->memory : 0, p->most_memory) ||
           changes_most(had->known ? had->cpu : 0, has->known ? has->cpu : 0, p->most_cpu);
}

/* A machine comes, goes, or is another one to the units' options. */
static void forget_machines(struct planner *p)
{
    detach_set(p, &p->with_copies);
    domains_done(&p->domains);
    rankings_forget(p);
    p->homes_changed = p->sizes_changed = true;
    p->waiting.events |= WAKE_ALL;
}

/* A prefix in the MachineID= of a global unit may become ambiguous, or cease to be. */
static void unsettle_neighbours(struct planner *p, uint32_t machine)
{
    const uint32_t rank = p->cluster.ranks[machine];

    for (uint32_t i = rank > 0 ? rank - 1 : 0; i <= rank + 1 && i < p->cluster.machine_count; i++)
        planner_unsettle(p, p->cluster.by_id.items[i]);
}

static void *grow_zeroed(void *items, size_t count, size_t new_count, size_t size)
{
    char *grown = xrealloc(items, new_count * size);

    memset(grown + count * size, 0, (new_count - count) * size);
    return grown;
}

static uint32_t add_machine(struct planner *p, const struct plan_machine *facts)
{
    const size_t before = p->room_capacity;
    uint32_t machine;

    forget_machines(p);
    machine = cluster_add_machine(&p->cluster, facts);
    if (machine == before) {
        p->room_capacity = p->cluster.machine_capacity;
        p->rooms = grow_zeroed(p->rooms, before, p->room_capacity, sizeof *p->rooms);
        p->reserved = grow_zeroed(p->reserved, before, p->room_capacity, sizeof *p->reserved);
        for (size_t i = 0; i < p->cluster.globals.count; i++) {
            struct place *place = &p->places[p->cluster.globals.items[i]];

            if (place->globals != NULL)
                place->globals =
                    grow_zeroed(place->globals, before, p->room_capacity, sizeof *place->globals);
        }
    }
    unsettle_neighbours(p, machine);
    return machine;
}

static void change_machine(struct planner *p, uint32_t machine, const struct plan_machine *facts)
{
    const struct plan_machine *before = p->cluster.machines[machine];
    const struct plan_capacity *had = &before->capacity, *has = &facts->capacity;
    const struct id_list *copies = &p->rooms[machine].copies;
    const bool relabeled = !fit_has_same_labels(before, facts), resized = had->installed != has->installed;

    if (relabeled)
        forget_machines(p);
    while (resized && copies->count > 0) /* Reservations in percent depend on it. */
        detach(p, copies->items[copies->count - 1]);
    if (relabeled || resized || before->lost != facts->lost)
        vacate(p, machine);
    if (facts->lost)
        p->homes_changed = true; /* The cause may be another one. */
    if (facts->available > before->available || facts->cordoned > before->cordoned ||
        facts->lost < before->lost)
        waiting_note_machine(p, machine);
    if (resized || has->known != had->known || has->memory > had->memory || has->cpu > had->cpu ||
        has->cpus > had->cpus)
        p->waiting.events |= WAKE_ROOM;
    p->sizes_changed |= changes_largest(p, had, has);
    cluster_set_machine(&p->cluster, machine, facts);
}

const struct plan_machine *planner_set_machine(struct planner *p, const struct plan_machine *facts)
{
    uint32_t machine = cluster_find_machine(&p->cluster, facts->id);
    const struct plan_machine *before = machine != NONE ? p->cluster.machines[machine] : NULL;

    undo(p);
    if (before == NULL)
        machine = add_machine(p, facts);
    else
        change_machine(p, machine, facts);
    room_read_capacity(p, machine);
    p->cordons_changed |= facts->cordoned && (before == NULL || !before->cordoned);
    return before;
}

const struct plan_machine *planner_remove_machine(struct planner *p, const char *id)
{
    const uint32_t machine = cluster_find_machine(&p->cluster, id),
                   last = (uint32_t)p->cluster.machine_count - 1;
    const struct plan_machine *before = machine != NONE ? p->cluster.machines[machine] : NULL;

    if (before == NULL)
        return NULL;
    undo(p);
    forget_machines(p);
    vacate(p, machine);
    vacate(p, last); /* It gets the other one's number. */
    unsettle_neighbours(p, machine);
    cluster_remove_machine(&p->cluster, machine);
    if (machine != last)
        room_read_capacity(p, machine);
    return before;
}

/* ---- life ---- */

struct planner *planner_new(void)
{
    struct planner *p = NEW0(struct planner);

    p->queue.first = p->queue.kept = NONE;
    p->most_memory = p->most_cpu = 1;
    p->work_max = UINT64_MAX;
    return p;
}

void planner_free(struct planner *p)
{
    if (p == NULL)
        return;
    for (size_t i = 0; i < p->cluster.unit_count; i++) {
        free(p->places[i].cause);
        free(p->places[i].globals);
    }
    for (size_t i = 0; i < p->room_capacity; i++) {
        free(p->rooms[i].units.items);
        free(p->rooms[i].copies.items);
        free(p->rooms[i].held.items);
    }
    domains_done(&p->domains);
    rankings_forget(p);
    waiting_done(p);
    free(p->places);
    free(p->rooms);
    free(p->reserved);
    free(p->loose.items);
    free(p->unsettled.items);
    free(p->moved.items);
    free(p->lingering.items);
    free(p->regrouped.items);
    ordered_done(&p->homeless);
    ordered_done(&p->with_copies);
    ordered_done(&p->rechecked);
    ordered_done(&p->timers);
    patterns_done(&p->cluster);
    ties_done(&p->cluster);
    cluster_done(&p->cluster);
    free(p);
}
