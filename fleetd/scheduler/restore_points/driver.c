/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/restore_points/driver.h"

#include <inttypes.h>

#include "base/cleanup.h"
#include "fleetd/scheduler/restore_points/closure.h"
#include "fleetd/scheduler/restore_points/instances.h"
#include "fleetd/scheduler/restore_points/preparation.h"
#include "fleetd/scheduler/restore_points/progress.h"
#include "raftstore/registry/machine_names.h"
#include "raftstore/registry/restore_points/failures.h"

#define ATTEMPTS_MAX    3u
#define RETRY_MAX_MS    30000u
#define ABSENT_MS       15000u /* A machine may lack a session for this long before the new revisions start. */
#define WAIT_MAX_MS     (60 * 60000u) /* For a preparation, or for the end of a job. */
#define CLOSING_MAX_MS  45000u        /* A proxy may take 30 s to end its requests. */
#define STOPPING_MAX_MS (10 * 60000u)
#define WAITING_MAX_MS  (2 * 60000u)
#define RESTART_MAX_MS  (2 * 60000u)
#define EXPIRY_CHECK_MS (10 * 60000u) /* The wall clock may be set meanwhile. */

/* One review of one point. */
struct step {
    struct scheduler *scheduler;
    const struct registry_point *point;
    struct point_run *run;
    struct effects *out;
    bool awaits_machine;
    bool is_stuck; /* A task that must succeed keeps failing. */
};

#define SAY(step, ...)    ((void)err_set(&(step)->run->doing, -EAGAIN, __VA_ARGS__))
#define ADVISE(step, ...) ((void)err_set(&(step)->run->remedy, -EAGAIN, __VA_ARGS__))

static uint64_t age_ms(const struct step *s)
{
    return s->scheduler->now_ms - s->run->begin_ms;
}

static const char *application(const struct step *s)
{
    return point_application_name(s->scheduler->registry, s->point->set);
}

/* ---- proposals ---- */

/* 'body' borrows its texts. */
static void propose_body(const struct step *s, Fleet__ChangePoint body)
{
    _cleanup_(strlist_done) struct strlist healthy = {0};

    if (s->scheduler->now_ms < proposal_next_ms(&s->scheduler->proposals[PROPOSAL_POINT]))
        return;
    body.id = s->point->id;
    body.from = s->point->phase;
    body.reason = xstrdup(body.reason);
    body.leak = xstrdup(body.leak);
    body.doubt = xstrdup(s->run->looks.doubt.text);
    if (s->point->phase == POINT_CLOSING || s->point->phase == POINT_RETURN_CLOSING)
        point_add_healthy(s->scheduler, s->point, &healthy);
    for (size_t i = 0; i < healthy.count; i++)
        PROPOSAL_APPEND(&body, healthy) = xstrdup(healthy.items[i]);
    scheduler_propose(s->scheduler, PROPOSAL_POINT, &body.base, s->out);
}

static Fleet__ChangePoint step_to(enum point_phase to, const char *reason)
{
    Fleet__ChangePoint body = FLEET__CHANGE_POINT__INIT;

    body.to = to;
    body.reason = (char *)reason;
    return body;
}

static void propose(const struct step *s, enum point_phase to, const char *reason)
{
    propose_body(s, step_to(to, reason));
}

/* Ends an update before its trial, or a return before its exchange. */
static void give_up(const struct step *s, const char *reason)
{
    const enum point_phase end = s->point->phase == POINT_STOPPING ? POINT_RESTARTING : POINT_ENDED;
    Fleet__ChangePoint body = step_to(point_is_returning(s->point) ? POINT_KEPT : end, reason);

    body.outcome = POINT_ABORTED;
    propose_body(s, body);
}

/* ---- machines ---- */

static bool is_lost(const struct step *s, const char *machine_id)
{
    return attempt_machine_is_removed(s->scheduler, machine_id) ||
           scheduler_machine_state(s->scheduler, machine_id) == MACHINE_LOST;
}

static void await_machine(struct step *s, const char *machine_id)
{
    s->awaits_machine = true;
    s->run->absent_ms = s->run->absent_ms ?: s->scheduler->now_ms;
    SAY(s, "%s does not respond", scheduler_hostname(s->scheduler, machine_id));
}

