/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/scenarios/prospects.h"

#include "base/alloc.h"
#include "fleetd/scheduler/credentials.h"
#include "fleetd/scheduler/drains/budget.h"
#include "fleetd/scheduler/drains/drain.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/homes/left_behind.h"
#include "fleetd/scheduler/homes/replication.h"
#include "fleetd/scheduler/homes/uses.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/problems/missing_files.h"
#include "fleetd/scheduler/scenarios/failovers.h"
#include "raftstore/registry/homes/data.h"

void scenario_find_held(const struct scheduler *scheduler, const struct scenario *scenario,
                        struct scenario_outcome *outcome)
{
    _cleanup_(move_budget_freep) struct move_budget *budget = move_budget_new(scheduler, true);
    const struct registry_unit *unit;

    NAME_SET_FOREACH (machine, &scenario->drained)
        REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, machine->name) {
            const bool leaves =
                streq(unit->target, machine->name) && !name_set_has(&scenario->lost, machine->name);
            const char *failed = leaves ? move_budget_failed_replica(budget, unit) : NULL;

            if (failed != NULL)
                scenario_outcome_add(
                    outcome, PROSPECT_UNPLACED, unit->name, unit->target,
                    xasprintf("it must stop to move, and %s has failed (UpdateParallel=)", failed))
                    ->obstacle = OBSTACLE_BUDGET;
        }
}

/* During the trial, kept_plan_unit() and kept_plan_machine() return the changed facts. */
struct search {
    const struct scheduler *scheduler;
    const struct scenario *scenario;
    struct drain drain; /* The trial, and which of its moves a drain would make. */
    const struct name_map *failovers;
    struct name_set seen;
    struct name_set gone; /* The lost and the drained machines of the scenario. */
    struct scenario_outcome *outcome;
};

static bool is_drained(const struct search *search, const char *machine_id)
{
    const struct plan_machine *machine =
        machine_id != NULL ? kept_plan_machine(search->scheduler->planning.kept, machine_id) : NULL;

    return machine != NULL && machine->drain_cause != NULL;
}

static void find_leaving(struct search *search)
{
    const struct plan *trial = search->drain.plan;

    search->drain.leaves = xcalloc(trial->change_count, sizeof *search->drain.leaves);
    for (size_t i = 0; i < trial->change_count; i++)
        search->drain.leaves[i] = trial->changes[i].to != NULL &&
                                  is_drained(search, trial->changes[i].from) &&
                                  !name_set_has(&search->seen, trial->changes[i].unit);
    drain_keep_together(search->scheduler, &search->drain);
}

static struct prospect *add(struct search *search, const struct plan_unit *unit, enum prospect_kind kind,
                            enum obstacle obstacle, char *reason)
{
    struct prospect *added = scenario_outcome_add(search->outcome, kind, unit->name, unit->target, reason);

    added->obstacle = obstacle;
    if (kind == PROSPECT_MOVES)
        added->left_behind = left_behind_describe(search->scheduler->registry,
                                                  registry_unit(search->scheduler->registry, unit->name));
    added->is_on_lost = name_set_has(&search->scenario->lost, added->from);
    added->reserves_memory = unit->requirements->reservation.memory_option != NULL;
    return added;
}

static void add_move(struct search *search, const struct plan_unit *unit, const struct plan_change *change)
{
    /* Changed units bring their files along. */
    const bool has_changes = search->scenario->units != NULL && search->scenario->units->count > 0;
    const char *file = has_changes ? NULL : scheduler_missing_file(search->scheduler, unit->name);
    char *missing =
        file != NULL
            ? xasprintf("file %s is missing from the file store: apply the unit again to upload it", file)
            : credentials_missing_for(search->scheduler->registry, unit->requirements);
    struct prospect *move;

    if (missing != NULL) {
        add(search, unit, PROSPECT_UNPLACED, OBSTACLE_MISSING, missing);
        return;
    }
    move = add(search, unit, PROSPECT_MOVES, OBSTACLE_NONE, xstrdup(change->reason));
    snprintf(move->to, sizeof move->to, "%s", change->to);
    plan_room(search->drain.plan, change->to, &move->room);
}

static const struct registry_home *binding_home(const struct scheduler *scheduler,
                                                const struct registry_unit *unit)
{
    /* An empty home, and that of data which the unit has run apart from, bind only after a loss. */
    const struct registry_home *after_loss = registry_recorded_home(scheduler->registry, unit->name)
                                                 ?: registry_data_of(scheduler->registry, unit).home;

    return scheduler_binding(scheduler, unit) ?: after_loss;
}

