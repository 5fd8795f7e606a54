/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/placement/plan.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/discovery/needs.h"
#include "fleetd/scheduler/jobs/dependents.h"
#include "fleetd/scheduler/jobs/moves.h"
#include "fleetd/scheduler/liveness/holders.h"
#include "fleetd/scheduler/moves/failure_limit.h"
#include "fleetd/scheduler/moves/handover.h"
#include "fleetd/scheduler/placement/machine_facts.h"
#include "fleetd/scheduler/placement/recheck.h"
#include "fleetd/scheduler/prepare/old_copy.h"
#include "fleetd/scheduler/rollouts/state.h"
#include "raftstore/registry/job_state.h"

static const char *unavailable_text(const struct scheduler *scheduler, const struct registry_machine *machine,
                                    enum machine_state state)
{
    if (state == MACHINE_READY && scheduler_machine_shuts_down(scheduler, machine->id))
        return "the machine is shutting down";
    if (machine->availability == MACHINE_CORDONED)
        return "the machine is cordoned";
    if (machine->availability == MACHINE_DRAINING)
        return "the machine is being drained";
    return state == MACHINE_READY  ? NULL
           : state == MACHINE_HUNG ? "fleetd does not answer there"
                                   : "the machine does not answer at the moment";
}

/* Whether the plan counts what the unit needs on the machine. It counts all copies but those that stop. */
static bool is_in_plan(const struct registry_unit *unit, const char *machine_id)
{
    const struct registry_copy *copy = unit != NULL ? registry_copy_on(unit, machine_id) : NULL;

    return copy != NULL && unit->desired != UNIT_STATE_INACTIVE && copy->role != COPY_STOPPING;
}

/* Takes away what units still use that the machine has to stop. */
static void take_leaving(const struct scheduler *scheduler, const char *machine_id,
                         struct plan_capacity *capacity)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    if (host == NULL || host->state != MACHINE_READY)
        return;
    for (const struct assignment *old = host->assignments; old != NULL; old = old->hh.next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, old->unit);
        const struct scheduler_report *report = host_report(host, old->unit);
        const struct reservation *reservation =
            old->reservation.memory_option == NULL && unit != NULL
                ? &scheduler_requirements_on(scheduler, host, unit)->reservation
                : &old->reservation;
        uint64_t memory;

        if (is_in_plan(unit, machine_id) || (report != NULL && report_is_down(report)) ||
            (unit != NULL && unit->runs.finished != RUN_NONE))
            continue;
        memory = reservation_memory(reservation, capacity->installed);
        capacity->memory -= memory < capacity->memory ? memory : capacity->memory;
        capacity->cpu -= reservation->cpu < capacity->cpu ? reservation->cpu : capacity->cpu;
    }
}

static void add_machines(const struct scheduler *scheduler, bool drained, struct decision *decision)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(scheduler->registry, &count);

    decision->machines = machine_facts_new(scheduler->registry, &decision->labels, &count);
    for (size_t i = 0; i < count; i++) {
        enum machine_state state = scheduler_machine_state(scheduler, machines[i]->id);
        const char *drain_cause = drained ? scheduler_drain_cause(scheduler, machines[i]) : NULL;
        const struct machine_capacity capacity = scheduler_capacity(scheduler, machines[i]->id);
        struct plan_machine *machine = &decision->machines[i];

        machine->available = state == MACHINE_READY && machines[i]->availability == MACHINE_ACTIVE &&
                             !scheduler_machine_shuts_down(scheduler, machines[i]->id);
        machine->cordoned = state == MACHINE_READY && machines[i]->availability != MACHINE_ACTIVE &&
                            !scheduler_machine_shuts_down(scheduler, machines[i]->id);
        machine->unavailable = unavailable_text(scheduler, machines[i], state);
        machine->lost = state == MACHINE_LOST || drain_cause != NULL;
        machine->drain_cause = state != MACHINE_LOST ? drain_cause : NULL;
        machine->capacity = capacity_for_units(&capacity);
        take_leaving(scheduler, machines[i]->id, &machine->capacity);
    }
    decision->facts.machines = decision->machines;
    decision->facts.machine_count = count;
}

