/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/wait.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/board.h"
#include "fleetctl/wait/interrupt.h"
#include "fleetctl/wait/results.h"
#include "fleetctl/wait/retry.h"
#include "fleetctl/wait/unit_outcome.h"

#define FIRST_NOTE_MS 3000
#define ROUND_MS      15000 /* For one request; then changed reasons are printed. The API allows 60000. */
#define PAUSE_MS      500   /* After an early answer. */
#define GATHER_MS     20    /* With many units: lets several settle for one answer. */
#define COMPANION_MS  BOARD_UPDATE_MS /* For one request, if there is a companion or a board. */
#define GATHER_UNITS  32

/* How long another scheduler (Scheduler=) may take to place or move a unit; for a stop, where that hardly
 * matters, a moment. */
#define SCHEDULER_MS      10000
#define SCHEDULER_STOP_MS 1000

static const char *const until[] = {
    [WAIT_START] = "settled",     [WAIT_LOAD] = "settled", [WAIT_STOP] = "settled",
    [WAIT_UNLOAD] = "inactive",   [WAIT_DESTROY] = "gone", [WAIT_RESTART] = "settled",
    [WAIT_ELSEWHERE] = "settled",
};

struct waiter {
    struct outcome_goal aim;
    struct strlist *done;
    const struct wait_companion *companion; /* May be NULL. */
    struct strlist left;                    /* In the order of the command line. */
    /* The index in 'left' at which the next request begins, if one request cannot have all. */
    size_t turn;
    json_t *reasons; /* Name -> the reason that was printed last. */
    json_t *last;    /* Name -> the last answer about the unit. */
    struct retry retry;
    uint64_t deadline_ms;
    uint64_t prepare_ms; /* The longest PrepareTimeoutSec= that was added to the default deadline. */
    bool until_prepared;
    uint64_t next_note_ms;
    uint64_t scheduler_ms; /* Other schedulers have time until then. */
    /* The server counts a unit as settled that is not, and so answers at once. */
    bool is_early;
    bool has_failure; /* A unit has just failed, and others may need it. */
    struct interrupt interrupt;
    int exit_code;
};

static void worsen(struct waiter *w, int code)
{
    if (w->exit_code < code)
        w->exit_code = code;
}

static void take_settled(struct waiter *w, size_t i, const json_t *unit)
{
    bool arrived;
    const int code = outcome_report(&w->aim, unit, &arrived);

    if (code != CTL_EXIT_DONE)
        board_settle(w->aim.ctl->board, w->left.items[i], ROW_FAILED,
                     code == CTL_EXIT_UNKNOWN ? "its host does not respond" : "failed");
    else
        board_settle(w->aim.ctl->board, w->left.items[i], ROW_DONE, arrived ? NULL : "skipped");
    worsen(w, code);
    results_note(w->aim.ctl, w->left.items[i], result_of_exit(code), ctl_api_text(unit, "reason"));
    w->has_failure = w->has_failure || !arrived;
    if (w->companion != NULL)
        failure_log_add(w->companion->log, unit);
    if (arrived && w->done != NULL)
        strlist_add(w->done, w->left.items[i]);
    free(w->left.items[i]);
    w->left.items[i] = NULL; /* compact() removes the gap. */
}

/* Stops waiting for the unit if it needs a service or a job that will not come by itself. */
static bool give_up(struct waiter *w, size_t i, const json_t *unit)
{
    struct failure_log *log = w->companion != NULL ? w->companion->log : NULL;
    const json_t *need = json_object_get(unit, "need");

    if ((w->aim.what != WAIT_START && w->aim.what != WAIT_RESTART) || !failure_log_gives_up(log, need))
        return false;
    if (log != NULL)
        failure_log_add_need(log, need);
    print_error("Unit %s has not started: %s. It starts by itself when that is fixed.", w->left.items[i],
                ctl_api_text(need, "reason"));
    worsen(w, CTL_EXIT_FAILED);
    board_settle(w->aim.ctl->board, w->left.items[i], ROW_FAILED, "not started");
    results_note(w->aim.ctl, w->left.items[i], RESULT_FAILED, ctl_api_text(need, "reason"));
    free(TAKE_PTR(w->left.items[i]));
    return true;
}

static void compact(struct strlist *l)
{
    size_t kept = 0;

    for (size_t i = 0; i < l->count; i++)
        if (l->items[i] != NULL)
            l->items[kept++] = l->items[i];
    l->count = kept;
}

