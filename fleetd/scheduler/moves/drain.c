/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/moves/drain.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/jobs/moves.h"
#include "fleetd/scheduler/moves/failure_limit.h"
#include "fleetd/scheduler/moves/handover.h"
#include "fleetd/scheduler/placement/plan.h"

/* How many plans are made, at most, until they agree on which units leave and which stay. Mostly it takes
 * two. */
#define ROUNDS_MAX 8u

/* Whether the unit leaves its machine for the machine 'to'. */
static bool leaves_for(const struct drain *drain, const char *unit, const char *to)
{
    const struct plan *plan = drain->decision->plan;

    for (size_t i = 0; i < plan->change_count; i++)
        if (drain->leaves[i] && streq(plan->changes[i].unit, unit))
            return streq(plan->changes[i].to, to);
    return false;
}

static bool is_left_behind(const struct drain *drain, const struct registry_unit *other,
                           const struct registry_unit *unit, const char *to)
{
    return other != NULL && !other->requirements->global && streq(other->target, unit->target) &&
           !leaves_for(drain, other->name, to);
}

/* The planned move of the unit to another machine; NULL: there is none. */
static const struct plan_change *find_move(const struct drain *drain, const struct registry_unit *unit,
                                           bool *ret_leaves)
{
    const struct plan *plan = drain->decision->plan;

    for (size_t i = 0; i < plan->change_count; i++)
        if (streq(plan->changes[i].unit, unit->name) && plan->changes[i].to != NULL &&
            !streq(plan->changes[i].to, unit->target)) {
            *ret_leaves = drain->leaves[i];
            return &plan->changes[i];
        }
    *ret_leaves = false;
    return NULL;
}

/* Whether a timer can leave without the unit that it starts, or that one without it. A timer is of no use
 * alone. The other unit leaves without its timer if that fits nowhere else. */
static bool takes_timer_along(const struct scheduler *scheduler, const struct drain *drain,
                              const struct registry_unit *unit, const struct registry_unit *const *followers,
                              size_t count)
{
    const struct registry_unit *service = scheduler_service_of(scheduler, unit);
    bool leaves;

    if (service != NULL) {
        find_move(drain, service, &leaves);
        if (!leaves)
            return false;
    }
    for (size_t i = 0; i < count; i++)
        if (scheduler_service_of(scheduler, followers[i]) == unit &&
            find_move(drain, followers[i], &leaves) != NULL && !leaves)
            return false;
    return true;
}

/* Whether no peer (MachineOf) and no follower of the unit stays on the old machine. 'followers' are all
 * placed units that have a MachineOf, and timers. */
static bool takes_all_along(const struct scheduler *scheduler, const struct drain *drain,
                            const struct registry_unit *unit, const char *to,
                            const struct registry_unit *const *followers, size_t count)
{
    const struct strlist *peers = &unit->requirements->machine_of;

    for (size_t i = 0; i < peers->count; i++)
        if (is_left_behind(drain, registry_unit(scheduler->registry, peers->items[i]), unit, to))
            return false;
    for (size_t i = 0; i < count; i++)
        if (strlist_has(&followers[i]->requirements->machine_of, unit->name) &&
            is_left_behind(drain, followers[i], unit, to))
            return false;
    return takes_timer_along(scheduler, drain, unit, followers, count);
}

