/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/move/mover.h"

#include <inttypes.h>

#include "base/cleanup.h"
#include "fleetd/scheduler/jobs/runs.h"
#include "fleetd/scheduler/mirrors/failover.h"
#include "fleetd/scheduler/mirrors/switchover.h"
#include "fleetd/scheduler/move/dependencies.h"
#include "fleetd/scheduler/move/fit.h"
#include "fleetd/scheduler/move/trial.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/prepare/requests.h"
#include "fleetd/scheduler/state.h"
#include "raftstore/registry/machine_names.h"

#define ATTEMPTS_MAX    3u
#define ABSENT_MS       (2 * 60000u)  /* A machine may lack a session for this long while the units run, */
#define ABSENT_DOWN_MS  15000u        /* and for this long while they are down. */
#define DOWNTIME_MAX_MS (10 * 60000u) /* Beyond the time that the first copy has taken. */
#define JOB_WAIT_MS     (60 * 60000u)

/* What this leader knows of a move. */
struct move_run {
    uint64_t id;
    enum move_phase phase;
    enum move_kind kind;
    struct attempt attempt;
    bool is_compared; /* Of a switchover: the old home has what the mirror has got. */
    unsigned failures;
    struct err error; /* Of the last failed attempt. */
    struct err doing;
    uint64_t absent_ms;  /* Since when a machine has no session; 0: both have one. */
    uint64_t give_up_ms; /* Of MOVE_STOPPING. */
    uint64_t loss_ms;    /* Of a failover. */
    struct err warning;  /* Of a failover. */
    uint64_t due_ms;
};

/* One review of one move. */
struct step {
    struct scheduler *scheduler;
    const struct registry_move *move;
    struct move_run *run;
    struct effects *out;
};

#define SAY(step, ...) ((void)err_set(&(step)->run->doing, -EAGAIN, __VA_ARGS__))

/* ---- questions ---- */

/* NULL: none runs. A timer's service need not have Type=oneshot. A timer that is stopping may begin a run. */
static const char *running_job(const struct scheduler *scheduler, const struct registry_move *move)
{
    const struct host *source = host_find(scheduler->hosts, move->from);

    for (size_t i = 0; i < move->group.units.count && (source == NULL || !source->is_stopping); i++) {
        const char *name = move->group.units.items[i];
        const struct registry_unit *unit = registry_unit(scheduler->registry, name);
        const struct scheduler_report *report = scheduler_report(scheduler, move->from, name);
        const bool runs = copy_is_steady(report) || copy_phase(report) == PHASE_STARTING;

        if (unit == NULL)
            continue;
        if (scheduler_is_at_work(scheduler, unit) || scheduler_has_open_run(scheduler, name) ||
            (runs && unit->desired == UNIT_STATE_LOADED &&
             plan_timer(scheduler_plan(scheduler), name, 0) != NULL) ||
            (move->phase == MOVE_STOPPING && report != NULL && str_has_suffix(name, ".timer")))
            return name;
    }
    return NULL;
}

const struct registry_move *mover_hold(const struct scheduler *scheduler, const struct host *host,
                                       const struct registry_unit *unit)
{
    const struct registry_move *move = registry_holding_move(scheduler->registry, unit, host->id);

    if (move == NULL || host_report(host, unit->name) == NULL)
        return move;
    /* The timers stop first. The other units stay for the last run, which may need them. */
    if (move->phase == MOVE_STOPPING && !move_is_failover(move) && unit->requirements->timer_starts == NULL &&
        strlist_has(&move->group.units, unit->name) && !host_is_letting_go(host, unit->name) &&
        running_job(scheduler, move) != NULL)
        return NULL;
    return move->is_restored ? NULL : move; /* The unit may be running on the installed data already. */
}

static struct move_run *find_run(const struct scheduler *scheduler, const struct registry_move *move)
{
    _cleanup_(freep) char *key = xasprintf("%" PRIu64, move->id);
    struct move_run *run = name_map_get(&scheduler->move_runs, key);

    return run != NULL && run->phase == move->phase ? run : NULL;
}

char *mover_describe(const struct scheduler *scheduler, const struct registry_move *move)
{
    const struct move_run *run = find_run(scheduler, move);
    const bool retries = run != NULL && run->failures > 0;

    return xasprintf("%s to %s: %s%s%s", move_is_failover(move) ? "failing over" : "moving",
                     scheduler_hostname(scheduler, move->to),
                     run != NULL ? run->doing.text : move_phase_to_string(move->phase),
                     retries ? "; the last attempt has failed on " : "", retries ? run->error.text : "");
}

