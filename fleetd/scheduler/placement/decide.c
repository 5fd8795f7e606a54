/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/placement/decide.h"

#include <assert.h>
#include <string.h>
#include <syslog.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/drains/arrival.h"
#include "fleetd/scheduler/drains/budget.h"
#include "fleetd/scheduler/drains/drain.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/drains/kept_copy.h"
#include "fleetd/scheduler/drains/rebalance.h"
#include "fleetd/scheduler/homes/departures.h"
#include "fleetd/scheduler/homes/left_behind.h"
#include "fleetd/scheduler/homes/uses.h"
#include "fleetd/scheduler/jobs/moves.h"
#include "fleetd/scheduler/jobs/runs.h"
#include "fleetd/scheduler/jobs/tries.h"
#include "fleetd/scheduler/liveness/holders.h"
#include "fleetd/scheduler/placement/external.h"
#include "fleetd/scheduler/placement/plan.h"
#include "protocol/limits.h"
#include "raftstore/registry/replicas.h"

/* The estimated size that one Schedule command may have. What does not fit is decided when the command is
 * done. */
#define SCHEDULE_BYTES (COMMAND_MAX / 2)

/* The estimated size of one placement besides the unit's name and the reason: two machine ids, a number, and
 * framing. A kept copy adds less than that, and so fits into the command's other half. */
#define PLACEMENT_BYTES (2 * MACHINE_ID_SIZE + 32)

/* Thousands of handovers may end together, and the turn after a command looks at each of its units. */
#define UPDATES_MAX 500u

/* A command that is being built. */
struct schedule {
    Fleet__Schedule body;
    size_t bytes; /* Its estimated size. */
    size_t update_count;
};

/* A previous machine may have reported a success. Until that is recorded, the next leader must wait for it.
 */
static bool may_forget_previous(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return (registry_first_previous(unit) == NULL || !scheduler_has_open_run(scheduler, unit->name)) &&
           scheduler_previous_are_forgettable(scheduler, unit);
}

/* Whether a unit that loses its machine does so for another reason than its revision: it has run there, or
 * the machine is gone. */
static bool is_excused(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct scheduler_report *report = scheduler_report(scheduler, unit->target, unit->name);
    const struct host *host = host_find(scheduler->hosts, unit->target);

    return registry_level(scheduler->registry) >= FEATURE_LEVEL_COPIES &&
           (host == NULL || host->removed || host->state != MACHINE_READY ||
            copy_has_reached(report, unit->generation));
}

/* Returns NULL if the command is full. The rest is decided when its outcome is known. */
static Fleet__Placement *add_placement(struct scheduler *scheduler, struct schedule *schedule,
                                       const struct registry_unit *unit, const char *to, const char *reason,
                                       bool handover)
{
    const bool stays = to != NULL && streq(unit->target, to);
    _cleanup_(freep) char *text =
        stays ? xstrdup(reason) : left_behind_extend_reason(scheduler->registry, unit, reason);
    Fleet__Placement *placement;

    schedule->bytes += PLACEMENT_BYTES + strlen(unit->name) + strlen(text);
    if (schedule->bytes > SCHEDULE_BYTES && schedule->body.n_placements > 0) {
        scheduler->placing.wanted = true;
        return NULL;
    }
    placement = PROPOSAL_ADD(&schedule->body, placements, fleet__placement__init);
    placement->unit = xstrdup(unit->name);
    placement->from = xstrdup(unit->target);
    placement->to = xstrdup(to != NULL ? to : "");
    placement->reason = TAKE_PTR(text);
    placement->if_generation = unit->generation;
    placement->former_gone = may_forget_previous(scheduler, unit);
    placement->handover = handover;
    placement->kept = handover ? scheduler_name_kept_copy(scheduler, unit, !stays) : NULL;
    placement->excused = to == NULL && is_excused(scheduler, unit);
    placement->arriving = scheduler_will_be_arriving(scheduler, unit, stays);
    placement->leased = stays && scheduler_becomes_leased(scheduler, unit);
    placement->interrupts = !stays && scheduler_interrupts(scheduler, unit);
    return placement;
}

