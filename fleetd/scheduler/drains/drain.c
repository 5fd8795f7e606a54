/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/drains/drain.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/drains/failure_limit.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/jobs/moves.h"
#include "fleetd/scheduler/placement/facts.h"
#include "fleetd/scheduler/placement/plan.h"
#include "raftstore/registry/reboots/reboots.h"

/* How many plans are made, at most, until they agree on which units leave and which stay. Mostly it takes
 * two. */
#define ROUNDS_MAX 8u

#define SLICE_UNITS 500u /* A plan takes no further machine when it has so many units. */

/* A plan for more than STUCK_FEW units that cannot move is followed by a pause. */
#define STUCK_FEW       100u
#define STUCK_IN_ONE_MS 5u

const struct plan_change *drain_find_move(const struct drain *drain, const char *unit)
{
    const struct plan_change *change = drain != NULL ? plan_find_change(drain->plan, unit) : NULL;

    return change != NULL && drain->leaves[change - drain->plan->changes] ? change : NULL;
}

/* Whether the unit leaves its machine for the machine 'to'. */
static bool leaves_for(const struct drain *drain, const char *unit, const char *to)
{
    const struct plan_change *change = drain_find_move(drain, unit);

    return change != NULL && streq(change->to, to);
}

static bool is_left_behind(const struct drain *drain, const struct registry_unit *other,
                           const struct registry_unit *unit, const char *to)
{
    return other != NULL && !other->requirements->global && streq(other->target, unit->target) &&
           !leaves_for(drain, other->name, to);
}

/* Whether the plan moves the unit to another machine, and that was cancelled. */
static bool is_cancelled(const struct drain *drain, const struct registry_unit *unit)
{
    const struct plan_change *change = plan_find_change(drain->plan, unit->name);

    return change != NULL && change->to != NULL && !streq(change->to, unit->target) &&
           drain_find_move(drain, unit->name) == NULL;
}

/* Whether no peer (MachineOf) and no follower of the unit stays on the old machine. A timer is of no use
 * without the unit that it starts. That unit leaves without its timer if the timer fits nowhere else. */
static bool takes_all_along(const struct scheduler *scheduler, const struct drain *drain,
                            const struct registry_unit *unit, const char *to)
{
    const struct strlist *peers = &unit->requirements->machine_of;
    const struct registry_unit *service = scheduler_service_of(scheduler, unit), *other;

    for (size_t i = 0; i < peers->count; i++)
        if (is_left_behind(drain, registry_unit(scheduler->registry, peers->items[i]), unit, to))
            return false;
    REGISTRY_FOREACH (other, scheduler->registry, INDEX_NAMING, unit->name)
        if ((strlist_has(&other->requirements->machine_of, unit->name) &&
             is_left_behind(drain, other, unit, to)) ||
            (scheduler_service_of(scheduler, other) == unit && is_cancelled(drain, other)))
            return false;
    return service == NULL || drain_find_move(drain, service->name) != NULL;
}

void drain_keep_together(const struct scheduler *scheduler, struct drain *drain)
{
    const struct plan *plan = drain->plan;
    bool changed = true;

    while (changed) {
        changed = false;
        for (size_t i = 0; i < plan->change_count; i++) {
            const struct plan_change *change = &plan->changes[i];

            if (!drain->leaves[i] ||
                takes_all_along(scheduler, drain, registry_unit(scheduler->registry, change->unit),
                                change->to))
                continue;
            drain->leaves[i] = false;
            changed = true;
        }
    }
}

/* A revision that keeps failing does not get the machine of the old copy. */
static bool is_worth_trying(const struct scheduler *scheduler, const struct registry_unit *unit,
                            const char *to)
{
    return scheduler_avoids(scheduler, unit, to) == NULL &&
           !(scheduler_keeps_old_revision(unit) && streq(registry_kept_copy(unit)->machine_id, to));
}