struct move_progress mover_progress(const struct scheduler *scheduler, const struct registry_move *move)
{
    const struct move_run *run = find_run(scheduler, move);

    return run != NULL ? run->attempt.progress : (struct move_progress){0};
}

/* ---- tasks ---- */

static struct attempt_step tasks_of(const struct step *s)
{
    return (struct attempt_step){s->scheduler, s->move, &s->run->attempt, s->out};
}

void mover_take_reply(struct scheduler *scheduler, uint64_t request, const char *error,
                      struct move_progress progress)
{
    NAME_MAP_FOREACH (struct move_run, run, &scheduler->move_runs)
        if (attempt_take_reply(scheduler, &run->attempt, request, error, progress, &run->error))
            run->due_ms = 0;
}

/* ---- conditions ---- */

static void propose(const struct step *s, enum move_phase phase, const char *reason)
{
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;

    if (s->scheduler->now_ms < proposal_next_ms(&s->scheduler->proposals[PROPOSAL_MOVE]))
        return;
    body.id = s->move->id;
    body.phase = phase;
    body.kind = phase == s->move->phase ? MOVE_FAILOVER : MOVE_PLAIN;
    body.loss_ms = s->run->loss_ms;
    body.reason = xstrdup(reason);
    if (registry_level(s->scheduler->registry) >= FEATURE_LEVEL_RETURNS) {
        if (phase == (move_sends_data(s->move) ? MOVE_STOPPING : MOVE_INSTALLING))
            trial_add_units(s->scheduler, s->move, &body);
        body.digest = phase == MOVE_RETIRING ? s->run->attempt.target.result.digest : 0;
        body.remark = xstrdup(s->run->warning.text);
    }
    scheduler_propose(s->scheduler, PROPOSAL_MOVE, &body.base, s->out);
}

static bool is_connected(const struct step *s, const char *machine_id)
{
    if (attempt_can_ask(s->scheduler, machine_id))
        return true;
    SAY(s, "%s does not respond", scheduler_hostname(s->scheduler, machine_id));
    return false;
}

static bool is_lost(const struct step *s, const char *machine_id)
{
    return attempt_machine_is_removed(s->scheduler, machine_id) ||
           scheduler_machine_state(s->scheduler, machine_id) == MACHINE_LOST;
}

/* Whether a move before its commit can go on now. Gives the move up if it never can. */
static bool may_go_on(const struct step *s, unsigned attempts_max, uint64_t absent_max_ms)
{
    const struct registry_move *move = s->move;
    const struct host *source = host_find(s->scheduler->hosts, move->from);
    struct move_run *run = s->run;

    if (registry_unit(s->scheduler->registry, move_unit(move)) == NULL) {
        propose(s, MOVE_DISCARDING, "the unit was destroyed");
    } else if (run->failures >= attempts_max) {
        propose(s, MOVE_DISCARDING, run->error.text);
    } else if (move_sends_data(move) && source != NULL &&
               source->is_stopping) { /* Its tasks end, and a switchover needs the units. */
        propose(s, MOVE_DISCARDING, "its home is shutting down");
    } else if (is_connected(s, move->from) && is_connected(s, move->to)) {
        run->absent_ms = 0;
        return true;
    } else {
        run->absent_ms = run->absent_ms ?: s->scheduler->now_ms;
        if (is_lost(s, move->from) || is_lost(s, move->to) ||
            s->scheduler->now_ms >= run->absent_ms + absent_max_ms)
            propose(s, MOVE_DISCARDING, run->doing.text);
    }
    return false;
}

/* A machine sends for one move at a time, and receives for one. So moves do not lengthen each other's
 * downtime, and do not count on the same capacity. */
static bool has_turn(const struct step *s)
{
    for (const struct registry_move *other = registry_open_moves(s->scheduler->registry); other != s->move;
         other = other->next)
        if ((move_awaits_commit(other) && streq(other->from, s->move->from)) ||
            (move_awaits_install(other) && streq(other->to, s->move->to))) {
            SAY(s, "waiting for the move of %s", move_unit(other));
            return false;
        }
    return true;
}

/* A restart or a new credential may have begun one. It needs the unit's only request to prepare. */
static bool has_rollout(const struct step *s)
{
    const char *unit = move_group_rolling_unit(s->scheduler->registry, &s->move->group);

    if (unit != NULL)
        SAY(s, "waiting for the rollout of %s", unit);
    return unit != NULL;
}

static char *misfit_of(const struct step *s)
{
    return (s->move->undoes != 0 ? move_return_misfit : move_misfit)(s->scheduler, &s->move->group,
                                                                     s->move->to);
}

