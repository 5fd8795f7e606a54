/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/rollout.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/client/old_texts.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/board.h"
#include "fleetctl/wait/interrupt.h"
#include "fleetctl/wait/results.h"
#include "fleetctl/wait/retry.h"
#include "fleetctl/wait/rollout_words.h"
#include "fleetctl/wait/unit_outcome.h"

#define ROUND_MS BOARD_UPDATE_MS /* How often progress is read. */

int rollout_worse_status(int a, int b)
{
    const int highest = a > b ? a : b;

    return highest == CTL_EXIT_UNKNOWN && (a == CTL_EXIT_FAILED || b == CTL_EXIT_FAILED) ? CTL_EXIT_FAILED
                                                                                         : highest;
}

/* The unit's goal is reached, or will not be. Frees 'name', which is a key of 'goals'. */
static void finish(struct rollout_follower *f, const char *name, int code, const char *reason)
{
    results_note(f->ctl, name, result_of_exit(code), reason);
    json_object_del(f->goals, name);
    f->code = rollout_worse_status(f->code, code);
}

/* Like finish(), for a failure. 'outcome' is for the unit's row. */
static void fail(struct rollout_follower *f, const char *name, const char *outcome, const char *reason)
{
    board_settle(f->ctl->board, name, ROW_FAILED, outcome);
    finish(f, name, CTL_EXIT_FAILED, reason);
}

static void advise(struct rollout_follower *f, const char *words, const char *argument)
{
    _cleanup_(freep) char *line = xasprintf("%s %s", words, argument);

    if (!strlist_has(&f->advice, line))
        strlist_add(&f->advice, line);
}

void rollout_print_advice(const struct rollout_follower *f)
{
    for (size_t i = 0; i < f->advice.count; i++)
        print_error("%s", f->advice.items[i]);
}

static void show_progress(struct rollout_follower *f, const char *name, const json_t *rollout)
{
    _cleanup_(freep) char *step =
        rollout_words_step(&f->ctl->board->rows, rollout, json_object_get(f->taken_back, name) != NULL);

    board_wait(f->ctl->board, name, step);
}

/* ---- what has failed ---- */

/* Prints why the units fit on no machine, for each machine, as "start" does. Returns how many do not fit. */
static size_t say_unplaced(struct ctl *ctl, json_t *names)
{
    const struct outcome_goal aim = {.ctl = ctl, .what = WAIT_START};
    _cleanup_(json_decrefp) json_t *body =
        json_pack("{s:O, s:s, s:i}", "units", names, "until", "settled", "timeoutMs", 0);
    _cleanup_(json_decrefp) json_t *reply = NULL;
    size_t count = 0;
    bool arrived;

    if (json_array_size(names) > 0)
        ctl_api_call(ctl->api, "POST", "wait", body, 0, &reply, NULL);
    JSON_FOREACH (unit, json_object_get(reply, "units")) {
        if (!streq(ctl_api_text(unit, "state"), "unplaced"))
            continue;
        outcome_report(&aim, unit, &arrived);
        count++;
    }
    return count;
}

/* Says more about an instance that has failed. Nothing about a replica that "scale" has removed since, and
 * nothing if the journal is that of the older revision. */
static void tell_more(struct rollout_follower *f, const json_t *rollout, const json_t *instance,
                      const char *machine_id)
{
    const char *name = ctl_api_text(instance, "name");
    _cleanup_(json_decrefp) json_t *stored = NULL, *names = json_pack("[s]", name);

    if (!failure_log_is_new(&f->log, name, machine_id) || ctl_api_flag(instance, "keepsOlder"))
        return;
    if (machine_id[0] != '\0' ||
        (ctl_api_get(f->ctl->api, "units", name, &stored, NULL) == 0 && say_unplaced(f->ctl, names) == 0))
        failure_log_print_journal(f->ctl, name, machine_id, rollout);
}

/* Says more about each failed instance. An older fleetd names them only in the reason. */
static void tell_failed(struct rollout_follower *f, const json_t *rollout)
{
    JSON_FOREACH (instance, json_object_get(rollout, "failed"))
        tell_more(f, rollout, instance, ctl_api_text(instance, "machineID"));
}

