/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/mirrors/rounds.h"

#include "base/cleanup.h"
#include "base/disk_space.h"
#include "fleetd/scheduler/homes/restore.h"
#include "fleetd/scheduler/mirrors/choice.h"
#include "fleetd/scheduler/mirrors/switchover.h"
#include "fleetd/scheduler/mirrors/tag.h"
#include "fleetd/scheduler/move/trial.h"

#define FIRST_RETRY_MS 2000u
#define BACKOFF_MAX_MS (5 * 60000u)
#define EXAMINE_MS     5000u
#define RECHECK_MS     10000u
#define ROUNDS_MAX     4u /* At a time, on one machine. First copies, which may be long, get half of them. */

/* For mirror_next_round_ms(). */
#define QUICK_MS          250u
#define BATCHES_MIN       6u /* In one interval. */
#define BATCH_STEP_MS_MAX 5000u

static void end_job(struct mirror_run *run)
{
    run->job = MIRROR_IDLE;
    run->attempt = (struct attempt){0};
}

static uint64_t session_of(const struct scheduler *scheduler, const char *machine_id)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return host != NULL && host->state <= MACHINE_SUSPECTED ? host->session_id : 0;
}

void mirror_follow_sessions(const struct scheduler *scheduler, struct mirror_run *run)
{
    const uint64_t home = session_of(scheduler, run->from), mirror = session_of(scheduler, run->to);

    if (home == run->home_session && mirror == run->mirror_session)
        return;
    if (run->job == MIRROR_CHECK) /* The end of a session says nothing of the machine. */
        run->lack = (struct err){0};
    end_job(run);
    run->sessions_ms = scheduler->now_ms;
    run->home_session = home;
    run->mirror_session = mirror;
    run->copy.is_current = false;
    run->failures = 0;
    run->retry_ms = run->round_ms = run->check_ms = run->misfit_ms = run->examined_ms = 0;
    run->condition = DATA_SOUND;
    run->knows_condition = false;
}

/* A round that fails again and again may freeze the units each time. So the wait doubles. */
static void fail(const struct scheduler *scheduler, struct mirror_run *run, uint64_t interval_ms)
{
    const uint64_t wait_ms =
        run->failures == 0 ? FIRST_RETRY_MS : interval_ms << earlier_ms(run->failures - 1, 10);

    run->failures++;
    run->retry_ms = scheduler->now_ms + earlier_ms(wait_ms, later_ms(interval_ms, BACKOFF_MAX_MS));
    end_job(run);
}

/* Whether the attempt has failed, and the other machine has had its time to tell why. */
static bool has_failed(const struct scheduler *scheduler, const struct attempt *attempt)
{
    return attempt->failed_ms != 0 &&
           (scheduler->now_ms >= attempt->failed_ms + ATTEMPT_RETRY_MS ||
            (attempt->source.state != TASK_RUNNING && attempt->target.state != TASK_RUNNING));
}

/* ---- what is due ---- */

static bool uses_machine(const struct mirror_run *run, const char *machine_id)
{
    return streq(run->from, machine_id) || streq(run->to, machine_id);
}

/* A round has ended on this machine, so the one that has waited longest need not await the next poll. */
static void pass_turn(const struct scheduler *scheduler, const char *machine_id)
{
    struct mirrors *mirrors = scheduler->mirrors;
    struct mirror_run *next = NULL;

    for (size_t i = 0; i < mirrors->count; i++) {
        struct mirror_run *other = mirrors->all[i];

        if (other->waiting_ms != 0 && other->due_ms > scheduler->now_ms && uses_machine(other, machine_id) &&
            (next == NULL || other->waiting_ms < next->waiting_ms))
            next = other;
    }
    if (next != NULL)
        mirrors->due_ms = next->due_ms = scheduler->now_ms;
}

