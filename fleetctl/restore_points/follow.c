/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/restore_points/follow.h"

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/output/output.h"
#include "fleetctl/restore_points/words.h"
#include "fleetctl/wait/board.h"
#include "fleetctl/wait/interrupt.h"
#include "fleetctl/wait/results.h"
#include "fleetctl/wait/retry.h"

#define NO_LEADER_MS (5 * 60000u) /* The update may take the leader's host down with it. */
#define ROUTES_MS    30000u

struct follower {
    struct point_followers *all;
    struct rollout_follower *rollouts;
    struct ctl *ctl;
    json_int_t id;
    const char *name; /* Of the application. */
    json_t *page;     /* The last response, which has the point. */
    const json_t *point;
    bool has_told_stop, has_told_failure;
};

static void follower_done(struct follower *f)
{
    json_decref(f->page);
}

void point_followers_done(struct point_followers *followers)
{
    json_decref(followers->points);
    strlist_done(&followers->missed);
}

void point_followers_add(struct point_followers *followers, const json_t *reply)
{
    json_t *point = json_object_get(reply, "restorePoint");

    if (point == NULL)
        return;
    JSON_FOREACH (known, followers->points)
        if (ctl_api_number(known, "id") == ctl_api_number(point, "id"))
            return;
    followers->points = followers->points ?: json_array();
    json_array_append(followers->points, point);
}

/* ---- progress ---- */

static const json_t *units_of(const struct follower *f)
{
    return json_object_get(f->point, "units");
}

static bool is_in_release(const json_t *unit)
{
    return !streq(ctl_api_text(unit, "change"), "unchanged");
}

/* The unit whose row shows the progress. */
static const char *speaker(const struct follower *f)
{
    const json_t *unit = ctl_api_find(units_of(f), "change", "changed") ?: json_array_get(units_of(f), 0);

    return unit != NULL ? ctl_api_text(unit, "name") : NULL;
}

static void show_step(const struct follower *f, const char *step)
{
    if (speaker(f) != NULL)
        board_wait(f->ctl->board, speaker(f), step);
    board_update(f->ctl->board);
}

static void tell_stop(struct follower *f)
{
    _cleanup_(freep) char *homes = point_words_homes(f->point);
    const bool is_made = point_is_in(f->point, "trying") || point_is_going_back(f->point) ||
                         (!point_has_outcome(f->point, "") && !point_has_outcome(f->point, "aborted") &&
                          !point_has_outcome(f->point, "unprotected"));

    if (f->has_told_stop || !is_made)
        return;
    f->has_told_stop = true;
    print_line("Stopped %s/, and made a restore point%s%s", f->name, homes[0] != '\0' ? " on " : "", homes);
}

static void tell_failure(struct follower *f)
{
    const char *unit = ctl_api_text(f->point, "failedUnit");
    _cleanup_(freep) char *text = point_words_failure(f->point);
    _cleanup_(json_decrefp) json_t *period =
        json_pack("{s:I, s:I}", "created", ctl_api_number(f->point, "stopped"), "decided",
                  ctl_api_number(f->point, "decided"));

    if (f->has_told_failure || !f->has_told_stop || ctl_api_text(f->point, "reason")[0] == '\0')
        return;
    f->has_told_failure = true;
    fflush(stdout);
    print_error("%s", text);
    if (unit[0] != '\0')
        failure_log_print_journal(f->ctl, unit, "", period);
}

/* Keeps the last state if the point has not changed meanwhile. -ESTALE: the cluster has forgotten it. */
static int read_point(struct follower *f, struct err *err)
{
    _cleanup_(freep) char *version = ctl_api_escape(ctl_api_text(f->page, "version")),
                          *path = xasprintf("restore-points?id=%" JSON_INTEGER_FORMAT "&after=%s&waitMs=%u",
                                            f->id, version, BOARD_UPDATE_MS);
    _cleanup_(json_decrefp) json_t *page = NULL;
    const int r = ctl_api_call(f->ctl->api, "GET", path, NULL, BOARD_UPDATE_MS, &page, err);
    const json_t *point = json_array_get(json_object_get(page, "restorePoints"), 0);

    if (r < 0 || (page == NULL && f->page != NULL))
        return r;
    if (point == NULL)
        return -ESTALE;
    json_decref(f->page);
    f->page = TAKE_PTR(page);
    f->point = point;
    return 0;
}

