/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/planner.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "constraints/choice.h"
#include "constraints/placing.h"
#include "constraints/queue.h"
#include "constraints/room.h"
#include "constraints/settle.h"
#include "constraints/update.h"
#include "constraints/waiting.h"

/* Limits that end every plan, whatever the units require. Mostly a plan takes one round, and a unit one try;
 * chains of Replaces and MachineOf across machines take more. */
#define ROUNDS_MAX 64
#define TRIES_MAX  16

#define PLACING_WORK 32u /* What a placement costs, besides the checks of machines. */

/* Whether fleet is to find a machine for it. */
static bool is_pending(const struct planner *p, uint32_t unit)
{
    return p->places[unit].wait >= WAIT_CANDIDATE;
}

/* --- Placing a unit --- */

/* The machine of the unit that a timer starts, if the timer fits there; or NONE. After planner_mark(). */
static uint32_t machine_of_service(const struct planner *p, uint32_t id)
{
    const uint32_t service = p->cluster.units[id].service,
                   machine = service != NONE ? p->places[service].machine : NONE;

    return machine != NONE && planner_fit_cordoned(p, id, machine) == FIT_YES ? machine : NONE;
}

/* The machine of the first timer that starts the job, if the job fits there; or NONE. 'cordoned': that
 * machine may be cordoned. After planner_mark(). */
static uint32_t machine_of_timer(const struct planner *p, uint32_t id, bool cordoned)
{
    const struct cluster_unit *job = &p->cluster.units[id];

    for (size_t i = 0; i < job->ties->timers.count && job->facts->requirements->job.run_once; i++) {
        const uint32_t machine = p->places[job->ties->timers.items[i]].machine;

        if (machine != NONE && (cordoned ? planner_fit_cordoned : planner_fit)(p, id, machine) == FIT_YES)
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
    _cleanup_(id_list_done) struct id_list confines = {0};
    struct prospect unknown = {0}, *prospect;
    bool dormant = false;
    uint32_t machine;

    if (place->tries >= TRIES_MAX || waiting_is_hopeless(p, id))
        return;
    p->work += PLACING_WORK;
    planner_mark(p, id);
    if (planner_awaits_service(p, id)) {
        waiting_park(p, id, false, NULL);
        return;
    }
    prospect = place->class != NULL ? &place->class->prospect : &unknown;
    machine = machine_of_service(p, id);
    if (machine == NONE)
        machine = machine_at_home(p, id);
    if (machine == NONE)
        machine = machine_of_timer(p, id, false);
    if (machine == NONE)
        machine = choice_machine(p, id, prospect, &dormant);
    if (machine == NONE)
        machine = machine_before(p, id);
    if (machine == NONE) /* A cordon keeps the timer there, so it must not end the timer's runs. */
        machine = machine_of_timer(p, id, true);
    if (machine == NONE) {
        if (p->cluster.units[id].job && !dormant)
            queue_add_waiting(p, id, prospect);
        waiting_park(p, id, dormant, choice_confines(p, id, &confines) ? &confines : NULL);
        if (place->class != NULL) /* It may be new. */
            place->class->prospect = *prospect;
        return;
    }
    place->tries++;
    place->load = planner_load(p, machine);
    place->share = p->cluster.units[id].reserves && p->cluster.machines[machine]->capacity.known
                       ? room_share(p, machine)
                       : 0;
    place->order = ++p->order;
    settle_note_move(p, id);
    planner_put(p, id, machine);
    settle_displace(p, id);
}

/* --- The order of placing --- */

static void push_pending(const struct planner *p, struct id_list *stack, uint32_t id)
{
    if (id != NONE && is_pending(p, id) && !p->cluster.units[id].job &&
        p->places[id].opened_round != p->round)
        id_list_add(stack, id);
}

/* Pushes the units that must be placed before 'id', the first one last. */
static void push_needed(const struct planner *p, struct id_list *stack, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];

    for (size_t i = unit->ties->replaced_by.count; i-- > 0;) {
        const struct id_list *owners = &unit->ties->replaced_by.items[i]->owners;

        for (size_t j = owners->count; j-- > 0;)
            if (planner_replaces(p, owners->items[j], id))
                push_pending(p, stack, owners->items[j]);
    }
    push_pending(p, stack, unit->service);
    for (size_t i = unit->ties->peers.count; i-- > 0;)
        push_pending(p, stack, unit->ties->peers.items[i]);
}

/* Places the unit, after every unit that it needs. A circle of MachineOf is cut at some unit: none of its
 * units can be placed anyway. */