/* A round that has waited longer counts like one that runs, so that busy mirrors do not keep all turns. */
static bool has_turn(const struct scheduler *scheduler, const struct mirror_run *run, const char *machine_id)
{
    unsigned all = 0, first = 0;

    for (size_t i = 0; i < scheduler->mirrors->count; i++) {
        const struct mirror_run *other = scheduler->mirrors->all[i];
        const bool is_ahead = (other->job == MIRROR_ROUND && !mirror_round_is_slow(scheduler, other)) ||
                              (other->waiting_ms != 0 && other->waiting_ms < run->waiting_ms);

        if (is_ahead && uses_machine(other, machine_id)) {
            all += other->copy.exists;
            first += !other->copy.exists;
        }
    }
    return all + earlier_ms(first, ROUNDS_MAX / 2) < ROUNDS_MAX &&
           (run->copy.exists || first < ROUNDS_MAX / 2);
}

/* A round must freeze the units that use the data now, and must not send data that a restore has outdated.
 * Returns 1 if the registry is yet to get the present group. */
static int check_group(struct attempt_step s, const struct registry_unit *owner, struct err *err)
{
    const struct registry *registry = s.scheduler->registry;
    const struct move_group *known = &s.move->group;
    _cleanup_(move_group_done) struct move_group group = {0};

    if (move_group_find(registry, owner->name, &group, err) < 0)
        return -EBUSY;
    for (size_t i = 0; i < group.units.count; i++) {
        const struct registry_home *home = registry_recorded_home(registry, group.units.items[i]);

        if (home != NULL && (home->backup_version != 0 || scheduler_rival(s.scheduler, home) != RIVAL_NONE))
            return err_set(err, -EBUSY, "the data of %s may be outdated since the restore", home->unit);
    }
    if (strlist_has_same(&group.units, &known->units) &&
        strlist_has_same(&group.directories, &known->directories) &&
        group.required_count == known->required_count)
        return 0;
    if (registry_check_target(registry, &group, s.move->to, err) < 0)
        return -EBUSY;
    mirror_propose_machine(s.scheduler, owner->name, s.move->to, "its directories or volumes have changed",
                           s.out);
    return 1;
}

/* A round refuses bad data by itself. The examination tells the leader why. */
static bool needs_examination(struct attempt_step s, const struct mirror_run *run)
{
    if (!attempt_can_ask(s.scheduler, s.move->from) || !mirror_can_examine(s.scheduler->registry, s.move) ||
        (run->examined_ms != 0 && s.scheduler->now_ms < run->examined_ms + EXAMINE_MS))
        return false;
    if (s.move->phase == MOVE_REPLACED)
        return !run->knows_condition;
    return run->copy.exists && (run->condition != DATA_SOUND || run->failures > 0 ||
                                trial_judge_sticky(s.scheduler, s.move) == FATE_DOWN);
}

/* The right data may have returned just before the units started. So only a later examination counts. */
static void follow_units(struct attempt_step s, struct mirror_run *run)
{
    const bool ran_on_older = run->runs_on_older;

    run->runs_on_older = run->condition == DATA_OLDER && trial_judge_sticky(s.scheduler, s.move) == FATE_GOOD;
    if (!run->runs_on_older || ran_on_older)
        return;
    if (run->job == MIRROR_EXAMINE)
        end_job(run);
    run->knows_condition = false;
    run->examined_ms = 0;
}

static void set_tag(struct attempt_step s, struct mirror_run *run)
{
    run->attempt.tag = mirror_tag_now(s.scheduler, s.move, NULL);
    run->awaits_start =
        run->awaits_start || run->attempt.tag != run->tag; /* Else each next round would be due at once. */
}

/* The home has little time, so this round waits for no turn. */
static enum mirror_job due_last_round(struct attempt_step s, struct mirror_run *run)
{
    if (run->last_round_ms == 0 ||
        s.scheduler->now_ms < run->last_round_ms + (uint64_t)run->failures * FIRST_RETRY_MS ||
        run->round_ms >= run->last_round_ms || !attempt_can_ask(s.scheduler, s.move->from))
        return MIRROR_IDLE;
    set_tag(s, run);
    return MIRROR_ROUND;
}

static bool claims_spares(const struct scheduler *scheduler, const char *machine_id)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return host != NULL && host->health.claims_spares;
}