/* During a handover, a unit may be placed anew. The machine that runs it goes on until the next one has it.
 */
static bool continues_handover(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return registry_in_handover(unit) && !scheduler_previous_are_done(scheduler, unit);
}

static bool add_fall_back(struct scheduler *scheduler, struct schedule *schedule,
                          const struct registry_unit *unit)
{
    _cleanup_(freep) char *reason = scheduler_fall_back_reason(scheduler, unit);
    Fleet__Placement *placement =
        add_placement(scheduler, schedule, unit, registry_kept_copy(unit)->machine_id, reason, false);

    if (placement == NULL)
        return false;
    placement->falls_back = true;
    placement->arriving = false;
    return true;
}

/* Whether a silent machine would accept the unit if it answered. Soon it answers, or does not count any more.
 */
static bool awaits_machine(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    HOST_FOREACH (host, &scheduler->index.silent)
        if ((host->state == MACHINE_EXPECTED || host->state == MACHINE_SUSPECTED) &&
            plan_allows(scheduler_plan(scheduler), unit->name, host->id))
            return true;
    return false;
}

enum move_result {
    MOVE_ADDED,
    MOVE_HELD, /* The unit waits or falls back, and does not get the planned machine. */
    MOVE_COMMAND_FULL,
};

/* A new revision replaces the old copy on its own machine only as a last resort, and only in a running
 * rollout. */
static enum move_result add_move(struct scheduler *scheduler, struct schedule *schedule,
                                 const struct registry_unit *unit, const char *to, const char *reason,
                                 bool handover)
{
    const bool replaces =
        to != NULL && scheduler_keeps_old_revision(unit) && streq(to, registry_kept_copy(unit)->machine_id);

    if (scheduler_may_fall_back(scheduler, unit) &&
        (to == NULL || replaces || (unit->target[0] != '\0' && scheduler_must_fall_back(scheduler, unit)))) {
        if (!add_fall_back(scheduler, schedule, unit))
            return MOVE_COMMAND_FULL;
        return replaces ? MOVE_ADDED : MOVE_HELD;
    }
    if (replaces && awaits_machine(scheduler, unit))
        return MOVE_HELD;
    return add_placement(scheduler, schedule, unit, to, reason, handover) != NULL ? MOVE_ADDED
                                                                                  : MOVE_COMMAND_FULL;
}

static bool is_due(const struct scheduler *scheduler, const struct drain *drain, size_t index)
{
    return drain->leaves[index] && scheduler_move_wait(scheduler, drain->plan->changes[index].unit) == NULL;
}

/* The changes of a plan depend on each other, so all wait for a departure (homes/departures.h). 'drain' is
 * NULL for those that are no planned moves. */
static bool awaits_departure(struct scheduler *scheduler, const struct drain *drain)
{
    const struct plan *plan = drain != NULL ? drain->plan : scheduler_plan(scheduler);
    bool waits = false;

    for (size_t i = 0; i < plan->change_count; i++)
        if ((drain == NULL || is_due(scheduler, drain, i)) &&
            departures_review(scheduler, plan->changes[i].unit))
            waits = true;
    return waits;
}

static bool add_planned_moves(struct scheduler *scheduler, struct schedule *schedule)
{
    const struct drain *drain = scheduler_drain(scheduler);

    if (!scheduler_spend_budget(scheduler, drain)) {
        scheduler_drain_is_stuck(scheduler);
        return true;
    }
    if (awaits_departure(scheduler, drain))
        return true;
    for (size_t i = 0; i < drain->plan->change_count; i++) {
        const struct plan_change *change = &drain->plan->changes[i];
        const struct registry_unit *unit = registry_unit(scheduler->registry, change->unit);
        _cleanup_(freep) char *reason = NULL;

        if (!is_due(scheduler, drain, i))
            continue;
        reason = scheduler_leave_reason(scheduler, unit, change);
        if (add_move(scheduler, schedule, unit, change->to, reason,
                     continues_handover(scheduler, unit) || scheduler_may_hand_over(scheduler, unit)) ==
            MOVE_COMMAND_FULL)
            return false;
    }
    return true;
}