/* Whether the instance has failed, although systemd may still restart it. */
static bool is_failing(struct ctl *ctl, const char *name)
{
    _cleanup_(json_decrefp) json_t *body =
        json_pack("{s:[s], s:s, s:i}", "units", name, "until", "settled", "timeoutMs", 0);
    _cleanup_(json_decrefp) json_t *reply = NULL;
    const json_t *unit;

    ctl_api_call(ctl->api, "POST", "wait", body, 0, &reply, NULL);
    unit = json_array_get(json_object_get(reply, "units"), 0);
    return streq(ctl_api_text(unit, "activeState"), "failed") ||
           str_has_prefix(ctl_api_text(unit, "subState"), "auto-restart");
}

/* Reports the failures of a rollout that goes on in spite of them. After Ctrl-C, also those that the leader
 * has not judged yet. */
static void tell_failing(struct rollout_follower *f, const char *name, const json_t *rollout)
{
    const json_t *instances = json_object_get(rollout, "units");
    size_t asked = 0;

    if (json_array_size(instances) == 1 && !f->is_interrupted)
        return; /* The rollout is about to end. */
    JSON_FOREACH (instance, instances) {
        const char *unit = ctl_api_text(instance, "name"), *state = ctl_api_text(instance, "state");
        const bool is_global = json_array_size(instances) > 1 && streq(unit, name);
        const char *machine_id = is_global ? ctl_api_text(instance, "machineID") : "";

        if (!ctl_api_flag(instance, "updated") || failure_log_has(&f->log, unit, machine_id))
            continue;
        if (streq(state, "failed"))
            print_error("Unit %s: %s", unit, ctl_api_text(instance, "reason"));
        else if (f->is_interrupted && streq(state, "starting") && asked++ < OUTCOME_NOTES_MAX &&
                 is_failing(f->ctl, unit))
            print_error("Unit %s has failed on %s; systemd may restart it", unit,
                        ctl_hostname(f->ctl, ctl_api_text(instance, "machineID")));
        else
            continue;
        tell_more(f, rollout, instance, machine_id);
    }
}

/* ---- how a rollout ends ---- */

/* The latest revision before number 'before' that was healthy with this content, or with another one; 0:
 * there is none. */
static json_int_t find_healthy(const json_t *history, json_int_t before, const char *hash, bool same)
{
    json_int_t found = 0;

    JSON_FOREACH (revision, json_object_get(history, "revisions")) {
        if (ctl_api_number(revision, "revision") < before && ctl_api_flag(revision, "healthy") &&
            streq(ctl_api_text(revision, "hash"), hash) == same)
            found = ctl_api_number(revision, "revision");
    }
    return found;
}

/* Whether "rollback" has a content to go back to. */
static bool has_earlier(struct rollout_follower *f, const char *name, const json_t *rollout)
{
    _cleanup_(json_decrefp) json_t *history = NULL;

    return ctl_api_get(f->ctl->api, "history", name, &history, NULL) == 0 &&
           find_healthy(history, ctl_api_number(rollout, "revision"), ctl_api_text(rollout, "hash"), false) >
               0;
}

/* The instances that were on no machine when they failed. The caller owns the list. */
static json_t *find_homeless(const json_t *rollout)
{
    json_t *names = json_array();

    JSON_FOREACH (instance, json_object_get(rollout, "units")) {
        if (streq(ctl_api_text(instance, "state"), "failed") &&
            ctl_api_text(instance, "machineID")[0] == '\0' && json_array_size(names) < WAIT_UNITS_MAX)
            json_array_append(names, json_object_get(instance, "name"));
    }
    return names;
}

/* Names the machines on which a unit has failed that has never been healthy. */
static void say_failed_start(struct ctl *ctl, const json_t *rollout)
{
    size_t count = 0;

    JSON_FOREACH (instance, json_object_get(rollout, "units")) {
        const char *machine_id = ctl_api_text(instance, "machineID");

        if (streq(ctl_api_text(instance, "state"), "failed") && machine_id[0] != '\0' &&
            count++ < OUTCOME_NOTES_MAX)
            print_error("Unit %s failed to start on %s", ctl_api_text(instance, "name"),
                        ctl_hostname(ctl, machine_id));
    }
}

/* Whether instances have failed with the revision, and have not recovered. */
static bool is_broken(const json_t *rollout)
{
    const json_int_t healthy = ctl_api_number(rollout, "healthyInstances");

    return json_array_size(json_object_get(rollout, "failed")) > 0 &&
           (healthy == 0 || healthy < ctl_api_number(rollout, "updated"));
}