/* ---- what is still missing ---- */

/* The reason of a start or a move says what happens ("starting on node1"); that of a stop may not. */
static void say_progress(enum wait_for what, const char *name, const char *reason)
{
    static const char *const doing[] = {
        [WAIT_START] = "Starting",   [WAIT_LOAD] = "Loading",       [WAIT_STOP] = "Stopping",
        [WAIT_UNLOAD] = "Unloading", [WAIT_DESTROY] = "Destroying", [WAIT_RESTART] = "Restarting",
        [WAIT_ELSEWHERE] = "Moving",
    };

    if (reason[0] == '\0')
        print_error("%s %s", doing[what], name);
    else if (what == WAIT_STOP || what == WAIT_UNLOAD || what == WAIT_DESTROY)
        print_error("%s %s: %s", doing[what], name, reason);
    else
        print_error("%s: %s", name, reason);
}

/* Prints the units that it waits for and whose reason is new, up to a few. */
static void say_waiting(struct waiter *w, json_t *reasons)
{
    size_t told = 0, more = 0;
    const char *name;
    json_t *reason;

    json_object_foreach (reasons, name, reason) {
        const json_t *old = json_object_get(w->reasons, name);

        if (old != NULL && json_equal(old, reason))
            continue;
        json_object_set(w->reasons, name, reason);
        if (told == OUTCOME_NOTES_MAX) {
            more++;
            continue;
        }
        told++;
        say_progress(w->aim.what, name, ctl_api_text(reasons, name));
    }
    if (more > 0)
        print_error("... and %zu more units", more);
}

/* Whether the unit has settled. If another scheduler had its time to place the unit, it counts as unplaced.
 */
static bool has_settled(struct waiter *w, json_t *unit)
{
    const bool is_settled = ctl_api_flag(unit, "settled");

    if (ctl_api_text(unit, "scheduler")[0] == '\0' || (is_settled && w->aim.what != WAIT_ELSEWHERE))
        return is_settled;
    if (now_ms() < w->scheduler_ms) {
        w->is_early = w->is_early || is_settled;
        return false;
    }
    if (!is_settled)
        json_object_set_new(unit, "state", json_string("unplaced"));
    return true;
}

static void allow_for_preparation(struct waiter *w, const json_t *unit)
{
    const struct ctl_options *options = &w->aim.ctl->options;
    const json_int_t ms = ctl_api_number(unit, "prepareTimeoutMs");

    if (options->deadline_ms > 0 || options->block_attempts != 0 || ms <= (json_int_t)w->prepare_ms)
        return;
    w->deadline_ms += (uint64_t)ms - w->prepare_ms;
    w->prepare_ms = (uint64_t)ms;
}

/* A unit that waits for its Needs= is prepared only afterwards. */
static bool is_prepared(const json_t *unit)
{
    return ctl_api_flag(unit, "settled") ? !streq(ctl_api_text(unit, "state"), "failed")
                                         : json_is_object(json_object_get(unit, "need"));
}

/* Reads the units of an answer: reports the settled ones, and stores the reasons of the others. Returns
 * the number of settled ones. */
static size_t take_answer(struct waiter *w, const json_t *reply)
{
    _cleanup_(json_decrefp) json_t *by_name = ctl_api_index(json_object_get(reply, "units"), "name"),
                                   *reasons = json_object();
    size_t i, settled = 0;
    json_t *unit;

    for (i = 0; i < w->left.count; i++) {
        const char *name = w->left.items[i];
        bool is_settled;

        unit = json_object_get(by_name, name);
        if (unit == NULL)
            continue;
        if (w->until_prepared && is_prepared(unit)) {
            results_note(w->aim.ctl, name, RESULT_OK, "");
            board_settle(w->aim.ctl->board, name, ROW_DONE, NULL);
            free(TAKE_PTR(w->left.items[i]));
            settled++;
            continue;
        }
        allow_for_preparation(w, unit);
        is_settled = has_settled(w, unit);
        if (is_settled && !outcome_is_early(&w->aim, unit)) {
            json_object_del(w->reasons, name);
            take_settled(w, i, unit);
            settled++;
            continue;
        }
        if (give_up(w, i, unit))
            continue;
        w->is_early = w->is_early || is_settled;
        json_object_set(w->last, name, unit);
        results_note(w->aim.ctl, name, RESULT_PENDING, ctl_api_text(unit, "reason"));
        board_wait(w->aim.ctl->board, name, ctl_api_text(unit, "reason"));
        json_object_set_new(reasons, name, json_string(ctl_api_text(unit, "reason")));
    }
    compact(&w->left);
    fflush(stdout);
    if (w->aim.ctl->board == NULL && now_ms() >= w->next_note_ms)
        say_waiting(w, reasons);
    return settled;
}