/* The first of the previous copies whose machines the unit avoids: an updated instance looks for another
 * machine than those that it has had. NULL: it has a machine, or can stay at home. */
static const struct registry_copy *first_avoided(const struct scheduler *scheduler,
                                                 const struct registry_unit *unit)
{
    return registry_in_handover(unit) && unit->target[0] == '\0' && scheduler_home(scheduler, unit) == NULL
               ? registry_first_previous(unit)
               : NULL;
}

static void add_avoided(const struct scheduler *scheduler, const struct registry_unit *const *units,
                        struct decision *decision)
{
    const struct failing *failing;
    size_t used = 0, count = scheduler->avoided_count;

    for (size_t i = 0; i < decision->facts.unit_count; i++)
        count += registry_in_handover(units[i]) ? units[i]->copies.count : 0;
    decision->avoided = xcalloc(count, sizeof *decision->avoided);
    for (size_t i = 0; count > 0 && i < decision->facts.unit_count; i++) {
        struct plan_unit *unit = &decision->units[i];

        unit->avoided = decision->avoided + used;
        LL_FOREACH (scheduler_failures(scheduler, unit->name), failing)
            if (failing->avoided)
                decision->avoided[used++] = failing->machine_id;
        for (const struct registry_copy *copy = first_avoided(scheduler, units[i]); copy != NULL;
             copy = registry_next_copy(copy))
            decision->avoided[used++] = copy->machine_id;
        unit->avoided_count = (size_t)(decision->avoided + used - unit->avoided);
    }
}

static void add_copy(const struct scheduler *scheduler, const struct host *host,
                     const struct registry_unit *unit, bool stops, struct decision *decision)
{
    GROW(decision->copies, decision->copy_capacity, decision->copy_count + 1);
    decision->copies[decision->copy_count++] = (struct plan_copy){
        .machine = host->id,
        .requirements = scheduler_requirements_on(scheduler, host, unit),
        .present = host_may_have(host, unit->name) && !host_is_letting_go(host, unit->name),
        .stops = stops,
    };
}

/* Adds the unit's copies that are not current, the kept one first. */
static void add_copies_of(const struct scheduler *scheduler, const struct registry_unit *unit,
                          struct decision *decision)
{
    const struct host *keeper = scheduler_keeper(scheduler, unit), *host;

    for (host = registry_is_held_back(unit, "") ? scheduler->hosts : NULL; host != NULL; host = host->hh.next)
        if (scheduler_holds_back(host, unit))
            add_copy(scheduler, host, unit, false, decision);
    for (const struct registry_copy *copy = registry_first_previous(unit); copy != NULL;
         copy = registry_next_copy(copy))
        if (scheduler_old_copy_reserves(scheduler, copy))
            add_copy(scheduler, host_find(scheduler->hosts, copy->machine_id), unit, false, decision);
    if (!registry_in_handover(unit) || scheduler_previous_are_done(scheduler, unit))
        return;
    if (keeper != NULL)
        add_copy(scheduler, keeper, unit, !scheduler_is_handed_over(scheduler, unit), decision);
    for (const struct registry_copy *copy = registry_first_previous(unit); copy != NULL;
         copy = registry_next_copy(copy)) {
        host = host_find(scheduler->hosts, copy->machine_id);
        if (host != NULL && host != keeper && (host_is_unknown(host) || host_may_have(host, unit->name)))
            add_copy(scheduler, host, unit, !host_is_unknown(host), decision);
    }
}

static void add_copies(const struct scheduler *scheduler, const struct registry_unit *const *units,
                       struct decision *decision)
{
    size_t used = 0;

