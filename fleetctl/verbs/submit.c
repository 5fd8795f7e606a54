/* SPDX-License-Identifier: Apache-2.0 */
/* submit, load and start. All units of a command are changed together; then the command waits for them. */
#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/changes/change.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/changes/pattern_jobs.h"
#include "fleetctl/changes/unit_plan.h"
#include "fleetctl/mirrors/mirrors.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/goals.h"
#include "fleetctl/wait/wait.h"
#include "units/name.h"

static const struct action {
    const char *verb, *failure;
    enum wait_for wait;
} actions[] = {
    [UNIT_STATE_INACTIVE] = {"submit", "Error creating units", WAIT_START /* There is no wait. */},
    [UNIT_STATE_LOADED] = {"load", "Error loading units", WAIT_LOAD},
    [UNIT_STATE_LAUNCHED] = {"start", "Error starting units", WAIT_START},
};

/* Plans the changes and sends them, again if somebody else has changed the units meanwhile. */
static int commit(struct unit_plan *c, json_t *generations)
{
    struct err err = {0};
    int r;

    for (struct retry retry = {0};;) {
        err = (struct err){0};
        r = unit_plan_compute(c, generations, &err);
        if (r < 0) {
            ctl_fail(&err, r, "%s", actions[UNIT_STATE_INACTIVE].failure);
            return r == -ENXIO ? CTL_EXIT_NO_UNIT : CTL_EXIT_FAILED;
        }
        r = unit_plan_send(c, generations, &err);
        if (!change_try_again(&retry, r))
            break;
    }
    for (size_t i = 0; i < c->notes.count; i++)
        print_error("%s", c->notes.items[i]);
    if (r < 0)
        return ctl_fail(&err, r, "%s", actions[c->desired].failure);
    for (size_t i = 0; i < c->news.count; i++)
        print_line("%s", c->news.items[i]);
    return CTL_EXIT_DONE;
}

static void say_submitted(const struct unit_plan *c)
{
    for (size_t i = 0; i < c->count; i++)
        if (c->items[i].created)
            print_line("Unit %s inactive", c->items[i].name);
}

/* What to wait for: of a template its replicas. */
static int add_targets(struct unit_plan *c, struct strlist *names, struct err *err)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};

    for (size_t i = 0; i < c->count; i++)
        strlist_add(names, c->items[i].name);
    for (size_t i = 0; i < c->count; i++)
        if (unit_name_is_template(c->items[i].name)) {
            int r = cluster_units_init(&stored, c->ctl, 0, err);

            return r < 0 ? r : cluster_units_expand_templates(&stored, names, err);
        }
    return 0;
}

static int wait_for_mirrors(const struct unit_plan *c)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    for (size_t i = 0; i < c->count && c->desired == UNIT_STATE_LAUNCHED; i++)
        if (c->items[i].mirrored)
            strlist_add(&names, c->items[i].name);
    return names.count > 0 ? mirrors_wait_for_copies(c->ctl, &names) : CTL_EXIT_DONE;
}

/* With --replace, the new files may wait for a restore point. */
static int follow_points(const struct unit_plan *c)
{
    _cleanup_(point_followers_done) struct point_followers points = {.aim = POINT_AIM_RELEASE};
    _cleanup_(rollout_follower_done) struct rollout_follower rollouts;
    _cleanup_(board_done) struct board board;
    int code;

    rollout_follower_init(&rollouts, c->ctl, ROLLOUT_KIND_UPDATE);
    board_init(&board, &c->ctl->options);
    board.has_rows = board.redraws = false;
    JSON_FOREACH (unit, c->replies)
        point_followers_add(&points, unit);
    c->ctl->board = &board;
    if (points.points != NULL)
        c->ctl->wait_begin_ms = now_ms();
    code = point_followers_wait(&points, &rollouts);
    c->ctl->board = NULL;
    rollout_print_advice(&rollouts);
    return code;
}

static int follow(struct unit_plan *c, const json_t *generations)
{
    struct err err = {0};
    const struct action *action = &actions[c->desired];
    struct strlist names = {0};
    int code, r;

    for (size_t i = 0; i < c->count; i++) {
        const struct unit_plan_item *item = &c->items[i];

        if (c->ctl->options.no_block || item->global)
            print_line("Triggered %sunit %s %s", item->global ? "global " : "", item->name, action->verb);
    }
    fflush(stdout);
    if (c->ctl->options.no_block)
        return CTL_EXIT_DONE;
    r = add_targets(c, &names, &err);
    code = r < 0 ? ctl_fail(&err, r, "Error waiting for units")
                 : wait_for_units(c->ctl, action->wait, &names, generations, NULL);
    strlist_done(&names);
    return code ?: wait_for_mirrors(c);
}

/* Whether 'arg' does not mean the unit, although it matches: a pattern or label starts no template. One that
 * could be started is named. */