/* Units on a machine that does not answer stay until it does, or is lost: what runs there is not known, or
 * cannot be stopped. Units that are about to be restarted stay, too: otherwise they would begin on both
 * machines. A job is being changed for as long as it runs, and begins elsewhere only when it has stopped. */
static bool can_leave(const struct scheduler *scheduler, const struct plan_change *change)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, change->unit);

    return change->to != NULL && unit->target[0] != '\0' && !streq(change->to, unit->target) &&
           scheduler_machine_state(scheduler, unit->target) == MACHINE_READY &&
           (scheduler_is_job(unit) || scheduler_is_at_work(scheduler, unit) ||
            !scheduler_is_being_changed(scheduler, unit)) &&
           !scheduler_keeps_job(scheduler, unit) &&
           (scheduler_is_drained(scheduler, unit) ||
            (scheduler_leaves_failing(scheduler, unit) && is_worth_trying(scheduler, unit, change->to)));
}

/* ---- the plan ---- */

/* Adds the machine as if it were lost, and the names of its units. */
static void add_machine(const struct scheduler *scheduler, const struct registry_machine *machine,
                        const char *cause, struct decision *changed, struct name_set *units)
{
    struct plan_machine *facts = facts_add_machine(scheduler, machine, changed);
    const struct registry_unit *unit;

    facts->lost = true;
    facts->drain_cause = cause;
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, machine->id)
        if (streq(unit->target, machine->id))
            name_set_add(units, unit->name);
}

/* Adds the machines that are drained or shut down, and that units can leave now, until there are 'units_max'
 * units. Returns whether these are all. */
static bool add_drained(const struct scheduler *scheduler, size_t units_max, struct decision *changed,
                        struct name_set *units)
{
    HOST_FOREACH (host, &scheduler->index.drained) {
        const struct registry_machine *machine =
            host->state == MACHINE_READY ? registry_machine(scheduler->registry, host->id) : NULL;
        const char *cause =
            machine != NULL && machine->registered ? scheduler_drain_cause(scheduler, machine) : NULL;

        if (cause == NULL || !scheduler_has_units(scheduler, host->id))
            continue;
        if (name_set_count(units) >= units_max)
            return false;
        add_machine(scheduler, machine, cause, changed, units);
    }
    return true;
}

static struct plan_unit *add_unit(const struct scheduler *scheduler, const struct registry_unit *unit,
                                  struct decision *changed)
{
    struct plan_unit *facts = facts_add_unit(scheduler, unit, changed);

    facts->avoids_reboots = registry_reboots_open(scheduler->registry) > 0;
    return facts;
}

/* Finds the units that are to leave a machine where they, or units that they follow, keep failing. */
static void find_failing(const struct scheduler *scheduler, struct name_set *ret)
{
    const struct registry_unit *unit;

    if (scheduler->failures.avoided_count == 0)
        return;
    NAME_MAP_FOREACH (const struct failing_unit, known, &scheduler->failures.units) {
        unit = registry_unit(scheduler->registry, name_map_name(known));
        if (unit != NULL && scheduler_leaves_failing(scheduler, unit))
            name_set_add(ret, unit->name);
    }
    NAME_SET_FOREACH (entry, ret)
        REGISTRY_FOREACH (unit, scheduler->registry, INDEX_NAMING, entry->name)
            if (unit->target[0] != '\0' && scheduler_leaves_failing(scheduler, unit))
                name_set_add(ret, unit->name);
}

/* The plan drives 'other' away (Replaces=), but only the next decision does that. Until then, the units that
 * conflict with it must not come. */
static void await_eviction(const struct scheduler *scheduler, struct drain *drain,
                           const struct registry_unit *other)
{
    for (size_t i = 0; i < drain->plan->change_count; i++) {
        const struct registry_unit *unit;

        if (!drain->leaves[i] || !streq(drain->plan->changes[i].to, other->target))
            continue;
        unit = registry_unit(scheduler->registry, drain->plan->changes[i].unit);
        if (!requirements_glob_any(&unit->requirements->replaces, other->name) &&
            (requirements_glob_any(&unit->requirements->conflicts, other->name) ||
             requirements_glob_any(&other->requirements->conflicts, unit->name)))
            drain->leaves[i] = false;
    }
}

