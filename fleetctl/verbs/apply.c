/* SPDX-License-Identifier: Apache-2.0 */
/* apply: makes units as their files say. The server compares; only what differs is changed. */
#include <config.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/cleanup.h"
#include "fleetctl/changes/apply_files.h"
#include "fleetctl/changes/change.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/client/ssh.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/rollout.h"
#include "fleetctl/wait/wait.h"
#include "units/name.h"
#include "units/requirements.h"

#define LEVEL_ROLLOUTS 4 /* The feature level of fleet 2.4.0. */

/* An older fleetd does not know "apply": it would change all instances at once, and start stopped units. */
static int check_level(struct ctl *ctl, struct err *err)
{
    _cleanup_(json_decrefp) json_t *level = NULL;
    const int r = ctl_read(ctl, "level", &level, err);

    if (r < 0 && r != -ENOENT)
        return r;
    if (json_integer_value(json_object_get(level, "level")) >= LEVEL_ROLLOUTS)
        return 0;
    return err_set(
        err, -EPROTO,
        "apply requires fleet 2.4.0 or newer on all machines (fleetctl list-machines shows the older ones)");
}

/* The state of a new unit. What a timer or a path unit starts is not started by "apply"; a template without
 * replicas cannot be. */
static const char *state_of(const struct apply_files *files, const struct apply_file *file)
{
    _cleanup_(requirements_freep) struct requirements *r = requirements_new(file->local->file, NULL);

    if (unit_name_is_template(file->name) && !r->has_replicas)
        return "";
    return apply_files_trigger(files, file->name) != NULL ? "loaded" : "launched";
}

static json_t *make_changes(const struct apply_files *files)
{
    json_t *changes = json_array();

    for (size_t i = 0; i < files->count; i++) {
        const struct apply_file *file = &files->items[i];
        json_t *change =
            json_pack("{s:s, s:s, s:b, s:o}", "name", file->name, "desiredState", state_of(files, file),
                      "apply", 1, "options", cluster_units_write_options(file->local->file));

        if (file->folder >= 0)
            json_object_set_new(change, "folder", json_integer(file->folder));
        json_array_append_new(changes, change);
    }
    return changes;
}

static json_t *array_of(const struct strlist *texts)
{
    json_t *array = json_array();

    for (size_t i = 0; i < texts->count; i++)
        json_array_append_new(array, json_string(texts->items[i]));
    return array;
}

/* The members of the request besides the units. */
static int make_more(const struct ctl_options *o, json_t *more)
{
    char *end;
    unsigned long long index;

    if (o->message != NULL)
        json_object_set_new(more, "message", json_string(o->message));
    if (o->at_once)
        json_object_set_new(more, "allAtOnce", json_true());
    if (o->prune)
        json_object_set_new(more, "prune", json_true());
    if (o->if_unchanged == NULL)
        return 0;
    errno = 0;
    index = strtoull(o->if_unchanged, &end, 10);
    if (o->if_unchanged[0] < '0' || o->if_unchanged[0] > '9' || *end != '\0' || errno != 0) {
        print_error("fleetctl apply: --if-unchanged: \"%s\" is not an index printed by --dry-run",
                    o->if_unchanged);
        return -EINVAL;
    }
    json_object_set_new(more, "ifVersion", json_integer((json_int_t)index));
    return 0;
}

static bool is_destroyed(const json_t *unit)
{
    return json_is_true(json_object_get(unit, "destroyed"));
}

/* Says so if the number of replicas changes; or if "scale" has changed it, and the unit file does not undo
 * that.
 */
static void print_replicas(const json_t *unit)
{
    const json_int_t kept = json_integer_value(json_object_get(unit, "replicas")),
                     file = json_integer_value(json_object_get(unit, "fileReplicas")),
                     before = json_integer_value(json_object_get(unit, "replicasBefore"));

    if (before > 0 && before != kept)
        print_line("Unit %s gets %" JSON_INTEGER_FORMAT " replicas instead of %" JSON_INTEGER_FORMAT,
                   ctl_api_text(unit, "name"), kept, before);
    if (kept != file)
        print_line("Unit %s keeps %" JSON_INTEGER_FORMAT
                   " replicas, because its line Replicas=%" JSON_INTEGER_FORMAT " has not changed",
                   ctl_api_text(unit, "name"), kept, file);
}