/* A unit that waits or falls back does not get its planned machine. Its followers come later in the plan, and
 * must not go there without it: 'held' collects them. */
static bool add_change(struct scheduler *scheduler, struct schedule *schedule,
                       const struct plan_change *change, struct name_set *held)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, change->unit);
    enum move_result result = MOVE_HELD;
    const char *follower;

    if (!name_set_has(held, unit->name))
        result = add_move(scheduler, schedule, unit, change->to, change->reason,
                          continues_handover(scheduler, unit));
    if (change->to != NULL && result == MOVE_HELD)
        for (size_t i = 0; (follower = plan_follower(scheduler_plan(scheduler), unit->name, i)) != NULL; i++)
            name_set_add(held, follower);
    return result != MOVE_COMMAND_FULL;
}

/* Adds the changes of the plan or, if there are none, the planned moves: those assume that the plan was
 * carried out. A plan names each unit once. */
static bool add_moves(struct scheduler *scheduler, struct schedule *schedule)
{
    const struct plan *plan = scheduler_plan(scheduler);
    const bool is_growing = registry_is_growing(scheduler->registry);
    _cleanup_(name_set_done) struct name_set early = {0}, held = {0};

    scheduler_find_early_users(scheduler, plan, &early);
    for (size_t i = 0; i < plan->change_count; i++) {
        if (name_set_has(&early, plan->changes[i].unit) || (is_growing && plan->changes[i].from == NULL))
            continue;
        if (!add_change(scheduler, schedule, &plan->changes[i], &held))
            return false;
    }
    scheduler->budget.spent = false;
    if (is_growing || plan->incomplete || name_set_count(&early) > 0)
        return false;
    if (plan->change_count > 0)
        return true;
    if (scheduler->now_ms >= scheduler->moves.next_ms)
        return add_planned_moves(scheduler, schedule);
    scheduler->placing.updates_due_ms =
        earlier_ms(scheduler->placing.updates_due_ms, scheduler->moves.next_ms);
    return true;
}

/* Adds the move that the leader makes by itself, if there is nothing else to decide. */
static void add_own_move(struct scheduler *scheduler, struct schedule *schedule)
{
    struct scheduler_move move;
    char *reason;

    if (schedule->body.n_placements > 0 || !scheduler_take_own_move(scheduler, &move))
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
    return (registry_in_handover(unit) && scheduler_previous_are_done(scheduler, unit)) ||
           scheduler_kept_copy_has_changed(scheduler, unit) || scheduler_becomes_leased(scheduler, unit) ||
           ((registry_first_previous(unit) != NULL || unit->was_global) &&
            may_forget_previous(scheduler, unit));
}

/* 'unit' may be NULL. */
static bool has_moved(const struct registry_unit *unit)
{
    return unit != NULL &&
           (registry_in_handover(unit) ||
            (unit->target[0] != '\0' && (registry_first_previous(unit) != NULL || unit->was_global)));
}

/* 'unit' may be NULL. Whether an instance falls back depends on the state of its template's rollout. */
static void note_moved(struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_revision *rollout;
    const struct registry_unit *instance;

    if (has_moved(unit))
        name_set_add(&scheduler->moves.moved, unit->name);
    if (unit == NULL || unit->replicas.number_count == 0 ||
        registry_index_count(scheduler->registry, INDEX_HANDOVER, "") == 0)
        return;
    rollout = registry_rollout(unit);
    if (rollout != NULL && rollout->state == ROLLOUT_RUNNING)
        return;
    for (size_t i = 0; (instance = registry_rollout_instance(scheduler->registry, unit, i)) != NULL; i++)
        if (registry_in_handover(instance))
            name_set_add(&scheduler->moves.moved, instance->name);
}

void scheduler_review_kept_copies(struct scheduler *scheduler, struct effects *out)
{
    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next) {
        const struct registry_unit *unit = mark->found;

        note_moved(scheduler, unit);
        if (unit != NULL && (scheduler_must_fall_back(scheduler, unit) ||
                             (unit->target[0] != '\0' && scheduler_kept_copy_has_changed(scheduler, unit))))
            scheduler->placing.wanted = true;
    }
}

