/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/verbs/clean.h"

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/changes/apply_request.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/terminal.h"
#include "fleetctl/quadlet/stored_names.h"
#include "fleetctl/verbs.h"
#include "fleetctl/verbs/move_state.h"
#include "protocol/limits.h"

#define LEVEL_DRY_RUN 15 /* An older leader ignores "dryRun", and deletes. */

/* Takes over 'body'. */
static int post(struct ctl *ctl, const char *path, json_t *body, bool is_dry_run, json_t **ret,
                struct err *err)
{
    _cleanup_(json_decrefp) json_t *request = body;

    if (is_dry_run)
        json_object_set_new(request, "dryRun", json_true());
    return ctl_api_call(ctl->api, "POST", path, request, API_ORDER_WAIT_MS_MAX, ret, err);
}

static void print_warnings(const json_t *reply)
{
    JSON_FOREACH (warning, json_object_get(reply, "warnings"))
        print_warning("%s", json_string_value(warning) ?: "");
}

/* ---- the copies that the cluster has recorded ---- */

bool clean_has_copy(const json_t *move)
{
    return !move_is_in(move, "failed") && !move_is_in(move, "discarding") &&
           !(move_is_kind(move, "to-mirror") && move_is_in(move, "done") &&
             ctl_api_text(move, "reason")[0] == '\0');
}

const char *clean_keeper(const json_t *move)
{
    return ctl_api_text(move, move_is_in(move, "kept") ? "to" : "from");
}

static const char *describe_copy(const json_t *move)
{
    if (move_is_in(move, "kept"))
        return "the copy of an earlier mirror";
    if (move_is_kind(move, "failover"))
        return "the data from before a failover";
    if (move_is_kind(move, "restore-point"))
        return "its application's restore point";
    if (move_is_kind(move, "restore") && ctl_api_text(move, "remark")[0] != '\0')
        return ctl_api_text(move, "remark");
    if (move_is_kind(move, "revert"))
        return "the data that a kept copy has replaced";
    return move_is_kind(move, "restore") ? "the data that a restore has replaced"
                                         : "the copy that a move has left";
}

/* Scripts read the line of the result, so the name of a deleted copy has a line of its own. */
static void print_copy(const struct ctl *ctl, const char *unit, const json_t *move, const char *from,
                       const char *data)
{
    _cleanup_(freep) char *name = xasprintf(".fleet-move-%" JSON_INTEGER_FORMAT "-*",
                                            ctl_api_number(move, "restoreID") ?: ctl_api_number(move, "id"));

    if (ctl->options.dry_run) {
        print_line("Would delete %s on %s, with %s: %s", name, from, data, describe_copy(move));
    } else if (move_is_kind(move, "restore-point")) {
        print_line("Unit %s cleaned on %s: deleted the restore point of %s", unit, from, data);
    } else {
        print_line("Unit %s cleaned on %s: deleted the old copy of %s", unit, from, data);
        fflush(stdout);
        if (!ctl->options.purge) /* It deletes all copies, so their names tell nothing. */
            print_error("That was %s: %s", name, describe_copy(move));
    }
}

int clean_copy(struct ctl *ctl, const char *unit, const json_t *move, bool force)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;
    _cleanup_(freep) char *from = ctl_machine_name(ctl, clean_keeper(move), NULL),
                          *data = move_directories_text(move);
    struct err err = {0};
    const int r =
        post(ctl, "clean-moved",
             json_pack("{s:s, s:I, s:b}", "unit", unit, "id", ctl_api_number(move, "id"), "force", force),
             ctl->options.dry_run, &reply, &err);
    const char *reason =
        ctl_api_flag(reply, "machineRemoved") ? "that machine was removed" : ctl_api_text(move, "reason");

    /* A restore point ends with its first deleted part, and the leader then deletes the others. */
    if (r == -ENOENT && move_is_kind(move, "restore-point"))
        return CTL_EXIT_DONE;
    if (r < 0 && ctl->options.dry_run)
        return ctl_fail(&err, r, "Would keep the old copy of %s on %s", data, from);
    if (r < 0)
        return move_fail(ctl, &err, r, "cleaning", unit);
    print_warnings(reply);
    if (reason[0] != '\0')
        return ctl_error("An old copy of %s may be left on %s, and fleet %s: %s", data, from,
                         ctl->options.dry_run ? "would forget it" : "has forgotten it now", reason);
    print_copy(ctl, unit, move, from, data);
    return CTL_EXIT_DONE;
}