/* ---- requests ---- */

static uint64_t until_ms(uint64_t when_ms, uint64_t at_most_ms)
{
    const uint64_t now = now_ms();

    if (when_ms <= now)
        return 0;
    return when_ms - now < at_most_ms ? when_ms - now : at_most_ms;
}

static json_t *make_body(struct waiter *w, uint64_t timeout_ms)
{
    json_t *units = json_array(), *generations = json_object(), *body = json_object();
    const size_t count = w->left.count < WAIT_UNITS_MAX ? w->left.count : WAIT_UNITS_MAX;

    for (size_t i = 0; i < count; i++) {
        const char *name = w->left.items[(w->turn + i) % w->left.count];

        json_array_append_new(units, json_string(name));
        if (json_object_get(w->aim.generations, name) != NULL)
            json_object_set(generations, name, json_object_get(w->aim.generations, name));
    }
    json_object_set_new(body, "units", units);
    json_object_set_new(body, "until", json_string(w->until_prepared ? "prepared" : until[w->aim.what]));
    json_object_set_new(body, "timeoutMs", json_integer((json_int_t)timeout_ms));
    json_object_set_new(body, "generations", generations);
    return body;
}

static int retry_request(struct waiter *w, int r, const struct err *err)
{
    if (!ctl_api_is_transient(r))
        return r;
    if (w->retry.waits == 0)
        print_error("%s (the change is stored; retrying for %d s to get its result)", err_text(err, r),
                    RETRY_TIMEOUT_MS / 1000);
    return retry_wait(&w->retry, r);
}

static uint64_t round_timeout_ms(const struct waiter *w)
{
    const bool is_busy = w->companion != NULL || w->has_failure || w->aim.ctl->board != NULL;
    const uint64_t most_ms = is_busy ? COMPANION_MS : ROUND_MS;
    const uint64_t note_ms = until_ms(w->next_note_ms, most_ms), round_ms = note_ms > 0 ? note_ms : most_ms;
    const uint64_t scheduler_ms = until_ms(w->scheduler_ms, round_ms);

    return until_ms(w->deadline_ms, scheduler_ms > 0 ? scheduler_ms : round_ms);
}

static int wait_round(struct waiter *w, struct err *err)
{
    const uint64_t timeout_ms = round_timeout_ms(w);
    _cleanup_(json_decrefp) json_t *body = make_body(w, timeout_ms), *reply = NULL;
    struct err why = {0};
    size_t settled;
    int r;

    r = ctl_api_call(w->aim.ctl->api, "POST", "wait", body, timeout_ms, &reply, &why);
    if (r == -EINTR)
        return r;
    if (r < 0) {
        r = retry_request(w, r, &why);
        return r < 0 ? err_set(err, r, "%s", err_text(&why, r)) : 0;
    }
    retry_reset(&w->retry);
    w->is_early = w->has_failure = false;
    settled = take_answer(w, reply);
    w->turn = w->left.count > 0 ? (w->turn + WAIT_UNITS_MAX) % w->left.count : 0;
    if (settled == 0 && until_ms(w->deadline_ms, 1) > 0)
        /* Early answers must not cause a busy loop. */
        return pause_ms(w->is_early ? PAUSE_MS : GATHER_MS);
    return settled > 0 && w->left.count > GATHER_UNITS ? pause_ms(GATHER_MS) : 0;
}

/* ---- the wait ---- */

static void say_rest(const struct waiter *w)
{
    print_error(
        "The change continues: \"fleetctl list-units\" and \"fleetctl list-unit-files\" show its progress.");
}

static void say_timed_out(struct waiter *w)
{
    for (size_t i = 0; i < w->left.count; i++) {
        worsen(w, outcome_report_late(&w->aim, w->left.items[i], json_object_get(w->last, w->left.items[i])));
        board_settle(w->aim.ctl->board, w->left.items[i], ROW_FAILED, "timed out");
    }
    say_rest(w);
}

