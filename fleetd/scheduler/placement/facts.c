/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/placement/facts.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_index.h"
#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/discovery/needs.h"
#include "fleetd/scheduler/drains/failure_limit.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/homes/uses.h"
#include "fleetd/scheduler/jobs/dependents.h"
#include "fleetd/scheduler/liveness/holders.h"
#include "fleetd/scheduler/placement/machine_facts.h"
#include "fleetd/scheduler/placement/recheck.h"
#include "fleetd/scheduler/prepare/old_copy.h"
#include "fleetd/scheduler/rollouts/state.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/job_state.h"
#include "raftstore/registry/move/moves.h"
#include "raftstore/registry/reboots/reboots.h"
#include "raftstore/registry/shared_ports.h"

/* The decision frees the part. */
static void *own(struct decision *decision, void *part)
{
    if (part == NULL)
        return NULL;
    GROW(decision->parts, decision->part_capacity, decision->part_count + 1);
    return decision->parts[decision->part_count++] = part;
}

/* ---- machines ---- */

static const char *unavailable_text(const struct scheduler *scheduler, const struct registry_machine *machine,
                                    enum machine_state state)
{
    if (state == MACHINE_READY && scheduler_machine_shuts_down(scheduler, machine->id))
        return "the machine is shutting down";
    if (machine->availability == MACHINE_CORDONED)
        return "the machine is cordoned";
    if (machine->availability == MACHINE_DRAINING)
        return "the machine is drained or being drained";
    if (machine_has_reboot_mark(machine))
        return "the machine is being rebooted";
    return state == MACHINE_READY  ? NULL
           : state == MACHINE_HUNG ? "fleetd does not respond there"
                                   : "the machine does not respond at the moment";
}

/* Takes away what a unit still uses that the machine has to stop. Returns whether that may be anything, until
 * its assignment, its report or the registry's unit changes. */
static bool take_leaving(const struct scheduler *scheduler, const struct host *host, const char *name,
                         struct plan_capacity *capacity)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    static const struct reservation nothing;
    const struct reservation *reservation;
    const struct assignment *old;
    uint64_t memory;

    old = name_index_item(&host->assignments_by_unit, name);
    if (old == NULL || host_is_in_plan(host, unit) || copy_is_down(host_report(host, name)) ||
        (unit != NULL && unit->runs.finished != RUN_NONE))
        return false;
    if (host->state != MACHINE_READY)
        return true;
    reservation = old->requirements != NULL ? &old->requirements->reservation : &nothing;
    if (reservation->memory_option == NULL && unit != NULL)
        reservation = &scheduler_requirements_on(scheduler, host, unit)->reservation;
    memory = reservation_memory(reservation, capacity->installed);
    capacity->memory -= memory < capacity->memory ? memory : capacity->memory;
    capacity->cpu -= reservation->cpu < capacity->cpu ? reservation->cpu : capacity->cpu;
    return true;
}

/* All but the capacity that leaving units still use. */
static struct plan_machine *add_machine(const struct scheduler *scheduler,
                                        const struct registry_machine *machine, struct decision *to)
{
    const enum machine_state state = scheduler_machine_state(scheduler, machine->id);
    const bool is_up = state == MACHINE_READY && !scheduler_machine_shuts_down(scheduler, machine->id);
    const struct machine_capacity capacity = scheduler_capacity(scheduler, machine->id);
    struct plan_machine *facts;

    GROW(to->machines, to->machine_capacity, to->facts.machine_count + 1);
    to->facts.machines = to->machines;
    facts = &to->machines[to->facts.machine_count++];
    *facts = machine_facts_of(scheduler->registry, machine,
                              own(to, xcalloc(machine->label_count, sizeof(struct plan_label))));
    facts->available = is_up && machine_availability_in_effect(machine) == MACHINE_ACTIVE;
    facts->cordoned = is_up && !facts->available;
    facts->awaits_reboot = machine_reboot_is(machine, REBOOT_QUEUED);
    facts->unavailable = unavailable_text(scheduler, machine, state);
    facts->lost = state == MACHINE_LOST;
    facts->capacity = capacity_for_units(&capacity);
    return facts;
}