/* ---- the copies that only the machines know ---- */

static void print_deleted(const char *unit, const json_t *reply)
{
    const json_int_t count = ctl_api_number(reply, "displaced");
    _cleanup_(strbuf_done) struct strbuf hosts = {0};

    JSON_FOREACH (host, json_object_get(reply, "displacedOn"))
        strbuf_addf(&hosts, "%s%s", hosts.size > 0 ? ", " : " on ", json_string_value(host) ?: "");
    if (count > 0)
        print_line("Unit %s cleaned%s: deleted %" JSON_INTEGER_FORMAT
                   " earlier cop%s that a restore or move had displaced",
                   unit, hosts.text ?: "", count, count == 1 ? "y" : "ies");
}

/* 'moves' may be NULL. */
static bool is_recorded(const json_t *moves, const json_t *copy)
{
    JSON_FOREACH (move, moves)
        if (ctl_api_number(move, "restoreID") != 0 &&
            ctl_api_number(move, "restoreID") == ctl_api_number(copy, "restoreID") &&
            streq(clean_keeper(move), ctl_api_text(copy, "machineID")))
            return true;
    return false;
}

/* Prints the copies of a dry run's reply that are not among 'moves', behind 'verb'. Returns whether there are
 * any. */
static bool print_found(struct ctl *ctl, const char *verb, const json_t *reply, const json_t *moves)
{
    const json_t *copies = json_object_get(reply, "displacedCopies");
    const json_int_t unlisted = ctl_api_number(reply, "displaced") - (json_int_t)json_array_size(copies);
    bool has_any = unlisted > 0;

    JSON_FOREACH (copy, copies) {
        _cleanup_(freep) char *machine = ctl_machine_name(ctl, ctl_api_text(copy, "machineID"), NULL);

        if (is_recorded(moves, copy))
            continue;
        has_any = true;
        print_line("%s %s on %s: %s", verb, ctl_api_text(copy, "path"), machine,
                   ctl_api_number(copy, "restoreID") != 0 ? "the data that a restore has replaced"
                                                          : "the data that was in the way of a move");
    }
    if (unlisted > 0)
        print_line("%s %" JSON_INTEGER_FORMAT " further copies that restores have replaced", verb, unlisted);
    return has_any;
}

/* Only a leader that is too old for such copies returns no reply. */
static int sweep(struct ctl *ctl, const char *unit, bool is_dry_run, json_t **ret)
{
    struct err err = {0};
    const int r = post(ctl, "clean-moved", json_pack("{s:s, s:b}", "unit", unit, "displaced", true),
                       is_dry_run, ret, &err);

    return r < 0 && r != -ENOENT ? move_fail(ctl, &err, r, "cleaning", unit) : CTL_EXIT_DONE;
}

/* Names the copies without a record, if the cluster can list them. */
static int keep_displaced(struct ctl *ctl, const char *unit, const json_t *moves, json_t **ret)
{
    json_int_t level = 0;
    struct err err = {0};
    const int r = apply_request_read_level(ctl, &level, &err);
    int code;

    if (r < 0)
        return move_fail(ctl, &err, r, "cleaning", unit);
    if (level < LEVEL_DRY_RUN) {
        print_warning(
            "any data of %s that a restore has replaced stays, because fleet cannot list it until all "
            "hosts run 3.3.0 or newer; --force deletes it",
            unit);
        return CTL_EXIT_DONE;
    }
    code = sweep(ctl, unit, true, ret);
    if (print_found(ctl, ctl->options.dry_run ? "Would keep" : "Kept", *ret, moves))
        print_warning("the cluster has no record of that data, so only --force deletes it");
    return code;
}