static bool is_left_out(const char *arg, const json_t *unit)
{
    const char *name = ctl_api_text(unit, "name");
    const bool has_replicas = json_object_get(unit, "replicas") != NULL;

    if (!cluster_units_is_pattern(arg) || !unit_name_is_template(name) ||
        (has_replicas &&
         (application_is_argument(arg) || !streq(ctl_api_text(unit, "desiredState"), "inactive"))))
        return false;
    if (has_replicas)
        print_error("Skipping template %s: it is inactive, and must be started by name", name);
    return true;
}

/* Adds the stored units that 'arg' chooses, but no units that "load" would stop. */
static int add_matches(struct cluster_units *stored, const char *arg, enum unit_state desired,
                       struct strlist *names, struct strlist *to_load, struct err *err)
{
    _cleanup_(strlist_done) struct strlist found = {0}, meant = {0};
    _cleanup_(freep) char *text = cluster_units_choice_text(stored->ctl, arg);
    size_t count = 0;
    int r = cluster_units_resolve(stored, arg, &found, err);

    for (size_t i = 0; i < found.count && r == 0; i++) {
        const json_t *unit;

        r = cluster_units_get(stored, found.items[i], &unit, err);
        if (r < 0 || is_left_out(arg, unit))
            continue;
        count++;
        if (desired == UNIT_STATE_LAUNCHED || !streq(ctl_api_text(unit, "desiredState"), "launched"))
            strlist_add(&meant, found.items[i]);
    }
    if (r == 0)
        r = pattern_jobs_skip(stored, arg, desired == UNIT_STATE_LAUNCHED ? PATTERN_START : PATTERN_LOAD,
                              &meant, to_load, err);
    for (size_t i = 0; i < meant.count; i++)
        strlist_add(names, meant.items[i]);
    return r == 0 && count == 0 ? err_set(err, -ENXIO, "no stored unit matches %s", text) : r;
}

/* Replaces the arguments that choose by the stored units that match. A pattern with a directory is a shell's
 * that has matched no file; it is no unit name either. */
static int expand(struct ctl *ctl, const struct strlist *args, enum unit_state desired, struct strlist *names,
                  struct strlist *to_load)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    struct err err = {0};
    int r = cluster_units_init(&stored, ctl, 0, &err);

    for (size_t i = 0; i < args->count && r == 0; i++) {
        const char *arg = args->items[i];

        if (desired != UNIT_STATE_INACTIVE && cluster_units_is_choice(ctl, arg) &&
            (ctl->selector.count > 0 || strchr(arg, '/') == NULL || application_is_argument(arg)))
            r = add_matches(&stored, arg, desired, names, to_load, &err);
        else
            strlist_add(names, arg);
    }
    if (r < 0)
        ctl_fail(&err, r, "%s", actions[desired].failure);
    return r == -ENXIO ? CTL_EXIT_NO_UNIT : r < 0 ? CTL_EXIT_FAILED : CTL_EXIT_DONE;
}

/* The start of their timers waits for them. */
static int load_services(struct ctl *ctl, const struct strlist *names)
{
    _cleanup_(unit_plan_done) struct unit_plan c = {.ctl = ctl, .desired = UNIT_STATE_LOADED};
    _cleanup_(json_decrefp) json_t *generations = json_object();

    return unit_plan_read(&c, names) < 0 ? CTL_EXIT_FAILED : commit(&c, generations);
}

static int create(struct ctl *ctl, const struct strlist *args, enum unit_state desired)
{
    _cleanup_(unit_plan_done) struct unit_plan c = {.ctl = ctl, .desired = desired};
    _cleanup_(json_decrefp) json_t *generations = json_object();
    _cleanup_(strlist_done) struct strlist names = {0}, to_load = {0};
    int code = expand(ctl, args, desired, &names, &to_load);

    if (code == CTL_EXIT_DONE && to_load.count > 0)
        code = load_services(ctl, &to_load);
    if (code != CTL_EXIT_DONE || names.count == 0)
        return code;
    if (unit_plan_read(&c, &names) < 0)
        return CTL_EXIT_FAILED;
    code = commit(&c, generations) ?: follow_points(&c);
    if (code != CTL_EXIT_DONE)
        return code;
    if (desired != UNIT_STATE_INACTIVE)
        return follow(&c, generations);
    say_submitted(&c);
    return CTL_EXIT_DONE;
}

int verb_submit(struct ctl *ctl, const struct strlist *args)
{
    return create(ctl, args, UNIT_STATE_INACTIVE);
}

int verb_load(struct ctl *ctl, const struct strlist *args)
{
    return create(ctl, args, UNIT_STATE_LOADED);
}

int verb_start(struct ctl *ctl, const struct strlist *args)
{
    return create(ctl, args, UNIT_STATE_LAUNCHED);
}