/* The units in 'failing' count as not placed. Returns NULL if no unit has to leave. */
static struct drain *plan_moves(const struct scheduler *scheduler, const struct name_set *failing)
{
    _cleanup_(name_set_done) struct name_set units = {0};
    struct decision *changed = NEW0(struct decision);
    const bool has_all =
        add_drained(scheduler, (size_t)SLICE_UNITS << scheduler->moves.doublings, changed, &units);
    struct drain *drain = NULL;

    NAME_SET_FOREACH (entry, failing)
        name_set_add(&units, entry->name);
    NAME_SET_FOREACH (entry, &units) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, entry->name);
        struct plan_unit *facts = add_unit(scheduler, unit, changed);

        facts->pinned = facts->pinned || scheduler_keeps_job(scheduler, unit);
        if (name_set_has(failing, unit->name))
            facts->target = NULL;
    }
    if (name_set_count(&units) > 0) {
        drain = NEW0(struct drain);
        drain->plan = scheduler_try_plan(scheduler, changed);
        drain->plan->incomplete = drain->plan->incomplete || !has_all;
        drain->unit_count = name_set_count(&units);
        drain->leaves = xcalloc(drain->plan->change_count, sizeof *drain->leaves);
        for (size_t i = 0; i < drain->plan->change_count; i++)
            drain->leaves[i] = can_leave(scheduler, &drain->plan->changes[i]);
        for (size_t i = 0; i < drain->plan->change_count; i++)
            if (drain->plan->changes[i].from != NULL && !name_set_has(&units, drain->plan->changes[i].unit))
                await_eviction(scheduler, drain,
                               registry_unit(scheduler->registry, drain->plan->changes[i].unit));
        drain_keep_together(scheduler, drain);
    }
    scheduler_free_decision(changed);
    return drain;
}

/* Whether the plan has no place for the unit, or its move was cancelled. The plan must be made again without
 * that move: where the unit stays, it may be in the way of others. */
static bool stays_after_all(const struct drain *drain, const struct registry_unit *unit)
{
    const struct plan_change *change = plan_find_change(drain->plan, unit->name);

    return change == NULL || change->to == NULL || is_cancelled(drain, unit);
}

/* Removes the units from 'failing' that cannot leave ('all': every one). Returns whether there are any. */
static bool remove_staying(const struct scheduler *scheduler, const struct drain *drain,
                           struct name_set *failing, bool all)
{
    _cleanup_(name_set_done) struct name_set before = name_set_take(failing);

    NAME_SET_FOREACH (entry, &before)
        if (!all && !stays_after_all(drain, registry_unit(scheduler->registry, entry->name)))
            name_set_add(failing, entry->name);
    return name_set_count(failing) < name_set_count(&before);
}

struct drain *scheduler_try_drain(const struct scheduler *scheduler, const struct registry_machine *machine)
{
    _cleanup_(name_set_done) struct name_set units = {0};
    struct decision *changed = NEW0(struct decision);
    struct drain *drain = NEW0(struct drain);

    scheduler_refresh_plan(scheduler);
    add_drained(scheduler, SIZE_MAX, changed, &units);
    if (scheduler_drain_cause(scheduler, machine) == NULL)
        add_machine(scheduler, machine, "is being rebooted", changed, &units);
    NAME_SET_FOREACH (entry, &units)
        add_unit(scheduler, registry_unit(scheduler->registry, entry->name), changed);
    drain->plan = scheduler_try_plan(scheduler, changed);
    drain->leaves = xcalloc(drain->plan->change_count, sizeof *drain->leaves);
    for (size_t i = 0; i < drain->plan->change_count; i++)
        drain->leaves[i] = drain->plan->changes[i].to != NULL && drain->plan->changes[i].from != NULL &&
                           !streq(drain->plan->changes[i].to, drain->plan->changes[i].from);
    drain_keep_together(scheduler, drain);
    scheduler_free_decision(changed);
    return drain;
}