static void visit(struct planner *p, uint32_t id, struct id_list *stack)
{
    push_pending(p, stack, id);
    while (stack->count > 0) {
        const uint32_t top = stack->items[stack->count - 1];
        struct place *place = &p->places[top];

        if (place->opened_round != p->round) {
            place->opened_round = p->round;
            push_needed(p, stack, top);
            continue;
        }
        stack->count--;
        if (place->done_round != p->round)
            place_unit(p, top);
        place->done_round = p->round;
    }
}

static bool is_in_group(const struct planner *p, uint32_t id, int group)
{
    return id != NONE && planner_group(p, id) == group;
}

/* A unit that was evicted is always examined: the plan takes it off its machine. */
static bool may_go_on(struct planner *p, uint32_t id)
{
    p->incomplete = p->incomplete || (p->work >= p->work_max && planner_group(p, id) != GROUP_EVICTED);
    return !p->incomplete;
}

static void place_group(struct planner *p, int group)
{
    _cleanup_(id_list_done) struct id_list stack = {0};

    for (size_t i = 0; group == GROUP_NEW && p->first != NULL && i < p->first->count; i++)
        visit(p, p->first->items[i], &stack);
    for (uint32_t id = waiting_first(p, group); is_in_group(p, id, group) && may_go_on(p, id);
         id = waiting_next(p, id))
        visit(p, id, &stack);
}

/* Places the jobs that wait, in the order of the queue. */
static void place_jobs(struct planner *p)
{
    p->round++;
    queue_begin(p);
    waiting_wake(p);
    waiting_expect_evictions(p);
    for (uint32_t id = waiting_first(p, GROUP_JOBS); id != NONE && may_go_on(p, id);
         id = waiting_next(p, id)) {
        if (p->places[id].done_round != p->round)
            place_unit(p, id);
        if (p->places[id].machine != NONE &&
            p->cluster.units[id].ties->followers.count + p->cluster.units[id].ties->timers.count > 0)
            p->another_round = true;
    }
    if (queue_keeps_in_vain(p))
        p->another_round = true;
}

static void place_pending(struct planner *p)
{
    p->round++;
    waiting_wake(p);
    waiting_expect_evictions(p);
    for (int group = GROUP_EVICTED; group <= (p->without_new ? GROUP_LOST : GROUP_NEW); group++)
        place_group(p, group);
    if (!p->without_new)
        place_jobs(p);
}

/* Takes timers off their machines that fit on that of the unit that they start: the next round places them
 * there. Timers that were started before fleet knew this tie have no launch, and stay. */
static void take_timers_along(struct planner *p)
{
    _cleanup_(id_list_done) struct id_list timers = {0};

    id_list_add_set(&timers, &p->timers);
    for (size_t i = 0; i < timers.count; i++) {
        const uint32_t id = timers.items[i], from = p->places[id].machine;
        const struct cluster_unit *timer = &p->cluster.units[id];
        uint32_t to = timer->service != NONE ? p->places[timer->service].machine : NONE;

        if (from == NONE || to == NONE || to == from || timer->facts->launch == 0 || timer->facts->pinned) {
            cluster_set_remove(&p->cluster, &p->timers, id);
            continue;
        }
        if (p->places[id].tries >= TRIES_MAX / 2) /* Its last tries are for a place anywhere. */
            continue;
        planner_mark(p, id);
        to = machine_of_service(p, id);
        if (to == NONE)
            continue;
        settle_evict(p, id,
                     xasprintf("the unit that it starts is on %s", cluster_machine_name(&p->cluster, to)));
        p->another_round = true;
    }
}

/* A newly placed unit does not affect units that were placed before, so one round is enough unless a unit was
 * displaced: then a unit that did not fit before may fit now. Units that follow a job come in the round after
 * it. The rounds end, because a unit is only displaced by units with a greater 'circle'. */
void planner_run(struct planner *p)
{
    planner_prepare(p);
    p->work = 0;
    p->incomplete = false;
    p->version++;
    settle_changes(p);
    for (int round = 0; round < ROUNDS_MAX && !p->incomplete; round++) {
        p->another_round = false;
        place_pending(p);
        if (!p->incomplete)
            take_timers_along(p);
        if (!p->another_round)
            break;
    }
}

void planner_move(struct planner *p, uint32_t id, uint32_t machine)
{
    settle_note_move(p, id);
    if (p->places[id].machine != NONE) {
        planner_lift(p, id);
        waiting_add(p, id);
    }
    if (machine != NONE)
        planner_put(p, id, machine);
}