static char *sticky_text(const struct scheduler *scheduler, const struct plan_unit *unit)
{
    const struct registry_unit *stored = registry_unit(scheduler->registry, unit->name);
    const struct registry_home *home = binding_home(scheduler, stored);
    const char *name = registry_home_name(scheduler->registry, home),
               *more = registry_mirror_of(scheduler->registry, home->unit) != NULL
                           ? "; drain --with-state moves it to its mirror"
                           : "; it has no mirror";

    return streq(home->unit, unit->name)
               ? xasprintf("it is sticky, and stays with its state on %s%s", name, more)
               : xasprintf("it stays on %s, the home of %s (%s)", name, home->unit,
                           registry_binding_cause(scheduler->registry, stored));
}

static bool has_lost_home(const struct search *search, const struct plan_unit *unit)
{
    const struct plan_machine *home =
        unit->bound_to != NULL ? kept_plan_machine(search->scheduler->planning.kept, unit->bound_to) : NULL;

    return unit->bound_to != NULL && (home == NULL || home->lost);
}

static void add_failover(struct search *search, const struct plan_unit *unit, enum prospect_kind kind,
                         const struct planned_failover *failover)
{
    const struct scheduler *scheduler = search->scheduler;
    const struct mirror_outlook *outlook = &failover->outlook;
    const char *home = scheduler_hostname(scheduler, failover->mirror->from);
    struct prospect *added;

    if (outlook->kind == OUTLOOK_AUTOMATIC) {
        added = add(search, unit, PROSPECT_MOVES, OBSTACLE_NONE, move_describe_loss(outlook->loss_ms));
        memcpy(added->to, failover->mirror->to, sizeof added->to);
        added->room = failover->room;
        added->loss_ms = outlook->loss_ms;
    } else {
        added = add(search, unit, kind, failover->lacks_room ? OBSTACLE_ROOM : OBSTACLE_STICKY,
                    outlook->kind == OUTLOOK_MANUAL && !failover->lacks_room
                        ? xasprintf("it waits for %s, or for a person (fleetctl move %s --mirror): %s", home,
                                    move_unit(failover->mirror), outlook->why.text)
                        : xasprintf("it waits for %s: %s", home, outlook->why.text));
        added->no_failover = xstrdup(outlook->why.text);
    }
    added->needs_mirror = true;
    added->data_unit = xstrdup(move_unit(failover->mirror));
}

/* The unit stays with a home that is lost or drained. */
static void add_sticky(struct search *search, const struct plan_unit *unit, enum prospect_kind kind)
{
    const struct scheduler *scheduler = search->scheduler;
    const struct registry_unit *stored = registry_unit(scheduler->registry, unit->name);
    const struct replication rest =
        is_drained(search, unit->target)
            ? replication_after_drain(scheduler, scheduler->registry, stored, &search->gone)
            : replication_without(scheduler, scheduler->registry, stored, &search->scenario->lost);
    struct prospect *added =
        add(search, unit, rest.is_available ? PROSPECT_REPLICATED : kind, OBSTACLE_STICKY,
            rest.count > 0 ? replication_describe(rest) : sticky_text(scheduler, unit));

    added->data_unit = xstrdup(rest.count > 0 ? unit->name : binding_home(scheduler, stored)->unit);
    if (rest.count > 0)
        added->no_failover = xstrdup(added->reason);
}

/* The machine whose old revision becomes the unit again if the new one is lost; NULL: there is none. */
static const char *find_fallback(const struct search *search, const struct plan_unit *unit)
{
    const struct registry_unit *stored = registry_unit(search->scheduler->registry, unit->name);
    const char *id;

    if (stored == NULL || !name_set_has(&search->scenario->lost, stored->target) ||
        !scheduler_may_fall_back(search->scheduler, stored))
        return NULL;
    id = registry_kept_copy(stored)->machine_id;
    return scheduler_machine_state(search->scheduler, id) == MACHINE_READY && !name_set_has(&search->gone, id)
               ? id
               : NULL;
}

static void add_fallback(struct search *search, const struct plan_unit *unit, const char *machine_id)
{
    struct prospect *move =
        add(search, unit, PROSPECT_MOVES, OBSTACLE_NONE, xstrdup("its old revision still runs there"));

    snprintf(move->to, sizeof move->to, "%s", machine_id);
    plan_room(search->drain.plan, machine_id, &move->room);
}

/* The trial gives the unit no machine, or leaves it on a lost one. 'kind' is that of a unit that needs one.
 */
static void add_without_machine(struct search *search, const struct plan_unit *unit, enum prospect_kind kind)
{
    const struct plan_pending *pending = plan_find_pending(search->drain.plan, unit->name);
    const char *other = unit->requirements->placement.scheduler;
    const struct planned_failover *failover =
        scenario_failover_of(search->scheduler, search->failovers, unit->name);

    if (failover != NULL)
        add_failover(search, unit, kind, failover);
    else if (has_lost_home(search, unit))
        add_sticky(search, unit, kind);
    else if (pending == NULL)
        add(search, unit, kind, OBSTACLE_LEASE,
            xstrdup("OnDisconnect=stop has not taken effect on its machine, so it waits for confirm-lost"));
    else if (other != NULL)
        add(search, unit, PROSPECT_UNKNOWN, OBSTACLE_NONE, xasprintf("its scheduler, %s, decides", other));
    else if (pending->comes && !is_drained(search, unit->target))
        add(search, unit, PROSPECT_QUEUED, OBSTACLE_NONE, xstrdup(pending->reason));
    else
        add(search, unit, kind,
            plan_lacks_room(search->drain.plan, unit->name) ? OBSTACLE_ROOM : OBSTACLE_RULES,
            xstrdup(pending->reason));
}

