/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/mirrors/failover.h"

#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/scheduler/liveness/leases.h"
#include "fleetd/scheduler/mirrors/migrations.h"
#include "fleetd/scheduler/mirrors/tag.h"
#include "fleetd/scheduler/mirrors/writers.h"
#include "fleetd/scheduler/move/fit.h"
#include "fleetd/scheduler/move/trial.h"
#include "fleetd/scheduler/problems/machines.h"
#include "fleetd/scheduler/reboots/queue.h"
#include "raftstore/registry/homes/sharers.h"
#include "raftstore/registry/machine_names.h"
#include "raftstore/registry/reboots/reboots.h"
#include "raftstore/registry/restore_points/points.h"
#include "units/name.h"

#define CLOCKS_DIFFER_MS 60000u

static const struct {
    enum failover_verdict verdict;
    uint64_t grace_ms;
    const char *advice;
} obstacles[] = {
    [FAILOVER_OBSTACLE_NONE] = {.verdict = FAILOVER_POSSIBLE},
    [FAILOVER_OBSTACLE_WAIT] = {.verdict = FAILOVER_SOON},
    [FAILOVER_OBSTACLE_VOTERS] = {FAILOVER_SOON, 60000, "fleetctl list-members"},
    [FAILOVER_OBSTACLE_UNWANTED] = {.verdict = FAILOVER_BLOCKED},
    [FAILOVER_OBSTACLE_HOME] = {.verdict = FAILOVER_BLOCKED},
    [FAILOVER_OBSTACLE_LEADER] = {FAILOVER_BLOCKED, 60000, "fleetctl list-members"},
    [FAILOVER_OBSTACLE_WRITER] = {FAILOVER_BLOCKED, 15000, "fleetctl restart %s"},
    [FAILOVER_OBSTACLE_UNFIT_WRITER] = {FAILOVER_BLOCKED, 15000, "fleetctl cat %s"},
    [FAILOVER_OBSTACLE_MIRROR] = {FAILOVER_BLOCKED, 60000, NULL},
    [FAILOVER_OBSTACLE_LOSS] = {FAILOVER_BLOCKED, 15000, NULL},
    [FAILOVER_OBSTACLE_UPDATE] = {.verdict = FAILOVER_BLOCKED}, /* The update has a problem of its own. */
    [FAILOVER_OBSTACLE_MIGRATION] = {FAILOVER_BLOCKED, 90000,
                                     "fleetctl list-rollouts"}, /* The default TimeoutStartSec=. */
};

enum asker { BY_LEADER, BY_USER, BY_FORECAST };

struct inquiry {
    const struct scheduler *scheduler;
    const struct registry_move *mirror;
    enum asker asker;
    const struct mirror_run *run; /* May be NULL. */
    const struct host *home;      /* NULL: it was removed. */
    enum machine_state home_state;
    const char *home_name, *mirror_name;
    struct move_group group; /* As it is now. */
    struct mirror_rules rules;
    uint64_t written_ms; /* No unit writes on the home after this time. */
    struct failover result;
};

/* The worst finding counts, and of equal ones the first. */
#define OBJECT(q, found, ...)                                     \
    do {                                                          \
        if (obstacles[found].verdict > (q)->result.verdict) {     \
            (q)->result.obstacle = (found);                       \
            (q)->result.verdict = obstacles[found].verdict;       \
            (void)err_set(&(q)->result.why, -EBUSY, __VA_ARGS__); \
        }                                                         \
    } while (0)

#define WARN(q, ...) ((void)err_set(&(q)->result.warning, -EBUSY, __VA_ARGS__))

uint64_t failover_run_on_ms(const struct scheduler *scheduler, uint64_t stop_ms)
{
    return scheduler->ttl_ms + scheduler_other_clock_ms(stop_ms) + SCHEDULER_LEASE_MARGIN_MS;
}

/* A failover that has begun has stopped the units, so they no longer fail. */
bool failover_is_needed(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    const struct mirror_run *run = mirror_run_find(scheduler, mirror);
    const struct registry_move *move = mirror_busy_move(scheduler->registry, mirror);

    if (scheduler_machine_state(scheduler, mirror->from) > MACHINE_SUSPECTED)
        return true;
    return run != NULL && run->condition != DATA_SOUND &&
           ((move != NULL && move_is_failover(move)) || trial_judge_sticky(scheduler, mirror) == FATE_DOWN);
}

static void wait_until(struct inquiry *q, uint64_t end_ms, const char *what)
{
    if (end_ms <= q->scheduler->now_ms)
        return;
    q->result.due_ms = earlier_ms(q->result.due_ms, end_ms);
    OBJECT(q, FAILOVER_OBSTACLE_WAIT, "waiting for %s", what);
}

/* ---- what the leader may do by itself ---- */