struct plan_machine *facts_add_machine(const struct scheduler *scheduler,
                                       const struct registry_machine *machine, struct decision *to)
{
    struct plan_machine *facts = add_machine(scheduler, machine, to);
    struct host *host = host_find(scheduler->hosts, machine->id);
    _cleanup_(name_set_done) struct name_set uncounted = {0};

    if (host != NULL)
        uncounted = name_set_take(&host->uncounted);
    NAME_SET_FOREACH (entry, &uncounted)
        if (take_leaving(scheduler, host, entry->name, &facts->capacity))
            name_set_add(&host->uncounted, entry->name);
    return facts;
}

/* ---- units ---- */

/* The first of the previous copies whose machines the unit avoids: an updated instance looks for another
 * machine than those that it has had. NULL: it has a machine, or can stay at home. */
static const struct registry_copy *first_avoided(const struct scheduler *scheduler,
                                                 const struct registry_unit *unit)
{
    return registry_in_handover(unit) && unit->target[0] == '\0' && scheduler_home(scheduler, unit) == NULL
               ? registry_first_previous(unit)
               : NULL;
}

static void add_avoided(const struct scheduler *scheduler, const struct registry_unit *unit,
                        struct plan_unit *facts, struct decision *to)
{
    const char **avoided = NULL;
    size_t count = 0, capacity = 0;

    for (const struct failing *failing = scheduler_failures(scheduler, unit->name); failing != NULL;
         failing = failing->next)
        if (failing->avoided) {
            GROW(avoided, capacity, count + 1);
            avoided[count++] = failing->machine_id;
        }
    for (const struct registry_copy *copy = first_avoided(scheduler, unit); copy != NULL;
         copy = registry_next_copy(copy)) {
        GROW(avoided, capacity, count + 1);
        avoided[count++] = copy->machine_id;
    }
    facts->avoided = own(to, avoided);
    facts->avoided_count = count;
}

struct copy_list {
    struct plan_copy *items;
    size_t count, capacity;
};

struct plan_copy facts_copy_on(const struct scheduler *scheduler, const struct host *host,
                               const struct registry_unit *unit)
{
    return (struct plan_copy){
        .machine = host->id,
        .requirements = scheduler_requirements_on(scheduler, host, unit),
        .present = host_may_have(host, unit->name) && !host_is_letting_go(host, unit->name),
    };
}

static void add_copy(const struct scheduler *scheduler, const struct host *host,
                     const struct registry_unit *unit, bool stops, struct copy_list *list)
{
    GROW(list->items, list->capacity, list->count + 1);
    list->items[list->count] = facts_copy_on(scheduler, host, unit);
    list->items[list->count++].stops = stops;
}

/* Adds the unit's copies that are not current, the kept one first. */
static void add_copies_of(const struct scheduler *scheduler, const struct registry_unit *unit,
                          struct copy_list *list)
{
    const struct host *keeper = scheduler_keeper(scheduler, unit), *host;

    for (host = registry_is_held_back(unit, "") ? scheduler->hosts : NULL; host != NULL; host = host->hh.next)
        if (scheduler_holds_back(host, unit))
            add_copy(scheduler, host, unit, false, list);
    for (const struct registry_copy *copy = registry_first_previous(unit); copy != NULL;
         copy = registry_next_copy(copy))
        if (scheduler_old_copy_reserves(scheduler, copy))
            add_copy(scheduler, host_find(scheduler->hosts, copy->machine_id), unit, false, list);
    if (!registry_in_handover(unit) || scheduler_previous_are_done(scheduler, unit))
        return;
    if (keeper != NULL)
        add_copy(scheduler, keeper, unit, !scheduler_is_handed_over(scheduler, unit), list);
    for (const struct registry_copy *copy = registry_first_previous(unit); copy != NULL;
         copy = registry_next_copy(copy)) {
        host = host_find(scheduler->hosts, copy->machine_id);
        if (host != NULL && host != keeper && (host_is_unknown(host) || host_may_have(host, unit->name)))
            add_copy(scheduler, host, unit, !host_is_unknown(host), list);
    }
}

