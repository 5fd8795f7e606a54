/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/scenarios/scenario.h"

#include "base/alloc.h"
#include "fleetd/scheduler/drains/failure_limit.h"
#include "fleetd/scheduler/liveness/failure_detector.h"
#include "fleetd/scheduler/liveness/holders.h"
#include "fleetd/scheduler/placement/facts.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/scheduler/scenarios/failovers.h"
#include "fleetd/scheduler/scenarios/outages.h"
#include "fleetd/scheduler/scenarios/prospects.h"
#include "raftstore/registry/homes/data.h"

/* ---- the changed facts ---- */

/* A drain plans as if its machine were lost, too (drains/drain.h). */
static void take_machine(const struct scheduler *scheduler, const char *id, const char *drain_cause,
                         struct decision *changed)
{
    const struct plan_machine *now = kept_plan_machine(scheduler->planning.kept, id);
    struct plan_machine *facts;

    if (now == NULL || now->lost)
        return;
    GROW(changed->machines, changed->machine_capacity, changed->facts.machine_count + 1);
    changed->facts.machines = changed->machines;
    facts = &changed->machines[changed->facts.machine_count++];
    *facts = *now;
    facts->lost = true;
    facts->available = facts->cordoned = false;
    facts->drain_cause = drain_cause;
}

static bool is_lost(const struct scenario *scenario, const char *machine_id)
{
    return machine_id != NULL && name_set_has(&scenario->lost, machine_id);
}

/* The leader counts no old copy on a lost machine. */
static void drop_lost_copies(const struct scenario *scenario, struct plan_unit *facts,
                             struct decision *changed)
{
    struct plan_copy *copies = xcalloc(facts->copy_count, sizeof *copies);
    size_t count = 0;

    GROW(changed->parts, changed->part_capacity, changed->part_count + 1);
    changed->parts[changed->part_count++] = copies;
    for (size_t i = 0; i < facts->copy_count; i++)
        if (!is_lost(scenario, facts->copies[i].machine))
            copies[count++] = facts->copies[i];
    facts->keeps_copy = facts->keeps_copy && !is_lost(scenario, facts->copies[0].machine);
    facts->copies = copies;
    facts->copy_count = count;
    if (is_lost(scenario, facts->last_resort))
        facts->last_resort = NULL;
}

/* An empty home binds its unit once the machine is silent (scheduler_binding()). */
static bool has_empty_home(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_home *home = registry_recorded_home(registry, unit->name);

    return home != NULL && home->stage == HOME_EMPTY && registry_is_sticky(registry, unit->requirements);
}

/* A new leader does not know where the unit has failed. Those machines come first in 'avoided'. */
static void forget_failures(const struct scheduler *scheduler, struct plan_unit *facts)
{
    for (const struct failing *failing = scheduler_failures(scheduler, facts->name); failing != NULL;
         failing = failing->next)
        if (failing->avoided && facts->avoided_count > 0) {
            facts->avoided++;
            facts->avoided_count--;
        }
}

static void add_unit(const struct scheduler *scheduler, const struct scenario *scenario,
                     struct plan_unit facts, struct decision *changed)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, facts.name);

    if (facts.copy_count > 0 && !facts.requirements->global)
        drop_lost_copies(scenario, &facts, changed);
    if (scenario->loses_leader)
        forget_failures(scheduler, &facts);
    facts.pinned =
        facts.pinned || (is_lost(scenario, facts.target) && scheduler_would_stay_lost(scheduler, unit));
    if (is_lost(scenario, facts.target) && has_empty_home(scheduler->registry, unit)) {
        facts.bound_to = facts.target;
        facts.pinned = true;
    }
    if (is_lost(scenario, facts.target))
        facts_bind_lost(scheduler->registry, unit, &facts);
    GROW(changed->units, changed->unit_capacity, changed->facts.unit_count + 1);
    changed->facts.units = changed->units;
    changed->units[changed->facts.unit_count++] = facts;
}

static void add_units(const struct scheduler *scheduler, const struct scenario *scenario,
                      struct decision *changed)
{
    _cleanup_(name_set_done) struct name_set added = {0};
    const struct registry_unit *unit;