static struct drain *drain_new(const struct scheduler *scheduler)
{
    _cleanup_(name_set_done) struct name_set failing = {0};
    struct drain *drain;

    scheduler_plan(scheduler);
    find_failing(scheduler, &failing);
    drain = plan_moves(scheduler, &failing);
    /* In each round fewer failing units may leave, and in the last one none. */
    for (unsigned round = 1; remove_staying(scheduler, drain, &failing, round == ROUNDS_MAX); round++) {
        scheduler_free_drain(drain);
        drain = plan_moves(scheduler, &failing);
    }
    return drain;
}

/* 'drain' may be NULL. */
static bool is_incomplete(const struct drain *drain)
{
    return drain != NULL && drain->plan->incomplete;
}

const struct drain *scheduler_drain(const struct scheduler *borrowed)
{
    struct scheduler *scheduler = (struct scheduler *)borrowed; /* Only a cache changes. */

    if (scheduler->moves.drain_known)
        return scheduler->moves.drain;
    scheduler->moves.drain = drain_new(scheduler);
    scheduler->moves.drain_known = true;
    if (scheduler->moves.drain == NULL || scheduler->moves.drain->unit_count < SLICE_UNITS)
        scheduler->moves.doublings = 0;
    scheduler->marks.drained_due |= scheduler->moves.was_incomplete && !is_incomplete(scheduler->moves.drain);
    scheduler->moves.was_incomplete = is_incomplete(scheduler->moves.drain);
    return scheduler->moves.drain;
}

void scheduler_drain_is_stuck(struct scheduler *scheduler)
{
    const struct drain *drain = scheduler_drain(scheduler);

    if (is_incomplete(drain)) {
        scheduler->moves.doublings += drain->unit_count >= (size_t)SLICE_UNITS << scheduler->moves.doublings;
        scheduler_replan(scheduler);
    } else if (drain != NULL && drain->unit_count > STUCK_FEW) {
        scheduler->moves.next_ms = scheduler->now_ms + drain->unit_count / STUCK_IN_ONE_MS;
    }
}

const struct plan_change *scheduler_drain_move(const struct scheduler *scheduler, const char *unit)
{
    return drain_find_move(scheduler_drain(scheduler), unit);
}

bool scheduler_may_leave(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return scheduler_drain_move(scheduler, unit->name) != NULL ||
           (is_incomplete(scheduler_drain(scheduler)) && scheduler_is_drained(scheduler, unit));
}

bool scheduler_drain_goes_on(const struct scheduler *scheduler, const char *machine_id)
{
    const struct drain *drain = scheduler_drain(scheduler);
    const struct registry_unit *unit;

    if (drain == NULL)
        return false;
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_ON_MACHINE, machine_id) {
        const struct plan_change *change = plan_find_change(drain->plan, unit->name);

        if (streq(unit->target, machine_id) &&
            (scheduler_may_leave(scheduler, unit) ||
             (change != NULL && change->to != NULL && !streq(change->to, machine_id) &&
              scheduler_is_being_changed(scheduler, unit))))
            return true;
    }
    return false;
}

char *scheduler_leave_reason(const struct scheduler *scheduler, const struct registry_unit *unit,
                             const struct plan_change *change)
{
    const struct failing *failing =
        scheduler_is_drained(scheduler, unit) ? NULL : scheduler_avoids(scheduler, unit, unit->target);
    _cleanup_(freep) char *why = failing != NULL ? scheduler_failing_text(scheduler, failing) : NULL;

    return why != NULL ? xasprintf("%s; %s", why, change->reason) : xstrdup(change->reason);
}