/* A preparation waits without a limit for a credential that its machine may not get. */
static bool is_prepared(const struct step *s)
{
    const struct host *target = host_find(s->scheduler->hosts, s->move->to);
    _cleanup_(freep) char *misfit = NULL;
    bool is_done = true;

    for (size_t i = 0; i < s->move->group.units.count; i++) {
        const struct registry_unit *unit =
            registry_unit(s->scheduler->registry, s->move->group.units.items[i]);
        const struct prepare_request *request;

        if (unit == NULL || !streq(unit->target, s->move->from) || !unit->requirements->prepare.needed)
            continue;
        request = prepare_request_make(s->scheduler, target, unit, unit->content->hash, 0);
        if (request->state == REQUEST_DONE)
            continue;
        is_done = false;
        SAY(s, "%s %s on %s%s%s", request->state == REQUEST_FAILED ? "cannot prepare" : "preparing",
            unit->name, scheduler_hostname(s->scheduler, target->id), request->text[0] != '\0' ? ": " : "",
            request->text);
        if (request->state == REQUEST_FAILED)
            propose(s, MOVE_DISCARDING, s->run->doing.text);
    }
    misfit = is_done ? NULL : misfit_of(s);
    if (misfit != NULL)
        propose(s, MOVE_DISCARDING, misfit);
    return is_done;
}

static bool has_running_job(const struct step *s)
{
    const char *unit = running_job(s->scheduler, s->move);

    if (unit != NULL)
        SAY(s, "the run of %s has not ended", unit);
    return unit != NULL;
}

/* A unit keeps its assignment until the machine reports that nothing of it is left. */
static bool has_stopped(const struct step *s)
{
    const struct host *source = host_find(s->scheduler->hosts, s->move->from);

    for (const struct assignment *entry = source->assignments; entry != NULL; entry = entry->hh.next) {
        const struct registry_unit *unit = registry_unit(s->scheduler->registry, entry->unit);
        /* A destroyed unit may still be writing, also after a move by hand has superseded its home. */
        const struct registry_home *orphan =
            unit == NULL ? registry_recorded_home(s->scheduler->registry, entry->unit) : NULL;

        if (strlist_has(&s->move->group.units, entry->unit) ||
            (orphan != NULL && state_overlaps(&orphan->data, &s->move->group.directories)) ||
            (unit == NULL && entry->requirements != NULL &&
             state_overlaps(&entry->requirements->state.written, &s->move->group.directories)) ||
            (unit != NULL && mover_hold(s->scheduler, source, unit) == s->move)) {
            SAY(s, "stopping %s", entry->unit);
            return false;
        }
    }
    return true;
}

/* Nothing is reserved on the target, so other units may have taken its capacity. */
static void advance_if_fit(const struct step *s, enum move_phase phase)
{
    _cleanup_(freep) char *why = misfit_of(s);

    if (why == NULL && phase == MOVE_STOPPING) /* A unit may have been started during the copy. */
        why = move_broken_dependency(s->scheduler->registry, &s->move->group, s->move->from);
    propose(s, why == NULL ? phase : MOVE_DISCARDING, why ?: "");
}

/* ---- the phases ---- */

/* A unit that has never been healthy may still have acknowledged a write. A return checks that before and
 * after the stop. */
static void review_revert(const struct step *s)
{
    const struct attempt *attempt = &s->run->attempt;
    const bool is_return = s->move->undoes != 0;

    SAY(s, "checking the copies");
    if (!attempt_on_target(tasks_of(s), MOVE_TASK_LOOK) ||
        (is_return && !attempt_on_source(tasks_of(s), MOVE_TASK_DIGEST)))
        return;
    if (attempt->target.result.damaged != 0 && !is_return)
        (void)err_set(&s->run->warning, -ESTALE,
                      "the kept copy was changed on %s after its last round: check the data",
                      scheduler_hostname(s->scheduler, s->move->to));
    if (attempt->target.result.has_copy == 0)
        propose(s, MOVE_DISCARDING, "the kept copy is missing or incomplete");
    else if (is_return && attempt->source.result.digest != s->move->digest)
        propose(s, MOVE_DISCARDING,
                "its data has changed since the failover, so a user must choose a copy: see fleetctl status");
    else
        advance_if_fit(s, s->move->phase == MOVE_COPYING ? MOVE_STOPPING : MOVE_INSTALLING);
}