/* Adds what other schedulers ask for. Planned moves were decided without that, so it waits for the next
 * command if this one has any. */
static bool add_external(struct scheduler *scheduler, struct schedule *schedule)
{
    const struct plan_facts no_changes = {0};
    struct plan *trial;
    struct external_placement next;
    bool has_room = true;

    if (scheduler->placing.external == NULL)
        return true;
    if (schedule->body.n_placements > scheduler_plan(scheduler)->change_count) {
        scheduler->placing.wanted = true;
        return true;
    }
    trial = kept_plan_begin_trial(scheduler->planning.kept, &no_changes);
    while (has_room && scheduler_next_external(scheduler, trial, &next)) {
        const bool handover =
            continues_handover(scheduler, next.unit) || (scheduler_may_hand_over(scheduler, next.unit) &&
                                                         !scheduler_is_being_changed(scheduler, next.unit));

        has_room = add_placement(scheduler, schedule, next.unit, next.to, next.reason,
                                 handover && next.to != NULL) != NULL;
    }
    kept_plan_end_trial(scheduler->planning.kept, trial);
    plan_free(trial);
    return has_room;
}

/* Adds the update about a unit that the command does not move, or the next attempt of a job where it is.
 * 'seen' has the units of the command. Returns false if the command is full. */
static bool add_update(struct scheduler *scheduler, struct schedule *schedule, struct name_set *seen,
                       const struct registry_unit *unit)
{
    _cleanup_(freep) char *again = scheduler_try_reason(scheduler, unit);
    const bool falls_back = scheduler_must_fall_back(scheduler, unit);
    const bool has_arrived = name_set_has(&scheduler->arrivals.healthy, unit->name) && unit->is_arriving;
    Fleet__Placement *placement;

    if ((again == NULL && !falls_back && !has_arrived && !scheduler_needs_update(scheduler, unit)) ||
        !name_set_add(seen, unit->name))
        return true;
    if (schedule->update_count++ == UPDATES_MAX) {
        scheduler->placing.wanted = true;
        return false;
    }
    if (falls_back)
        return add_fall_back(scheduler, schedule, unit);
    placement = add_placement(scheduler, schedule, unit, unit->target, again != NULL ? again : unit->reason,
                              continues_handover(scheduler, unit));
    if (placement != NULL)
        placement->again = again != NULL;
    return placement != NULL;
}

static bool is_update_due(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return scheduler_must_fall_back(scheduler, unit) || scheduler_needs_update(scheduler, unit);
}

/* For tests: no unit that was left out needs an update. */
static void check_moved(const struct scheduler *scheduler)
{
    static const enum registry_index indexes[] = {INDEX_HANDOVER, INDEX_MOVED};
    const struct registry_unit *unit;

    for (size_t i = 0; i < ARRAY_SIZE(indexes); i++)
        REGISTRY_FOREACH (unit, scheduler->registry, indexes[i], "")
            assert(name_set_has(&scheduler->moves.moved, unit->name) || !is_update_due(scheduler, unit));
}

/* A drain has thousands of handovers. After the loss of a rack, thousands of units wait for their previous
 * machines, perhaps for days. */
static void review_moved(struct scheduler *scheduler)
{
    _cleanup_(name_set_done) struct name_set names = {0};
    _cleanup_(strlist_done) struct strlist due = {0};

    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        note_moved(scheduler, mark->found);
    names = name_set_take(&scheduler->moves.moved);
    timetable_list_due(&scheduler->moves.handovers, scheduler->now_ms, SIZE_MAX, &due);
    for (size_t i = 0; i < due.count; i++)
        name_set_add(&names, due.items[i]);
    NAME_SET_FOREACH (entry, &names) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, entry->name);

        if (has_moved(unit) &&
            (is_update_due(scheduler, unit) ||
             (scheduler_handover_is_unsteady(scheduler, unit) &&
              (registry_in_handover(unit) || !scheduler_previous_is_lost(scheduler, unit)))))
            name_set_add(&scheduler->moves.moved, unit->name);
    }
    if (scheduler_checks_plans() && !scheduler_has_more_to_mark(scheduler))
        check_moved(scheduler);
}

