/* SPDX-License-Identifier: Apache-2.0 */
/* rollback. For an application, it undoes a release (undo.h). Any other unit goes back by its own history.
 * All arguments are planned before the first is sent, so that a refusal changes nothing. */
#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/changes/apply_report.h"
#include "fleetctl/quadlet/stored_names.h"
#include "fleetctl/releases/record.h"
#include "fleetctl/releases/statement.h"
#include "fleetctl/releases/undo.h"
#include "fleetctl/verbs.h"
#include "fleetctl/verbs/rollout.h"
#include "fleetctl/wait/goals.h"
#include "fleetctl/wait/results.h"
#include "fleetctl/wait/url_probe.h"

struct rollback {
    struct ctl *ctl;
    const struct strlist *args;
    bool has_record;
    struct undo *undos;
    size_t undo_count;
    struct strlist unit_args; /* The arguments that have no undo. */
    struct strlist units;     /* What they mean. */
    json_t *unit_plan;        /* The response to their dry run; NULL: the cluster has none. */
    json_t *steps;            /* Name -> a unit that goes back, with the revisions that are known. */
    bool is_changed;
    bool is_settled; /* The cluster has accepted all requests, or their dry runs. */
};

/* Returns an enum ctl_exit. It has printed why if that is not CTL_EXIT_DONE, which ends the command. */
typedef int stage_fn(struct rollback *rollback);

static void rollback_done(struct rollback *rollback)
{
    for (size_t i = 0; i < rollback->undo_count; i++)
        undo_done(&rollback->undos[i]);
    free(rollback->undos);
    strlist_done(&rollback->unit_args);
    strlist_done(&rollback->units);
    json_decref(rollback->unit_plan);
    json_decref(rollback->steps);
}

static void add_steps(json_t *steps, const json_t *response)
{
    JSON_FOREACH (unit, json_object_get(response, "units"))
        json_object_set(steps, ctl_api_text(unit, "name"), unit);
}

/* ---- the arguments ---- */

/* With --to or --label, the user has chosen revisions or units, and an application is only a pattern. */
static bool means_release(const struct ctl *ctl, const char *arg)
{
    return application_is_argument(arg) && ctl->options.to == 0 && ctl->selector.count == 0;
}

static int check_options(const struct ctl *ctl, const struct strlist *args)
{
    if (ctl->options.to < 0)
        return ctl_usage("fleetctl rollback: --to must be a revision number (see fleetctl history)");
    if (ctl->options.with_state && (ctl->options.to > 0 || ctl->selector.count > 0))
        return ctl_usage(
            "fleetctl rollback: --with-state takes a whole application back, so it cannot be used "
            "with --to or --label");
    if (ctl_options_given(&ctl->options, "release") == NULL)
        return CTL_EXIT_DONE;
    if (ctl->options.release <= 0)
        return ctl_usage(
            "fleetctl rollback: --release must be a release number (see fleetctl list-releases)");
    if (args->count != 1 || !means_release(ctl, args->items[0]))
        return ctl_usage("fleetctl rollback: --release needs one application, such as shop/, and neither "
                         "--to nor --label");
    return CTL_EXIT_DONE;
}

static int stage_ask_level(struct rollback *rollback)
{
    struct ctl *ctl = rollback->ctl;
    struct err err = {0};
    const int r = record_exists(ctl, &rollback->has_record, &err);

    if (r < 0)
        return ctl_fail(&err, r, "Error: rollback");
    if (rollback->has_record)
        return CTL_EXIT_DONE;
    if (ctl->options.dry_run) /* An older leader would ignore it, and roll back. */
        return ctl_error("rollback --dry-run " RECORD_TOO_OLD);
    if (ctl->options.with_state)
        return ctl_error("rollback --with-state " RECORD_TOO_OLD);
    if (ctl->options.release > 0)
        return ctl_error("rollback --release " RECORD_TOO_OLD);
    return CTL_EXIT_DONE;
}

static void add_undo(struct rollback *rollback, const char *arg)
{
    const json_t *application = json_object_get(rollback->ctl->applications, arg);

    for (size_t i = 0; i < rollback->undo_count; i++)
        if (streq(ctl_api_text(rollback->undos[i].application, "id"), ctl_api_text(application, "id")))
            return;
    rollback->undos = xrealloc(rollback->undos, (rollback->undo_count + 1) * sizeof *rollback->undos);
    rollback->undos[rollback->undo_count++] = (struct undo){.arg = arg, .application = application};
}