/* Cancels moves that would separate units that belong together, until none does. */
static void keep_together(const struct scheduler *scheduler, struct drain *drain,
                          const struct registry_unit *const *followers, size_t count)
{
    const struct plan *plan = drain->decision->plan;
    bool changed = true;

    while (changed) {
        changed = false;
        for (size_t i = 0; i < plan->change_count; i++) {
            const struct plan_change *change = &plan->changes[i];

            if (!drain->leaves[i] ||
                takes_all_along(scheduler, drain, registry_unit(scheduler->registry, change->unit),
                                change->to, followers, count))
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

static struct drain *plan_moves(const struct scheduler *scheduler, const bool *stays,
                                const struct registry_unit *const *followers, size_t count)
{
    struct drain *drain = NEW0(struct drain);
    const struct plan *plan;

    drain->decision = scheduler_decision_new(scheduler, true, stays);
    plan = drain->decision->plan;
    drain->leaves = xcalloc(plan->change_count, sizeof *drain->leaves);
    for (size_t i = 0; i < plan->change_count; i++)
        drain->leaves[i] = can_leave(scheduler, &plan->changes[i]);
    keep_together(scheduler, drain, followers, count);
    return drain;
}

/* Whether the plan moves the unit, and the move was cancelled. The plan must be made again without that move:
 * where the unit stays, it may be in the way of others. */
static bool stays_after_all(const struct drain *drain, const struct registry_unit *unit)
{
    const struct plan *plan = drain->decision->plan;

    for (size_t i = 0; i < plan->change_count; i++)
        if (streq(plan->changes[i].unit, unit->name))
            return !drain->leaves[i] &&
                   (plan->changes[i].to == NULL || !streq(plan->changes[i].to, unit->target));
    return true; /* The plan has no place for the unit. */
}

/* Adds to 'stays' the failing units that cannot leave ('all': every failing unit). Returns whether any was
 * added. */
static bool add_staying(const struct scheduler *scheduler, const struct drain *drain, bool *stays, bool all)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(scheduler->registry, &count);
    bool added = false;

    for (size_t i = 0; i < count; i++) {
        if (stays[i] || units[i]->target[0] == '\0' || !scheduler_leaves_failing(scheduler, units[i]) ||
            !(all || stays_after_all(drain, units[i])))
            continue;
        stays[i] = true;
        added = true;
    }
    return added;
}

static struct drain *drain_new(const struct scheduler *scheduler)
{
    size_t count, follower_count = 0;
    const struct registry_unit *const *units = registry_units(scheduler->registry, &count);
    _cleanup_(freep) const struct registry_unit **followers = xcalloc(count, sizeof *followers);
    _cleanup_(freep) bool *stays = xcalloc(count, sizeof *stays);
    struct drain *drain;

    for (size_t i = 0; i < count; i++)
        if (units[i]->target[0] != '\0' &&
            (units[i]->requirements->machine_of.count > 0 || units[i]->requirements->timer_starts != NULL))
            followers[follower_count++] = units[i];
    drain = plan_moves(scheduler, stays, followers, follower_count);
    /* In each round fewer failing units may leave, and in the last one none. */
    for (unsigned round = 1;
         scheduler->avoided_count > 0 && add_staying(scheduler, drain, stays, round == ROUNDS_MAX); round++) {
        scheduler_free_drain(drain);
        drain = plan_moves(scheduler, stays, followers, follower_count);
    }
    return drain;
}

/* Whether any unit may have to leave its machine. */
static bool is_needed(const struct scheduler *scheduler)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(scheduler->registry, &count);

    for (size_t i = 0; i < count; i++)
        if (scheduler_drain_cause(scheduler, machines[i]) != NULL)
            return true;
    return scheduler->avoided_count > 0;
}

const struct drain *scheduler_drain(const struct scheduler *borrowed)
{
    struct scheduler *scheduler = (struct scheduler *)borrowed; /* Only a cache changes. */

    if (scheduler->drain == NULL && is_needed(scheduler))
        scheduler->drain = drain_new(scheduler);
    return scheduler->drain;
}

const struct plan_change *scheduler_drain_move(const struct scheduler *scheduler, const char *unit)
{
    const struct drain *drain = scheduler_drain(scheduler);

    if (drain == NULL)
        return NULL;
    for (size_t i = 0; i < drain->decision->plan->change_count; i++)
        if (drain->leaves[i] && streq(drain->decision->plan->changes[i].unit, unit))
            return &drain->decision->plan->changes[i];
    return NULL;
}

bool scheduler_drain_goes_on(const struct scheduler *scheduler, const char *machine_id)
{
    const struct drain *drain = scheduler_drain(scheduler);

    for (size_t i = 0; drain != NULL && i < drain->decision->plan->change_count; i++) {
        const struct plan_change *change = &drain->decision->plan->changes[i];
        const struct registry_unit *unit = registry_unit(scheduler->registry, change->unit);

        if (streq(unit->target, machine_id) && change->to != NULL && !streq(change->to, machine_id) &&
            (drain->leaves[i] || scheduler_is_being_changed(scheduler, unit)))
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