static void add_updates(struct scheduler *scheduler, struct schedule *schedule)
{
    _cleanup_(name_set_done) struct name_set seen = {0};
    const struct registry_unit *unit;

    for (size_t i = 0; i < schedule->body.n_placements; i++)
        name_set_add(&seen, schedule->body.placements[i]->unit);
    NAME_SET_FOREACH (job, scheduler_due_tries(scheduler)) {
        unit = registry_unit(scheduler->registry, job->name);
        if (unit != NULL && !add_update(scheduler, schedule, &seen, unit))
            return;
    }
    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_LEASED_OPEN, "")
        if (!add_update(scheduler, schedule, &seen, unit))
            return;
    NAME_SET_FOREACH (entry, &scheduler->arrivals.healthy) {
        unit = registry_unit(scheduler->registry, entry->name);
        if (unit != NULL && unit->target[0] != '\0' && !add_update(scheduler, schedule, &seen, unit))
            return;
    }
    review_moved(scheduler);
    NAME_SET_FOREACH (entry, &scheduler->moves.moved)
        if (!add_update(scheduler, schedule, &seen, registry_unit(scheduler->registry, entry->name)))
            return;
}

/* Keeps a line for the journal until the placement is stored. */
static void note_placement(struct scheduler *scheduler, const char *unit, const char *from, const char *to,
                           const char *reason)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, to);
    struct effects *log = &scheduler->proposals[PROPOSAL_SCHEDULE].log;

    if (streq(from, to))
        return; /* Only flags in the registry change. */
    if (machine != NULL)
        effects_add_log(log, NEWS_PLACED, LOG_INFO, to, unit, reason, "%s goes to %s: %s", unit,
                        machine->hostname, reason);
    else
        effects_add_log(log, NEWS_UNPLACED, LOG_WARNING, from, unit, reason, "%s is unscheduled: %s", unit,
                        reason);
}

/* The shares of instances whose machine is checked again (recheck.h) depend on the plan. */
static void mark_rechecked(struct scheduler *scheduler)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    scheduler_plan(scheduler);
    kept_plan_add_rechecked(scheduler->planning.kept, &names);
    for (size_t i = 0; i < names.count; i++)
        scheduler_mark(scheduler, names.items[i]);
}

/* The next turn goes on with an incomplete plan, or the one after this command. */
static void continue_plan(struct scheduler *scheduler, const struct schedule *schedule)
{
    scheduler->placing.wanted = true;
    if (schedule->body.n_placements > 0)
        return;
    scheduler_forget_plan(scheduler);
    kept_plan_continue(scheduler->planning.kept);
}

static void decide(struct scheduler *scheduler, struct effects *out)
{
    struct schedule schedule = {.body = FLEET__SCHEDULE__INIT};

    mark_rechecked(scheduler);
    if (awaits_departure(scheduler, NULL))
        return;
    if (add_moves(scheduler, &schedule) && add_external(scheduler, &schedule)) {
        add_own_move(scheduler, &schedule);
        add_updates(scheduler, &schedule);
    }
    if (scheduler_plan(scheduler)->incomplete)
        continue_plan(scheduler, &schedule);
    if (schedule.body.n_placements == 0) {
        scheduler->marks.all_placed = true;
        return;
    }
    scheduler_propose(scheduler, PROPOSAL_SCHEDULE, &schedule.body.base, out);
    scheduler_schedule_begins(scheduler, &schedule.body);
}

void scheduler_schedule_begins(struct scheduler *scheduler, const Fleet__Schedule *schedule)
{
    scheduler->proposals[PROPOSAL_SCHEDULE].in_flight = true;
    for (size_t i = 0; i < schedule->n_placements; i++)
        note_placement(scheduler, schedule->placements[i]->unit, schedule->placements[i]->from,
                       schedule->placements[i]->to, schedule->placements[i]->reason);
}