/* A person may follow a warning, which lists only the recorded copies. So all others need --force. Scripts
 * for earlier releases expect their deletion. */
static int clean_displaced(struct ctl *ctl, const char *unit, const json_t *moves, json_t **ret)
{
    const bool deletes = ctl->options.force || !terminal_has_person();
    const int code =
        deletes ? sweep(ctl, unit, ctl->options.dry_run, ret) : keep_displaced(ctl, unit, moves, ret);

    if (deletes && ctl->options.dry_run)
        print_found(ctl, "Would delete", *ret, moves);
    else if (deletes)
        print_deleted(unit, *ret);
    print_warnings(*ret);
    return code;
}

/* ---- the command ---- */

static bool wants_only_failed(const struct ctl *ctl)
{
    return streq(ctl->options.what, "failed");
}

static bool is_wanted(const struct ctl *ctl, const json_t *move)
{
    return clean_has_copy(move) && (!wants_only_failed(ctl) || ctl_api_flag(move, "ofFailedRelease"));
}

static void say_none(const struct ctl *ctl, const char *arg)
{
    if (wants_only_failed(ctl))
        print_line("No failed release has left data of %s", arg);
    else if (application_is_argument(arg))
        print_line("%s has no restore point, and no move has left an old copy of its data", arg);
    else
        print_line("No move has left an old copy of %s", arg);
}

/* Units that share data share its copies. 'seen' has the ids of the moves that earlier units had. */
static int clean_moved(struct ctl *ctl, const char *unit, json_t *seen)
{
    _cleanup_(json_decrefp) json_t *reply = NULL, *swept = NULL;
    struct err err = {0};
    const int r = ctl_api_query(ctl->api, "moves?unit=", unit, &reply, &err);
    const json_t *moves = json_object_get(reply, "moves");
    bool has_copy = false;
    int worst = CTL_EXIT_DONE;

    if (r < 0)
        return move_fail(ctl, &err, r, "cleaning", unit);
    JSON_FOREACH (move, moves)
        if (is_wanted(ctl, move)) {
            has_copy = true;
            if (ctl_api_contains(seen, json_object_get(move, "id")))
                continue;
            json_array_append(seen, json_object_get(move, "id"));
            worst = clean_copy(ctl, unit, move, ctl->options.force) ?: worst;
        }
    if (worst == CTL_EXIT_DONE && !wants_only_failed(ctl))
        worst = clean_displaced(ctl, unit, moves, &swept);
    if (worst == CTL_EXIT_DONE && !has_copy && ctl_api_number(swept, "displaced") == 0)
        say_none(ctl, unit);
    return worst;
}

static void print_planned(struct ctl *ctl, const char *unit, const char *home, const char *paths,
                          const json_t *reply)
{
    if (paths[0] != '\0')
        print_line("Would delete %s on %s: the data of %s", paths, home, unit);
    else
        print_line(
            "Would forget the home of %s, and delete nothing on %s, because no StateDirectory= is known",
            unit, home);
    JSON_FOREACH (id, json_object_get(reply, "mirrors")) {
        _cleanup_(freep) char *machine = ctl_machine_name(ctl, json_string_value(id) ?: "", NULL);

        print_line("Would delete the mirror's copy on %s", machine);
    }
    print_found(ctl, "Would delete", reply, NULL);
}

