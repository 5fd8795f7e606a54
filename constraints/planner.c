/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/planner.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "constraints/choice.h"
#include "constraints/conflicts.h"
#include "constraints/placing.h"
#include "constraints/ports.h"
#include "constraints/queue.h"
#include "constraints/room.h"
#include "constraints/spread.h"

/* Limits that end every plan, whatever the units require. Mostly a plan takes one round, and a unit one try;
 * chains of Replaces and MachineOf across machines take more. */
#define ROUNDS_MAX 64
#define TRIES_MAX  16

static bool wants_place(const struct planner *p, uint32_t unit)
{
    return p->cluster.units[unit].active && !p->cluster.units[unit].global;
}

/* Whether fleet is to find a machine for it. */
static bool is_pending(const struct planner *p, uint32_t unit)
{
    return wants_place(p, unit) && p->places[unit].machine == NONE && !p->cluster.units[unit].external;
}

static const char *unit_name(const struct planner *p, uint32_t unit)
{
    return p->cluster.units[unit].facts->name;
}

/* --- Settling a machine: which of the units placed there may stay. This does not depend on other machines.
 * --- */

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
    planner_take(p, unit);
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

static int compare_ids(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

    return (x > y) - (x < y);
}

static void sort_by_name(struct id_list *units)
{
    if (units->count > 1)
        qsort(units->items, units->count, sizeof *units->items, compare_ids);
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
    const struct strlist *names = &unit->peer_names;

    for (size_t i = 0; i < unit->peers.count; i++)
        if (!planner_has(p, unit->peers.items[i], machine)) {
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
        const struct id_list *followers = &p->cluster.units[gone.items[i]].followers;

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

    for (size_t i = 0; i < unit->conflicts.count; i++) {
        struct pattern *pattern = unit->conflicts.items[i];

        if (pattern->owner_tick != p->tick)
            pattern->owner = id;
        pattern->owner_tick = p->tick;
    }
    for (size_t i = 0; i < unit->conflicted_by.count; i++) {
        struct pattern *pattern = unit->conflicted_by.items[i];

        if (pattern->matched_tick != p->tick)
            pattern->match = id;
        pattern->matched_tick = p->tick;
    }
}

/* Returns a unit of the set that conflicts with 'id', which is not in the set; or NONE. */
static uint32_t find_conflict_in_set(const struct planner *p, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];

    for (size_t i = 0; i < unit->conflicts.count; i++)
        if (unit->conflicts.items[i]->matched_tick == p->tick)
            return unit->conflicts.items[i]->match;
    for (size_t i = 0; i < unit->conflicted_by.count; i++)
        if (unit->conflicted_by.items[i]->owner_tick == p->tick)
            return unit->conflicted_by.items[i]->owner;
    return NONE;
}

static bool evict_conflicting(struct planner *p, uint32_t machine)
{
    const struct id_list *units = &p->rooms[machine].units;

    p->tick++;
    for (size_t i = 0; i < units->count; i++) {
        uint32_t culprit = find_conflict_in_set(p, units->items[i]);

        if (culprit != NONE)
            evict(p, units->items[i], xasprintf("conflicts with %s", unit_name(p, culprit)));
        else
            note_in_set(p, units->items[i]);
    }
    return sweep(p, machine);
}

struct ranked {
    uint32_t circle, id;
};

static int compare_ranked(const void *a, const void *b)
{
    const struct ranked *x = a, *y = b;

    if (x->circle != y->circle)
        return x->circle > y->circle ? -1 : 1;
    return (x->id > y->id) - (x->id < y->id);
}

/* Returns the unit on the machine that replaces 'id', or NONE. */
static uint32_t find_replacer(const struct planner *p, uint32_t id, uint32_t machine)
{
    const struct pattern_list *patterns = &p->cluster.units[id].replaced_by;

    for (size_t i = 0; i < patterns->count; i++) {
        const struct id_list *owners = &patterns->items[i]->owners;

        for (size_t j = 0; j < owners->count; j++)
            if (p->places[owners->items[j]].machine == machine && planner_replaces(p, owners->items[j], id))
                return owners->items[j];
    }
    return NONE;
}

