/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/apply_outcome.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/results.h"
#include "units/name.h"
#include "units/requirements.h"

/* Says so if the number of replicas changes; or if "scale" has changed it, and the unit file does not undo
 * that.
 */
static void print_replicas(const json_t *unit)
{
    const json_int_t kept = ctl_api_number(unit, "replicas"), file = ctl_api_number(unit, "fileReplicas"),
                     before = ctl_api_number(unit, "replicasBefore");

    if (before > 0 && before != kept)
        print_line("Unit %s gets %" JSON_INTEGER_FORMAT " replicas instead of %" JSON_INTEGER_FORMAT,
                   ctl_api_text(unit, "name"), kept, before);
    if (kept != file)
        print_line("Unit %s keeps %" JSON_INTEGER_FORMAT
                   " replicas, because its line Replicas=%" JSON_INTEGER_FORMAT " has not changed",
                   ctl_api_text(unit, "name"), kept, file);
}

/* Says what fleetctl has added to a file that is new or has changed. */
static void print_additions(const struct apply_files *files, const json_t *unit)
{
    const struct apply_file *file = apply_files_find(files, ctl_api_text(unit, "name"));

    if (file == NULL || streq(ctl_api_text(unit, "action"), "unchanged"))
        return;
    for (size_t i = 0; i < file->links.count; i++)
        print_line("Unit %s has the alias %s", file->name, file->links.items[i]);
    if (file->start.added != NULL)
        print_line("Unit %s gets %s, because systemd starts units only on its own host", file->name,
                   file->start.added);
}

/* Prints why an unchanged unit does not run. Returns false if it has failed: a repeated command must not
 * succeed where the first one did not. */
static bool print_trouble(const struct ctl *ctl, const json_t *unit)
{
    const char *name = ctl_api_text(unit, "name"), *failure = ctl_api_text(unit, "failure"),
               *waiting = ctl_api_text(unit, "waiting");

    fflush(stdout);
    if (failure[0] != '\0') {
        print_error("Unit %s (to retry: fleetctl start %s)", failure, name);
        results_note(ctl, name, RESULT_FAILED, failure);
    } else if (waiting[0] != '\0') {
        print_error("Unit %s", waiting);
        results_note(ctl, name, RESULT_PENDING, waiting);
    }
    return failure[0] == '\0';
}

/* Says that the rollout would pause. Returns false if the real command would wait for it, and so fail. */
static bool print_pause(const struct ctl *ctl, const json_t *unit)
{
    const char *name = ctl_api_text(unit, "name"),
               *text = streq(ctl_api_text(unit, "action"), "unchanged")
                           ? "the rollout would stay paused"
                           : "the rollout would pause after its canary (UpdateCanary=)";

    print_line("Unit %s: %s, until fleetctl resume", name, text);
    if (!ctl->options.no_block)
        results_note(ctl, name, RESULT_FAILED, text);
    return ctl->options.no_block;
}

int apply_outcome_print_plan(const struct ctl *ctl, const struct apply_request *request)
{
    bool good = true;

    JSON_FOREACH (unit, request->change.replies) {
        const char *action = ctl_api_text(unit, "action"), *state = ctl_api_text(unit, "desiredState");

        if (ctl_api_flag(unit, "retried"))
            print_line("Unit %s would be tried again", ctl_api_text(unit, "name"));
        else if (!ctl_api_flag(unit, "destroyed"))
            print_line("Unit %s would be %s%s", ctl_api_text(unit, "name"),
                       streq(action, "unchanged") ? "left unchanged" : action,
                       streq(action, "created") && streq(state, "loaded") ? " and loaded, but not started"
                                                                          : "");
        apply_request_print_effect(unit);
        print_additions(&request->files, unit);
        print_replicas(unit);
        if (apply_request_print_unplaced(request, unit) && !streq(state, "loaded") &&
            !ctl->options.no_block) {
            results_note(ctl, ctl_api_text(unit, "name"), RESULT_FAILED, ctl_api_text(unit, "unplaced"));
            good = false;
        }
        if (ctl_api_flag(unit, "pauses"))
            good = print_pause(ctl, unit) && good;
        if (json_object_get(unit, "revision") == NULL && !streq(state, "loaded"))
            good = print_trouble(ctl, unit) && good;
    }
    return good ? CTL_EXIT_DONE : CTL_EXIT_FAILED;
}

/* Prints "Unit NAME is STATE", or makes the unit's row of that. */
static void __attribute__((format(printf, 3, 4)))
print_state(struct goals *goals, const char *name, const char *format, ...)
{
    _cleanup_(freep) char *state = NULL;
    va_list ap;

    va_start(ap, format);
    state = xvasprintf(format, ap);
    va_end(ap);
    board_print_result(&goals->board, name, state, "Unit %s is %s", name, state);
}

/* The unit is loaded, and 'apply' leaves it so. */
static void print_loaded(struct goals *goals, const struct apply_files *files, const char *name,
                         bool unchanged)
{
    const struct apply_file *file = apply_files_find(files, name);
    const char *trigger = file != NULL ? file->start.starter : NULL;

    if (trigger != NULL)
        print_state(goals, name, "%s: %s starts it", unchanged ? "unchanged" : "stored but not started",
                    trigger);
    else if (unchanged)
        print_state(goals, name, "unchanged and stays stopped (to start it: fleetctl start)");
    else
        print_state(goals, name, "stored but not started");
}

