/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/drains/handover.h"

#include "fleetd/scheduler/containers.h"
#include "fleetd/scheduler/drains/failure_limit.h"
#include "fleetd/scheduler/drains/start_result.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/rollouts/state.h"

bool scheduler_conflicts_with_itself(const struct registry_unit *unit)
{
    return requirements_glob_any(&unit->requirements->conflicts, unit->name);
}

static bool is_active_on(const struct scheduler *scheduler, const struct host *host,
                         const struct registry_unit *unit)
{
    const struct scheduler_report *report = host_report(host, unit->name);

    return host->state == MACHINE_READY && copy_is_launched(report) &&
           scheduler_is_ready_on(scheduler, host, unit);
}

bool scheduler_may_hand_over(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);

    /* A service that keeps crashing is active for a moment each time. */
    if (unit->is_arriving && scheduler_avoids(scheduler, unit, unit->target) != NULL)
        return false;
    /* Two active timers would both start their service. */
    return host != NULL && !scheduler_is_job(unit) && unit->requirements->timer_starts == NULL &&
           is_active_on(scheduler, host, unit) && !scheduler_conflicts_with_itself(unit) &&
           !scheduler_needs_lease(unit);
}

static bool is_down(const struct host *host, const char *unit)
{
    const struct scheduler_report *report = host_report(host, unit);

    return report != NULL && !copy_is_up(report);
}

/* Whether the copy runs on. A copy without a recorded revision cannot be started again, so it counts only
 * until it is down, or its host has begun to stop it. */
static bool runs_on(const struct host *host, const struct registry_copy *copy)
{
    const char *name = copy->unit->name;

    if (copy->role != COPY_BEING_REPLACED || host == NULL || host->state == MACHINE_LOST)
        return false;
    if (copy->content != NULL)
        return !host->removed;
    return host_may_have(host, name) && !host_is_letting_go(host, name) && !is_down(host, name);
}

/* If no leader has named the kept copy, there are several candidates after a second move. */
const struct host *scheduler_keeper(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *keeper = NULL;

    for (const struct registry_copy *copy = registry_first_previous(unit); copy != NULL;
         copy = registry_next_copy(copy)) {
        const struct host *host = host_find(scheduler->hosts, copy->machine_id);

        if (!runs_on(host, copy))
            continue;
        if (is_active_on(scheduler, host, unit))
            return host;
        if (keeper == NULL)
            keeper = host;
    }
    return keeper;
}

const struct host *scheduler_home(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *keeper = scheduler_keeper(scheduler, unit);
    const struct scheduler_report *report = host_report(keeper, unit->name);

    return report != NULL && is_active_on(scheduler, keeper, unit) &&
                   streq(report->hash, unit->content->hash) && copy_was_started_for(report, unit->restart)
               ? keeper
               : NULL;
}

/* Whether the unit has to learn that it cannot run on its new machine: it runs on the old one, and can go
 * back. */
static bool must_avoid(const struct scheduler *scheduler, const struct registry_unit *unit,
                       const struct host *host)
{
    return host->state == MACHINE_READY && scheduler_avoids(scheduler, unit, host->id) == NULL &&
           scheduler_home(scheduler, unit) != NULL;
}

static bool has_taken_over(const struct scheduler *borrowed, const struct registry_unit *unit)
{
    struct scheduler *scheduler =
        (struct scheduler *)borrowed; /* Only the time of the next review changes. */
    const struct host *host = host_find(scheduler->hosts, unit->target);
    uint64_t due_ms = UINT64_MAX;
    enum unit_fate fate = host != NULL && host->state != MACHINE_LOST
                              ? scheduler_unit_fate(scheduler, host, unit, unit->generation, &due_ms)
                              : FATE_OPEN;

    if (fate == FATE_DOWN && must_avoid(scheduler, unit, host))
        due_ms = scheduler->now_ms;
    timetable_add(&scheduler->moves.handovers, unit->name, due_ms);
    return fate == FATE_GOOD && !scheduler_is_unproven(scheduler, unit->name);
}

/* The old copy of a pod serves only as a whole. So none of its units stops before all have a successor. */
bool scheduler_handover_is_done(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    if (!has_taken_over(scheduler, unit))
        return false;
    pod_list_units(scheduler->registry, unit, &names);
    for (size_t i = 0; i < names.count; i++) {
        const struct registry_unit *other = registry_unit(scheduler->registry, names.items[i]);

        if (other != NULL && scheduler_keeper(scheduler, other) != NULL && !has_taken_over(scheduler, other))
            return false;
    }
    return true;
}

bool scheduler_cannot_take_over(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = registry_in_handover(unit) ? host_find(scheduler->hosts, unit->target) : NULL;
    uint64_t due_ms;

    return host != NULL && must_avoid(scheduler, unit, host) &&
           scheduler_unit_fate(scheduler, host, unit, unit->generation, &due_ms) == FATE_DOWN;
}