/* Whether the first of these copies may run for long. Without a handover, it awaits a preparation. */
static bool keeps_first_copy(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return !unit->requirements->global &&
           (!registry_in_handover(unit) || scheduler_is_handed_over(scheduler, unit));
}

/* The machine of the old copy, if the unit would stop that copy by going there. */
static const char *last_resort(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *keeper = scheduler_keeper(scheduler, unit);

    return keeper != NULL && scheduler_home(scheduler, unit) == NULL ? keeper->id : NULL;
}

/* The machine that the unit had before it lost its place, or before a failed move; NULL: it has one, or was
 * never placed. */
static const char *lost_machine(const struct registry *registry, const struct registry_unit *unit)
{
    const char *machine_id = NULL;

    for (const struct registry_move *move = unit->target[0] == '\0' ? registry_open_moves(registry) : NULL;
         move != NULL; move = move->next)
        if (move->undoes != 0 && !move_awaits_commit(move) && strlist_has(&move->group.units, unit->name))
            return move->to;
    for (const struct registry_copy *copy = unit->excused ? registry_first_previous(unit) : NULL;
         copy != NULL; copy = registry_next_copy(copy))
        machine_id = copy->machine_id;
    return machine_id;
}

/* The unit's machine for the plan. If the unit's lease runs out there, the unit counts as not placed. */
static const char *planned_target(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);

    if (unit->target[0] == '\0' ||
        (host != NULL && scheduler_lease_runs_out(host, unit) && scheduler_binding(scheduler, unit) == NULL))
        return NULL;
    return unit->target;
}

/* A job that runs again prefers the machine of the units that name it in MachineOf=. */
static const char *home_of(const struct scheduler *scheduler, const struct registry_unit *unit,
                           bool has_ended)
{
    const struct host *host = scheduler_home(scheduler, unit);
    const char *home = host != NULL ? host->id : scheduler_machine_of_ended_job(scheduler, unit);
    const struct registry_unit *other;

    if (!has_ended)
        return home;
    REGISTRY_FOREACH (other, scheduler->registry, INDEX_NAMING, unit->name)
        if (strlist_has(&other->requirements->machine_of, unit->name) &&
            planned_target(scheduler, other) != NULL)
            home = other->target;
    return home;
}

/* The home with data of the unit, or of a unit that comes with it, such as a container of a pod. */
static const struct registry_home *preferred_home(const struct registry *registry,
                                                  const struct registry_unit *unit)
{
    struct data_place place = registry_data_of(registry, unit);
    const struct registry_unit *follower;

    if (place.home != NULL || unit->requirements->global || registry_first_home(registry) == NULL)
        return place.home;
    REGISTRY_FOREACH (follower, registry, INDEX_NAMING, unit->name)
        if (!place.attracts && follower->desired != UNIT_STATE_INACTIVE &&
            strlist_has(&follower->requirements->machine_of, unit->name))
            place = registry_data_of(registry, follower);
    return place.attracts ? place.home : NULL;
}

void facts_bind_lost(const struct registry *registry, const struct registry_unit *unit,
                     struct plan_unit *facts)
{
    const struct data_place place = registry_data_of(registry, unit);

    if (facts->bound_to != NULL || facts->pinned || !place.binds)
        return;
    facts->bound_to = place.home->machine_id;
    facts->pinned = streq(facts->bound_to, unit->target);
}

/* A unit that has become sticky during a handover gets its home only at the end of that. It may write data
 * before, so a drain does not take it away. */
static bool awaits_home(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return unit->target[0] != '\0' && registry_in_handover(unit) &&
           registry_is_sticky(scheduler->registry, unit->requirements) &&
           scheduler_is_drained(scheduler, unit) &&
           scheduler_machine_state(scheduler, unit->target) != MACHINE_LOST &&
           scheduler_avoids(scheduler, unit, unit->target) == NULL;
}

/* A unit stays placed on its home while that is lost or drained. One that has run apart from its data prefers
 * that home in a drain. */
static void bind_to_home(const struct scheduler *scheduler, const struct registry_unit *unit,
                         struct plan_unit *facts)
{
    const struct registry_home *home = scheduler_binding(scheduler, unit);

