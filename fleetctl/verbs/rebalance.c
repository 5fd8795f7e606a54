/* SPDX-License-Identifier: Apache-2.0 */
/* rebalance: asks for one move of the leader's plan after the other. Each begins when the unit before has
 * arrived, so the command can be interrupted between any two of them. */
#include <config.h>

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/interrupt.h"
#include "fleetctl/wait/retry.h"
#include "fleetctl/wait/url_comparison.h"
#include "fleetctl/wait/url_probe.h"
#include "fleetctl/wait/wait.h"

#define OBSTACLE_MS 10000 /* How long something may be in the way of the next move. */
#define QUIET_MS    1000  /* An obstacle that is gone by then is not mentioned. */

struct rebalancing {
    struct ctl *ctl;
    json_t *made;  /* The moves, as in GET /rebalance. */
    json_t *asked; /* The move that was asked for, without an answer so far; NULL: none. */
    struct interrupt interrupt;
    struct retry retry; /* While no move can begin. */
    char *said;         /* The obstacle that was printed last. */
};

static const char *name_of(struct ctl *ctl, const json_t *move, const char *key)
{
    return ctl_hostname(ctl, ctl_api_text(move, key));
}

/* "web.service moves from node1 to node2: node1 has 4 units, node2 has 0" */
static void say_move(struct ctl *ctl, const json_t *move, const char *moves)
{
    if (ctl->options.output != OUTPUT_TEXT)
        return;
    print_line("%s %s from %s to %s%s: %s", ctl_api_text(move, "unit"), moves, name_of(ctl, move, "from"),
               name_of(ctl, move, "to"), ctl_api_flag(move, "handover") ? "" : ", stopping first",
               ctl_api_text(move, "reason"));
    fflush(stdout);
}

static void say_end(struct ctl *ctl, const json_t *moves, const char *moved, const char *more)
{
    const size_t count = json_array_size(moves);

    if (ctl->options.output != OUTPUT_TEXT)
        listing_print_json(ctl, moves);
    else if (count == 0)
        print_line("No unit %s: no move would improve the balance", moved);
    else
        print_line("%s%zu unit%s %s", more, count, count > 1 ? "s" : "", moved);
}

/* ---- the plan ---- */

/* Reads at most 'max' moves; 0: all. */
static int read_plan(struct ctl *ctl, size_t max, json_t **ret, struct err *err)
{
    _cleanup_(freep) char *path = max > 0 ? xasprintf("rebalance?max=%zu", max) : xstrdup("rebalance");
    int r = ctl_api_call(ctl->api, "GET", path, NULL, 0, ret, err);

    if (r == -ENOENT)
        return err_set(err, r, "the leader's fleetd is too old for this command; upgrade it");
    if (r == 0 && !json_is_array(json_object_get(*ret, "moves")))
        return err_set(err, -EBADMSG, "fleetd's response to GET /fleet/v1/%s has no moves", path);
    return r;
}

static int show_plan(struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *plan = NULL;
    const json_t *moves;
    struct err err = {0};
    int r = read_plan(ctl, (size_t)ctl->options.max_moves, &plan, &err);

    if (r < 0)
        return ctl_fail(&err, r, "Error reading the plan");
    moves = json_object_get(plan, "moves");
    if (ctl_api_text(plan, "obstacle")[0] != '\0') {
        print_error("No unit can be moved now: %s", ctl_api_text(plan, "obstacle"));
        if (json_array_size(moves) == 0 && ctl->options.output == OUTPUT_TEXT)
            return CTL_EXIT_DONE;
    }
    JSON_FOREACH (move, moves)
        say_move(ctl, move, "would move");
    say_end(ctl, moves, "would move",
            ctl->options.max_moves == 0 && ctl_api_flag(plan, "more") ? "At least " : "");
    return CTL_EXIT_DONE;
}

/* ---- moving ---- */

static int retry_move(struct rebalancing *b, int r)
{
    if (r != -EEXIST && !ctl_api_is_transient(r))
        return r;
    /* -EEXIST: the plan has changed, or something is in progress. */
    b->retry.limit_ms = r == -EEXIST ? OBSTACLE_MS : RETRY_TIMEOUT_MS;
    return retry_wait(&b->retry, r);
}

static int wait_for_obstacle(struct rebalancing *b, const char *obstacle, struct err *err)
{
    const bool lasts = retry_elapsed_ms(&b->retry) >= QUIET_MS;

    if (lasts && (b->said == NULL || !streq(b->said, obstacle))) {
        print_error("Waiting: %s", obstacle);
        free(b->said);
        b->said = xstrdup(obstacle);
    }
    return retry_move(b, err_set(err, -EEXIST, "%s", obstacle));
}