/* Returns whether to go on waiting. 'elapsed_ms' counts from the beginning of this wait. */
typedef bool look_fn(struct follower *f, uint64_t elapsed_ms);

static bool look_at_phase(struct follower *f, uint64_t elapsed_ms)
{
    if (f->all->aim == POINT_AIM_RELEASE) {
        tell_stop(f);
        tell_failure(f);
    }
    fflush(stdout);
    if (ctl_api_flag(f->point, "open"))
        show_step(f, ctl_api_text(f->point, "doing"));
    return ctl_api_flag(f->point, "open");
}

/* The waits for URLs and mirrors report what is still missing after these limits. */
static bool look_at_aftermath(struct follower *f, uint64_t elapsed_ms)
{
    if (ctl_api_flag(f->point, "awaitsRoutes") && elapsed_ms < ROUTES_MS)
        show_step(f, "opening the routes");
    else if (ctl_api_flag(f->point, "awaitsMirror") && !point_has_outcome(f->point, "failed") &&
             elapsed_ms < WAIT_DEFAULT_MS)
        show_step(f, "waiting for a round of the mirror");
    else
        return false;
    return true;
}

/* -ETIME: the --deadline has passed. */
static int poll_point(struct follower *f, look_fn *look, struct err *err)
{
    const uint64_t begin_ms = now_ms(), deadline_ms = wait_deadline_ms(f->ctl, UINT64_MAX);
    struct retry retry = {.limit_ms = NO_LEADER_MS, .pause_ms = RETRY_PAUSE_MS};
    struct interrupt interrupt;
    int r = 0;

    interrupt_begin(&interrupt, f->ctl->api);
    while (r == 0 && (f->point == NULL || look(f, now_ms() - begin_ms))) {
        *err = (struct err){0};
        r = now_ms() < deadline_ms ? read_point(f, err) : -ETIME;
        if (r == 0)
            retry_reset(&retry);
        else if (ctl_api_is_transient(r))
            r = retry_wait(&retry, r);
    }
    interrupt_end(&interrupt, f->ctl->api);
    return r;
}

static void say_goes_on(const struct follower *f, void (*print)(const char *format, ...))
{
    if (f->all->aim == POINT_AIM_RETURN || point_is_going_back(f->point))
        print("The rollback of %s/ goes on: \"fleetctl status %s/\" shows its progress.", f->name, f->name);
    else
        print("The update of %s/ in one stop goes on: \"fleetctl status %s/\" shows its progress, and "
              "\"fleetctl "
              "rollback %s/\" takes it back.",
              f->name, f->name, f->name);
}

static int give_up(const struct follower *f, int r, const struct err *err)
{
    JSON_FOREACH (unit, units_of(f))
        strlist_add(&f->all->missed, ctl_api_text(unit, "name"));
    board_end(f->ctl->board);
    if (r == -ESTALE)
        return ctl_error(
            "The outcome for %s/ is unknown, because the application was destroyed or updated again: "
            "see fleetctl list-releases %s/",
            f->name, f->name);
    if (r == -EINTR)
        print_error("Interrupted: no longer waiting.");
    else if (r == -ETIME)
        print_error("Timed out waiting for %s/.", f->name);
    else
        ctl_fail(err, r, "Error waiting for %s/", f->name);
    if (f->point == NULL || ctl_api_flag(f->point, "open"))
        say_goes_on(f, print_error);
    return r == -EINTR ? CTL_EXIT_INTERRUPTED : CTL_EXIT_FAILED;
}

/* ---- the outcome ---- */