/* Returns false if the drain does what the trial says. */
static bool add_kept_by_drain(struct search *search, const struct plan_unit *unit,
                              const struct plan_change *change)
{
    const struct scheduler *scheduler = search->scheduler;
    const enum machine_state state = scheduler_machine_state(scheduler, unit->target);
    const bool moves = change != NULL && change->to != NULL;

    if (state != MACHINE_READY)
        add(search, unit, PROSPECT_UNPLACED, OBSTACLE_UNREACHABLE,
            xasprintf("%s is %s, and keeps its units until it responds or is lost",
                      scheduler_hostname(scheduler, unit->target), machine_state_to_string(state)));
    else if (scheduler_is_job_running(scheduler, registry_unit(scheduler->registry, unit->name)))
        add(search, unit, PROSPECT_FINISHING, OBSTACLE_NONE,
            xstrdup("a running job may end before the deadline"));
    else if (moves && !search->drain.leaves[change - search->drain.plan->changes])
        add(search, unit, PROSPECT_UNPLACED, OBSTACLE_RULES,
            xstrdup("a unit that belongs on the same machine cannot move with it"));
    else
        return false;
    return true;
}

static bool is_on_machine(const struct search *search, const struct plan_unit *unit)
{
    const struct plan_machine *machine =
        unit->target != NULL ? kept_plan_machine(search->scheduler->planning.kept, unit->target) : NULL;

    return machine != NULL && !machine->lost && plan_find_pending(search->drain.plan, unit->name) == NULL;
}

static void examine(struct search *search, const char *name, enum prospect_kind without_machine)
{
    const struct plan_unit *unit = kept_plan_unit(search->scheduler->planning.kept, name);
    const struct plan_change *change = plan_find_change(search->drain.plan, name);
    const char *fallback;

    if (unit == NULL || unit->desired == UNIT_STATE_INACTIVE || unit->requirements->global ||
        !name_set_add(&search->seen, name))
        return;
    if (is_drained(search, unit->target) && add_kept_by_drain(search, unit, change))
        return;
    if (change != NULL && change->to != NULL)
        add_move(search, unit, change);
    else if (change != NULL && (fallback = find_fallback(search, unit)) != NULL)
        add_fallback(search, unit, fallback);
    else if (!is_on_machine(search, unit))
        add_without_machine(search, unit, without_machine);
}

static void examine_machine(struct search *search, const char *id, enum prospect_kind without_machine)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, search->scheduler->registry, INDEX_ON_MACHINE, id)
        if (streq(unit->target, id))
            examine(search, unit->name, without_machine);
}

static void examine_waiting(struct search *search)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, search->scheduler->registry, INDEX_UNPLACED, "")
        examine(search, unit->name, PROSPECT_WAITING);
    HOST_FOREACH (host, &search->scheduler->index.silent)
        if (host->state == MACHINE_LOST)
            examine_machine(search, host->id, PROSPECT_WAITING);
}

void scenario_find_prospects(const struct scheduler *scheduler, const struct scenario *scenario,
                             struct plan *trial, const struct name_map *failovers,
                             struct scenario_outcome *outcome)
{
    struct search search = {.scheduler = scheduler,
                            .scenario = scenario,
                            .drain.plan = trial,
                            .failovers = failovers,
                            .outcome = outcome};

    for (size_t i = 0; i < outcome->prospect_count; i++)
        name_set_add(&search.seen, outcome->prospects[i].unit);
    find_leaving(&search);
    NAME_SET_FOREACH (machine, &scenario->lost)
        name_set_add(&search.gone, machine->name);
    NAME_SET_FOREACH (machine, &scenario->drained)
        name_set_add(&search.gone, machine->name);
    NAME_SET_FOREACH (machine, &scenario->lost)
        examine_machine(&search, machine->name, PROSPECT_UNPLACED);
    NAME_SET_FOREACH (machine, &scenario->drained)
        examine_machine(&search, machine->name, PROSPECT_UNPLACED);
    for (size_t i = 0; scenario->units != NULL && i < scenario->units->count; i++)
        examine(&search, scenario->units->units[i].name, PROSPECT_UNPLACED);
    for (size_t i = 0; i < trial->change_count; i++)
        examine(&search, trial->changes[i].unit, PROSPECT_UNPLACED);
    if (scenario->lists_waiting)
        examine_waiting(&search);
    name_set_done(&search.seen);
    name_set_done(&search.gone);
    free(search.drain.leaves);
}