/* The units of an application have one restore point, so none returns alone. */
static int refuse_unit(struct ctl *ctl, const char *arg)
{
    _cleanup_(freep) char *name = stored_names_unit(ctl, arg);
    _cleanup_(json_decrefp) json_t *applications = NULL, *unit = json_string(name);
    const char *owner = "APP";

    ctl_read_all(ctl, "applications?units=yes", "applications", true, &applications, &(struct err){0});
    JSON_FOREACH (application, applications)
        if (ctl_api_contains(json_object_get(application, "units"), unit))
            owner = ctl_api_text(application, "name");
    return ctl_usage("fleetctl rollback: --with-state takes a whole application back, and %s is none; use: "
                     "fleetctl rollback --with-state %s/",
                     arg, owner);
}

static int stage_sort_arguments(struct rollback *rollback)
{
    for (size_t i = 0; i < rollback->args->count; i++) {
        const char *arg = rollback->args->items[i];
        const bool is_release = means_release(rollback->ctl, arg);

        if (!is_release && rollback->ctl->options.with_state)
            return refuse_unit(rollback->ctl, arg);
        if (is_release && rollback->has_record) {
            add_undo(rollback, arg);
            continue;
        }
        if (is_release)
            print_warning("each unit of %s goes back by its own history, however old its last change is; to "
                          "undo only the newest release " RECORD_TOO_OLD,
                          arg);
        strlist_add(&rollback->unit_args, arg);
    }
    return CTL_EXIT_DONE;
}

/* ---- the plan ---- */

static int stage_plan_applications(struct rollback *rollback)
{
    for (size_t i = 0; i < rollback->undo_count; i++) {
        const int code = undo_plan(&rollback->undos[i], rollback->ctl);

        if (code != CTL_EXIT_DONE)
            return code;
    }
    return CTL_EXIT_DONE;
}

static int stage_plan_units(struct rollback *rollback)
{
    int code;

    if (rollback->unit_args.count == 0)
        return CTL_EXIT_DONE;
    code = rollout_find_units(rollback->ctl, &rollback->unit_args, ROLLOUT_STEP_BACK, &rollback->units);
    if (code != CTL_EXIT_DONE)
        return code;
    for (size_t i = 0; i < rollback->undo_count; i++) /* No unit goes back twice. */
        JSON_FOREACH (unit, json_object_get(rollback->undos[i].response, "units"))
            strlist_remove(&rollback->units, ctl_api_text(unit, "name"));
    if (rollback->units.count == 0 || !rollback->has_record)
        return CTL_EXIT_DONE;
    code = rollout_plan_rollback(rollback->ctl, &rollback->units, &rollback->unit_plan);
    if (code == CTL_EXIT_NO_UNIT)
        applications_suggest(rollback->ctl, &rollback->unit_args, "undo the newest release of", "rollback");
    return code;
}

static int stage_print_plan(struct rollback *rollback)
{
    rollback->is_settled = true;
    for (size_t i = 0; i < rollback->undo_count; i++) {
        undo_print(&rollback->undos[i], rollback->ctl);
        add_steps(rollback->steps, rollback->undos[i].response);
    }
    add_steps(rollback->steps, rollback->unit_plan);
    JSON_FOREACH (unit, json_object_get(rollback->unit_plan, "units"))
        print_line("Would roll back %s from revision %" JSON_INTEGER_FORMAT " to %" JSON_INTEGER_FORMAT,
                   ctl_api_text(unit, "name"), ctl_api_number(unit, "fromRevision"),
                   ctl_api_number(unit, "toRevision"));
    fflush(stdout);
    rollout_print_warnings(rollback->unit_plan);
    return CTL_EXIT_DONE;
}

/* ---- the change ---- */

static int stage_confirm(struct rollback *rollback)
{
    int code = CTL_EXIT_DONE;

    for (size_t i = 0; i < rollback->undo_count && code == CTL_EXIT_DONE; i++)
        code = undo_confirm(&rollback->undos[i], rollback->ctl);
    return code;
}

static int stage_probe_urls(struct rollback *rollback)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    strlist_copy(&names, &rollback->units);
    for (size_t i = 0; i < rollback->undo_count; i++)
        JSON_FOREACH (unit, json_object_get(rollback->undos[i].response, "units"))
            strlist_add(&names, ctl_api_text(unit, "name"));
    if (names.count > 0)
        url_probe_before(rollback->ctl, &names);
    return CTL_EXIT_DONE;
}

static int stage_send_applications(struct rollback *rollback)
{
    for (size_t i = 0; i < rollback->undo_count; i++) {
        struct undo *undo = &rollback->undos[i];
        const int code = undo_has_work(undo) ? undo_send(undo, rollback->ctl) : CTL_EXIT_DONE;

        if (code != CTL_EXIT_DONE)
            return code;
        if (!undo->is_confirmed)
            undo_print(undo, rollback->ctl);
        add_steps(rollback->steps, undo->response);
        rollback->is_changed |= undo_has_work(undo);
    }
    return CTL_EXIT_DONE;
}