    facts->bound_to = home != NULL ? home->machine_id : NULL;
    facts->pinned = facts->pinned || (home != NULL && streq(home->machine_id, unit->target));
    if (home == NULL && awaits_home(scheduler, unit))
        facts->bound_to = unit->target;
    if (unit->target[0] != '\0' && scheduler_machine_state(scheduler, unit->target) == MACHINE_LOST)
        facts_bind_lost(scheduler->registry, unit, facts);
    if (facts->bound_to != NULL || facts->home != NULL ||
        (unit->target[0] != '\0' && !scheduler_is_drained(scheduler, unit)))
        return;
    home = preferred_home(scheduler->registry, unit); /* The unit goes there if its rules allow that. */
    facts->home = home != NULL ? home->machine_id : NULL;
}

/* A machine that has not connected to this leader may have been lost for the previous one. */
static bool may_stay_lost(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);

    return host != NULL && (host->state == MACHINE_LOST || host_is_unknown(host)) &&
           scheduler_would_stay_lost(scheduler, unit);
}

struct plan_unit *facts_add_unit(const struct scheduler *scheduler, const struct registry_unit *unit,
                                 struct decision *to)
{
    const struct instance_watch *watch = scheduler_watch_of(scheduler, unit->name);
    const bool run_once = unit->requirements->job.run_once, placed = unit->target[0] != '\0';
    const bool has_ended = run_once && scheduler_job_has_ended(scheduler, unit->name);
    struct copy_list copies = {0};
    struct plan_unit *facts;
    _cleanup_(freep) char *need = run_once && !placed ? scheduler_awaited_need(scheduler, NULL, unit) : NULL;

    GROW(to->units, to->unit_capacity, to->facts.unit_count + 1);
    to->facts.units = to->units;
    facts = &to->units[to->facts.unit_count++];
    add_copies_of(scheduler, unit, &copies);
    *facts = (struct plan_unit){
        .name = unit->name,
        .requirements = unit->requirements,
        .desired = unit->desired,
        .last_resort = last_resort(scheduler, unit),
        .copies = own(to, copies.items),
        .copy_count = copies.count,
        .keeps_copy = copies.count > 0 && keeps_first_copy(scheduler, unit),
        .home = home_of(scheduler, unit, has_ended),
        .lost_machine = lost_machine(scheduler->registry, unit),
        .target = planned_target(scheduler, unit),
        .pinned = may_stay_lost(scheduler, unit),
        .launch = unit->runs.launch,
        .awaits = need != NULL ? own(to, scheduler_need_text(scheduler, need)) : NULL,
        .recheck = scheduler_recheck(scheduler, unit),
        .has_ended = has_ended,
        .shares_ports = registry_may_share_ports(scheduler->registry, unit),
        .outdated = watch != NULL && watch->outdated && placed,
    };
    bind_to_home(scheduler, unit, facts);
    add_avoided(scheduler, unit, facts, to);
    return facts;
}

/* ---- all of them ---- */

struct decision *scheduler_gather_facts(const struct scheduler *scheduler)
{
    struct decision *all = NEW0(struct decision);
    size_t count;
    const struct registry_machine *const *machines = registry_machines(scheduler->registry, &count);
    const struct registry_unit *unit;

    for (size_t i = 0; i < count; i++) {
        struct plan_machine *facts = add_machine(scheduler, machines[i], all);
        const struct host *host = host_find(scheduler->hosts, machines[i]->id);

        for (const struct assignment *old = host != NULL ? host->assignments : NULL; old != NULL;
             old = old->hh.next)
            take_leaving(scheduler, host, old->unit, &facts->capacity);
    }
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ALL, "")
        facts_add_unit(scheduler, unit, all);
    all->facts.destroyed_jobs = registry_destroyed_jobs(scheduler->registry);
    return all;
}

const struct plan_facts *scheduler_facts(const struct scheduler *borrowed)
{
    struct scheduler *scheduler = (struct scheduler *)borrowed; /* Only a cache changes. */

    scheduler_free_decision(scheduler->planning.all_facts);
    scheduler->planning.all_facts = scheduler_gather_facts(scheduler);
    return &scheduler->planning.all_facts->facts;
}