/* Checks a unit before those that it replaces. So in a chain in which a replaces b, and b replaces c, only b
 * must leave. */
static bool evict_replaced(struct planner *p, uint32_t machine)
{
    const struct id_list *units = &p->rooms[machine].units;
    _cleanup_(freep) struct ranked *ranked = xcalloc(units->count, sizeof *ranked);
    size_t count = 0;

    for (size_t i = 0; i < units->count; i++)
        if (p->cluster.units[units->items[i]].replaced_by.count > 0)
            ranked[count++] = (struct ranked){p->cluster.units[units->items[i]].circle, units->items[i]};
    if (count > 1)
        qsort(ranked, count, sizeof *ranked, compare_ranked);
    for (size_t i = 0; i < count; i++) {
        uint32_t culprit = find_replacer(p, ranked[i].id, machine);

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

/* Finds the global units that apply to the machine, given the units that are placed there. A held back copy
 * that is present also stays if only the newest revision applies: an older leader has started it. */
static void apply_globals(struct planner *p, uint32_t machine)
{
    struct room *room = &p->rooms[machine];
    const bool lost = p->cluster.machines[machine]->lost;

    p->tick++;
    room->global_count = room->held.count = 0;
    for (size_t i = 0; i < room->units.count; i++)
        note_in_set(p, room->units.items[i]);
    for (size_t i = 0; i < p->cluster.globals.count; i++) {
        const uint32_t id = p->cluster.globals.items[i];
        const struct plan_unit *facts = p->cluster.units[id].facts;
        struct global_place *place = planner_global(p, id, machine);
        bool applies;

        applies = place->fits =
            !lost && fit_machine(&p->cluster, facts->requirements, machine, false, NULL) == FIT_YES &&
            find_conflict_in_set(p, id) == NONE && planner_old_rival(p, facts, machine) == NONE;
        if (place->held != NULL)
            applies = (place->fits && place->held->present) || (!lost && held_copy_fits(p, i, machine));
        if (applies != place->applies)
            room_occupy(p, id, machine, applies ? 1 : -1);
        place->applies = applies;
        room->global_count += applies;
        if (applies && place->held != NULL)
            id_list_add(&room->held, id);
        else if (applies)
            note_in_set(p, id);
    }
}

static void settle(struct planner *p, uint32_t machine)
{
    sort_by_name(&p->rooms[machine].units);
    evict_unfit(p, machine);
    do {
        do
            apply_globals(p, machine);
        while (evict_without_peers(p, machine));
    } while (evict_conflicting(p, machine) || evict_replaced(p, machine));
}

/* Evicts a unit whose new content does not fit on its machine. */
static void recheck(struct planner *p, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    const struct plan_recheck wanted = unit->facts->recheck;
    const uint32_t machine = p->places[id].machine;
    const struct mark *mark = &p->marks[machine];
    _cleanup_(strbuf_done) struct strbuf why = {0};
    enum fit fit;

    apply_globals(p, machine);
    planner_mark(p, id);
    if (wanted.rules && mark->tick == p->tick && mark->fit == FIT_CONFLICTS)
        strbuf_addf(&why, "it conflicts with %s", unit_name(p, mark->culprit));
    else if (wanted.rules && unit->weighs && (fit = spread_fit(p, machine)) != FIT_YES)
        spread_explain(p, machine, fit, &why);
    else if (wanted.room && (fit = room_fit(p, id, machine)) != FIT_YES)
        room_explain(p, id, machine, fit, &why);
    else if (wanted.old_ports == NULL || !ports_explain(p, id, machine, wanted.old_ports, &why))
        return;
    evict(p, id,
          xasprintf("its new revision does not fit on %s: %s", cluster_machine_name(&p->cluster, machine),
                    why.text));
    sweep(p, machine);
}

/* --- Placing a unit --- */

/* The unit has come to a machine: the units there that it replaces must leave, and their followers with them.
 */
static void displace(struct planner *p, uint32_t id)
{
    const struct pattern_list *patterns = &p->cluster.units[id].replaces;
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

/* The machine of the unit that a timer starts, if the timer fits there; or NONE. After planner_mark(). */
static uint32_t machine_of_service(const struct planner *p, uint32_t id)
{
    const uint32_t service = p->cluster.units[id].service,
                   machine = service != NONE ? p->places[service].machine : NONE;

    return machine != NONE && planner_fit_cordoned(p, id, machine) == FIT_YES ? machine : NONE;
}

/* The machine of the first timer that starts the job, if the job fits there; or NONE. After planner_mark().
 */
static uint32_t machine_of_timer(const struct planner *p, uint32_t id)
{
    const struct cluster_unit *job = &p->cluster.units[id];

    for (size_t i = 0; i < job->timers.count && job->facts->requirements->job.run_once; i++) {
        const uint32_t machine = p->places[job->timers.items[i]].machine;

        if (machine != NONE && planner_fit(p, id, machine) == FIT_YES)
            return machine;
    }
    return NONE;
}

/* The machine that runs the unit already, if the unit fits there; or NONE. After planner_mark(). */
static uint32_t machine_at_home(const struct planner *p, uint32_t id)
{
    const uint32_t machine = cluster_find_home(&p->cluster, id);

    return machine != NONE && planner_fit(p, id, machine) == FIT_YES ? machine : NONE;
}

/* The machine that the unit has lost, if it fits there but for a cordon; or NONE. After planner_mark(). */
static uint32_t machine_before(const struct planner *p, uint32_t id)
{
    const char *before = p->cluster.units[id].facts->lost_machine;
    const uint32_t machine = before != NULL ? cluster_find_machine(&p->cluster, before) : NONE;

    return machine != NONE && planner_fit_cordoned(p, id, machine) == FIT_YES ? machine : NONE;
}

static void place_unit(struct planner *p, uint32_t id)
{
    struct place *place = &p->places[id];
    uint32_t machine;

    if (place->tries++ >= TRIES_MAX)
        return;
    planner_mark(p, id);
    machine = machine_of_service(p, id);
    if (machine == NONE)
        machine = machine_at_home(p, id);
    if (machine == NONE)
        machine = machine_of_timer(p, id);
    if (machine == NONE)
        machine = choice_machine(p, id);
    if (machine == NONE)
        machine = machine_before(p, id);
    if (machine == NONE)
        return;
    place->load = planner_load(p, machine);
    if (p->cluster.units[id].reserves && p->cluster.machines[machine]->capacity.known)
        place->share = room_share(p, machine);
    place->order = ++p->order;
    planner_put(p, id, machine);
    displace(p, id);
}

/* --- The order of placing --- */

static void push_pending(const struct planner *p, struct id_list *stack, uint32_t id)
{
    if (id != NONE && is_pending(p, id) && !p->cluster.units[id].job && p->places[id].visit == PLACE_NEW)
        id_list_add(stack, id);
}

/* Pushes the units that must be placed before 'id', the first one last. */
static void push_needed(const struct planner *p, struct id_list *stack, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];

    for (size_t i = unit->replaced_by.count; i-- > 0;) {
        const struct id_list *owners = &unit->replaced_by.items[i]->owners;

        for (size_t j = owners->count; j-- > 0;)
            if (planner_replaces(p, owners->items[j], id))
                push_pending(p, stack, owners->items[j]);
    }
    push_pending(p, stack, unit->service);
    for (size_t i = unit->peers.count; i-- > 0;)
        push_pending(p, stack, unit->peers.items[i]);
}

/* Appends 'id' to 'order', after every unit that it needs. A circle of MachineOf is cut at some unit: none of
 * its units can be placed anyway. */
static void visit(struct planner *p, uint32_t id, struct id_list *stack, struct id_list *order)
{
    push_pending(p, stack, id);
    while (stack->count > 0) {
        uint32_t top = stack->items[stack->count - 1];
        struct place *place = &p->places[top];

        if (place->visit == PLACE_NEW) {
            place->visit = PLACE_OPEN;
            push_needed(p, stack, top);
            continue;
        }
        stack->count--;
        if (place->visit == PLACE_OPEN)
            id_list_add(order, top);
        place->visit = PLACE_DONE;
    }
}

/* 0: a unit that must leave a living machine; 1: one whose machine is lost or unknown; 2: a new one. */
static int placing_group(const struct planner *p, uint32_t id)
{
    if (p->places[id].origin != NONE)
        return 0;
    return p->cluster.units[id].facts->target != NULL ? 1 : 2;
}

/* Places the jobs that wait, in the order of the queue. */
static void place_jobs(struct planner *p)
{
    queue_begin(p);
    for (size_t i = 0; i < p->queue.count; i++) {
        const uint32_t id = p->queue.jobs[i];

        if (queue_is_held(p, id) || queue_is_hopeless(p, id))
            continue;
        place_unit(p, id);
        if (p->places[id].machine == NONE)
            queue_add_waiting(p, id);
        else if (p->cluster.units[id].followers.count > 0)
            p->another_round = true;
    }
    if (queue_keeps_in_vain(p))
        p->another_round = true;
}

static void place_pending(struct planner *p)
{
    struct id_list stack = {0}, order = {0};

    for (uint32_t i = 0; i < p->cluster.unit_count; i++)
        p->places[i].visit = PLACE_NEW;
    for (int u = 0; u <= (p->without_new ? 1 : 2); u++) {
        for (size_t i = 0; u == 2 && p->first != NULL && i < p->first->count; i++)
            visit(p, p->first->items[i], &stack, &order);
        for (uint32_t i = 0; i < p->cluster.unit_count; i++)
            if (is_pending(p, i) && !p->cluster.units[i].job && placing_group(p, i) == u)
                visit(p, i, &stack, &order);
    }
    for (size_t i = 0; i < order.count; i++)
        if (is_pending(p, order.items[i]))
            place_unit(p, order.items[i]);
    free(stack.items);
    free(order.items);
    if (!p->without_new)
        place_jobs(p);
}

/* Takes timers off their machines that fit on that of the unit that they start: the next round places them
 * there. Timers that were started before fleet knew this tie have no launch, and stay. */
static void take_timers_along(struct planner *p)
{
    for (size_t i = 0; i < p->cluster.timers.count; i++) {
        const uint32_t id = p->cluster.timers.items[i], from = p->places[id].machine;
        const struct cluster_unit *timer = &p->cluster.units[id];
        uint32_t to;

        if (from == NONE || timer->facts->launch == 0 || timer->facts->pinned ||
            p->places[id].tries >= TRIES_MAX / 2) /* Its last tries are for a place anywhere. */
            continue;
        planner_mark(p, id);
        to = machine_of_service(p, id);
        if (to == NONE || to == from)
            continue;
        evict(p, id, xasprintf("the unit that it starts is on %s", cluster_machine_name(&p->cluster, to)));
        sweep(p, from);
        settle(p, from);
        p->another_round = true;
    }
}

/* --- Life --- */

/* Puts each unit on its machine in the facts. */
static void put_units(struct planner *p)
{
    for (uint32_t i = 0; i < p->cluster.unit_count; i++) {
        const struct plan_unit *facts = p->cluster.units[i].facts;
        _cleanup_(freep) char *name = NULL;
        struct place *place = &p->places[i];
        uint32_t machine;

        place->machine = place->origin = NONE;
        room_reserve_copies(p, i);
        if (facts->keeps_copy &&
            facts->copies[0].requirements->conflicts.count + p->cluster.units[i].conflicted_by.count > 0)
            id_list_add(&p->keeping, i);
        if (facts->target == NULL)
            continue;
        name = fit_machine_name(facts->target);
        machine = cluster_find_machine(&p->cluster, facts->target);
        if (!p->cluster.units[i].active) {
            place->cause = xstrdup("desired state is inactive");
        } else if (p->cluster.units[i].global) {
            place->cause = xstrdup("a global unit is not placed on a single machine");
        } else if (machine == NONE) {
            place->cause = xasprintf("machine %s is unknown", name);
        } else if (p->cluster.machines[machine]->lost && !facts->pinned) {
            const char *why = p->cluster.machines[machine]->drain_cause;

            /* "is being drained" has become "was" when somebody reads the reason. */
            place->cause = xasprintf("machine %s was%s", name, why != NULL ? why + strlen("is") : " lost");
        } else {
            place->origin = machine;
            planner_put(p, i, machine);
        }
    }
}

static void init_globals(struct planner *p)
{
    p->globals = xcalloc(p->cluster.globals.count * p->cluster.machine_count, sizeof *p->globals);
    for (size_t i = 0; i < p->cluster.globals.count; i++) {
        const uint32_t id = p->cluster.globals.items[i];
        const struct plan_unit *facts = p->cluster.units[id].facts;

        for (size_t j = 0; j < facts->copy_count; j++) {
            const uint32_t machine = cluster_find_machine(&p->cluster, facts->copies[j].machine);

            if (machine != NONE)
                planner_global(p, id, machine)->held = &facts->copies[j];
            p->any_held = true;
        }
    }
}

struct planner *planner_new(const struct plan_facts *facts)
{
    struct planner *p = NEW0(struct planner);

    cluster_init(&p->cluster, facts);
    p->places = xcalloc(p->cluster.unit_count, sizeof *p->places);
    p->rooms = xcalloc(p->cluster.machine_count, sizeof *p->rooms);
    p->reserved = xcalloc(p->cluster.machine_count, sizeof *p->reserved);
    p->marks = xcalloc(p->cluster.machine_count, sizeof *p->marks);
    p->queue.first = p->queue.kept = NONE;
    init_globals(p);
    room_init(p);
    ports_init(p);
    put_units(p);
    return p;
}

void planner_free(struct planner *p)
{
    if (p == NULL)
        return;
    for (size_t i = 0; i < p->cluster.unit_count; i++)
        free(p->places[i].cause);
    for (size_t i = 0; i < p->cluster.machine_count; i++) {
        free(p->rooms[i].units.items);
        free(p->rooms[i].held.items);
    }
    domains_done(&p->domains);
    queue_done(&p->queue);
    ports_done(p);
    free(p->places);
    free(p->rooms);
    free(p->reserved);
    free(p->marks);
    free(p->globals);
    free(p->keeping.items);
    cluster_done(&p->cluster);
    free(p);
}

/* A newly placed unit does not affect units that were placed before, so one round is enough unless a unit was
 * displaced: then a unit that did not fit before may fit now. Units that follow a job come in the round after
 * it. The rounds end, because a unit is only
 * displaced by units that come before it in the order of find_circles(). */
void planner_run(struct planner *p)
{
    for (uint32_t i = 0; i < p->cluster.unit_count; i++)
        if (p->places[i].machine != NONE && plan_rechecks(p->cluster.units[i].facts->recheck))
            recheck(p, i);
    for (uint32_t m = 0; m < p->cluster.machine_count; m++)
        settle(p, m);
    for (int round = 0; round < ROUNDS_MAX; round++) {
        p->another_round = false;
        place_pending(p);
        take_timers_along(p);
        if (!p->another_round)
            break;
    }
    for (uint32_t m = 0; m < p->cluster.machine_count; m++)
        sort_by_name(&p->rooms[m].units);
}

void planner_move(struct planner *p, uint32_t id, uint32_t machine)
{
    const uint32_t from = p->places[id].machine;

    if (from != NONE) {
        planner_take(p, id);
        sweep(p, from);
    }
    if (machine == NONE)
        return;
    planner_put(p, id, machine);
    sort_by_name(&p->rooms[machine].units);
}
