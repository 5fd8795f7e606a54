/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/placement/decide.h"

#include <stdio.h>
#include <string.h>
#include <syslog.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/jobs/moves.h"
#include "fleetd/scheduler/jobs/timers.h"
#include "fleetd/scheduler/jobs/tries.h"
#include "fleetd/scheduler/liveness/holders.h"
#include "fleetd/scheduler/moves/drain.h"
#include "fleetd/scheduler/moves/handover.h"
#include "fleetd/scheduler/moves/rebalance.h"
#include "fleetd/scheduler/placement/external.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/placement/recheck.h"
#include "protocol/limits.h"

/* The estimated size that one Schedule command may have. What does not fit is decided when the command is
 * done. */
#define SCHEDULE_BYTES (COMMAND_MAX / 2)

/* The estimated size of one placement besides the unit's name and the reason: two machine ids, a number, and
 * framing. */
#define PLACEMENT_BYTES (2 * MACHINE_ID_SIZE + 32)

/* Returns false if the command is full. The rest is decided when its outcome is known. */
static bool add_placement(struct scheduler *scheduler, struct effect *schedule,
                          const struct registry_unit *unit, const char *to, const char *reason, bool handover)
{
    struct scheduler_placement *placement;

    schedule->bytes += PLACEMENT_BYTES + strlen(unit->name) + strlen(reason);
    if (schedule->bytes > SCHEDULE_BYTES && schedule->placement_count > 0) {
        scheduler->plan_wanted = true;
        return false;
    }
    GROW(schedule->placements, schedule->placement_capacity, schedule->placement_count + 1);
    placement = &schedule->placements[schedule->placement_count++];
    *placement = (struct scheduler_placement){
        .unit = xstrdup(unit->name),
        .reason = xstrdup(reason),
        .generation = unit->generation,
        .former_gone = scheduler_previous_are_forgettable(scheduler, unit),
        .handover = handover,
        .leased = to != NULL && streq(unit->target, to) && scheduler_becomes_leased(scheduler, unit),
        .interrupts =
            (to == NULL || !streq(unit->target, to)) &&
            (scheduler_interrupts(scheduler, unit) || scheduler_timer_is_interrupted(scheduler, unit)),
    };
    memcpy(placement->from, unit->target, sizeof placement->from);
    snprintf(placement->to, sizeof placement->to, "%s", to != NULL ? to : "");
    return true;
}

/* During a handover, a unit may be placed anew. The machine that runs it goes on until the next one has it.
 */
static bool continues_handover(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return unit->handover && !scheduler_previous_are_done(scheduler, unit);
}

/* Adds the changes of the plan or, if there are none, the planned moves: those assume that the plan was
 * carried out. A plan names each unit once. */
static bool add_moves(struct scheduler *scheduler, struct effect *schedule)
{
    const struct plan *plan = scheduler_plan(scheduler);
    const struct drain *drain;

    for (size_t i = 0; i < plan->change_count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, plan->changes[i].unit);

        if (!add_placement(scheduler, schedule, unit, plan->changes[i].to, plan->changes[i].reason,
                           continues_handover(scheduler, unit)))
            return false;
    }
    drain = plan->change_count == 0 ? scheduler_drain(scheduler) : NULL;
    for (size_t i = 0; drain != NULL && i < drain->decision->plan->change_count; i++) {
        const struct plan_change *change = &drain->decision->plan->changes[i];
        const struct registry_unit *unit = registry_unit(scheduler->registry, change->unit);
        _cleanup_(freep) char *reason =
            drain->leaves[i] ? scheduler_leave_reason(scheduler, unit, change) : NULL;

        if (drain->leaves[i] &&
            !add_placement(scheduler, schedule, unit, change->to, reason,
                           continues_handover(scheduler, unit) || scheduler_may_hand_over(scheduler, unit)))
            return false;
    }
    return true;
}

/* Adds the move that the leader makes by itself, if there is nothing else to decide. */
static void add_own_move(struct scheduler *scheduler, struct effect *schedule)
{
    struct scheduler_move move;
    char *reason;

    if (schedule->placement_count > 0 || !scheduler_take_own_move(scheduler, &move))
        return;
    reason = scheduler_move_reason(&move);
    add_placement(scheduler, schedule, registry_unit(scheduler->registry, move.unit), move.to, reason,
                  move.handover);
    free(reason);
    free(move.reason);
}

bool scheduler_needs_update(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    if (unit->target[0] == '\0')
        return false;
    return (unit->handover && scheduler_previous_are_done(scheduler, unit)) ||
           scheduler_becomes_leased(scheduler, unit) ||
           ((unit->previous_machines.count > 0 || unit->was_global) &&
            scheduler_previous_are_forgettable(scheduler, unit));
}