bool scheduler_handover_is_unsteady(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    pod_list_units(scheduler->registry, unit, &names);
    return scheduler_needs_lease(unit) || unit->was_global || names.count > 0;
}

void scheduler_review_handovers(struct scheduler *scheduler, struct effects *out)
{
    _cleanup_(strlist_done) struct strlist due = {0};

    timetable_list_due(&scheduler->moves.handovers, scheduler->now_ms, SIZE_MAX, &due);
    for (size_t i = 0; i < due.count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, due.items[i]);
        _cleanup_(strlist_done) struct strlist names = {0};

        timetable_remove(&scheduler->moves.handovers, due.items[i]);
        if (unit == NULL)
            continue;
        pod_list_units(scheduler->registry, unit, &names);
        for (size_t j = 0; j < names.count; j++)
            scheduler_mark(scheduler, names.items[j]);
        scheduler_mark(scheduler, unit->name);
    }
}

uint64_t scheduler_handovers_deadline_ms(const struct scheduler *scheduler)
{
    return timetable_deadline_ms(&scheduler->moves.handovers);
}

/* A recorded copy stops only when the registry says so. Otherwise the next leader would start it again. */
bool scheduler_hands_over(const struct scheduler *scheduler, const struct host *host,
                          const struct registry_unit *unit)
{
    return scheduler_keeper(scheduler, unit) == host &&
           (registry_kept_copy(unit) != NULL || !scheduler_handover_is_done(scheduler, unit));
}

bool scheduler_is_handed_over(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return scheduler_keeper(scheduler, unit) != NULL && !scheduler_handover_is_done(scheduler, unit);
}

bool scheduler_may_start_beside(const struct scheduler *scheduler, const struct host *host,
                                const struct registry_unit *unit)
{
    return registry_previous_on(unit, host->id) != NULL && scheduler_is_handed_over(scheduler, unit);
}

/* ---- falling back ---- */

bool scheduler_keeps_old_revision(const struct registry_unit *unit)
{
    const struct registry_copy *kept = registry_kept_copy(unit);

    return kept != NULL && (kept->content != unit->content || kept->generation < unit->restart);
}

bool scheduler_has_fallback(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_revision *newest;

    if (!scheduler_keeps_old_revision(unit))
        return false;
    newest = registry_newest_revision(registry_history_owner(scheduler->registry, unit));
    return newest != NULL && newest->state != ROLLOUT_NONE && !newest->at_once;
}

static enum rollout_state rollout_state_of(const struct scheduler *scheduler,
                                           const struct registry_unit *unit)
{
    const struct registry_revision *rollout =
        registry_rollout(registry_history_owner(scheduler->registry, unit));

    return rollout != NULL ? rollout->state : ROLLOUT_NONE;
}

/* A running rollout would update the unit again at once. A restart without a rollout would be lost. */
bool scheduler_may_fall_back(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    enum rollout_state state;

    if (!scheduler_has_fallback(scheduler, unit) || scheduler_handover_is_done(scheduler, unit))
        return false;
    state = rollout_state_of(scheduler, unit);
    return state == ROLLOUT_PAUSED ||
           (state != ROLLOUT_RUNNING && registry_kept_copy(unit)->content != unit->content);
}

const char *scheduler_kept_copy_threat(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const char *id = registry_kept_copy(unit)->machine_id;
    const struct registry_machine *machine = registry_machine(scheduler->registry, id);

    if (machine == NULL || !machine->registered)
        return "was removed";
    return scheduler_machine_state(scheduler, id) == MACHINE_LOST ? "is lost"
                                                                  : scheduler_drain_cause(scheduler, machine);
}

/* Whether the current copy cannot take the place of the kept one. A paused rollout waits for no start. */
static bool is_no_substitute(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);
    const struct scheduler_report *report = host_report(host, unit->name);

    if (host == NULL || host->state != MACHINE_READY)
        return host == NULL || host->state == MACHINE_LOST;
    if (rollout_state_of(scheduler, unit) == ROLLOUT_PAUSED)
        return !is_active_on(scheduler, host, unit);
    return copy_has_reached(report, unit->generation) &&
           (copy_is_failing(report) || copy_outcome(report, unit) == OUTCOME_FAILED ||
            copy_has_ended(report, unit) || scheduler_lacks_port_or_url(scheduler, host, unit));
}

bool scheduler_must_fall_back(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return scheduler_may_fall_back(scheduler, unit) &&
           (unit->target[0] == '\0' ||
            (scheduler_kept_copy_threat(scheduler, unit) != NULL && is_no_substitute(scheduler, unit)));
}