/* Only an ordinary round gives up a spare copy. A machine may claim for ever, so such rounds have a limit. */
static bool is_claimed(struct attempt_step s, const struct mirror_run *run)
{
    if (run->claim_ms != 0 && s.scheduler->now_ms < run->claim_ms + DISK_CLAIM_MS)
        return false;
    return (claims_spares(s.scheduler, run->from) || claims_spares(s.scheduler, run->to)) &&
           switchover_round_is_ordinary(s.scheduler, s.move);
}

uint64_t mirror_next_round_ms(uint64_t round_ms, uint64_t interval_ms, bool was_quick, size_t mirror_count)
{
    const uint64_t step_ms = earlier_ms(interval_ms / BATCHES_MIN, BATCH_STEP_MS_MAX);

    if (!was_quick || mirror_count <= ROUNDS_MAX || step_ms < 2 * QUICK_MS)
        return round_ms + interval_ms;
    return round_ms + interval_ms - round_ms % interval_ms % step_ms;
}

static enum mirror_job due_round(struct attempt_step s, struct mirror_run *run,
                                 const struct registry_unit *owner, uint64_t interval_ms, uint64_t waited_ms)
{
    const bool is_outdated = run->round_ms == 0 || run->round_ms < run->last_round_ms || run->failures > 0 ||
                             run->lacking_ms != 0 || (run->tag != 0 && run->tag != run->copy.tag);
    const uint64_t next_ms =
        mirror_next_round_ms(run->round_ms, interval_ms, run->was_quick, s.scheduler->mirrors->count);
    const uint64_t due_ms = later_ms(run->retry_ms, is_outdated ? 0 : next_ms);
    const bool is_for_claim = is_claimed(s, run);
    int r;

    if (s.scheduler->now_ms < due_ms && !is_for_claim) {
        run->due_ms = earlier_ms(run->due_ms, due_ms);
        return MIRROR_IDLE;
    }
    if (!attempt_can_ask(s.scheduler, s.move->from) || run->condition != DATA_SOUND)
        return MIRROR_IDLE;
    run->waiting_ms = waited_ms ?: s.scheduler->now_ms;
    if (!has_turn(s.scheduler, run, run->from) || !has_turn(s.scheduler, run, run->to))
        return MIRROR_IDLE;
    run->waiting_ms = 0;
    r = check_group(s, owner, &run->error);
    if (r < 0) { /* This has frozen nothing, so it needs no longer wait. */
        run->failures = later_ms(run->failures, 1);
        run->retry_ms = s.scheduler->now_ms + FIRST_RETRY_MS;
    }
    set_tag(s, run);
    run->attempt.needs_both_slots = !run->copy.exists && mirror_replaces_full_one(s.scheduler, s.move);
    if (r == 0 && is_for_claim)
        run->claim_ms = s.scheduler->now_ms;
    return r == 0 ? MIRROR_ROUND : MIRROR_IDLE;
}

static enum mirror_job due_job(struct attempt_step s, struct mirror_run *run, uint64_t interval_ms,
                               uint64_t waited_ms)
{
    const struct registry_unit *owner =
        s.move->phase == MOVE_MIRRORING ? mirror_owner(s.scheduler->registry, s.move) : NULL;
    const struct registry_move *move = mirror_busy_move(s.scheduler->registry, s.move);
    const bool responds = attempt_can_ask(s.scheduler, s.move->to);

    if (responds && !run->copy.is_current)
        return s.scheduler->now_ms >= run->look_ms ? MIRROR_LOOK : MIRROR_IDLE;
    if (move != NULL)
        return responds && move->kind == MOVE_SWITCHOVER ? due_last_round(s, run) : MIRROR_IDLE;
    if (mirror_is_paused(s.scheduler->registry, s.move))
        return MIRROR_IDLE;
    if (needs_examination(s, run))
        return MIRROR_EXAMINE;
    if (!responds || owner == NULL)
        return MIRROR_IDLE;
    if (s.scheduler->now_ms >= run->check_ms && mirror_is_prepared(s.scheduler, run))
        return MIRROR_CHECK;
    return due_round(s, run, owner, interval_ms, waited_ms);
}