/* No unit of the application is waited for any more. 'outcome' is for the rows. */
static int miss(const struct follower *f, enum unit_result result, const char *outcome, const char *reason)
{
    JSON_FOREACH (unit, units_of(f)) {
        const char *name = ctl_api_text(unit, "name");

        strlist_add(&f->all->missed, name);
        if (!is_in_release(unit))
            continue;
        results_note(f->ctl, name, result, reason);
        board_settle(f->ctl->board, name, ROW_FAILED,
                     streq(ctl_api_text(unit, "change"), "removed") ? "not removed" : outcome);
    }
    return CTL_EXIT_FAILED;
}

static int end_failed(struct follower *f)
{
    _cleanup_(freep) char *why = point_words_obstacle(f->point),
                          *since = wall_format(ctl_api_count(f->point, "stopped"));

    print_error("%s/ does not return by itself, because %s", f->name, why);
    if (point_is_in(f->point, "kept"))
        strlist_take(&f->rollouts->advice,
                     xasprintf("To go back, without the writes since %s: fleetctl rollback --with-state %s/",
                               since, f->name));
    else
        strlist_take(&f->rollouts->advice,
                     xasprintf("To bring back a backup: fleetctl restore %s/", f->name));
    return miss(f, RESULT_FAILED, "failed, and not rolled back", ctl_api_text(f->point, "reason"));
}

static int end_aborted(struct follower *f)
{
    const char *reason = ctl_api_text(f->point, "reason");

    if (f->all->aim == POINT_AIM_RETURN) {
        print_line("Aborted the update of %s/; its new revisions have never run", f->name);
        JSON_FOREACH (unit, units_of(f))
            results_note(f->ctl, ctl_api_text(unit, "name"), RESULT_OK, "");
        return CTL_EXIT_DONE;
    }
    print_error("%s/ was not updated, and keeps its revisions and its data: %s", f->name, reason);
    return miss(f, RESULT_FAILED, "not updated", reason);
}

static int await_old_revisions(const struct follower *f)
{
    _cleanup_(rollout_follower_done) struct rollout_follower old;
    int code;

    rollout_follower_init(&old, f->ctl, ROLLOUT_KIND_ROLLBACK);
    old.is_quiet = true;
    JSON_FOREACH (unit, units_of(f))
        if (json_object_get(unit, "returnRevision") != NULL)
            json_object_set(old.goals, ctl_api_text(unit, "name"), json_object_get(unit, "returnRevision"));
        else
            results_note(f->ctl, ctl_api_text(unit, "name"), RESULT_OK, "");
    code = rollout_follow(&old);
    for (size_t i = 0; i < old.advice.count; i++)
        strlist_add(&f->rollouts->advice, old.advice.items[i]);
    return code;
}

static void say_returned(const struct follower *f, int health)
{
    _cleanup_(freep) char *homes = point_words_homes(f->point),
                          *since = wall_format(ctl_api_count(f->point, "stopped"));
    const bool is_automatic = point_has_outcome(f->point, "returned");
    const char *doubt = is_automatic ? ctl_api_text(f->point, "doubt") : "";

    if (health == CTL_EXIT_INTERRUPTED)
        print_error("%s/ has its earlier revisions and data again, and is starting", f->name);
    else if (health != CTL_EXIT_DONE)
        print_error("%s/ has its earlier revisions and data again, but is not healthy", f->name);
    else if (is_automatic && doubt[0] == '\0')
        print_line("Rolled back %s/ with its data; no write is lost", f->name);
    else
        print_line("Rolled back %s/ with its data, as of %s", f->name, since);
    fflush(stdout);
    if (doubt[0] != '\0')
        print_warning(
            "%s during the update. A download is harmless, but work from a queue or a tunnel is only in "
            "the data of the failed release",
            doubt);
    if (homes[0] != '\0' && is_automatic)
        print_error(
            "The data of the failed release is kept on %s, with any write of a client without Needs=; "
            "to delete it: fleetctl clean --what=failed %s/",
            homes, f->name);
    else if (homes[0] != '\0')
        print_error("The data with the later writes is kept on %s; to delete it and all other old copies: "
                    "fleetctl clean --what=moved %s/",
                    homes, f->name);
}