static bool print_unchanged(struct goals *goals, const json_t *unit)
{
    const char *name = ctl_api_text(unit, "name");

    print_state(goals, name, "unchanged");
    if (print_trouble(goals->ctl, unit))
        return true;
    board_settle(&goals->board, name, ROW_FAILED, "unchanged, and does not run");
    return false;
}

/* Says whether the result that follows is that of a new attempt, or of an earlier one. */
static void print_attempt(const json_t *unit)
{
    const json_int_t paused_ms = ctl_api_number(unit, "pausedAt");
    _cleanup_(freep) char *time = paused_ms > 0 ? wall_format((uint64_t)paused_ms) : NULL;

    if (ctl_api_flag(unit, "retried"))
        print_line("Unit %s has failed before, and is tried again", ctl_api_text(unit, "name"));
    else if (time != NULL)
        print_error("Unit %s is not tried again: its rollout has been paused since %s",
                    ctl_api_text(unit, "name"), time);
}

bool apply_outcome_is_repeated_job(const struct apply_files *files, const json_t *unit)
{
    const struct apply_file *file = apply_files_find(files, ctl_api_text(unit, "name"));
    _cleanup_(requirements_freep) struct requirements *r = NULL;

    if (file == NULL || json_object_get(unit, "action") != NULL || file->start.starter != NULL ||
        file->start.is_implicit)
        return false;
    r = requirements_new(file->local->file, NULL);
    return r->job.run_once && (r->has_replicas || !unit_name_is_template(file->name));
}

/* Whether this command has uploaded a file of the unit. After a restore, an unchanged unit may wait for one.
 */
static bool got_its_files(const struct ctl *ctl, const struct apply_files *files, const char *name)
{
    const struct apply_file *file = apply_files_find(files, name);

    for (size_t i = 0; file != NULL && i < file->local->tree.manifest.count; i++)
        if (strlist_has(&ctl->uploaded, file->local->tree.manifest.entries[i].hash))
            return true;
    return false;
}

int apply_outcome_sort(struct goals *goals, const struct apply_files *files, const json_t *replies)
{
    const struct ctl *ctl = goals->ctl;
    bool good = true;

    JSON_FOREACH (unit, replies) {
        const char *name = ctl_api_text(unit, "name"), *action = ctl_api_text(unit, "action"),
                   *state = ctl_api_text(unit, "desiredState");

        if (ctl_api_flag(unit, "destroyed")) {
            goals_add(goals, ctl_api_flag(unit, "handsOver") ? GOAL_SUCCEEDED : GOAL_DESTROYED, name);
            continue;
        }
        point_followers_add(&goals->points, unit);
        summaries_add(&goals->summaries, ctl_api_text(unit, "application"),
                      ctl_api_text(unit, "applicationName"), ctl_api_number(unit, "releaseNumber"));
        print_additions(files, unit);
        print_replicas(unit);
        print_attempt(unit);
        if (streq(state, "launched") && json_object_get(unit, "restartedBy") != NULL)
            goals_add(goals, GOAL_DEPENDENT, name);
        if (json_object_get(unit, "revision") != NULL)
            goals_add_rollout(goals, name, ctl_api_number(unit, "revision"));
        else if (streq(action, "unchanged") && json_object_get(unit, "restartedBy") != NULL)
            print_state(goals, name, "restarted together with %s", ctl_api_text(unit, "restartedBy"));
        else if (streq(state, "loaded"))
            print_loaded(goals, files, name, streq(action, "unchanged"));
        else if (streq(action, "unchanged") && json_object_get(unit, "waitsForNeeds") == NULL &&
                 !(streq(state, "launched") && got_its_files(ctl, files, name)))
            good = print_unchanged(goals, unit) && good;
        else if (streq(state, "launched") || apply_outcome_is_repeated_job(files, unit))
            goals_add(goals, GOAL_STARTED, name);
        else
            print_state(goals, name, "stored");
    }
    JSON_FOREACH (unit, replies)
        if (ctl->options.no_block && json_object_get(unit, "revision") != NULL)
            print_line("Unit %s gets revision %" JSON_INTEGER_FORMAT
                       " (fleetctl list-rollouts shows the progress)",
                       ctl_api_text(unit, "name"), ctl_api_number(unit, "revision"));
    fflush(stdout);
    return good ? CTL_EXIT_DONE : CTL_EXIT_FAILED;
}

void apply_outcome_add_file_goals(struct goals *goals, const struct apply_files *files, const json_t *replies)
{
    _cleanup_(json_decrefp) json_t *by_name = ctl_api_index(replies, "name");

    for (size_t i = 0; i < files->count; i++) {
        const struct apply_file *file = &files->items[i];
        _cleanup_(requirements_freep) struct requirements *r = requirements_new(file->local->file, NULL);
        const json_t *unit = json_object_get(by_name, file->name);

        if (r->prepare.needed && r->era >= REQUIREMENTS_APPLICATIONS &&
            streq(ctl_api_text(unit, "desiredState"), "loaded"))
            goals_add(goals, GOAL_PREPARED, file->name);
        if (r->service.announces || r->quadlet != NULL)
            goals_add(goals, GOAL_PROBED, file->name);
        if (r->mirror.interval_ms > 0)
            goals_add(goals, GOAL_MIRRORED, file->name);
        if (r->publish.served != 0 && streq(ctl_api_text(unit, "action"), "created"))
            goals_add(goals, GOAL_ENTRY, file->name);
        if (r->publish.count > 0)
            goals_add(goals, GOAL_PUBLISHED, file->name);
    }
}