static bool has_waited(const struct step *s)
{
    return s->awaits_machine && s->scheduler->now_ms >= s->run->absent_ms + ABSENT_MS;
}

static bool is_absent(struct step *s, const char *machine_id)
{
    if (attempt_can_ask(s->scheduler, machine_id) &&
        !scheduler_leaves_in_order(s->scheduler, host_find(s->scheduler->hosts, machine_id)))
        return false;
    await_machine(s, machine_id);
    return true;
}

/* A part or a mirror whose home does not respond, or shuts down; NULL: there is none. A mirror counts also
 * before there are parts, and if its data is left out, because the point holds up its failover. */
static const struct registry_move *find_absent_home(struct step *s)
{
    const struct registry *registry = s->scheduler->registry;

    for (size_t i = 0; i < s->point->part_count; i++) {
        const struct registry_move *part = point_part(registry, s->point, i);

        if (part != NULL && is_absent(s, part->from))
            return part;
    }
    for (const struct registry_move *mirror = registry_mirrors(registry); mirror != NULL;
         mirror = mirror->next)
        if (mirror->phase == MOVE_MIRRORING && registry_point_over(registry, &mirror->group) == s->point &&
            is_absent(s, mirror->from))
            return mirror;
    return NULL;
}

/* Whether the step can go on now. Gives it up rather than hold up a failover or a switchover. */
static bool has_homes(struct step *s)
{
    const struct registry_move *absent = find_absent_home(s);
    struct err err = {0};

    if (point_check_whole(s->scheduler->registry, s->point, &err) < 0) {
        give_up(s, err.text);
        return false;
    }
    if (absent != NULL && attempt_can_ask(s->scheduler, absent->from))
        SAY(s, "%s is shutting down", scheduler_hostname(s->scheduler, absent->from));
    if (absent != NULL &&
        (has_waited(s) || is_lost(s, absent->from) || attempt_can_ask(s->scheduler, absent->from)))
        give_up(s, s->run->doing.text);
    return absent == NULL;
}

static bool has_stopped(struct step *s)
{
    const struct host *host = NULL;
    _cleanup_(freep) char *unit = point_running_unit(s->scheduler, s->point, &host);

    if (unit == NULL)
        return true;
    SAY(s, "stopping %s on %s", unit, scheduler_hostname(s->scheduler, host->id));
    if (host->state == MACHINE_READY)
        return false;
    await_machine(s, host->id);
    SAY(s, "%s does not respond, and may still run %s", scheduler_hostname(s->scheduler, host->id), unit);
    if (host->state == MACHINE_LOST)
        ADVISE(s, "fleetctl confirm-lost %s", scheduler_hostname(s->scheduler, host->id));
    else
        ADVISE(s, "fleetctl list-machines");
    return false;
}

/* ---- tasks ---- */

static struct part_run *run_of_part(const struct step *s, const struct registry_move *part)
{
    _cleanup_(freep) char *key = xasprintf("%" PRIu64, part->id);
    struct part_run *run = NAME_MAP_ENSURE(&s->run->parts, key, struct part_run);
    const uint64_t pause_ms = earlier_ms((run->failures + 1ull) * ATTEMPT_RETRY_MS, RETRY_MAX_MS);

    if (run->attempt.failed_ms != 0 && s->scheduler->now_ms >= run->attempt.failed_ms + pause_ms) {
        run->attempt = (struct attempt){0};
        run->failures++;
    }
    return run;
}

static bool run_task(const struct step *s, const struct registry_move *part, struct part_run *run,
                     enum move_task task)
{
    if (run->attempt.source.state != TASK_DONE && !attempt_can_ask(s->scheduler, part->from))
        return false;
    return attempt_on_source((struct attempt_step){s->scheduler, part, &run->attempt, s->out}, task);
}

/* Gives each home its task. Returns 1 if all are done, or -EIO if one has failed this many times. With
 * 'skips_lost', a lost home holds nothing up. */