    for (size_t i = 0; i < decision->facts.unit_count; i++) {
        const size_t before = decision->copy_count;

        add_copies_of(scheduler, units[i], decision);
        decision->units[i].copy_count = decision->copy_count - before;
        decision->units[i].keeps_copy = decision->copy_count > before && !units[i]->requirements->global &&
                                        scheduler_is_handed_over(scheduler, units[i]);
    }
    for (size_t i = 0; used < decision->copy_count; i++) { /* The array does not move any more. */
        decision->units[i].copies = decision->copies + used;
        used += decision->units[i].copy_count;
    }
}

/* The machine of the old copy, if the unit would stop that copy by going there. */
static const char *last_resort(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *keeper = scheduler_keeper(scheduler, unit);

    return keeper != NULL && scheduler_home(scheduler, unit) == NULL ? keeper->id : NULL;
}

/* The machine that the unit had before it lost its place; NULL: it has one, or was never placed. */
static const char *lost_machine(const struct registry_unit *unit)
{
    const char *machine_id = NULL;

    for (const struct registry_copy *copy = unit->excused ? registry_first_previous(unit) : NULL;
         copy != NULL; copy = registry_next_copy(copy))
        machine_id = copy->machine_id;
    return machine_id;
}

/* Whether the unit is to leave the machine where it keeps failing, if it fits elsewhere. */
static bool leaves_its_machine(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return unit->target[0] != '\0' && scheduler_leaves_failing(scheduler, unit);
}

/* The unit's machine for the plan. If the unit's lease runs out there, the unit counts as not placed. */
static const char *planned_target(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);

    if (unit->target[0] == '\0' || (host != NULL && scheduler_lease_runs_out(host, unit)))
        return NULL;
    return unit->target;
}

/* Why a job that has no machine needs none yet; NULL: it does. The decision owns the text. */
static const char *awaited_text(const struct scheduler *scheduler, const struct registry_unit *unit,
                                struct decision *decision)
{
    char *text = unit->requirements->job.run_once && unit->target[0] == '\0'
                     ? scheduler_awaited_need_text(scheduler, NULL, unit)
                     : NULL;

    if (text == NULL)
        return NULL;
    strlist_take(&decision->awaits, text);
    return decision->awaits.items[decision->awaits.count - 1];
}

static int compare_unit(const void *name, const void *unit)
{
    return strcmp(name, ((const struct plan_unit *)unit)->name);
}

struct plan_unit *scheduler_find_plan_unit(const struct decision *decision, const char *name)
{
    return bsearch(name, decision->units, decision->facts.unit_count, sizeof *decision->units, compare_unit);
}

/* A job that runs again prefers the machine of the units that name it in MachineOf=. */
static void send_jobs_home(struct decision *decision)
{
    for (size_t i = 0; i < decision->facts.unit_count; i++) {
        const struct plan_unit *unit = &decision->units[i];
        const struct strlist *peers = &unit->requirements->machine_of;

        for (size_t j = 0; j < peers->count && unit->target != NULL; j++) {
            struct plan_unit *job = scheduler_find_plan_unit(decision, peers->items[j]);

            if (job != NULL && job->has_ended)
                job->home = unit->target;
        }
    }
}

static void add_units(const struct scheduler *scheduler, bool drained, const bool *stays,
                      struct decision *decision)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(scheduler->registry, &count);

    decision->units = xcalloc(count, sizeof *decision->units);
    for (size_t i = 0; i < count; i++) {
        bool away = drained && !(stays != NULL && stays[i]) && leaves_its_machine(scheduler, units[i]);
        const struct host *home = scheduler_home(scheduler, units[i]);
        const struct instance_watch *watch = scheduler_watch_of(scheduler, units[i]->name);

        decision->units[i] = (struct plan_unit){
            .name = units[i]->name,
            .requirements = units[i]->requirements,
            .desired = units[i]->desired,
            .last_resort = last_resort(scheduler, units[i]),
            .home = home != NULL ? home->id : scheduler_machine_of_ended_job(scheduler, units[i]),
            .lost_machine = lost_machine(units[i]),
            .target = away ? NULL : planned_target(scheduler, units[i]),
            .launch = units[i]->runs.launch,
            .awaits = awaited_text(scheduler, units[i], decision),
            .has_ended =
                units[i]->requirements->job.run_once && scheduler_job_has_ended(scheduler, units[i]->name),
            .recheck = scheduler_recheck(scheduler, units[i]),
            .outdated = watch != NULL && watch->outdated && units[i]->target[0] != '\0',
            .pinned = scheduler_stays_lost(scheduler, units[i]) || (!drained && stays != NULL && stays[i]) ||
                      (drained && scheduler_keeps_job(scheduler, units[i])),
        };
    }
    decision->facts.units = decision->units;
    decision->facts.unit_count = count;
    decision->facts.destroyed_jobs = registry_destroyed_jobs(scheduler->registry);
    send_jobs_home(decision);
    add_avoided(scheduler, units, decision);
    add_copies(scheduler, units, decision);
}