static void review_copying(const struct step *s)
{
    struct attempt *attempt = &s->run->attempt;

    if (!may_go_on(s, ATTEMPTS_MAX, ABSENT_MS) || !has_turn(s) || has_rollout(s) || !is_prepared(s))
        return;
    if (s->move->kind == MOVE_REVERT) {
        review_revert(s);
        return;
    }
    SAY(s, "copying");
    if (!attempt_transfer(tasks_of(s), MOVE_TASK_SEND, MOVE_TASK_RECEIVE))
        return;
    attempt->copied_ms = attempt->copied_ms ?: s->scheduler->now_ms;
    if (!has_running_job(s))
        advance_if_fit(s, MOVE_STOPPING);
    else if (s->scheduler->now_ms >= attempt->copied_ms + JOB_WAIT_MS)
        propose(s, MOVE_DISCARDING, s->run->doing.text);
}

/* The home may have returned before this phase began. Only from now on it gets the units no more. */
static void review_failover(const struct step *s)
{
    const struct failover failover =
        failover_judge(s->scheduler, registry_move(s->scheduler->registry, s->move->mirror_id),
                       move_unit(s->move), s->move->kind == MOVE_TAKEOVER);

    SAY(s, "%s", failover.why.text[0] != '\0' ? failover.why.text : "changing the home");
    s->run->loss_ms = failover.loss_ms;
    s->run->warning = failover.warning;
    if (failover.verdict == FAILOVER_BLOCKED)
        propose(s, MOVE_DISCARDING, failover.why.text);
    else if (failover.verdict == FAILOVER_POSSIBLE &&
             (!attempt_can_ask(s->scheduler, s->move->from) || has_stopped(s)))
        propose(s, MOVE_INSTALLING, "");
}

static void review_switchover(const struct step *s)
{
    const int r = switchover_last_round(s->scheduler, s->move, &s->run->error);

    SAY(s, "sending the last round");
    if (r < 0)
        propose(s, MOVE_DISCARDING, s->run->error.text);
    else if (r > 0)
        advance_if_fit(s, MOVE_INSTALLING);
}

static void review_stopping(const struct step *s)
{
    if (s->scheduler->now_ms >= s->run->give_up_ms) {
        propose(s, MOVE_DISCARDING, "the stop and the last copy have taken too long");
        return;
    }
    if (move_is_failover(s->move)) {
        review_failover(s);
        return;
    }
    if (!may_go_on(s, move_sends_data(s->move) ? 1 : ATTEMPTS_MAX, ABSENT_DOWN_MS) || has_running_job(s) ||
        !has_stopped(s))
        return;
    SAY(s, "copying the rest");
    if (s->move->kind == MOVE_SWITCHOVER)
        review_switchover(s);
    else if (s->move->kind == MOVE_REVERT)
        review_revert(s);
    else if (attempt_transfer(tasks_of(s), MOVE_TASK_SEND_REST, MOVE_TASK_RECEIVE))
        advance_if_fit(s, MOVE_INSTALLING);
}

static void review_installing(const struct step *s)
{
    const struct registry_move *move = s->move;
    const bool can_install = is_connected(s, move->to);
    const char *doing = can_install ? "installing the copy" : "that machine does not respond";

    if ((can_install && s->run->failures == 0) || move->is_restored)
        SAY(s, "%s", doing);
    else
        SAY(s, "%s (to go back, with all data: fleetctl move %s %s --copied)", doing, move_unit(move),
            registry_machine_argument(s->scheduler->registry, move->from));
    if (can_install &&
        attempt_on_target(tasks_of(s), move_sends_data(move) ? MOVE_TASK_INSTALL : MOVE_TASK_TAKE_OVER))
        propose(s, MOVE_RETIRING, "");
}

/* A process outside of fleet may have written after the last round. Then the data is kept, as after a
 * failover. */
static bool may_retire(const struct step *s)
{
    const uint64_t digest = s->run->attempt.source.result.digest;

    if (s->move->kind != MOVE_SWITCHOVER || s->run->is_compared)
        return true;
    if (!attempt_on_source(tasks_of(s), MOVE_TASK_DIGEST))
        return false;
    s->run->is_compared = digest == s->move->digest || digest == MOVE_DIGEST_EMPTY;
    if (s->run->is_compared)
        s->run->attempt = (struct attempt){0};
    else
        propose(s, MOVE_RETIRING, "");
    return s->run->is_compared;
}