static int run_tasks(const struct step *s, enum move_task task, const char *doing, unsigned attempts_max,
                     bool skips_lost)
{
    int result = 1;

    for (size_t i = 0; i < s->point->part_count; i++) {
        const struct registry_move *part = point_part(s->scheduler->registry, s->point, i);
        struct part_run *run = part != NULL ? run_of_part(s, part) : NULL;

        if (part == NULL || (skips_lost && is_lost(s, part->from)) || run_task(s, part, run, task) ||
            result < 0)
            continue;
        result = run->failures + (run->attempt.failed_ms != 0) >= attempts_max ? -EIO : 0;
        if (result < 0)
            SAY(s, "%s has failed on %s", doing, run->error.text);
        else
            SAY(s, "%s on %s", doing, scheduler_hostname(s->scheduler, part->from));
    }
    return result;
}

void points_take_reply(struct scheduler *scheduler, uint64_t request, const char *error)
{
    NAME_MAP_FOREACH (struct point_run, run, &scheduler->point_runs)
        NAME_MAP_FOREACH (struct part_run, part, &run->parts)
            if (attempt_take_reply(scheduler, &part->attempt, request, error, (struct move_progress){0},
                                   &part->error))
                run->due_ms = 0;
}

void points_take_contacts(struct scheduler *scheduler, uint64_t request, const char *error,
                          const struct contact *contacts, size_t count)
{
    NAME_MAP_FOREACH (struct point_run, run, &scheduler->point_runs) {
        const struct registry_point *point = registry_point(scheduler->registry, run->id);

        if (point != NULL && looks_take_reply(scheduler, point, &run->looks, request, error, contacts, count))
            run->due_ms = 0;
    }
}

/* ---- before the stop, in both directions ---- */

static bool is_prepared(const struct step *s)
{
    const int r = point_prepare(s->scheduler, s->point, &s->run->doing);

    if (r < 0 || (r == 0 && age_ms(s) >= 24 * WAIT_MAX_MS))
        give_up(s, s->run->doing.text);
    return r > 0;
}

static bool has_running_job(const struct step *s, uint64_t wait_max_ms)
{
    const char *job = point_running_job(s->scheduler, s->point);

    if (job == NULL)
        return false;
    SAY(s, "the run of %s has not ended", job);
    if (age_ms(s) >= wait_max_ms)
        give_up(s, s->run->doing.text);
    return true;
}

static void review_preparing(struct step *s)
{
    if (has_homes(s) && is_prepared(s) && !has_running_job(s, WAIT_MAX_MS))
        propose(s, POINT_COPYING, "");
}

static void review_copying(struct step *s)
{
    Fleet__ChangePoint without_copy = step_to(POINT_ENDED, s->run->doing.text),
                       closing = step_to(POINT_CLOSING, "");
    int r;

    if (!has_homes(s) || !is_prepared(s))
        return;
    r = run_tasks(s, MOVE_TASK_COPY_POINT, "copying the data", ATTEMPTS_MAX - 1, false);
    without_copy.outcome = POINT_UNPROTECTED;
    if (r < 0)
        propose_body(s, without_copy);
    if (r <= 0 || has_running_job(s, 24 * WAIT_MAX_MS))
        return;
    SAY(s, "listing the connections of the units");
    closing.leak = s->run->looks.leak.text;
    if (looks_review(s->scheduler, s->point, &s->run->looks, s->out))
        propose_body(s, closing);
}

static void review_return_preparing(struct step *s)
{
    int r;

    if (!has_homes(s) || !is_prepared(s))
        return;
    r = run_tasks(s, MOVE_TASK_CHECK_POINT, "checking the restore point", ATTEMPTS_MAX - 1, false);
    if (r < 0)
        give_up(s, s->run->doing.text);
    else if (r > 0 && !has_running_job(s, WAIT_MAX_MS))
        propose(s, POINT_RETURN_CLOSING, "");
}

/* A proxy that does not confirm costs the automatic return, but not the update. */
static void review_closing(struct step *s)
{
    Fleet__ChangePoint body =
        step_to(s->point->phase == POINT_CLOSING ? POINT_STOPPING : POINT_RETURN_STOPPING, "");
    struct err why = {0};
    bool is_pending;

    if (!has_homes(s))
        return;
    (void)point_prepare(s->scheduler, s->point, &(struct err){0});
    SAY(s, "closing the routes");
    is_pending = closure_judge(s->scheduler, s->point, &why) == CLOSURE_PENDING;
    if ((is_pending && age_ms(s) < CLOSING_MAX_MS) || has_running_job(s, 2 * CLOSING_MAX_MS))
        return;
    body.leak = why.text;
    propose_body(s, body);
}