/* The revision to which the unit of the plan returns; NULL: it cannot be read. The caller owns it. */
static json_t *read_restored(struct ctl *ctl, const json_t *unit)
{
    _cleanup_(json_decrefp) json_t *history = NULL;

    ctl_api_get(ctl->api, "history", ctl_api_text(unit, "name"), &history, NULL);
    JSON_FOREACH (revision, json_object_get(history, "revisions"))
        if (ctl_api_number(revision, "revision") == ctl_api_number(unit, "toRevision"))
            return json_incref(revision);
    return NULL;
}

/* States a commit only if all units return to the same one. */
static json_t *state_units(const struct rollback *rollback)
{
    _cleanup_(json_decrefp) json_t *first = NULL;

    JSON_FOREACH (unit, json_object_get(rollback->unit_plan, "units")) {
        _cleanup_(json_decrefp) json_t *restored = read_restored(rollback->ctl, unit);
        const char *commit = ctl_api_text(restored, "commit");

        if (commit[0] == '\0' || (first != NULL && !streq(commit, ctl_api_text(first, "commit"))))
            return statement_new_restoring(NULL);
        if (first == NULL || ctl_api_flag(restored, "dirty")) {
            json_decref(first);
            first = TAKE_PTR(restored);
        }
    }
    return statement_new_restoring(first);
}

static int stage_send_units(struct rollback *rollback)
{
    _cleanup_(json_decrefp) json_t *statement = NULL;
    int code;

    if (rollback->units.count == 0)
        return CTL_EXIT_DONE;
    statement = state_units(rollback);
    code = rollout_change(rollback->ctl, &rollback->units, ROLLOUT_STEP_BACK, statement);
    if (code != CTL_EXIT_DONE)
        return code;
    for (size_t i = 0; i < rollback->units.count; i++)
        json_object_set_new(rollback->steps, rollback->units.items[i],
                            json_pack("{s:s}", "name", rollback->units.items[i]));
    add_steps(rollback->steps, rollback->unit_plan);
    rollback->is_changed = true;
    return CTL_EXIT_DONE;
}

/* ---- the wait ---- */

/* The leader may still be rolling these back. The command has succeeded only when that has. */
static void add_automatic(const struct rollback *rollback, const struct undo *undo, json_t *awaited)
{
    JSON_FOREACH (unit, json_object_get(undo->response, "left")) {
        _cleanup_(json_decrefp) json_t *rollout = NULL;
        const char *name = ctl_api_text(unit, "name");

        if (!streq(ctl_api_text(unit, "cause"), "back"))
            continue;
        ctl_api_get(rollback->ctl->api, "rollouts", name, &rollout, NULL);
        if (!ctl_api_flag(rollout, "healthy"))
            json_object_set_new(awaited, name, json_object());
    }
}

/* The units get their revisions only while all are stopped, and the point's follower waits for those. */
static void add_point(struct goals *goals, const struct undo *undo, json_t *awaited)
{
    point_followers_add(&goals->points, undo->response);
    JSON_FOREACH (unit, json_object_get(json_object_get(undo->response, "restorePoint"), "units")) {
        const char *name = ctl_api_text(unit, "name");

        if (json_object_del(awaited, name) < 0 && !streq(ctl_api_text(unit, "change"), "unchanged"))
            continue;
        goals_add(goals, GOAL_RESTARTED, name);
        goals_add(goals, GOAL_PUBLISHED, name);
    }
}

static int stage_wait(struct rollback *rollback)
{
    _cleanup_(json_decrefp) json_t *awaited = json_copy(rollback->steps);
    _cleanup_(goals_done) struct goals goals = {0};
    const char *name;
    json_t *step;

    rollback->is_settled = true;
    goals_init(&goals, rollback->ctl, ROLLOUT_KIND_ROLLBACK);
    for (size_t i = 0; i < rollback->undo_count; i++)
        add_point(&goals, &rollback->undos[i], awaited);
    if (rollback->ctl->options.no_block)
        return point_followers_wait(&goals.points, &goals.rollouts);
    for (size_t i = 0; i < rollback->undo_count; i++)
        add_automatic(rollback, &rollback->undos[i], awaited);
    for (const struct undo *undo = rollback->undos; undo < rollback->undos + rollback->undo_count; undo++)
        summaries_add(&goals.summaries, ctl_api_text(undo->application, "id"),
                      ctl_api_text(undo->application, "name"),
                      undo_has_point(undo) ? ctl_api_number(undo->response, "newest") + 1
                                           : ctl_api_number(undo->response, "releaseNumber"));
    json_object_foreach (awaited, name, step) {
        json_int_t revision = ctl_api_number(step, "revision");
        const int code = rollout_add_goals(&goals, name, &revision);

        if (code != CTL_EXIT_DONE)
            return code;
        json_object_set_new(step, "revision", json_integer(revision));
    }
    return goals_wait(&goals, CTL_EXIT_DONE);
}