static int wait_all(struct waiter *w)
{
    struct err err = {0};

    while (w->left.count > 0) {
        const bool last = until_ms(w->deadline_ms, 1) == 0;
        int r;

        board_update(w->aim.ctl->board);
        r = wait_round(w, &err);
        if (r == 0 && w->companion != NULL && w->left.count > 0 &&
            w->companion->look(w->companion->data) == -EINTR)
            r = -EINTR;
        if (r == -EINTR) {
            board_end(w->aim.ctl->board);
            print_error("Interrupted: no longer waiting for %zu unit%s (%s%s).", w->left.count,
                        w->left.count > 1 ? "s" : "", w->left.items[0], w->left.count > 1 ? ", ..." : "");
            say_rest(w);
            return CTL_EXIT_INTERRUPTED;
        }
        if (r < 0) {
            ctl_fail(&err, r, "Error waiting for units");
            say_rest(w);
            return CTL_EXIT_FAILED;
        }
        if (now_ms() >= w->next_note_ms)
            w->next_note_ms = now_ms() + ROUND_MS;
        if (last && w->left.count > 0) {
            say_timed_out(w);
            return w->exit_code;
        }
    }
    if (w->exit_code == CTL_EXIT_UNKNOWN)
        print_error("The change is stored, and takes effect when the machine is reachable again.");
    return w->exit_code;
}

uint64_t wait_deadline_ms(const struct ctl *ctl, uint64_t default_ms)
{
    if (ctl->options.deadline_ms > 0)
        return (ctl->wait_begin_ms ?: now_ms()) + ctl->options.deadline_ms;
    return default_ms == UINT64_MAX ? UINT64_MAX : now_ms() + default_ms;
}

static uint64_t default_ms_of(const struct ctl_options *o)
{
    if (o->block_attempts < 0)
        return UINT64_MAX;
    return o->block_attempts > 0 ? (uint64_t)o->block_attempts * 2000 : WAIT_DEFAULT_MS;
}

/* Waits for the goal in 'w'. */
static int wait_for(struct waiter w, const struct strlist *names)
{
    struct ctl *ctl = w.aim.ctl;
    const uint64_t now = now_ms();
    int code;

    w.retry = (struct retry){.limit_ms = RETRY_TIMEOUT_MS, .pause_ms = RETRY_PAUSE_MS};
    w.reasons = json_object();
    w.last = json_object();
    w.deadline_ms = wait_deadline_ms(ctl, default_ms_of(&ctl->options));
    w.next_note_ms = now + FIRST_NOTE_MS;
    w.scheduler_ms = now + (w.aim.what == WAIT_STOP ? SCHEDULER_STOP_MS : SCHEDULER_MS);
    for (size_t i = 0; i < names->count; i++) {
        strlist_add(&w.left, names->items[i]);
        if (!w.until_prepared) /* Such a unit has its result already, and is usually prepared. */
            board_wait(ctl->board, names->items[i], "");
    }
    results_note_pending(ctl, names);
    interrupt_begin(&w.interrupt, ctl->api);
    code = wait_all(&w);
    interrupt_end(&w.interrupt, ctl->api);
    strlist_done(&w.left);
    json_decref(w.reasons);
    json_decref(w.last);
    return code;
}

int wait_for_units(struct ctl *ctl, enum wait_for what, const struct strlist *names,
                   const json_t *generations, struct strlist *done)
{
    return wait_for(
        (struct waiter){.aim = {.ctl = ctl, .what = what, .generations = generations}, .done = done}, names);
}

int wait_for_units_with(struct ctl *ctl, enum wait_for what, const struct strlist *names,
                        const struct wait_companion *companion)
{
    return wait_for((struct waiter){.aim = {.ctl = ctl, .what = what}, .companion = companion}, names);
}

int wait_until_prepared(struct ctl *ctl, const struct strlist *names)
{
    return wait_for((struct waiter){.aim = {.ctl = ctl, .what = WAIT_LOAD}, .until_prepared = true}, names);
}

int wait_until_elsewhere(struct ctl *ctl, const struct strlist *names, const json_t *leaving)
{
    return wait_for((struct waiter){.aim = {.ctl = ctl, .what = WAIT_ELSEWHERE, .leaving = leaving}}, names);
}

int wait_until_moved(struct ctl *ctl, const char *unit, const char *from)
{
    _cleanup_(json_decrefp) json_t *leaving = json_pack("[s]", from);
    char *names[] = {(char *)unit};

    return wait_for(
        (struct waiter){.aim = {.ctl = ctl, .what = WAIT_ELSEWHERE, .leaving = leaving, .quiet = true}},
        &(struct strlist){.items = names, .count = 1});
}