static void judge_absence(struct inquiry *q)
{
    _cleanup_(freep) char *time = duration_format(REBOOT_SETTLE_MS);

    if (q->home == NULL)
        OBJECT(q, FAILOVER_OBSTACLE_HOME, "it is unknown when %s has stopped it", q->home_name);
    else if (machine_is_down_as_planned(registry_machine(q->scheduler->registry, q->mirror->from)))
        OBJECT(q, FAILOVER_OBSTACLE_HOME, "%s is rebooting", q->home_name);
    else if (scheduler_leaves_in_order(q->scheduler, q->home) &&
             q->scheduler->now_ms < q->home->heard_ms + REBOOT_SETTLE_MS)
        OBJECT(q, FAILOVER_OBSTACLE_HOME,
               "%s or its fleetd was stopped without a last round, so it has %s to return with all data "
               "before a failover",
               q->home_name, time);
    else
        wait_until(q, q->home->heard_ms + mirror_delay_ms(&q->rules),
                   "the home's return (FailoverDelaySec=)");
}

static void judge_permission(struct inquiry *q)
{
    if (q->rules.max_loss_ms == 0)
        OBJECT(q, FAILOVER_OBSTACLE_UNWANTED, "it has no FailoverMaxLossSec=");
    else if (!mirror_has_launched_unit(q->scheduler->registry, &q->group))
        OBJECT(q, FAILOVER_OBSTACLE_UNWANTED, "it is stopped");
    else if (q->home_state == MACHINE_MISSING || q->scheduler->placing.off)
        OBJECT(q, FAILOVER_OBSTACLE_LEADER, "the leader moves no units at present");
    else if (q->asker == BY_LEADER && q->home_state != MACHINE_READY)
        judge_absence(q);
    else if (q->asker == BY_LEADER && !failover_is_needed(q->scheduler, q->mirror))
        OBJECT(q, FAILOVER_OBSTACLE_HOME, "its home, %s, is back", q->home_name);
}

/* ---- never two writers ---- */

static void object_to_writer(struct inquiry *q, const char *name)
{
    const char *why =
        unit_name_is_template(name)
            ? "systemd starts its instances"
            : sharer_why_no_lease(name, registry_unit(q->scheduler->registry, name)->requirements);

    if (why != NULL)
        OBJECT(q, FAILOVER_OBSTACLE_UNFIT_WRITER,
               "%s can write to the data, and cannot have OnDisconnect=stop, because %s", name, why);
    else
        OBJECT(q, FAILOVER_OBSTACLE_WRITER,
               "%s can write to the data, and OnDisconnect=stop has not taken effect for it", name);
}

static void judge_writers(struct inquiry *q)
{
    const struct writers writers = writers_find(q->scheduler, q->mirror, &q->group);

    q->written_ms = writers.written_ms;
    q->result.writer = writers.unleased;
    if (q->asker == BY_FORECAST) {
        q->written_ms = q->scheduler->now_ms +
                        (writers.stop_ms > 0 ? failover_run_on_ms(q->scheduler, writers.stop_ms) : 0);
        if (writers.unleased != NULL)
            object_to_writer(q, writers.unleased);
    } else if (q->home_state > MACHINE_SUSPECTED) {
        wait_until(q, writers.lease_end_ms, "the end of the home's lease");
        if (writers.unleased != NULL)
            OBJECT(q, FAILOVER_OBSTACLE_WRITER,
                   "%s may still run on %s: switch that machine off, and run: fleetctl confirm-lost %s",
                   writers.unleased, q->home_name,
                   registry_machine_argument(q->scheduler->registry, q->mirror->from));
    } else if (!attempt_can_ask(q->scheduler, q->mirror->from)) {
        OBJECT(q, FAILOVER_OBSTACLE_WAIT, "it is not known yet whether %s is lost", q->home_name);
    } else if (q->asker == BY_USER && writers.running != NULL &&
               (q->run == NULL || q->run->condition == DATA_SOUND)) {
        OBJECT(q, FAILOVER_OBSTACLE_HOME,
               "%s runs on %s, so a move without --mirror loses nothing; to go back to the mirror's copy, "
               "stop it first",
               writers.running, q->home_name);
    }
}

/* ---- the mirror ---- */