static void end_paused(struct rollout_follower *f, const char *name, const json_t *rollout)
{
    const char *reason =
        json_string_value(json_object_get(rollout, "currentReason")) ?: ctl_api_text(rollout, "reason");
    const char *argument = json_string_value(json_object_get(rollout, "rollbackArgument")) ?: name;
    const bool may_go_back = has_earlier(f, name, rollout);
    _cleanup_(json_decrefp) json_t *homeless = find_homeless(rollout);

    if (!may_go_back && say_unplaced(f->ctl, homeless) > 0)
        return; /* A new unit starts as soon as it fits. */
    if (!may_go_back)
        say_failed_start(f->ctl, rollout);
    print_error("Rollout of %s paused: %s", name, reason);
    tell_failed(f, rollout);
    if (may_go_back && is_broken(rollout))
        advise(f, "To undo:     fleetctl rollback", argument);
    advise(f, "To continue: fleetctl resume", name);
    if (may_go_back)
        advise(f, "To undo:     fleetctl rollback", argument);
}

/* For a rollout that has ended and is not healthy: names the instances that keep their old content because
 * their machines do not answer. Returns whether nothing else is wrong. A global unit has no list of instances
 * by then, except for the failed ones. */
static bool say_unreachable(const json_t *rollout)
{
    const json_t *instances = json_object_get(rollout, "units");
    bool found = json_array_size(instances) == 0,
         failed = json_array_size(json_object_get(rollout, "failed")) > 0 ||
                  old_texts_rollout_has_failed(ctl_api_text(rollout, "reason"));

    fflush(stdout);
    JSON_FOREACH (instance, instances) {
        const char *state = ctl_api_text(instance, "state");

        failed |= streq(state, "failed") || streq(state, "unplaced");
        if (!streq(state, "unheard") || ctl_api_flag(instance, "updated"))
            continue;
        print_error("Unit %s is not updated yet: %s", ctl_api_text(instance, "name"),
                    ctl_api_text(instance, "reason"));
        found = true;
    }
    return found && !failed;
}

/* Returns "revision 2", or "an earlier revision" for 0. The caller owns it. */
static char *revision_text(json_int_t revision)
{
    return revision > 0 ? xasprintf("revision %" JSON_INTEGER_FORMAT, revision)
                        : xstrdup("an earlier revision");
}

/* The latest earlier revision with the unit file that a rollback has restored; 0: it is not known. */
static json_int_t find_restored(struct ctl *ctl, const char *name, const json_t *rollout)
{
    _cleanup_(json_decrefp) json_t *history = NULL;
    const char *hash = ctl_api_text(rollout, "hash");
    json_int_t found = 0;

    if (ctl->options.to > 0)
        return ctl->options.to;
    if (ctl_api_get(ctl->api, "history", name, &history, NULL) < 0)
        return 0;
    JSON_FOREACH (revision, json_object_get(history, "revisions"))
        if (ctl_api_number(revision, "revision") < ctl_api_number(rollout, "revision") &&
            streq(ctl_api_text(revision, "hash"), hash))
            found = ctl_api_number(revision, "revision");
    return found;
}

static void say_ended(struct rollout_follower *f, const char *name, const json_t *rollout, bool healthy)
{
    const char *reason = ctl_api_text(rollout, "reason"), *separator = reason[0] != '\0' ? "; " : "",
               *taken_back = ctl_api_text(f->taken_back, name);
    const json_int_t revision = ctl_api_number(rollout, "revision");
    struct board *board = f->ctl->board;
    _cleanup_(freep) char *hosts = board_has_rows(board) ? rollout_words_hosts(f->ctl, rollout) : xstrdup(""),
                          *outcome = NULL, *restored = NULL;

    if (taken_back[0] != '\0') {
        outcome = xasprintf("%s%s%s", taken_back, separator, reason);
        if (!board_has_rows(board))
            print_error("Unit %s: %s (now %" JSON_INTEGER_FORMAT ")%s%s", name, taken_back, revision,
                        separator, reason);
    } else if (streq(ctl_api_text(rollout, "state"), "failed")) {
        outcome = xasprintf("failed%s%s", separator, reason);
        if (!board_has_rows(board))
            print_error("Unit %s has failed (revision %" JSON_INTEGER_FORMAT ")%s%s", name, revision,
                        separator, reason);
    } else if (f->kind == ROLLOUT_KIND_ROLLBACK) {
        restored = revision_text(find_restored(f->ctl, name, rollout));
        outcome = xasprintf("rolled back to %s%s%s%s", restored, hosts, separator, reason);
        board_print_result(board, name, outcome, "Rolled back %s to %s (now %" JSON_INTEGER_FORMAT ")%s%s",
                           name, restored, revision, separator, reason);
    } else if (f->kind == ROLLOUT_KIND_RESTART) {
        outcome = xasprintf("restarted%s%s%s", hosts, separator, reason);
        board_print_result(board, name, outcome,
                           "Unit %s is restarted (revision %" JSON_INTEGER_FORMAT ")%s%s", name, revision,
                           separator, reason);
    } else {
        outcome = xasprintf("%s%s%s%s", revision == 1 ? "started" : "updated", hosts, separator, reason);
        board_print_result(board, name, outcome,
                           "Unit %s is rolled out (revision %" JSON_INTEGER_FORMAT ")%s%s", name, revision,
                           separator, reason);
    }
    if (taken_back[0] != '\0' || !healthy)
        board_settle(board, name, ROW_FAILED, outcome);
}

