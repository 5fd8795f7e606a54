/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/drains/rebalance.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "constraints/rebalance.h"
#include "fleetd/scheduler/drains/budget.h"
#include "fleetd/scheduler/drains/drain.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/liveness/holders.h"
#include "fleetd/scheduler/placement/facts.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/rollouts/instance_watch.h"
#include "fleetd/scheduler/status.h"

#define HOUR_MS (3600u * 1000)
#define DAY_MS  (24 * HOUR_MS)
/* If there is no move, or an obstacle, the leader looks again after this time. */
#define RETRY_MS 30000u

/* Pairs of a unit and a machine that one list of moves may compare: about a fifth of a second, in which the
 * leader does nothing else. */
#define PAIRS_MAX 5000000u

/* ---- what stands in the way ---- */

static char *machine_obstacle(const struct scheduler *scheduler)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(scheduler->registry, &count);

    for (size_t i = 0; i < count; i++) {
        const enum machine_state state = scheduler_machine_state(scheduler, machines[i]->id);

        if (state == MACHINE_LOST) /* Its units have been placed anew. */
            continue;
        if (state != MACHINE_READY)
            return xasprintf("%s does not respond", machines[i]->hostname);
        if (scheduler_machine_shuts_down(scheduler, machines[i]->id))
            return xasprintf("%s is shutting down", machines[i]->hostname);
        if (scheduler_drain_goes_on(scheduler, machines[i]->id))
            return xasprintf("units are leaving %s", machines[i]->hostname);
    }
    return NULL;
}

static char *moving_text(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    _cleanup_(scheduler_status_freep) struct scheduler_status *status =
        scheduler_status_brief(scheduler, unit->name);

    return xasprintf("%s is still moving to %s: %s", unit->name, scheduler_hostname(scheduler, unit->target),
                     status->reason);
}

static char *unit_obstacle(const struct scheduler *scheduler)
{
    const struct registry_unit *unit;
    const struct plan *plan = scheduler_plan(scheduler);

    if (plan->change_count > 0)
        return xasprintf("%s is about to be placed", plan->changes[0].unit);
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_MOVED, "")
        if (!scheduler_previous_are_done(scheduler, unit))
            return moving_text(scheduler, unit);
    return NULL;
}

/* About the unit that the leader has moved by itself last. */
static char *own_obstacle(const struct scheduler *scheduler)
{
    const size_t count = scheduler->own_moves.units.count;
    const char *unit = count > 0 ? scheduler->own_moves.units.items[count - 1] : NULL;
    _cleanup_(scheduler_status_freep) struct scheduler_status *status =
        unit != NULL ? scheduler_status_brief(scheduler, unit) : NULL;

    if (status == NULL || (status->outcome != OUTCOME_WAITING && status->outcome != OUTCOME_FAILED))
        return NULL;
    return xasprintf("the last unit that was moved, %s, %s %s: %s", unit,
                     status->outcome == OUTCOME_FAILED ? "failed on" : "is not active yet on",
                     scheduler_hostname(scheduler, status->machine_id), status->reason);
}

char *scheduler_move_obstacle(const struct scheduler *scheduler)
{
    char *text;

    if (!scheduler->leads)
        return xstrdup("this host does not lead");
    if (scheduler->placing.off)
        return xstrdup("scheduling is disabled: the leader has disable_engine set");
    text = machine_obstacle(scheduler);
    if (text == NULL)
        text = unit_obstacle(scheduler);
    if (text == NULL)
        text = own_obstacle(scheduler);
    if (text == NULL && scheduler->proposals[PROPOSAL_SCHEDULE].in_flight)
        text = xstrdup("another scheduling decision is in progress");
    return text;
}

/* ---- the moves ---- */

/* Whether the unit runs, and nobody is changing it. A unit that has done its work would do it again
 * elsewhere.
 */
static bool may_move(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct scheduler_report *report = scheduler_report(scheduler, unit->target, unit->name);

    return scheduler_machine_state(scheduler, unit->target) == MACHINE_READY && copy_is_launched(report) &&
           copy_is_steady(report) && !scheduler_is_being_changed(scheduler, unit) &&
           !scheduler_is_job(unit) &&
           instance_watch_find(scheduler, unit->name, "") == NULL; /* It has a rollout. */
}