int clean_state(struct ctl *ctl, const char *unit, json_t *further)
{
    _cleanup_(freep) char *home = NULL, *paths = NULL;
    _cleanup_(json_decrefp) json_t *reply = NULL;
    struct err err = {0};
    const int r = post(ctl, "clean",
                       json_pack("{s:s, s:b, s:O*, s:o*}", "unit", unit, "displaced", true, "directories",
                                 further, "force", ctl->options.force ? json_true() : NULL),
                       ctl->options.dry_run, &reply, &err);

    if (r < 0)
        return move_fail(ctl, &err, r, "cleaning", unit);
    home = ctl_machine_name(ctl, ctl_api_text(reply, "machineID"), NULL);
    paths = move_directories_text(reply);
    if (ctl->options.dry_run)
        print_planned(ctl, unit, home, paths, reply);
    else if (paths[0] != '\0')
        print_line("Unit %s cleaned on %s: deleted %s", unit, home, paths);
    else
        print_line(
            "Unit %s has no home any more; nothing was deleted on %s, because no StateDirectory= is known",
            unit, home);
    print_warnings(reply);
    if (!ctl->options.dry_run)
        print_deleted(unit, reply);
    fflush(stdout);
    return CTL_EXIT_DONE;
}

static int check_dry_run(struct ctl *ctl)
{
    json_int_t level = 0;
    struct err err = {0};
    const int r = apply_request_read_level(ctl, &level, &err);

    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving the cluster's feature level");
    return level < LEVEL_DRY_RUN ? ctl_error("--dry-run waits until all hosts run fleet 3.3.0 or newer "
                                             "(fleetctl list-machines says which do not)")
                                 : CTL_EXIT_DONE;
}

/* An application means its units that have a recorded copy. */
static int clean_moved_application(struct ctl *ctl, char *arg, json_t *seen)
{
    _cleanup_(json_decrefp) json_t *moves = NULL;
    _cleanup_(strlist_done) struct strlist units = {0};
    struct err err = {0};
    int worst = applications_resolve(ctl, &(struct strlist){.items = &arg, .count = 1}, APPLICATION_CLEAN), r;

    if (worst != CTL_EXIT_DONE)
        return worst;
    r = ctl_read_all(ctl, "moves", "moves", false, &moves, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error cleaning %s", arg);
    JSON_FOREACH (move, moves) {
        const char *unit = ctl_api_text(move, "unit");

        if (is_wanted(ctl, move) && application_has(ctl, arg, unit) && !strlist_has(&units, unit))
            strlist_add(&units, unit);
    }
    for (size_t i = 0; i < units.count; i++)
        worst = clean_moved(ctl, units.items[i], seen) ?: worst;
    if (units.count == 0)
        say_none(ctl, arg);
    return worst;
}

static int clean_one(struct ctl *ctl, char *arg, bool is_state, json_t *seen)
{
    _cleanup_(freep) char *name = NULL;

    if (application_is_argument(arg))
        return clean_moved_application(ctl, arg, seen);
    name = stored_names_unit(ctl, arg);
    return is_state ? clean_state(ctl, name, NULL) : clean_moved(ctl, name, seen);
}

int verb_clean(struct ctl *ctl, const struct strlist *args)
{
    const char *what = ctl->options.what ?: "";
    _cleanup_(json_decrefp) json_t *seen = json_array();
    int worst = CTL_EXIT_DONE;

    if (!streq(what, "state") && !streq(what, "moved") && !streq(what, "failed"))
        return ctl_usage("clean needs --what=state, which deletes the units' data, --what=moved, which "
                         "deletes the old copies of moves, or --what=failed, which deletes the data of "
                         "failed releases; for other resources use "
                         "systemctl clean on the machine");
    for (size_t i = 0; i < args->count; i++)
        if (application_is_argument(args->items[i]) && streq(what, "state"))
            return ctl_usage("%s is an application: name its units (see fleetctl list-data --all)",
                             args->items[i]);
    if (ctl->options.dry_run && check_dry_run(ctl) != CTL_EXIT_DONE)
        return CTL_EXIT_FAILED;
    for (size_t i = 0; i < args->count; i++) {
        const int code = clean_one(ctl, args->items[i], streq(what, "state"), seen);

        worst = code > worst ? code : worst;
    }
    return worst;
}