/* Adds what other schedulers ask for. Planned moves were decided without that, so it waits for the next
 * command if this one has any. */
static bool add_external(struct scheduler *scheduler, struct effect *schedule)
{
    struct decision *decision;
    struct external_placement next;
    bool has_room = true;

    if (scheduler->external == NULL)
        return true;
    if (schedule->placement_count > scheduler_plan(scheduler)->change_count) {
        scheduler->plan_wanted = true;
        return true;
    }
    decision = scheduler_decision_new(scheduler, false, NULL);
    while (has_room && scheduler_next_external(scheduler, decision->plan, &next)) {
        const bool handover =
            continues_handover(scheduler, next.unit) || (scheduler_may_hand_over(scheduler, next.unit) &&
                                                         !scheduler_is_being_changed(scheduler, next.unit));

        has_room =
            add_placement(scheduler, schedule, next.unit, next.to, next.reason, handover && next.to != NULL);
    }
    scheduler_free_decision(decision);
    return has_room;
}

static bool is_moved(const struct effect *schedule, size_t moves, const char *unit)
{
    for (size_t i = 0; i < moves; i++)
        if (streq(schedule->placements[i].unit, unit))
            return true;
    return false;
}

/* Adds the updates about units that the command does not move, and the jobs that are tried again where they
 * are.
 */
static void add_updates(struct scheduler *scheduler, struct effect *schedule)
{
    size_t count, moves = schedule->placement_count;
    const struct registry_unit *const *units = registry_units(scheduler->registry, &count);

    for (size_t i = 0; i < count; i++) {
        _cleanup_(freep) char *again = scheduler_try_reason(scheduler, units[i]);

        if ((again == NULL && !scheduler_needs_update(scheduler, units[i])) ||
            is_moved(schedule, moves, units[i]->name))
            continue;
        if (!add_placement(scheduler, schedule, units[i], units[i]->target,
                           again != NULL ? again : units[i]->reason, false))
            return;
        schedule->placements[schedule->placement_count - 1].again = again != NULL;
    }
}

/* Keeps a line for the journal until the placement is stored. */
static void note_placement(struct scheduler *scheduler, const char *unit, const char *from, const char *to,
                           const char *reason)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, to);

    if (streq(from, to))
        return; /* Only flags in the registry change. */
    if (machine != NULL)
        effects_add_log(&scheduler->news, NEWS_PLACED, LOG_INFO, to, unit, reason, "%s goes to %s: %s", unit,
                        machine->hostname, reason);
    else
        effects_add_log(&scheduler->news, NEWS_UNPLACED, LOG_WARNING, from, unit, reason,
                        "%s loses its place: %s", unit, reason);
}

void scheduler_decide(struct scheduler *scheduler, struct effects *out)
{
    struct effect schedule = {.kind = EFFECT_SCHEDULE, .term = scheduler->term};

    scheduler_mark_rechecked(scheduler);
    if (add_moves(scheduler, &schedule) && add_external(scheduler, &schedule)) {
        add_own_move(scheduler, &schedule);
        add_updates(scheduler, &schedule);
    }
    if (schedule.placement_count == 0)
        return;
    scheduler->schedule_in_flight = true;
    *effects_add(out, EFFECT_SCHEDULE) = schedule;
    for (size_t i = 0; i < schedule.placement_count; i++)
        note_placement(scheduler, schedule.placements[i].unit, schedule.placements[i].from,
                       schedule.placements[i].to, schedule.placements[i].reason);
}

void scheduler_schedule_begins(struct scheduler *scheduler, const Fleet__Schedule *schedule)
{
    scheduler->schedule_in_flight = true;
    for (size_t i = 0; i < schedule->n_placements; i++)
        note_placement(scheduler, schedule->placements[i]->unit, schedule->placements[i]->from,
                       schedule->placements[i]->to, schedule->placements[i]->reason);
}

static bool was_applied(const struct scheduler *scheduler, const struct effect *news)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, news->names.items[0]);

    return unit != NULL && streq(unit->target, news->news == NEWS_PLACED ? news->machine_id : "");
}

void scheduler_decision_done(struct scheduler *scheduler, struct effects *out)
{
    scheduler->schedule_in_flight = false;
    scheduler_end_external(scheduler);
    for (size_t i = 0; i < scheduler->news.count; i++) {
        if (!was_applied(scheduler, &scheduler->news.items[i]))
            continue;
        *effects_add(out, EFFECT_LOG) = scheduler->news.items[i];
        scheduler->news.items[i] = (struct effect){0}; /* Its texts are owned by 'out' now. */
    }
    effects_done(&scheduler->news);
}