static bool was_applied(const struct scheduler *scheduler, const struct effect *news)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, news->names.items[0]);

    return unit != NULL && streq(unit->target, news->news == NEWS_PLACED ? news->machine_id : "");
}

void scheduler_end_decision(struct scheduler *scheduler, bool applied, struct effects *out)
{
    struct effects *log = &scheduler->proposals[PROPOSAL_SCHEDULE].log;

    scheduler_end_external(scheduler);
    /* The registry applies or refuses each placement by itself, so 'applied' does not tell. */
    for (size_t i = 0; i < log->count; i++)
        if (was_applied(scheduler, &log->items[i]))
            effects_move(out, &log->items[i]);
    effects_done(log);
    if (!applied)
        scheduler->placing.wanted = true;
}

/* ---- when to decide ---- */

void scheduler_begin_placing(struct scheduler *scheduler)
{
    scheduler->placing.gather_until_ms = scheduler->now_ms + SCHEDULER_GATHER_MS;
    scheduler->placing.updates_due_ms = scheduler->own_moves.next_ms = UINT64_MAX;
    scheduler_pace_own_moves(scheduler);
}

void scheduler_forget_placing(struct scheduler *scheduler)
{
    timetable_done(&scheduler->moves.handovers);
    name_set_done(&scheduler->moves.moved);
    strlist_done(&scheduler->own_moves.units);
    departures_forget(scheduler);
}

/* When units may be placed. */
static uint64_t decision_due_ms(const struct scheduler *scheduler)
{
    const uint64_t retry_ms = scheduler->proposals[PROPOSAL_SCHEDULE].retry_ms;
    const bool all_called = scheduler_first_expected(scheduler) == NULL;

    return all_called || retry_ms > scheduler->placing.gather_until_ms ? retry_ms
                                                                       : scheduler->placing.gather_until_ms;
}

/* An external scheduler may move any unit. */
static bool may_move(const struct scheduler *scheduler, const char *unit)
{
    return scheduler->placing.external != NULL || plan_find_change(scheduler_plan(scheduler), unit) != NULL;
}

/* Whether the plan takes units from lost machines, and from no others. */
static bool only_rescues(const struct scheduler *scheduler)
{
    const struct plan *plan = scheduler->index.silent.count > 0 ? scheduler_plan(scheduler) : NULL;
    bool any = false;

    for (size_t i = 0; plan != NULL && i < plan->change_count; i++) {
        if (plan->changes[i].from == NULL)
            continue;
        if (scheduler_machine_state(scheduler, plan->changes[i].from) != MACHINE_LOST)
            return false;
        any = true;
    }
    return any;
}

static bool may_decide(const struct scheduler *scheduler)
{
    return scheduler->placing.wanted && !scheduler->placing.off &&
           !scheduler->proposals[PROPOSAL_SCHEDULE].in_flight &&
           (!registry_is_growing(scheduler->registry) || only_rescues(scheduler)) &&
           !scheduler_move_awaits_run(scheduler, may_move);
}

void scheduler_decide(struct scheduler *scheduler, struct effects *out)
{
    if (scheduler->now_ms >= scheduler->placing.updates_due_ms) {
        scheduler->placing.updates_due_ms = UINT64_MAX;
        scheduler->placing.wanted = true;
    }
    if (scheduler->now_ms >= scheduler->own_moves.next_ms)
        scheduler->placing.wanted = true;
    if (may_decide(scheduler) && scheduler->now_ms >= decision_due_ms(scheduler)) {
        scheduler->placing.wanted = false;
        decide(scheduler, out);
        departures_end_decision(scheduler);
    }
}

uint64_t scheduler_decision_deadline_ms(const struct scheduler *scheduler)
{
    const uint64_t updates_ms = scheduler->placing.updates_due_ms;

    if (!scheduler->placing.wanted)
        return earlier_ms(updates_ms, scheduler->own_moves.next_ms);
    return may_decide(scheduler) ? earlier_ms(updates_ms, decision_due_ms(scheduler)) : updates_ms;
}