/* ---- the update ---- */

static void review_stopping(struct step *s)
{
    int r;

    if (!has_homes(s))
        return;
    (void)point_prepare(s->scheduler, s->point, &(struct err){0});
    r = has_stopped(s) ? run_tasks(s, MOVE_TASK_FINISH_POINT, "copying the rest", 1, false) : 0;
    if (r > 0)
        propose(s, POINT_TRYING, "");
    else if (r < 0 || has_waited(s))
        give_up(s, s->run->doing.text);
    else if (age_ms(s) >= STOPPING_MAX_MS)
        give_up(s, "the stop and the last copy have taken too long");
}

/* An ordinary rollout waits for ever, but it does not keep visitors out. */
static enum trial_verdict judge_trial(struct step *s, struct err *why)
{
    enum trial_verdict verdict;

    /* A return was given up. Its cause stays, whatever the units do now. */
    if (s->point->remark[0] != '\0') {
        (void)err_set(why, -EIO, "%s", s->point->reason);
        return TRIAL_FAILED;
    }
    verdict = point_judge_trial(s->scheduler, s->point, age_ms(s), why);
    if (verdict != TRIAL_WAITING || find_absent_home(s) != NULL) {
        s->run->waiting_ms = 0;
        return verdict == TRIAL_WAITING ? TRIAL_OPEN : verdict;
    }
    s->run->waiting_ms = s->run->waiting_ms ?: s->scheduler->now_ms;
    return s->scheduler->now_ms >= s->run->waiting_ms + WAITING_MAX_MS ? TRIAL_FAILED : TRIAL_OPEN;
}

/* Returns whether the registry has all that the machines have seen; after a failure, also since then. */
static bool has_looked(const struct step *s, enum trial_verdict verdict)
{
    struct looks *looks = &s->run->looks;
    Fleet__ChangePoint note = step_to(POINT_TRYING, "");
    const bool has_failed = verdict == TRIAL_FAILED;
    bool is_complete, has_new_doubt;

    if (!has_failed)
        looks->wanted_ms = 0;
    else if (looks->wanted_ms == 0)
        looks->wanted_ms = s->scheduler->now_ms;
    is_complete = looks_review(s->scheduler, s->point, looks, s->out);
    has_new_doubt = looks->doubt.text[0] != '\0' && s->point->doubt[0] == '\0';
    if (looks->leak.text[0] == '\0' && !has_new_doubt)
        return is_complete || !has_failed;
    note.leak = looks->leak.text;
    propose_body(s, note);
    return false;
}

/* If the routes opened while a home is away, its mirror could take over with half of the update. */
static void review_trying(struct step *s)
{
    const bool is_sealed = s->point->leak[0] == '\0';
    struct err why = {0};
    const enum trial_verdict verdict = judge_trial(s, &why);
    int r;

    s->run->doing = why;
    ADVISE(s, "fleetctl rollback %s%s/", is_sealed ? "" : "--with-state ", application(s));
    if (is_sealed && !has_looked(s, verdict))
        return;
    if (verdict == TRIAL_FAILED && (is_sealed || find_absent_home(s) == NULL)) {
        propose(s, POINT_RETURN_STOPPING, why.text);
        return;
    }
    if (find_absent_home(s) != NULL || verdict == TRIAL_OPEN)
        return;
    r = run_tasks(s, MOVE_TASK_SYNC_POINT, "syncing the data", ATTEMPTS_MAX - 1, false);
    if (r != 0)
        propose(s, r > 0 ? POINT_KEPT : POINT_RETURN_STOPPING, r > 0 ? "" : s->run->doing.text);
}

static void review_kept(struct step *s)
{
    const uint64_t now_ms = scheduler_wall_ms(s->scheduler),
                   end_ms = s->point->verdict_wall_ms + POINT_KEEP_MS;

    if (now_ms >= end_ms && !point_is_way_out(s->scheduler->registry, s->point))
        propose(s, POINT_ENDED, "it is seven days old");
    else
        s->run->due_ms = s->scheduler->now_ms +
                         earlier_ms(end_ms > now_ms ? end_ms - now_ms : UINT64_MAX, EXPIRY_CHECK_MS);
}

/* ---- the return ---- */