struct decision *scheduler_gather_facts(const struct scheduler *scheduler, bool drained, const bool *stays)
{
    struct decision *decision = NEW0(struct decision);

    add_machines(scheduler, drained, decision);
    add_units(scheduler, drained, stays, decision);
    return decision;
}

struct decision *scheduler_decision_new(const struct scheduler *scheduler, bool drained, const bool *stays)
{
    struct decision *decision = scheduler_gather_facts(scheduler, drained, stays);

    decision->plan = plan_new(&decision->facts);
    return decision;
}

const struct plan *scheduler_plan(const struct scheduler *borrowed)
{
    struct scheduler *scheduler = (struct scheduler *)borrowed; /* Only a cache changes. */

    if (scheduler->decision == NULL)
        scheduler->decision = scheduler_decision_new(scheduler, false, NULL);
    return scheduler->decision->plan;
}

/* ---- questions ---- */

bool scheduler_room(const struct scheduler *scheduler, const char *machine_id, struct plan_room *ret)
{
    return plan_room(scheduler_plan(scheduler), machine_id, ret);
}

bool scheduler_machine_wants(const struct scheduler *scheduler, const char *machine_id,
                             const struct registry_unit *unit)
{
    if (unit->desired == UNIT_STATE_INACTIVE)
        return false;
    if (!unit->requirements->global)
        return streq(unit->target, machine_id);
    return plan_global_wanted(scheduler_plan(scheduler), unit->name, machine_id, NULL);
}

struct machine_reason *scheduler_explain(const struct scheduler *scheduler, const struct registry_unit *unit,
                                         size_t *ret_count)
{
    _cleanup_(plan_explanation_freep) struct plan_explanation *explanation =
        plan_explain(scheduler_plan(scheduler), unit->name);
    struct machine_reason *machines;

    *ret_count = 0;
    if (explanation == NULL)
        return NULL;
    machines = xcalloc(explanation->count, sizeof *machines);
    for (size_t i = 0; i < explanation->count; i++) {
        const struct plan_verdict *proposed = &explanation->verdicts[i];
        const struct registry_machine *machine = registry_machine(scheduler->registry, proposed->machine);

        snprintf(machines[i].machine_id, sizeof machines[i].machine_id, "%s", proposed->machine);
        machines[i].hostname = xstrdup(machine->hostname);
        machines[i].reason = xstrdup(proposed->text != NULL ? proposed->text : "");
        machines[i].allowed = plan_allows(scheduler_plan(scheduler), unit->name, proposed->machine);
        machines[i].weighed = proposed->weighed;
        machines[i].instances = proposed->instances;
        machines[i].reserved = proposed->reserved;
    }
    *ret_count = explanation->count;
    return machines;
}

const char *scheduler_pending_reason(const struct plan *plan, const char *unit)
{
    const struct plan_pending *found = plan_find_pending(plan, unit);

    return found != NULL ? found->reason : "";
}

const struct plan_pending *scheduler_queued_job(const struct scheduler *scheduler, const char *unit)
{
    const struct plan_pending *pending = plan_find_pending(scheduler_plan(scheduler), unit);

    return pending != NULL && pending->place > 0 ? pending : NULL;
}