/* Prints the command that applies the plan, and fails if the units have changed since. */
static void print_command(const struct ctl *ctl, const struct strlist *args, json_int_t version)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    _cleanup_(strbuf_done) struct strbuf line = {0};
    bool needs_dashes = false;

    ctl_options_repeat(&ctl->options, &words);
    for (size_t i = 0; i < args->count; i++)
        needs_dashes |= args->items[i][0] == '-';
    if (needs_dashes)
        strlist_add(&words, "--");
    for (size_t i = 0; i < args->count; i++)
        strlist_add(&words, args->items[i]);
    for (size_t i = 0; i < words.count; i++) {
        _cleanup_(freep) char *quoted = ssh_quote(words.items[i]);

        strbuf_addf(&line, " %s", quoted);
    }
    print_line("To apply exactly this plan: fleetctl apply --if-unchanged=%" JSON_INTEGER_FORMAT "%s",
               version, line.text);
}

static void print_plan(const struct change_request *c)
{
    const json_t *unit;
    size_t i;

    json_array_foreach (c->replies, i, unit) {
        const char *action = ctl_api_text(unit, "action");

        print_line("Unit %s would be %s", ctl_api_text(unit, "name"),
                   is_destroyed(unit)           ? "destroyed: its file was removed"
                   : streq(action, "unchanged") ? "left unchanged"
                                                : action);
        print_replicas(unit);
    }
}

/* Each request prunes what it does not name: with two, each would destroy the units of the other. */
static int check_prune(const struct ctl *ctl, const json_t *changes, struct err *err)
{
    if (!ctl->options.prune || change_fits(changes))
        return 0;
    return err_set(err, -EINVAL,
                   "--prune supports at most %d unit files with a total of %d KB: omit it, and destroy old "
                   "units by name",
                   CHANGE_UNITS_MAX, CHANGE_BYTES_MAX / 1024);
}

/* Lists the units that --prune is about to destroy, and adds them to 'pruned'. */
static int announce_pruned(struct ctl *ctl, const struct change_request *c, json_t *pruned, struct err *err)
{
    _cleanup_(json_decrefp) json_t *replies = json_array();
    struct change_request dry = {.units = c->units, .more = c->more, .dry_run = true, .replies = replies};
    json_t *unit;
    size_t i;
    int r;

    r = change_send(ctl->api, &dry, err);
    json_array_foreach (replies, i, unit)
        if (is_destroyed(unit)) {
            print_line("Pruning unit %s: its file is no longer in the directory", ctl_api_text(unit, "name"));
            json_array_append(pruned, unit);
        }
    fflush(stdout);
    return r;
}

/* The unit is loaded, and 'apply' leaves it so. */
static void print_loaded(const struct apply_files *files, const char *name, bool unchanged)
{
    const char *trigger = apply_files_trigger(files, name);

    if (trigger != NULL)
        print_line("Unit %s is %s: %s starts it", name, unchanged ? "unchanged" : "stored but not started",
                   trigger);
    else
        print_line("Unit %s is %s", name,
                   unchanged ? "unchanged and stays stopped (to start it: fleetctl start)"
                             : "stored but not started");
}

/* Returns false if the unit has failed: a repeated command must not succeed where the first one did not. */
static bool print_unchanged(const json_t *unit)
{
    const char *name = ctl_api_text(unit, "name"), *failure = ctl_api_text(unit, "failure");

    print_line("Unit %s is unchanged", name);
    fflush(stdout);
    if (failure[0] != '\0')
        print_error("Unit %s (to retry: fleetctl start %s)", failure, name);
    else if (ctl_api_text(unit, "waiting")[0] != '\0')
        print_error("Unit %s", ctl_api_text(unit, "waiting"));
    return failure[0] == '\0';
}

/* Prints what happens to each unit, and collects what to wait for. Returns the exit status for unchanged
 * units. */
static int sort_replies(const struct apply_files *files, const json_t *replies, json_t *revisions,
                        struct strlist *started, struct strlist *destroyed)
{
    bool good = true;
    const json_t *unit;
    size_t i;