static void end_rollout(struct rollout_follower *f, const char *name, const json_t *rollout)
{
    const char *reason = ctl_api_text(rollout, "reason");
    const bool healthy = reason[0] == '\0' || ctl_api_flag(rollout, "healthy");

    if (streq(ctl_api_text(rollout, "state"), "paused")) {
        _cleanup_(freep) char *outcome = rollout_words_paused(rollout);

        end_paused(f, name, rollout);
        fail(f, name, outcome, reason);
        return;
    }
    tell_failed(f, rollout);
    if (healthy && f->is_quiet)
        board_settle(f->ctl->board, name, ROW_DONE, NULL);
    else
        say_ended(f, name, rollout, healthy);
    if (!healthy) {
        finish(f, name, say_unreachable(rollout) ? CTL_EXIT_UNKNOWN : CTL_EXIT_FAILED, reason);
        return;
    }
    json_object_set(json_object_get(f->taken_back, name) != NULL ? f->restored : f->ended, name,
                    json_object_get(rollout, "revision"));
    finish(f, name, CTL_EXIT_DONE, reason);
}

/* The leader rolls other units of the release back, too, although their rollouts may have ended. */
static void reopen_ended(struct rollout_follower *f)
{
    const char *name;
    json_t *revision;
    void *next;

    json_object_foreach_safe (f->ended, next, name, revision) {
        _cleanup_(json_decrefp) json_t *newest = NULL;

        ctl_api_get(f->ctl->api, "rollouts", name, &newest, NULL);
        if (!ctl_api_flag(newest, "automatic") ||
            ctl_api_number(newest, "revision") <= json_integer_value(revision))
            continue;
        json_object_set(f->goals, name, revision);
        json_object_del(f->ended, name);
    }
}

/* Follows the automatic rollback, which is the revision 'newest'. */
static void follow_back(struct rollout_follower *f, const char *name, const json_t *history,
                        const json_t *failed, const json_t *newest)
{
    const json_int_t goal = ctl_api_number(failed, "revision"),
                     to = find_healthy(history, goal, ctl_api_text(newest, "hash"), true);
    const char *reason = ctl_api_text(failed, "reason");
    _cleanup_(freep) char *restored = revision_text(to);

    if (ctl_api_flag(failed, "takenAlong") || !streq(ctl_api_text(failed, "state"), "failed")) {
        json_object_set_new(f->taken_back, name,
                            json_sprintf("rolled back to %s, as another unit has failed", restored));
    } else {
        print_error("Unit %s: revision %" JSON_INTEGER_FORMAT " failed; rolling back to %s: %s", name, goal,
                    restored, reason);
        tell_failed(f, failed);
        json_object_set_new(
            f->taken_back, name,
            json_sprintf("revision %" JSON_INTEGER_FORMAT " failed; rolled back to %s", goal, restored));
        advise(f, "To see more: fleetctl journal", name);
    }
    results_note(f->ctl, name, RESULT_ROLLED_BACK, reason);
    board_wait(f->ctl->board, name, "rolling back");
    json_object_set(f->goals, name, json_object_get(newest, "revision"));
    f->code = CTL_EXIT_FAILED;
    reopen_ended(f);
}

/* Whether the newest revision only restarts the awaited one, as for a new route or certificate. A restart
 * that replaces a restart may also have replaced its value. */