    for (size_t i = 0; scenario->units != NULL && i < scenario->units->count; i++) {
        const struct forecast_unit *change = &scenario->units->units[i];
        const struct plan_unit *now = kept_plan_unit(scheduler->planning.kept, change->name);

        if ((now != NULL || change->requirements != NULL) && name_set_add(&added, change->name))
            add_unit(scheduler, scenario, forecast_facts(change, now), changed);
    }
    NAME_SET_FOREACH (machine, &scenario->lost)
        REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, machine->name)
            if ((registry_first_previous(unit) != NULL || scheduler_would_stay_lost(scheduler, unit) ||
                 has_empty_home(scheduler->registry, unit) ||
                 registry_data_of(scheduler->registry, unit).binds ||
                 scheduler_failures(scheduler, unit->name) != NULL) &&
                name_set_add(&added, unit->name))
                add_unit(scheduler, scenario, *kept_plan_unit(scheduler->planning.kept, unit->name), changed);
}

static struct decision *change_facts(const struct scheduler *scheduler, const struct scenario *scenario)
{
    struct decision *changed = NEW0(struct decision);

    NAME_SET_FOREACH (machine, &scenario->lost)
        take_machine(scheduler, machine->name, NULL, changed);
    NAME_SET_FOREACH (machine, &scenario->drained)
        if (!is_lost(scenario, machine->name))
            take_machine(scheduler, machine->name, "is being drained", changed);
    add_units(scheduler, scenario, changed);
    return changed;
}

/* ---- the outcome ---- */

static unsigned percent_of(uint64_t part, uint64_t whole)
{
    return part == 0 ? 0 : (unsigned)(100.0 * (double)part / (double)(whole > 0 ? whole : 1) + 0.5);
}

static void find_fullest(const struct scheduler *scheduler, const struct plan *trial,
                         struct scenario_outcome *outcome)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(scheduler->registry, &count);

    for (size_t i = 0; i < count; i++) {
        struct plan_room room;
        unsigned memory, cpu, percent;

        if (!plan_room(trial, machines[i]->id, &room) || room.memory + room.cpu == 0 ||
            room.capacity.memory == 0 || kept_plan_machine(scheduler->planning.kept, machines[i]->id)->lost)
            continue;
        memory = percent_of(room.memory, room.capacity.memory);
        cpu = percent_of(room.cpu, room.capacity.cpu);
        percent = memory > cpu ? memory : cpu;
        if (outcome->fullest[0] != '\0' && percent <= outcome->fullest_percent)
            continue;
        memcpy(outcome->fullest, machines[i]->id, sizeof outcome->fullest);
        outcome->fullest_room = room;
        outcome->fullest_percent = percent;
    }
}

static bool can_tell(const struct scheduler *scheduler)
{
    if (!scheduler->leads || scheduler_is_gathering(scheduler, scheduler->now_ms) ||
        scheduler_is_loading(scheduler))
        return false;
    scheduler_refresh_plan(scheduler);
    return !scheduler_plan(scheduler)->incomplete;
}

struct scenario_outcome *scheduler_try_scenario(const struct scheduler *scheduler,
                                                const struct scenario *scenario)
{
    struct scenario_outcome *outcome;
    struct name_map failovers = {0};
    struct decision *changed;

    if (!can_tell(scheduler))
        return NULL;
    outcome = NEW0(struct scenario_outcome);
    scenario_find_held(scheduler, scenario, outcome);
    scenario_find_failovers(scheduler, scenario, &failovers);
    changed = change_facts(scheduler, scenario);
    changed->plan = kept_plan_begin_trial(scheduler->planning.kept, &changed->facts);
    scenario_fit_failovers(scheduler, changed->plan, &failovers);
    scenario_find_prospects(scheduler, scenario, changed->plan, &failovers, outcome);
    name_map_done(&failovers, NULL);
    find_fullest(scheduler, changed->plan, outcome);
    kept_plan_end_trial(scheduler->planning.kept, changed->plan);
    scheduler_free_decision(changed);
    scenario_find_outages(scheduler, scenario, outcome);
    outcome->brakes =
        name_set_count(&scenario->lost) > 0 && scheduler_would_brake(scheduler, &scenario->lost);
    return outcome;
}