/* ---- the jobs ---- */

/* The machine has measured the age after the question was sent, by its own clock. */
static void look(struct attempt_step s, struct mirror_run *run)
{
    const struct move_progress *result = &s.attempt->target.result;

    if (attempt_on_target(s, MOVE_TASK_LOOK)) {
        run->was_described = true;
        run->knows_condition = run->knows_condition && run->copy.generation == result->generation;
        run->copy = (struct mirror_copy){
            .is_current = true,
            .exists = result->has_copy != 0,
            .has_moment = result->has_copy != 0 && result->age_ms != 0,
            .moment_ms = (int64_t)s.attempt->begin_ms - (int64_t)scheduler_other_clock_ms(result->age_ms),
            .wall_ms = result->copy_wall_ms,
            .tag = result->tag,
            .empty = result->empty,
            .generation = result->generation,
            .is_damaged = result->damaged != 0,
            .lacks_space = result->lacks_space != 0,
        };
        end_job(run);
    } else if (s.attempt->failed_ms != 0) {
        run->look_ms = s.scheduler->now_ms + FIRST_RETRY_MS;
        run->failures = later_ms(run->failures, 1);
        end_job(run);
    }
}

static void check(struct attempt_step s, struct mirror_run *run)
{
    const bool is_fit = attempt_on_target(s, MOVE_TASK_CHECK_TARGET);

    if (!is_fit && s.attempt->failed_ms == 0)
        return;
    if (is_fit)
        run->lack = (struct err){0};
    run->check_ms = is_fit ? UINT64_MAX : s.scheduler->now_ms + RECHECK_MS;
    end_job(run);
}

static void examine(struct attempt_step s, struct mirror_run *run)
{
    const uint64_t condition = s.attempt->source.result.condition;

    s.attempt->generation = run->copy.generation;
    if (attempt_on_source(s, MOVE_TASK_EXAMINE)) {
        if (run->condition != DATA_SOUND) /* After a repair, the next round is due at once. */
            run->retry_ms = run->round_ms = 0;
        else if (condition != DATA_SOUND) /* A failover may follow, so a look must search for damage. */
            run->copy.is_current = false;
        run->condition = condition < DATA_CONDITION_COUNT ? (enum data_condition)condition : DATA_UNUSABLE;
        run->knows_condition = true;
    } else if (s.attempt->failed_ms == 0) {
        return;
    }
    run->examined_ms = s.scheduler->now_ms;
    end_job(run);
}

/* The copy is of a moment after the round was ordered. */
static void run_round(struct attempt_step s, struct mirror_run *run, uint64_t interval_ms)
{
    const struct attempt *attempt = s.attempt;

    if (attempt_transfer(s, MOVE_TASK_SEND_ROUND, MOVE_TASK_RECEIVE_ROUND)) {
        run->copy = (struct mirror_copy){true,
                                         true,
                                         true,
                                         (int64_t)attempt->begin_ms,
                                         attempt->begin_ms + (uint64_t)s.scheduler->wall_offset_ms,
                                         attempt->tag,
                                         attempt->target.result.empty,
                                         attempt->target.result.generation,
                                         .is_damaged = false};
        run->round_ms = attempt->begin_ms;
        run->was_quick = s.scheduler->now_ms - attempt->begin_ms <= QUICK_MS;
        pass_turn(s.scheduler, run->from);
        pass_turn(s.scheduler, run->to);
        run->pause_ms = attempt->source.result.pause_ms ?: run->pause_ms;
        run->failures = 0;
        end_job(run);
    } else if (has_failed(s.scheduler, attempt)) {
        const bool may_have_yielded = attempt->begin_ms == run->claim_ms && run->last_round_ms == 0;

        run->copy.is_current = false;
        /* An update restarts the units, which spoils a round. The update's rollout must await the next one.
         * Likewise, a shutdown must await a round that has begun as its last one. */
        if (attempt->tag != mirror_tag_now(s.scheduler, s.move, NULL) ||
            attempt->begin_ms < run->last_round_ms)
            end_job(run);
        else
            fail(s.scheduler, run, interval_ms);
        /* An earlier attempt would fail, too, and the one after it would wait for a whole interval. */
        if (may_have_yielded && interval_ms > DISK_CLAIM_MS)
            run->retry_ms = s.scheduler->now_ms + DISK_CLAIM_MS;
    } else {
        run->due_ms = earlier_ms(run->due_ms, s.scheduler->now_ms + ATTEMPT_POLL_MS);
    }
}