static bool is_continued(const struct rollout_follower *f, const json_t *awaited, const json_t *newest)
{
    const char *hash = ctl_api_text(awaited, "hash"), *state = ctl_api_text(awaited, "state");

    return hash[0] != '\0' && streq(hash, ctl_api_text(newest, "hash")) &&
           (streq(state, "done") || (streq(state, "replaced") && f->kind != ROLLOUT_KIND_RESTART));
}

/* The unit has a newer revision than the one that was waited for. */
static int explain_newer(struct rollout_follower *f, const char *name, const json_t *newest, struct err *err)
{
    const json_int_t goal = ctl_api_number(f->goals, name);
    _cleanup_(json_decrefp) json_t *history = NULL;
    int r = ctl_api_get(f->ctl->api, "history", name, &history, err);

    if (r < 0)
        return r;
    JSON_FOREACH (revision, json_object_get(history, "revisions")) {
        if (ctl_api_number(revision, "revision") == goal && is_continued(f, revision, newest)) {
            json_object_set(f->goals, name, json_object_get(newest, "revision"));
            return 0;
        }
        if (ctl_api_number(revision, "revision") != goal ||
            (!streq(ctl_api_text(revision, "state"), "failed") && !ctl_api_flag(newest, "automatic")))
            continue;
        follow_back(f, name, history, revision, newest);
        return 0;
    }
    print_error("Unit %s was changed by another request (revision %" JSON_INTEGER_FORMAT "%s%s)", name,
                ctl_api_number(newest, "revision"), ctl_api_text(newest, "user")[0] != '\0' ? ", by " : "",
                ctl_api_text(newest, "user"));
    fail(f, name, "changed by another request", "changed by another request");
    return 0;
}

/* The rollout waits for a service or a job that will not come by itself. */
static void end_without_need(struct rollout_follower *f, const char *name, const json_t *rollout)
{
    const json_t *need = json_object_get(rollout, "need");
    const bool is_paused = streq(ctl_api_text(rollout, "state"), "paused");

    failure_log_add_need(&f->log, need);
    print_error("Rollout of %s %s: %s", name, is_paused ? "paused" : "cannot proceed",
                ctl_api_text(need, "reason"));
    print_error("It continues by itself when that is fixed%s.",
                ctl_api_flag(rollout, "canRollBack") ? "; the previous revision keeps running" : "");
    fail(f, name, ctl_api_flag(rollout, "canRollBack") ? "not updated" : "not started",
         ctl_api_text(need, "reason"));
}

static void check_rollout(struct rollout_follower *f, const char *name, const json_t *rollout)
{
    const json_t *need = json_object_get(rollout, "need");
    const char *need_state = ctl_api_text(need, "state");

    if (ctl_api_flag(need, "continues"))
        return;
    if (!streq(ctl_api_text(rollout, "state"), "running")) {
        if (need != NULL && !streq(need_state, "met"))
            end_without_need(f, name, rollout);
        else
            end_rollout(f, name, rollout);
    } else if (streq(need_state, "absent") && failure_log_gives_up(&f->log, need)) {
        end_without_need(f, name, rollout);
    } else {
        tell_failing(f, name, rollout);
        results_note(f->ctl, name, RESULT_PENDING, ctl_api_text(rollout, "waitsFor"));
        show_progress(f, name, rollout);
    }
}

static int check_unit(struct rollout_follower *f, const char *name, struct err *err)
{
    _cleanup_(json_decrefp) json_t *rollout = NULL;
    int r = ctl_api_get(f->ctl->api, "rollouts", name, &rollout, err);

    if (r == -ENOENT) {
        print_error("Unit %s was destroyed during the rollout", name);
        fail(f, name, "destroyed", "destroyed during the rollout");
        return 0;
    }
    if (r < 0)
        return r;
    if (ctl_api_number(rollout, "revision") != ctl_api_number(f->goals, name))
        return explain_newer(f, name, rollout, err);
    check_rollout(f, name, rollout);
    return 0;
}

static void expect_rollouts(const struct rollout_follower *f)
{
    const char *name;
    json_t *goal;

    json_object_foreach (f->goals, name, goal)
        ctl_api_expect_get(f->ctl->api, "rollouts", name);
}