/* Returns whether the machine has a complete copy. Only a forecast relies on its earlier word. */
static bool judge_copy(struct inquiry *q)
{
    const struct mirror_run *run = q->run;
    const enum machine_state state = scheduler_machine_state(q->scheduler, q->mirror->to);

    if (state != MACHINE_READY || run == NULL || (!run->copy.is_current && q->asker != BY_FORECAST)) {
        const enum failover_obstacle silence = state <= MACHINE_SUSPECTED && q->asker != BY_FORECAST
                                                   ? FAILOVER_OBSTACLE_WAIT
                                                   : FAILOVER_OBSTACLE_MIRROR;

        if (run != NULL && run->failures > 0 && run->job != MIRROR_LOOK && run->home_session == 0)
            OBJECT(q, FAILOVER_OBSTACLE_MIRROR, "cannot examine its mirror: %s", run->error.text);
        OBJECT(q, silence, "its mirror, %s, does not respond", q->mirror_name);
        return false;
    }
    if (!run->copy.exists)
        OBJECT(q, FAILOVER_OBSTACLE_MIRROR, "its mirror, %s, has no complete copy", q->mirror_name);
    else if (run->copy.has_moment)
        q->result.loss_ms = (int64_t)q->written_ms > run->copy.moment_ms
                                ? (uint64_t)((int64_t)q->written_ms - run->copy.moment_ms)
                                : 0;
    return run->copy.exists;
}

/* A forecast has the fit of a few seconds ago, because it may be part of a trial of the planner. The loss of
 * the home ends its other moves. */
static void judge_fit(struct inquiry *q)
{
    const struct registry_move *move = registry_move_of(q->scheduler->registry, q->group.units.items[0]);
    _cleanup_(freep) char *misfit = q->asker == BY_FORECAST
                                        ? xstrdup(q->run->misfit.text)
                                        : move_misfit(q->scheduler, &q->group, q->mirror->to);
    const char *const faults[] = {misfit ?: "", q->run->lack.text,
                                  q->asker != BY_USER ? q->run->unprepared.text : ""};
    struct err err = {0};

    for (size_t i = 0; i < ARRAY_SIZE(faults); i++)
        if (faults[i][0] != '\0')
            OBJECT(q, FAILOVER_OBSTACLE_MIRROR, "%s", faults[i]);
    if ((move == NULL || (!move_is_failover(move) && q->asker != BY_FORECAST)) &&
        registry_check_target(q->scheduler->registry, &q->group, q->mirror->to, &err) < 0)
        OBJECT(q, FAILOVER_OBSTACLE_MIRROR, "%s", err.text);
}

/* ---- what the copy lacks ---- */

/* What began after this time has not reached the data. */
static uint64_t silence_ms(const struct inquiry *q)
{
    if (q->asker == BY_FORECAST || q->home == NULL)
        return UINT64_MAX;
    return q->home_state == MACHINE_READY ? q->written_ms : q->home->message_ms;
}

/* A user accepts any loss, but the earlier revisions must not get the data of a release that was undone. The
 * first round after the return ends that. */
static void judge_undone_data(struct inquiry *q)
{
    const struct registry_point *point = registry_undone_point(q->scheduler->registry, move_unit(q->mirror));

    if (point != NULL && q->run->copy.wall_ms <= point->verdict_wall_ms + CLOCKS_DIFFER_MS)
        OBJECT(q, FAILOVER_OBSTACLE_MIRROR,
               "the copy on %s still has the data of release %u, which was rolled back: wait for the next "
               "round, or "
               "first apply the files of that release without RollbackWithState=",
               q->mirror_name, point->release);
}

static void judge_loss(struct inquiry *q)
{
    const struct mirror_copy *copy = &q->run->copy;
    const char *directory = mirror_lacking_directory(q->mirror, &q->group);
    const enum migration_risk risk = migrations_judge(q->scheduler, q->mirror, q->run, silence_ms(q));
    const bool was_complete = q->mirror->outage_tag != 0 &&
                              q->mirror->outage_tag ==
                                  mirror_tag_of_outage(q->scheduler->registry, q->mirror, copy->tag),
               lacks_data = !was_complete && directory != NULL &&
                            (q->run->lacking_ms <= silence_ms(q) || q->run->lacking_ms <= q->run->since_ms),
               lacks_migration = !was_complete && risk == MIGRATION_LOST;
    _cleanup_(freep) char *limit = duration_format(q->rules.max_loss_ms),
                          *loss = move_describe_loss(q->result.loss_ms), *time = wall_format(copy->wall_ms),
                          *lacking = directory != NULL ? state_describe_data(directory) : NULL;

    if (copy->is_damaged)
        WARN(q, "the copy is damaged: its files were changed on %s after the last round", q->mirror_name);
    else if (lacking != NULL)
        WARN(q, "the copy lacks %s", lacking);
    else if (!copy->has_moment)
        WARN(q, "the age of the copy is unknown, and it may lack a migration; it is from no earlier than %s",
             time);
    else if (risk != MIGRATION_NONE)
        WARN(q, "the copy is from before the latest update, job or restore: repeat any migration");
    if (q->asker == BY_USER && risk != MIGRATION_NONE)
        judge_undone_data(q);
    if (q->asker == BY_USER)
        return;
    q->result.is_complete =
        copy->has_moment && !lacks_data && !lacks_migration && !migrations_await_report(q->run);
    if (copy->is_damaged)
        OBJECT(q, FAILOVER_OBSTACLE_MIRROR, "%s", q->result.warning.text);
    else if (lacks_data)
        OBJECT(q, FAILOVER_OBSTACLE_MIRROR, "the copy on %s lacks %s", q->mirror_name, lacking);
    else if (!copy->has_moment)
        OBJECT(q, FAILOVER_OBSTACLE_MIRROR,
               "the age of the copy on %s is unknown, as after a boot of that machine%s%s", q->mirror_name,
               copy->wall_ms != 0 ? "; it is from no earlier than " : "", copy->wall_ms != 0 ? time : "");
    else if (q->result.loss_ms > q->rules.max_loss_ms)
        OBJECT(q, FAILOVER_OBSTACLE_LOSS, "on its mirror, %s, %s, which exceeds FailoverMaxLossSec=%s",
               q->mirror_name, loss, limit);
    else if (lacks_migration)
        OBJECT(q, FAILOVER_OBSTACLE_MIGRATION,
               "the copy on %s is from before the latest update, job or restore, so it may lack a migration",
               q->mirror_name);
}