/* ---- the report in JSON ---- */

static json_t *step_json(const struct ctl *ctl, const char *name, const json_t *step)
{
    const char *reason;
    enum unit_result result = results_get(ctl, name, &reason);

    if (!ctl->options.dry_run && json_object_get(ctl->results, name) == NULL)
        result = RESULT_PENDING; /* The command has not waited for it. */
    return json_pack("{s:s, s:s, s:s, s:O?, s:O?, s:O?}", "name", name, "result", result_to_string(result),
                     "reason", reason, "fromRevision", json_object_get(step, "fromRevision"), "toRevision",
                     json_object_get(step, "toRevision"), "revision", json_object_get(step, "revision"));
}

static json_t *undo_json(const struct undo *undo)
{
    const json_t *response = undo->response;

    return json_pack("{s:s, s:s, s:s, s:s, s:O?, s:O?, s:O?, s:O*}", "application",
                     ctl_api_text(undo->application, "id"), "applicationName",
                     ctl_api_text(undo->application, "name"), "result", ctl_api_text(response, "result"),
                     "reason", ctl_api_text(response, "reason"), "undoes",
                     json_object_get(response, "undoes"), "returnsTo", json_object_get(response, "returnsTo"),
                     "releaseNumber", json_object_get(response, "releaseNumber"), "discardsSince",
                     json_object_get(response, "discardsSince"));
}

/* A plan is the outcome only in a dry run, or if it has nothing to send. */
static bool has_outcome(const struct ctl *ctl, const struct undo *undo)
{
    if (undo->response == NULL)
        return false;
    return undo->is_sent || ctl->options.dry_run || !undo_has_work(undo);
}

static void report(const struct rollback *rollback, int code)
{
    struct ctl *ctl = rollback->ctl;
    _cleanup_(json_decrefp) json_t *applications = json_array(), *units = json_array(), *left = json_array(),
                                   *members = NULL;
    const bool would_change = ctl->options.dry_run && json_object_size(rollback->steps) > 0;
    const char *name;
    json_t *step;

    for (size_t i = 0; i < rollback->undo_count; i++) {
        if (!has_outcome(ctl, &rollback->undos[i]))
            continue;
        json_array_append_new(applications, undo_json(&rollback->undos[i]));
        json_array_extend(left, json_object_get(rollback->undos[i].response, "left"));
    }
    results_sum_up(ctl, rollback->steps);
    json_object_foreach (rollback->steps, name, step)
        json_array_append_new(units, step_json(ctl, name, step));
    members = json_pack("{s:n, s:O, s:O, s:O}", "changed", "applications", applications, "units", units,
                        "left", left);
    if (rollback->is_settled || rollback->is_changed) /* After an error, the outcome may be unknown. */
        json_object_set_new(members, "changed", json_boolean(rollback->is_changed || would_change));
    apply_report_end_with(ctl, members, code);
}

/* ---- the command ---- */

static int run_stages(struct rollback *rollback, stage_fn *const *stages)
{
    int code = CTL_EXIT_DONE;

    for (; *stages != NULL && code == CTL_EXIT_DONE; stages++)
        code = (*stages)(rollback);
    return code;
}

int verb_rollback(struct ctl *ctl, const struct strlist *args)
{
    static stage_fn *const plan[] = {stage_ask_level, stage_sort_arguments, stage_plan_applications,
                                     stage_plan_units, NULL};
    static stage_fn *const change[] = {stage_confirm,    stage_probe_urls, stage_send_applications,
                                       stage_send_units, stage_wait,       NULL};
    _cleanup_(rollback_done) struct rollback rollback = {.ctl = ctl, .args = args, .steps = json_object()};
    int code = check_options(ctl, args);

    if (code != CTL_EXIT_DONE)
        return code;
    apply_report_begin(ctl);
    code = run_stages(&rollback, plan);
    if (code == CTL_EXIT_DONE && ctl->options.dry_run)
        code = stage_print_plan(&rollback);
    else if (code == CTL_EXIT_DONE)
        code = run_stages(&rollback, change);
    if (ctl->options.output != OUTPUT_TEXT)
        report(&rollback, code);
    return code;
}