    json_array_foreach (replies, i, unit) {
        const char *name = ctl_api_text(unit, "name"), *action = ctl_api_text(unit, "action"),
                   *state = ctl_api_text(unit, "desiredState");
        json_t *revision = json_object_get(unit, "revision");

        if (is_destroyed(unit)) {
            strlist_add(destroyed, name);
            continue;
        }
        print_replicas(unit);
        if (revision != NULL)
            json_object_set(revisions, name, revision);
        else if (streq(state, "loaded"))
            print_loaded(files, name, streq(action, "unchanged"));
        else if (streq(action, "unchanged"))
            good = print_unchanged(unit) && good;
        else if (streq(state, "launched"))
            strlist_add(started, name);
        else
            print_line("Unit %s is stored", name);
    }
    fflush(stdout);
    return good ? CTL_EXIT_DONE : CTL_EXIT_FAILED;
}

/* For a caller who does not wait. */
static void print_revisions(const json_t *revisions)
{
    const char *name;
    json_t *revision;

    json_object_foreach ((json_t *)revisions, name, revision)
        print_line("Unit %s gets revision %" JSON_INTEGER_FORMAT
                   " (fleetctl list-rollouts shows the progress)",
                   name, json_integer_value(revision));
}

/* Waits for units that had the content already, and were unloaded. */
static int wait_for_started(struct ctl *ctl, struct strlist *started)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    struct err err = {0};
    int r = cluster_units_init(&stored, ctl, started->count, &err);

    if (r == 0)
        r = cluster_units_expand_templates(&stored, started, &err);
    return r < 0 ? ctl_fail(&err, r, "Error waiting for units")
                 : wait_for_units(ctl, WAIT_START, started, NULL, NULL);
}

static int follow(struct ctl *ctl, const struct apply_files *files, const json_t *replies)
{
    _cleanup_(json_decrefp) json_t *revisions = json_object();
    _cleanup_(strlist_done) struct strlist started = {0}, destroyed = {0};
    int code = sort_replies(files, replies, revisions, &started, &destroyed), later;

    if (ctl->options.no_block) {
        print_revisions(revisions);
        return code;
    }
    if (destroyed.count > 0) {
        later = wait_for_units(ctl, WAIT_DESTROY, &destroyed, NULL, NULL);
        code = rollout_worse_status(code, later);
    }
    if (started.count > 0 && code != CTL_EXIT_INTERRUPTED) {
        later = wait_for_started(ctl, &started);
        code = rollout_worse_status(code, later);
    }
    if (code == CTL_EXIT_INTERRUPTED)
        return code;
    later = rollout_wait(ctl, ROLLOUT_KIND_UPDATE, revisions);
    return rollout_worse_status(code, later);
}

int verb_apply(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(apply_files_done) struct apply_files files = {0};
    _cleanup_(json_decrefp) json_t *changes = NULL, *more = json_object(), *replies = json_array(),
                                   *pruned = json_array();
    struct change_request c = {.more = more, .dry_run = ctl->options.dry_run, .replies = replies};
    struct err err = {0};
    int r;

    if (make_more(&ctl->options, more) < 0)
        return CTL_EXIT_USAGE;
    if (apply_files_read(&files, args) < 0)
        return CTL_EXIT_FAILED;
    json_object_set_new(more, "folders", array_of(&files.folders));
    json_object_set_new(more, "origins", array_of(&files.origins));
    c.units = changes = make_changes(&files);
    r = check_prune(ctl, changes, &err);
    if (r == 0)
        r = check_level(ctl, &err);
    if (r == 0 && ctl->options.prune && !c.dry_run)
        r = announce_pruned(ctl, &c, pruned, &err);
    if (r == 0)
        r = change_send(ctl->api, &c, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error applying units");
    /* A new leader that answers for the lost one does not know what the request has pruned. */
    if (json_array_size(replies) == json_array_size(changes))
        json_array_extend(replies, pruned);
    if (!c.dry_run)
        return follow(ctl, &files, replies);
    print_plan(&c);
    print_command(ctl, args, c.version);
    return CTL_EXIT_DONE;
}
