/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/mirrors/switchover.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/homes/uses.h"
#include "fleetd/scheduler/liveness/failure_detector.h"
#include "fleetd/scheduler/mirrors/writers.h"
#include "fleetd/scheduler/move/dependencies.h"
#include "fleetd/scheduler/move/fit.h"
#include "raftstore/registry/reboots/reboots.h"
#include "raftstore/registry/restore_points/points.h"

#define ATTEMPTS_MAX  3u
#define START_WAIT_MS 15000u /* From the commit on. */

/* A rolling reboot has moved all that it can. */
static bool is_leaving(const struct scheduler *scheduler, const char *machine_id)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return attempt_can_ask(scheduler, machine_id) &&
           (host->shutdown == SHUTDOWN_MOVING || host->awaits_last_rounds) &&
           !machine_is_down_as_planned(registry_machine(scheduler->registry, machine_id));
}

static bool is_wanted(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    return mirror->phase == MOVE_MIRRORING && is_leaving(scheduler, mirror->from) &&
           !scheduler->placing.off && !scheduler->brakes.shutdown &&
           registry_level(scheduler->registry) >= FEATURE_LEVEL_RETURNS &&
           mirror_owner(scheduler->registry, mirror) != NULL &&
           mirror_has_launched_unit(scheduler->registry, &mirror->group) &&
           attempt_can_ask(scheduler, mirror->to) &&
           !scheduler_leaves_in_order(scheduler, host_find(scheduler->hosts, mirror->to));
}

bool switchover_is_due(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    const struct registry *registry = scheduler->registry;
    const struct mirror_run *run = is_wanted(scheduler, mirror) ? mirror_run_find(scheduler, mirror) : NULL;
    _cleanup_(move_group_done) struct move_group group = {0};
    _cleanup_(freep) char *misfit = NULL;

    if (run == NULL || run->switched_session == run->home_session || !run->copy.exists ||
        run->condition != DATA_SOUND || run->lack.text[0] != '\0' || run->unprepared.text[0] != '\0' ||
        move_group_find(registry, mirror_owner(registry, mirror)->name, &group, &(struct err){0}) < 0 ||
        !mirror_has_directories(mirror, &group) || registry_point_over(registry, &group) != NULL ||
        registry_check_target(registry, &group, mirror->to, &(struct err){0}) < 0)
        return false;
    for (size_t i = 0; i < group.units.count; i++) { /* The move would settle a dispute without a user. */
        const struct registry_home *home = registry_recorded_home(registry, group.units.items[i]);

        if ((home != NULL && home->backup_version != 0) ||
            scheduler_home_is_disputed(scheduler, registry_unit(registry, group.units.items[i])))
            return false;
    }
    misfit = move_misfit(scheduler, &group, mirror->to);
    if (misfit == NULL &&
        move_group_mirror_rules(registry, &group).max_loss_ms == 0) { /* The user has accepted no risk. */
        if (registry_trusts_machine(registry, mirror->from) && !registry_trusts_machine(registry, mirror->to))
            return false;
        misfit = move_broken_dependency(registry, &group, mirror->from);
    }
    return misfit == NULL;
}

/* ---- the last round ---- */

static void order_last_round(struct scheduler *scheduler, const struct registry_move *mirror,
                             struct mirror_run *run)
{
    if (run->last_round_ms != 0 || !writers_have_stopped(scheduler, mirror))
        return;
    run->retry_ms = run->last_round_ms =
        scheduler->now_ms + 1; /* A round may have begun in this millisecond. */
    run->failures = 0;
    scheduler->mirrors->due_ms = run->due_ms = run->last_round_ms;
}

static bool has_last_round(const struct mirror_run *run)
{
    return run->last_round_ms != 0 && run->round_ms >= run->last_round_ms;
}

/* Units that stay on a home that stops get their last round, too. */
static bool stays_on_stopping_home(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    const struct host *home = host_find(scheduler->hosts, mirror->from);

    return home != NULL && home->awaits_last_rounds && mirror->phase == MOVE_MIRRORING &&
           mirror_busy_move(scheduler->registry, mirror) == NULL &&
           !mirror_is_paused(scheduler->registry, mirror);
}

void switchover_review(struct scheduler *scheduler, const struct registry_move *mirror,
                       struct mirror_run *run)
{
    const struct registry_move *move = mirror_busy_move(scheduler->registry, mirror);