/* After a failover, the old home may return with the units. A host that shuts down starts no task. */
static void review_retiring(const struct step *s)
{
    const struct registry_move *move = s->move;
    const enum move_task task = move_swaps_roles(move) ? MOVE_TASK_BECOME_MIRROR : MOVE_TASK_RETIRE;
    struct attempt *attempt = &s->run->attempt;

    SAY(s, "putting the old copy aside");
    if (move->undoes != 0 &&
        (s->scheduler->placing.wanted || s->scheduler->proposals[PROPOSAL_SCHEDULE].in_flight))
        return; /* Only an open return places its units on a cordoned machine. */
    if (attempt_machine_is_removed(s->scheduler, move->from))
        propose(s, MOVE_DONE, "its machine was removed");
    else if (s->run->failures >= ATTEMPTS_MAX)
        propose(s, MOVE_DONE, s->run->error.text);
    else if (is_connected(s, move->from) &&
             !scheduler_leaves_in_order(s->scheduler, host_find(s->scheduler->hosts, move->from)) &&
             has_stopped(s) && may_retire(s) && attempt_on_source(tasks_of(s), task) &&
             (!is_connected(s, move->to) || attempt_on_target(tasks_of(s), MOVE_TASK_DISCARD) ||
              attempt->failed_ms != 0)) /* The target only has an empty directory left. */
        propose(s, MOVE_DONE, "");
}

/* While the source is away, the target's copy may be the only one. */
static void review_discarding(const struct step *s)
{
    const struct registry_move *move = s->move;

    SAY(s, "deleting the unfinished copy");
    if (attempt_machine_is_removed(s->scheduler, move->from) ||
        attempt_machine_is_removed(s->scheduler, move->to) || s->run->failures >= ATTEMPTS_MAX ||
        (is_connected(s, move->from) && is_connected(s, move->to) &&
         attempt_on_target(tasks_of(s), attempt_discard_task(s->scheduler->registry, move))))
        propose(s, MOVE_FAILED, "");
}

/* ---- the controller ---- */

/* Begins a new phase, or a new attempt, if that is due. */
static struct move_run *update_run(struct scheduler *scheduler, const struct registry_move *move)
{
    _cleanup_(freep) char *key = xasprintf("%" PRIu64, move->id);
    struct move_run *run = NAME_MAP_ENSURE(&scheduler->move_runs, key, struct move_run);
    const struct attempt *attempt = &run->attempt;
    const uint64_t copy_ms = attempt->copied_ms != 0 ? attempt->copied_ms - attempt->begin_ms : 0;

    if (run->id == 0 || run->phase != move->phase || run->kind != move->kind)
        *run = (struct move_run){.id = move->id,
                                 .phase = move->phase,
                                 .kind = move->kind,
                                 .give_up_ms = scheduler->now_ms + DOWNTIME_MAX_MS + copy_ms};
    if (attempt->failed_ms != 0 &&
        scheduler->now_ms >=
            attempt->failed_ms + earlier_ms((run->failures + 1ull) * ATTEMPT_RETRY_MS, ABSENT_DOWN_MS)) {
        run->attempt = (struct attempt){0};
        run->failures++;
    }
    run->due_ms = scheduler->now_ms + ATTEMPT_POLL_MS;
    return run;
}

void mover_mark_stopping(struct scheduler *scheduler, struct effects *out)
{
    for (const struct registry_move *move = registry_open_moves(scheduler->registry); move != NULL;
         move = move->next)
        for (size_t i = 0; i < move->group.units.count && move->phase == MOVE_STOPPING; i++)
            if (scheduler_report(scheduler, move->from, move->group.units.items[i]) != NULL)
                scheduler_mark(scheduler, move->group.units.items[i]);
}

void mover_review(struct scheduler *scheduler, struct effects *out)
{
    static void (*const phases[MOVE_DONE])(const struct step *s) = {
        [MOVE_COPYING] = review_copying,       [MOVE_STOPPING] = review_stopping,
        [MOVE_INSTALLING] = review_installing, [MOVE_RETIRING] = review_retiring,
        [MOVE_DISCARDING] = review_discarding,
    };

    NAME_MAP_FOREACH (struct move_run, run, &scheduler->move_runs)
        run->due_ms = UINT64_MAX;
    for (const struct registry_move *move = registry_open_moves(scheduler->registry); move != NULL;
         move = move->next)
        phases[move->phase](&(struct step){scheduler, move, update_run(scheduler, move), out});
    NAME_MAP_FOREACH (struct move_run, run, &scheduler->move_runs)
        if (run->due_ms == UINT64_MAX) /* Its move has ended. */
            name_map_remove(&scheduler->move_runs, run);
}

uint64_t mover_deadline_ms(const struct scheduler *scheduler)
{
    uint64_t due_ms = UINT64_MAX;

    NAME_MAP_FOREACH (const struct move_run, run, &scheduler->move_runs)
        due_ms = earlier_ms(due_ms, run->due_ms);
    return due_ms;
}

void mover_done(struct scheduler *scheduler)
{
    name_map_done(&scheduler->move_runs, NULL);
}