/* The failed revisions run until they have stopped, so a leak may still show. It ends the return. While a
 * home is away, the routes cannot open, so the trial goes on. */
static bool has_late_leak(struct step *s)
{
    struct looks *looks = &s->run->looks;
    Fleet__ChangePoint body;

    if (s->point->was_opened || s->point->leak[0] != '\0')
        return false;
    (void)looks_review(s->scheduler, s->point, looks, s->out);
    if (looks->leak.text[0] == '\0')
        return false;
    body = step_to(find_absent_home(s) != NULL ? POINT_TRYING : POINT_KEPT, looks->leak.text);
    body.leak = looks->leak.text;
    propose_body(s, body);
    return true;
}

/* Before the routes have opened, no choice is left but the return. A lost home then takes part later. */
static void review_return_stopping(struct step *s)
{
    const bool is_optional = s->point->was_opened;
    int r;

    if ((is_optional && !has_homes(s)) || has_late_leak(s))
        return;
    (void)point_prepare(s->scheduler, s->point, &(struct err){0});
    r = run_tasks(s, MOVE_TASK_CHECK_POINT, "checking the restore point", is_optional ? 1 : ATTEMPTS_MAX,
                  true);
    if (r < 0 && find_absent_home(s) == NULL) {
        give_up(s, s->run->doing.text);
        return;
    }
    if (has_stopped(s) && r > 0)
        propose(s, POINT_EXCHANGING, "");
    else if (is_optional && (has_waited(s) || age_ms(s) >= STOPPING_MAX_MS))
        give_up(s, s->run->doing.text);
    else
        (void)find_absent_home(s);
}

static void await_home(struct step *s, const struct registry_move *part)
{
    const struct registry *registry = s->scheduler->registry;
    const char *unit = move_unit(part), *machine = scheduler_hostname(s->scheduler, part->from);

    if (!s->point->was_opened && registry_mirror_of(registry, unit) != NULL) {
        SAY(s,
            "%s has the restore point of %s, and does not respond: start it again, or use the older copy of "
            "the mirror",
            machine, unit);
        ADVISE(s, "fleetctl move %s --mirror", unit);
        return;
    }
    SAY(s,
        "%s has the restore point of %s, and does not respond: start it again, or give up its data with "
        "fleetctl move %s --empty, and restore a backup",
        machine, unit, unit);
    ADVISE(s, "fleetctl list-machines");
}

static void review_exchanging(struct step *s)
{
    const struct registry_move *absent;
    int r;

    (void)point_prepare(s->scheduler, s->point, &(struct err){0});
    r = has_stopped(s) ? run_tasks(s, MOVE_TASK_EXCHANGE_POINT, "exchanging the data", ATTEMPTS_MAX, false)
                       : 0;
    if (r > 0) {
        propose(s, POINT_RESTARTING, "");
        return;
    }
    s->is_stuck = r < 0;
    absent = find_absent_home(s);
    if (absent != NULL)
        await_home(s, absent);
}

/* Visitors need not wait for the watch of revisions that have been healthy. */
static void review_restarting(struct step *s)
{
    const char *unit = point_starting_unit(s->scheduler, s->point);

    if (unit != NULL)
        SAY(s, "starting %s", unit);
    if (unit == NULL || age_ms(s) >= RESTART_MAX_MS || find_absent_home(s) != NULL)
        propose(s, POINT_ENDED, "");
}

/* ---- the end ---- */

static void review_ended(struct step *s)
{
    s->run->due_ms = s->scheduler->now_ms + RETRY_MAX_MS;
    for (size_t i = 0; i < s->point->part_count; i++) {
        const struct registry_move *part = registry_move(s->scheduler->registry, s->point->parts[i]);
        Fleet__ChangePoint body = FLEET__CHANGE_POINT__INIT;

        body.deleted_part = s->point->parts[i];
        if (part == NULL || attempt_machine_is_removed(s->scheduler, part->from) ||
            run_task(s, part, run_of_part(s, part), MOVE_TASK_DROP_POINT))
            propose_body(s, body);
    }
}

/* ---- the controller ---- */

static void run_done(void *value)
{
    struct point_run *run = value;

    name_map_done(&run->parts, NULL);
    looks_done(&run->looks);
}