/* Waits until one of the rollouts ends, or for the next look at their progress. */
static int wait_a_while(struct rollout_follower *f, struct err *err)
{
    _cleanup_(json_decrefp) json_t *body =
        json_pack("{s:[], s:s, s:i}", "units", "until", "rolled-out", "timeoutMs", ROUND_MS);
    const char *name;
    json_t *goal;

    json_object_foreach (f->goals, name, goal)
        json_array_append_new(json_object_get(body, "units"), json_string(name));
    board_update(f->ctl->board);
    expect_rollouts(f);
    return ctl_api_call(f->ctl->api, "POST", "wait", body, ROUND_MS, NULL, err);
}

static int check_units(struct rollout_follower *f, struct err *err)
{
    const char *name;
    json_t *goal;
    void *next;
    int r = 0;

    expect_rollouts(f);
    json_object_foreach_safe (f->goals, next, name, goal) {
        r = check_unit(f, name, err);
        if (r < 0)
            return r;
    }
    fflush(stdout);
    return 0;
}

/* The companion of a wait for units. Errors are left to rollout_follow(). */
static int look_meanwhile(void *data)
{
    struct rollout_follower *f = data;

    if (now_ms() < f->next_look_ms)
        return 0;
    f->next_look_ms = now_ms() + ROUND_MS / 2;
    return check_units(f, &(struct err){0});
}

/* After Ctrl-C: reports the failures since the last look. Another Ctrl-C ends this, too. */
static void look_a_last_time(struct rollout_follower *f)
{
    pause_ms(0); /* Receives the signal. */
    f->is_interrupted = true;
    check_units(f, &(struct err){0});
}

int rollout_follow(struct rollout_follower *f)
{
    const uint64_t deadline_ms = wait_deadline_ms(f->ctl, UINT64_MAX);
    struct retry retry = {.limit_ms = RETRY_TIMEOUT_MS, .pause_ms = RETRY_PAUSE_MS};
    struct interrupt interrupt;
    int code = CTL_EXIT_DONE;

    interrupt_begin(&interrupt, f->ctl->api);
    while (code == CTL_EXIT_DONE && json_object_size(f->goals) > 0) {
        struct err err = {0};
        int r = check_units(f, &err);

        if (r == 0 && json_object_size(f->goals) > 0)
            r = wait_a_while(f, &err);
        if (r == 0)
            retry_reset(&retry);
        else if (ctl_api_is_transient(r))
            r = retry_wait(&retry, r);
        if (r == -EINTR) {
            if (retry.waits == 0)
                look_a_last_time(f);
            board_end(f->ctl->board);
            print_error("Interrupted: no longer waiting.");
            code = CTL_EXIT_INTERRUPTED;
        } else if (r < 0) {
            code = ctl_fail(&err, r, "Error waiting for rollouts");
        } else if (json_object_size(f->goals) > 0 && now_ms() >= deadline_ms) {
            board_end(f->ctl->board);
            code = ctl_error("Timed out waiting for rollouts.");
        }
    }
    if (code != CTL_EXIT_DONE)
        print_error("The rollout continues: \"fleetctl list-rollouts\" shows its progress, and \"fleetctl "
                    "pause\" pauses it.");
    interrupt_end(&interrupt, f->ctl->api);
    return code != CTL_EXIT_DONE ? code : f->code;
}

int rollout_follow_beside(struct rollout_follower *f, enum wait_for what, const struct strlist *units)
{
    const int code =
        wait_for_units_with(f->ctl, what, units, &(struct wait_companion){&f->log, look_meanwhile, f});
    struct interrupt interrupt;

    if (code != CTL_EXIT_INTERRUPTED)
        return code;
    interrupt_begin(&interrupt, f->ctl->api);
    look_a_last_time(f);
    interrupt_end(&interrupt, f->ctl->api);
    return code;
}

void rollout_follower_init(struct rollout_follower *f, struct ctl *ctl, enum rollout_kind kind)
{
    *f = (struct rollout_follower){.ctl = ctl,
                                   .kind = kind,
                                   .goals = json_object(),
                                   .ended = json_object(),
                                   .restored = json_object(),
                                   .taken_back = json_object(),
                                   .log = {.ctl = ctl}};
}

void rollout_follower_done(struct rollout_follower *f)
{
    json_decref(f->goals);
    json_decref(f->ended);
    json_decref(f->restored);
    strlist_done(&f->advice);
    json_decref(f->taken_back);
    failure_log_done(&f->log);
}
