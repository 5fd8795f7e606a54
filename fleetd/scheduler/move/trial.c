/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/move/trial.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/mirrors/state.h"
#include "fleetd/scheduler/move/fit.h"
#include "raftstore/registry/restore_points/points.h"

#define SETTLING_MS 20000u /* A unit may exit for this long, as while its database recovers. */

bool trial_applies_to(const struct registry_unit *unit)
{
    return unit != NULL && unit->desired == UNIT_STATE_LAUNCHED && !unit->requirements->job.run_once &&
           !unit->requirements->global;
}

enum unit_fate trial_judge_unit(const struct scheduler *scheduler, const struct registry_unit *unit,
                                const char *machine_id, uint64_t since_ms)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);
    const struct scheduler_report *report = host_report(host, unit->name);
    enum unit_fate fate;

    if (report == NULL || !trial_applies_to(unit) || !streq(unit->target, machine_id) ||
        !attempt_can_ask(scheduler, machine_id) || host->is_stopping)
        return FATE_OPEN;
    if (copy_is_late(report, unit)) /* It may be recovering from a crash. */
        return FATE_OPEN;
    fate = scheduler_unit_fate(scheduler, host, unit, unit->generation, &(uint64_t){0});
    if (fate == FATE_GOOD && !unit->requirements->job.ends && str_has_suffix(unit->name, ".service") &&
        scheduler->now_ms < host_report_since_ms(host, unit->name) + unit->requirements->update.watch_ms)
        fate = FATE_OPEN;
    if (fate != FATE_OPEN || report->restarts < TRIAL_RESTARTS)
        return fate;
    return (copy_is_failing(report) ? scheduler->now_ms : host_report_since_ms(host, unit->name)) >=
                   since_ms + SETTLING_MS
               ? FATE_DOWN
               : FATE_OPEN;
}

/* A timer or a socket starts the unit. */
static enum unit_fate judge_activated(const struct registry_unit *unit, const struct scheduler_report *report)
{
    if (copy_phase(report) == PHASE_FAILED || copy_result(report) == JOB_RESULT_ERROR)
        return FATE_DOWN;
    return copy_had_process(report, unit) ? FATE_GOOD : FATE_OPEN;
}

enum unit_fate trial_judge_sticky(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    const struct mirror_run *run = mirror_run_find(scheduler, mirror);
    const struct registry_unit *owner = mirror_owner(scheduler->registry, mirror);
    size_t counts[FATE_DOWN + 1] = {0};

    for (size_t i = 0; i < mirror->group.units.count && run != NULL; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, mirror->group.units.items[i]);

        if (trial_applies_to(unit) && registry_home_of(scheduler->registry, unit) != NULL)
            counts[trial_judge_unit(scheduler, unit, mirror->from, run->sessions_ms)]++;
        else if (trial_applies_to(unit) && owner != NULL && streq(unit->requirements->timer_starts ?: unit->requirements->activates ?: "", owner->name))
            counts[judge_activated(owner, scheduler_report(scheduler, mirror->from, owner->name))]++;
    }
    return counts[FATE_DOWN] > 0                             ? FATE_DOWN
           : counts[FATE_OPEN] == 0 && counts[FATE_GOOD] > 0 ? FATE_GOOD
                                                             : FATE_OPEN;
}

/* The old home has the data of the release that has failed. */
static bool is_in_return(const struct registry *registry, const struct registry_move *move)
{
    const struct registry_point *point = registry_point_over(registry, &move->group);

    return point != NULL && (point_is_returning(point) || point->outcome == POINT_UNDONE);
}

/* A user who takes a copy although the home responds does not want the home's data. */
void trial_add_units(const struct scheduler *scheduler, const struct registry_move *move,
                     Fleet__ChangeMove *body)
{
    const struct mirror_run *run =
        mirror_run_find(scheduler, registry_move(scheduler->registry, move->mirror_id));

    if (move->undoes != 0 || move->kind == MOVE_REVERT || is_in_return(scheduler->registry, move) ||
        (move_is_failover(move) && attempt_can_ask(scheduler, move->from)))
        return;
    for (size_t i = 0; i < move->group.units.count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, move->group.units.items[i]);

        if (trial_applies_to(unit) &&
            (move_sends_data(move) ? copy_is_ready(scheduler_report(scheduler, move->from, unit->name), unit)
                                   : run != NULL && !strlist_has(&run->unhealthy, unit->name)))
            PROPOSAL_APPEND(body, trial) = xstrdup(unit->name);
    }
}

bool trial_has_returned(const struct registry *registry, const char *unit, uint64_t version)
{
    for (const struct registry_move *move = registry_past_moves(registry); move != NULL; move = move->next)
        if (move->undoes > version && strlist_has(&move->group.units, unit))
            return true;
    return false;
}

bool trial_is_void(const struct scheduler *scheduler, const struct registry_move *move)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, move_unit(move));
    const struct registry_home *home = unit != NULL ? registry_home_of(scheduler->registry, unit) : NULL;

    return home == NULL || !streq(home->machine_id, move->to) ||
           attempt_machine_is_removed(scheduler, move->from) || move->reason[0] != '\0' ||
           (move_is_failover(move) && move->digest == 0);
}

int trial_check_return(const struct scheduler *scheduler, const struct registry_move *move, struct err *err)
{
    const struct registry *registry = scheduler->registry;
    _cleanup_(move_group_done) struct move_group group = {0};
    _cleanup_(freep) char *misfit = NULL;

    if (!attempt_can_ask(scheduler, move->from) ||
        scheduler_leaves_in_order(scheduler, host_find(scheduler->hosts, move->from)))
        return err_set(err, -EBUSY, "%s is down", scheduler_hostname(scheduler, move->from));
    if (move->phase != MOVE_DONE)
        return -EAGAIN;
    if (move_group_find(registry, move_unit(move), &group, err) < 0 ||
        registry_check_new_move(registry, &group, move->from, err) < 0)
        return -EBUSY;
    if (move_group_rolling_unit(registry, &group) != NULL)
        return err_set(err, -EBUSY, "%s is being rolled out", move_group_rolling_unit(registry, &group));
    misfit = move_return_misfit(scheduler, &group, move->from);
    return misfit != NULL ? err_set(err, -EBUSY, "%s", misfit) : 0;
}