static struct point_run *update_run(struct scheduler *scheduler, const struct registry_point *point)
{
    _cleanup_(freep) char *key = xasprintf("%" PRIu64, point->id);
    struct point_run *run = NAME_MAP_ENSURE(&scheduler->point_runs, key, struct point_run);

    if (run->id == 0 || run->phase != point->phase) {
        const uint64_t closed_ms = run->closed_ms ?: later_ms(scheduler->now_ms, 1);
        const bool is_closed = point_closes_routes(point);

        run_done(run);
        *run = (struct point_run){.id = point->id,
                                  .phase = point->phase,
                                  .begin_ms = scheduler->now_ms,
                                  .closed_ms = is_closed ? closed_ms : 0,
                                  .is_overdue = is_closed && run->is_overdue};
        if (!point_is_open(point))
            point_end_preparations(scheduler, point->id);
    }
    return run;
}

/* Clients wait for the text, and the problems of the units depend on it. */
static void announce(const struct step *s, const struct point_run *before)
{
    if (streq(before->doing.text, s->run->doing.text) && before->is_overdue == s->run->is_overdue)
        return;
    NAME_MAP_FOREACH (const struct point_unit, entry, &s->point->units)
        scheduler_mark(s->scheduler, name_map_name(entry));
}

static void review(struct scheduler *scheduler, const struct registry_point *point, struct point_run *run,
                   struct effects *out)
{
    static void (*const phases[POINT_PHASE_COUNT])(struct step * s) = {
        [POINT_PREPARING] = review_preparing,
        [POINT_COPYING] = review_copying,
        [POINT_CLOSING] = review_closing,
        [POINT_STOPPING] = review_stopping,
        [POINT_TRYING] = review_trying,
        [POINT_KEPT] = review_kept,
        [POINT_RETURN_PREPARING] = review_return_preparing,
        [POINT_RETURN_CLOSING] = review_closing,
        [POINT_RETURN_STOPPING] = review_return_stopping,
        [POINT_EXCHANGING] = review_exchanging,
        [POINT_RESTARTING] = review_restarting,
        [POINT_ENDED] = review_ended,
    };
    struct step s = {.scheduler = scheduler, .point = point, .run = run, .out = out};
    const struct point_run before = *run;

    run->due_ms = scheduler->now_ms + ATTEMPT_POLL_MS;
    run->remedy = (struct err){0};
    phases[point->phase](&s);
    if (!s.awaits_machine)
        run->absent_ms = 0;
    run->is_overdue =
        run->closed_ms != 0 && (s.is_stuck || scheduler->now_ms >= run->closed_ms + POINT_OVERRUN_MS ||
                                (s.awaits_machine && scheduler->now_ms >= run->absent_ms + 2 * ABSENT_MS));
    announce(&s, &before);
}

void points_review(struct scheduler *scheduler, struct effects *out)
{
    const struct registry *registry = scheduler->registry;
    const bool is_changed = scheduler->point_version != registry_point_changes(registry);

    if (!is_changed && registry_open_points(registry) == NULL &&
        scheduler->now_ms < points_deadline_ms(scheduler))
        return;
    scheduler->point_version = registry_point_changes(registry);
    for (const struct registry_point *point = registry_points(registry); point != NULL; point = point->next) {
        struct point_run *run = update_run(scheduler, point);

        if (point->phase == POINT_ENDED && point->part_count == 0)
            run->due_ms = UINT64_MAX;
        else if (is_changed || point_is_open(point) || scheduler->now_ms >= run->due_ms)
            review(scheduler, point, run, out);
    }
    NAME_MAP_FOREACH (struct point_run, run, &scheduler->point_runs) {
        if (!is_changed || registry_point(registry, run->id) != NULL)
            continue;
        point_end_preparations(scheduler, run->id);
        run_done(run);
        name_map_remove(&scheduler->point_runs, run);
    }
}

uint64_t points_deadline_ms(const struct scheduler *scheduler)
{
    uint64_t due_ms = UINT64_MAX;

    NAME_MAP_FOREACH (const struct point_run, run, &scheduler->point_runs)
        due_ms = earlier_ms(due_ms, run->due_ms);
    return due_ms;
}

void points_done(struct scheduler *scheduler)
{
    name_map_done(&scheduler->point_runs, run_done);
}