/* Makes the plan from which next_move() takes moves. 'own': the leader makes them by itself. */
static struct decision *plan_moves(const struct scheduler *scheduler, bool own)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(scheduler->registry, &count);
    struct decision *decision = scheduler_gather_facts(scheduler);
    _cleanup_(move_budget_freep) struct move_budget *budget = move_budget_new(scheduler, false);

    for (size_t i = 0; i < count; i++)
        decision->units[i].pinned |= !may_move(scheduler, units[i]) ||
                                     !move_budget_allows(budget, units[i]) ||
                                     (own && strlist_has(&scheduler->own_moves.units, units[i]->name));
    decision->plan = plan_new(&decision->facts);
    return decision;
}

static bool next_move(const struct scheduler *scheduler, struct decision *decision,
                      struct scheduler_move *ret)
{
    struct plan_move move;

    if (!plan_rebalance(decision->plan, &move))
        return false;
    *ret = (struct scheduler_move){
        .unit = move.unit,
        .from = move.from,
        .to = move.to,
        .reason = move.reason,
        .handover = scheduler_may_hand_over(scheduler, registry_unit(scheduler->registry, move.unit)),
    };
    return true;
}

struct scheduler_move *scheduler_moves(const struct scheduler *scheduler, size_t max, size_t *ret_count,
                                       bool *ret_more)
{
    struct decision *decision = plan_moves(scheduler, false);
    const size_t pairs = decision->facts.unit_count * decision->facts.machine_count + 1,
                 most = PAIRS_MAX / pairs + 1;
    struct scheduler_move *moves = NULL, move;
    size_t count = 0, capacity = 0;

    if (max > most)
        max = most;
    while (count < max && next_move(scheduler, decision, &move)) {
        GROW(moves, capacity, count + 1);
        moves[count++] = move;
    }
    scheduler_free_decision(decision);
    *ret_count = count;
    *ret_more = count == max;
    return moves;
}

char *scheduler_move_reason(const struct scheduler_move *move)
{
    return xasprintf("rebalanced; %s", move->reason);
}

void scheduler_moves_free(struct scheduler_move *moves, size_t count)
{
    for (size_t i = 0; i < count; i++)
        free(moves[i].reason);
    free(moves);
}

/* ---- by itself ---- */

/* How long the leader waits after each of its moves; UINT64_MAX: it makes none. */
static uint64_t interval_ms(const struct scheduler *scheduler)
{
    const uint64_t budget = registry_setting_number(scheduler->registry, SETTING_REBALANCE_MOVES_PER_HOUR);

    return budget > 0 ? HOUR_MS / budget : UINT64_MAX;
}

void scheduler_pace_own_moves(struct scheduler *scheduler)
{
    const uint64_t interval = interval_ms(scheduler);

    scheduler->own_moves.next_ms =
        interval != UINT64_MAX ? earlier_ms(scheduler->own_moves.next_ms, scheduler->now_ms + interval)
                               : UINT64_MAX;
}

/* Returns false if there is an obstacle, or no unit is worth a move. */
static bool find_own_move(const struct scheduler *scheduler, struct scheduler_move *ret)
{
    _cleanup_(freep) char *obstacle = scheduler_move_obstacle(scheduler);
    struct decision *decision;
    bool found;

    if (obstacle != NULL)
        return false;
    decision = plan_moves(scheduler, true);
    found = next_move(scheduler, decision, ret);
    scheduler_free_decision(decision);
    return found;
}

bool scheduler_take_own_move(struct scheduler *scheduler, struct scheduler_move *ret)
{
    const uint64_t now_ms = scheduler->now_ms;

    if (now_ms < scheduler->own_moves.next_ms)
        return false;
    if (now_ms >= scheduler->own_moves.forget_ms) {
        strlist_done(&scheduler->own_moves.units);
        scheduler->own_moves.forget_ms = now_ms + DAY_MS;
    }
    if (!find_own_move(scheduler, ret)) {
        scheduler->own_moves.next_ms = now_ms + RETRY_MS;
        return false;
    }
    scheduler->own_moves.next_ms = now_ms + interval_ms(scheduler);
    strlist_add(&scheduler->own_moves.units, ret->unit);
    return true;
}