    if (stays_on_stopping_home(scheduler, mirror))
        order_last_round(scheduler, mirror, run);
    else if (move == NULL || move->kind != MOVE_SWITCHOVER)
        run->last_round_ms = 0;
}

bool switchover_round_is_ordinary(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    const struct mirror_run *run = mirror_run_find(scheduler, mirror);

    return run != NULL && run->last_round_ms == 0 && !stays_on_stopping_home(scheduler, mirror) &&
           mirror_busy_move(scheduler->registry, mirror) == NULL;
}

int switchover_last_round(struct scheduler *scheduler, const struct registry_move *move, struct err *err)
{
    const struct registry_move *mirror = registry_move(scheduler->registry, move->mirror_id);
    struct mirror_run *run = mirror_run_find(scheduler, mirror);

    if (run == NULL)
        return false;
    order_last_round(scheduler, mirror, run);
    if (run->last_round_ms != 0 && run->failures >= ATTEMPTS_MAX)
        return err_set(err, -EIO, "the last round has failed: %s", run->error.text);
    return has_last_round(run);
}

/* ---- the delay ---- */

static bool lacks_last_round(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    const struct mirror_run *run = mirror_run_find(scheduler, mirror);

    return run != NULL && stays_on_stopping_home(scheduler, mirror) &&
           mirror_owner(scheduler->registry, mirror) != NULL && attempt_can_ask(scheduler, mirror->to) &&
           run->copy.exists && run->condition == DATA_SOUND && !has_last_round(run) &&
           (run->last_round_ms == 0 || run->failures == 0);
}

/* The mirror may not have described its copy yet. An earlier move may be about to end, and so may an update
 * in one stop, unless its data may be migrated behind closed routes. */
static bool may_become_due(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    const struct mirror_run *run = mirror_run_find(scheduler, mirror);
    const struct registry_point *point = registry_point_over(scheduler->registry, &mirror->group);

    if (point != NULL)
        return is_leaving(scheduler, mirror->from) &&
               (point_precedes_trial(point) || point->was_opened || point->phase == POINT_RESTARTING);
    return is_wanted(scheduler, mirror) && (run == NULL || (!run->copy.is_current && run->failures == 0) ||
                                            scheduler->proposals[PROPOSAL_MIRROR].in_flight);
}

/* The host may lead. The next leader would wait for its lease before it starts a unit. */
static bool awaits_start(const struct scheduler *scheduler, const struct registry_move *move)
{
    const struct registry_move *mirror = registry_move(scheduler->registry, move->mirror_id);
    const struct mirror_run *run = mirror_run_find(scheduler, mirror); /* It begins after the commit. */
    const bool is_early =
        mirror != NULL && (run == NULL || scheduler->now_ms < run->since_ms + START_WAIT_MS);

    for (size_t i = 0; i < move->trial.count && is_early; i++) {
        const struct scheduler_report *report = scheduler_report(scheduler, move->to, move->trial.items[i]);

        if (!copy_is_launched(report) || copy_phase(report) == PHASE_STOPPED ||
            copy_phase(report) == PHASE_STARTING)
            return true;
    }
    return false;
}

/* Another move gives way to a switchover. */
static bool needs_source(const struct scheduler *scheduler, const struct registry_move *move,
                         const struct host *host)
{
    if (move->kind != MOVE_SWITCHOVER)
        return host->is_stopping && move_awaits_commit(move);
    return attempt_can_ask(scheduler, move->to) &&
           (move_awaits_install(move) || awaits_start(scheduler, move));
}

bool switchovers_delay(const struct scheduler *scheduler, const struct host *host)
{
    for (const struct registry_move *move = registry_open_moves(scheduler->registry); move != NULL;
         move = move->next)
        if (streq(move->from, host->id) ? needs_source(scheduler, move, host)
                                        : streq(move->to, host->id) && move->phase == MOVE_INSTALLING &&
                                              !move_sends_data(move) && !host->is_stopping)
            return true;
    for (const struct registry_move *mirror = registry_mirrors(scheduler->registry); mirror != NULL;
         mirror = mirror->next)
        if (streq(mirror->from, host->id) &&
            (scheduler_lacks_verdict(scheduler, host) || lacks_last_round(scheduler, mirror) ||
             may_become_due(scheduler, mirror) || switchover_is_due(scheduler, mirror)))
            return true;
    return false;
}