void mirror_run_jobs(struct scheduler *scheduler, const struct registry_move *mirror, struct mirror_run *run,
                     struct effects *out)
{
    const struct attempt_step s = {scheduler, mirror, &run->attempt, out};
    const struct registry_move *move = mirror_busy_move(scheduler->registry, mirror);
    const uint64_t interval_ms = move_group_mirror_rules(scheduler->registry, &mirror->group).interval_ms;
    const uint64_t waited_ms = run->waiting_ms;
    const bool awaits_last_round =
        move != NULL && move->kind == MOVE_SWITCHOVER && move->phase == MOVE_STOPPING;

    run->waiting_ms = 0;
    follow_units(s, run);
    /* The tasks of a restore point end a round on its home, which is no failure of the mirror. */
    if (run->job == MIRROR_ROUND && mirror_is_paused(scheduler->registry, mirror)) {
        end_job(run);
        run->copy.is_current = false;
        run->round_ms = 0;
    }
    /* The move's tasks end those of the mirror, and must not be ended by them. */
    if (move != NULL && !awaits_last_round && (!move_is_failover(move) || run->job == MIRROR_ROUND)) {
        end_job(run);
        run->copy.is_current = false;
        run->round_ms = 0;
        return;
    }
    if (run->job == MIRROR_IDLE)
        run->job = due_job(s, run, interval_ms, waited_ms);
    if (run->job == MIRROR_IDLE)
        return;
    if (run->job == MIRROR_LOOK)
        look(s, run);
    else if (run->job == MIRROR_CHECK)
        check(s, run);
    else if (run->job == MIRROR_EXAMINE)
        examine(s, run);
    else
        run_round(s, run, interval_ms);
    if (run->job == MIRROR_IDLE)
        run->due_ms = scheduler->now_ms + 1;
}

static bool may_delete(const struct scheduler *scheduler, const struct registry_move *mirror,
                       struct mirror_run *run)
{
    if (has_failed(scheduler, &run->attempt))
        fail(scheduler, run, RECHECK_MS);
    return scheduler->now_ms >= run->retry_ms && mirror_busy_move(scheduler->registry, mirror) == NULL;
}

void mirror_trim_files(struct scheduler *scheduler, const struct registry_move *mirror,
                       struct mirror_run *run, struct effects *out)
{
    const struct attempt_step s = {scheduler, mirror, &run->attempt, out};

    if (registry_level(scheduler->registry) < FEATURE_LEVEL_TRIMS || !may_delete(scheduler, mirror, run))
        return;
    if (attempt_can_ask(scheduler, mirror->from))
        (void)attempt_on_source(s, MOVE_TASK_TRIM);
    if (attempt_can_ask(scheduler, mirror->to))
        (void)attempt_on_target(s, MOVE_TASK_TRIM);
}

bool mirror_delete_files(struct scheduler *scheduler, const struct registry_move *mirror,
                         struct mirror_run *run, struct effects *out)
{
    const struct attempt_step s = {scheduler, mirror, &run->attempt, out};
    bool has_source, has_target;

    if (!may_delete(scheduler, mirror, run))
        return false;
    has_source = attempt_machine_is_removed(scheduler, mirror->from) ||
                 (attempt_can_ask(scheduler, mirror->from) && attempt_on_source(s, MOVE_TASK_DISCARD));
    has_target = attempt_machine_is_removed(scheduler, mirror->to) ||
                 (attempt_can_ask(scheduler, mirror->to) &&
                  attempt_on_target(s, attempt_discard_task(scheduler->registry, mirror)));
    return has_source && has_target;
}