static int end_returned(struct follower *f)
{
    const bool is_wanted = f->all->aim == POINT_AIM_RETURN;
    const char *reason = ctl_api_text(f->point, "reason");
    int health;

    JSON_FOREACH (unit, units_of(f))
        if (!is_wanted && is_in_release(unit))
            results_note(f->ctl, ctl_api_text(unit, "name"), RESULT_ROLLED_BACK, reason);
    health = await_old_revisions(f);
    say_returned(f, health);
    JSON_FOREACH (unit, units_of(f)) {
        if (health != CTL_EXIT_DONE || !streq(ctl_api_text(unit, "change"), "changed"))
            continue;
        json_object_set_new(f->rollouts->restored, ctl_api_text(unit, "name"), json_true());
        board_settle(f->ctl->board, ctl_api_text(unit, "name"), ROW_DONE, "rolled back with its data");
    }
    if (is_wanted)
        return health;
    return rollout_worse_status(health, miss(f, RESULT_ROLLED_BACK, "rolled back with its data", reason));
}

static int end_unreturned(struct follower *f)
{
    const char *why = ctl_api_text(f->point, "remark");

    print_error("%s/ was not rolled back, and keeps its revisions and its data: %s", f->name,
                why[0] != '\0' ? why : ctl_api_text(f->point, "leak"));
    return miss(f, RESULT_FAILED, "not rolled back", why);
}

static int report(struct follower *f)
{
    if (speaker(f) != NULL)
        board_settle(f->ctl->board, speaker(f), ROW_DONE, NULL);
    if (point_has_outcome(f->point, "returned") || point_has_outcome(f->point, "undone"))
        return end_returned(f);
    if (point_has_outcome(f->point, "aborted"))
        return end_aborted(f);
    if (f->all->aim == POINT_AIM_RETURN)
        return end_unreturned(f);
    if (point_has_outcome(f->point, "failed"))
        return end_failed(f);
    if (ctl_api_flag(f->point, "leakOnHost"))
        print_warning("a failed update of %s/ would not have returned by itself, because %s", f->name,
                      ctl_api_text(f->point, "leak"));
    if (point_has_outcome(f->point, "unprotected"))
        print_warning("%s/ is updated without a restore point (--force), so its data cannot return after a "
                      "failure: %s",
                      f->name, ctl_api_text(f->point, "reason"));
    return CTL_EXIT_DONE;
}

static int follow(struct follower *f)
{
    struct err err = {0};
    int r = poll_point(f, look_at_phase, &err), code;

    if (r < 0)
        return give_up(f, r, &err);
    /* The outcome is certain, and a later release may make the cluster forget it. */
    r = poll_point(f, look_at_aftermath, &err);
    if (r == -EINTR ||
        (r == 0 && ctl_api_flag(f->point, "open") && (r = poll_point(f, look_at_phase, &err)) < 0))
        return give_up(f, r, &err);
    code = report(f);
    fflush(stdout);
    return code;
}

int point_followers_wait(struct point_followers *followers, struct rollout_follower *rollouts)
{
    int code = CTL_EXIT_DONE;

    JSON_FOREACH (point, followers->points) {
        _cleanup_(follower_done) struct follower f = {.all = followers,
                                                      .rollouts = rollouts,
                                                      .ctl = rollouts->ctl,
                                                      .id = ctl_api_number(point, "id"),
                                                      .name = ctl_api_text(point, "applicationName")};

        if (f.ctl->options.no_block)
            say_goes_on(&f, print_line);
        else if (code == CTL_EXIT_INTERRUPTED)
            say_goes_on(&f, print_error);
        else
            code = rollout_worse_status(code, follow(&f));
    }
    return code;
}