/* ---- the verdict ---- */

static void find_obstacles(struct inquiry *q, const char *unit)
{
    const struct registry *registry = q->scheduler->registry;
    const struct registry_unit *owner = mirror_owner(registry, q->mirror);
    struct err err = {0};

    if (unit == NULL)
        unit = owner != NULL ? owner->name : move_unit(q->mirror);
    if (move_group_find(registry, unit, &q->group, &err) < 0) {
        OBJECT(q, FAILOVER_OBSTACLE_MIRROR, "%s", err.text);
        return;
    }
    q->rules = move_group_mirror_rules(registry, &q->group);
    if (registry_check_points(registry, &q->group, q->asker == BY_USER ? MOVE_TAKEOVER : MOVE_FAILOVER,
                              &err) < 0)
        OBJECT(q, FAILOVER_OBSTACLE_UPDATE, "%s", err.text);
    if (q->asker != BY_USER)
        judge_permission(q);
    judge_writers(q);
    if (!judge_copy(q))
        return;
    judge_fit(q);
    if (q->asker != BY_LEADER || failover_is_needed(q->scheduler, q->mirror))
        judge_loss(q);
    if (q->asker == BY_FORECAST && problems_majority_needs(q->scheduler, q->mirror->from))
        OBJECT(q, FAILOVER_OBSTACLE_LEADER, "without %s, too few voters would be left to elect a leader",
               q->home_name);
    if (q->asker == BY_FORECAST && problems_majority_needs(q->scheduler, NULL))
        OBJECT(q, FAILOVER_OBSTACLE_VOTERS, "the loss of one voter would stop the unit, and leave no leader");
}

static struct failover judge(const struct scheduler *scheduler, const struct registry_move *mirror,
                             const char *unit, enum asker asker)
{
    struct inquiry q = {scheduler, mirror, asker,
                        .result = {.loss_ms = MOVE_LOSS_UNKNOWN, .due_ms = UINT64_MAX}};

    if (mirror == NULL || mirror->phase != MOVE_MIRRORING) {
        OBJECT(&q, FAILOVER_OBSTACLE_MIRROR, "it has no mirror%s",
               asker == BY_FORECAST ? "" : " (see MirrorIntervalSec=)");
        return q.result;
    }
    q.run = mirror_run_find(scheduler, mirror);
    q.home = host_find(scheduler->hosts, mirror->from);
    q.home_state = q.home != NULL ? q.home->state : MACHINE_LOST;
    q.home_name = scheduler_hostname(scheduler, mirror->from);
    q.mirror_name = scheduler_hostname(scheduler, mirror->to);
    find_obstacles(&q, unit);
    move_group_done(&q.group);
    return q.result;
}

struct failover failover_judge(const struct scheduler *scheduler, const struct registry_move *mirror,
                               const char *unit, bool by_user)
{
    return judge(scheduler, mirror, unit, by_user ? BY_USER : BY_LEADER);
}

struct failover failover_forecast(const struct scheduler *scheduler, const struct registry_move *mirror)
{
    return judge(scheduler, mirror, NULL,
                 mirror != NULL && failover_is_needed(scheduler, mirror) ? BY_LEADER : BY_FORECAST);
}

uint64_t failover_grace_ms(const struct failover *failover)
{
    return obstacles[failover->obstacle].grace_ms;
}

char *failover_advice(const struct failover *failover, const char *unit)
{
    return problem_advice(
        obstacles[failover->obstacle].advice ?: problem_kind_row(PROBLEM_FAILOVER_BLOCKED)->advice,
        failover->obstacle == FAILOVER_OBSTACLE_WRITER || failover->obstacle == FAILOVER_OBSTACLE_UNFIT_WRITER
            ? failover->writer
            : unit);
}