static bool was_moved(const struct rebalancing *b, const json_t *move)
{
    return ctl_api_find(b->made, "unit", ctl_api_text(move, "unit")) != NULL;
}

/* Sets b->asked to the next move. It stays NULL if the next try may find one, and is JSON's null if there is
 * none. */
static int choose_move(struct rebalancing *b, struct err *err)
{
    _cleanup_(json_decrefp) json_t *plan = NULL;
    const char *obstacle;
    json_t *move;
    int r = read_plan(b->ctl, 1, &plan, err);

    if (r < 0)
        return retry_move(b, r);
    obstacle = ctl_api_text(plan, "obstacle");
    if (obstacle[0] != '\0')
        return wait_for_obstacle(b, obstacle, err);
    move = json_array_get(json_object_get(plan, "moves"), 0);
    /* No unit moves twice: somebody else may bring it back each time. */
    b->asked = move != NULL && !was_moved(b, move) ? json_incref(move) : json_null();
    return 0;
}

/* Has the leader begin the chosen move. *ret stays NULL if it must be asked again. */
static int begin_move(struct rebalancing *b, json_t **ret, struct err *err)
{
    _cleanup_(json_decrefp) json_t *body =
        json_pack("{s:s, s:s}", "unit", ctl_api_text(b->asked, "unit"), "to", ctl_api_text(b->asked, "to"));
    _cleanup_(strlist_done) struct strlist units = {0};
    int r;

    strlist_add(&units, ctl_api_text(b->asked, "unit"));
    url_probe_before(b->ctl, &units);
    r = ctl_api_call(b->ctl->api, "POST", "rebalance", body, 0, NULL, err);
    if (r < 0 && ctl_api_is_unanswered(r)) /* The unit may be moving: to ask again does no harm. */
        return retry_move(b, r);
    if (r == 0) {
        retry_reset(&b->retry);
        *ret = TAKE_PTR(b->asked);
        return 0;
    }
    json_decref(TAKE_PTR(b->asked));
    return retry_move(b, r);
}

/* Waits until the unit runs on its new machine, and the old one has stopped it. */
static int finish_move(struct rebalancing *b, json_t *move)
{
    _cleanup_(strlist_done) struct strlist units = {0};
    int code;

    strlist_add(&units, ctl_api_text(move, "unit"));
    say_move(b->ctl, move, "moves");
    code = wait_until_moved(b->ctl, ctl_api_text(move, "unit"), ctl_api_text(move, "from"));
    if (code == CTL_EXIT_DONE)
        json_array_append(b->made, move);
    code = url_comparison_after_restart(b->ctl, &units, code);
    ctl_api_set_interrupt(b->ctl->api, b->interrupt.fd); /* The waits had their own. */
    return code;
}

/* Makes one move, or tries to. Returns an enum ctl_exit. */
static int move_one(struct rebalancing *b)
{
    _cleanup_(json_decrefp) json_t *move = NULL;
    struct err err = {0};
    int r = b->asked == NULL ? choose_move(b, &err) : 0;

    if (r == 0 && json_is_object(b->asked))
        r = begin_move(b, &move, &err);
    if (r == -EINTR) {
        print_error("Interrupted.");
        return CTL_EXIT_INTERRUPTED;
    }
    if (r < 0)
        return ctl_fail(&err, r, "Error moving units");
    return move != NULL ? finish_move(b, move) : CTL_EXIT_DONE;
}

static int move_all(struct rebalancing *b)
{
    const size_t max = b->ctl->options.max_moves > 0 ? (size_t)b->ctl->options.max_moves : SIZE_MAX;
    int code = CTL_EXIT_DONE;

    while (code == CTL_EXIT_DONE && json_array_size(b->made) < max && !json_is_null(b->asked))
        code = move_one(b);
    return code;
}

int verb_rebalance(struct ctl *ctl, const struct strlist *args)
{
    struct rebalancing b = {.ctl = ctl, .retry = {.pause_ms = RETRY_PAUSE_MS}};
    int code;

    if (ctl->options.max_moves < 0 ||
        (ctl_options_given(&ctl->options, "max-moves") != NULL && ctl->options.max_moves == 0))
        return ctl_usage("fleetctl rebalance: --max-moves must be at least 1");
    if (ctl->options.dry_run)
        return show_plan(ctl);
    b.made = json_array();
    interrupt_begin(&b.interrupt, ctl->api);
    code = move_all(&b);
    interrupt_end(&b.interrupt, ctl->api);
    if (code != CTL_EXIT_DONE)
        print_error("No more units will be moved.");
    if (code == CTL_EXIT_DONE || json_array_size(b.made) > 0 || ctl->options.output != OUTPUT_TEXT)
        say_end(ctl, b.made, "moved", "");
    json_decref(b.made);
    json_decref(b.asked);
    free(b.said);
    return code;
}
