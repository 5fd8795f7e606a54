/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/apply_request.h"

#include <errno.h>
#include <libgen.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/parse.h"
#include "fleetctl/changes/checkout.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/changes/missing_needs.h"
#include "fleetctl/files/upload.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/terminal.h"
#include "fleetctl/quadlet/neighbours.h"
#include "fleetctl/quadlet/networks.h"
#include "fleetctl/quadlet/pull.h"
#include "fleetctl/wait/url_probe.h"
#include "units/name.h"
#include "units/options.h"

/* Below this feature level, fleetd does not know "apply": it would change all instances at once, and start
 * stopped units. */
#define LEVEL_ROLLOUTS 4
/* Below this one, a unit that an earlier "apply" has launched stays so, and would run on each new machine. */
#define LEVEL_EVENTS 8
#define LEVEL_AS     12
#define LEVEL_ADDONS 13

/* ---- reading and building ---- */

/* The members of the request besides the units. */
static int read_options(const struct ctl_options *o, json_t *more)
{
    uint64_t index;

    if (o->message != NULL)
        json_object_set_new(more, "message", json_string(o->message));
    if (o->at_once)
        json_object_set_new(more, "allAtOnce", json_true());
    if (o->force)
        json_object_set_new(more, "allowSharing", json_true());
    if (o->no_block && !terminal_has_person())
        json_object_set_new(more, "expectMachines", json_true());
    if (o->if_unchanged == NULL)
        return 0;
    if (parse_uint64(o->if_unchanged, 0, UINT64_MAX, &index) < 0) {
        print_error("fleetctl apply: --if-unchanged: \"%s\" is not an index printed by --dry-run",
                    o->if_unchanged);
        return -EINVAL;
    }
    json_object_set_new(more, "ifVersion", json_integer((json_int_t)index));
    return 0;
}

/* The state of a new unit. A template without replicas cannot be started. */
static const char *state_of(const struct apply_file *file)
{
    if (unit_name_is_template(file->name) && !local_file_has_replicas(file->local))
        return "";
    if (file->start.starter != NULL)
        return "loaded";
    return file->start.is_implicit ? "" : "launched";
}

static json_t *make_units(const struct apply_files *files)
{
    json_t *units = json_array();

    for (size_t i = 0; i < files->count; i++) {
        const struct apply_file *file = &files->items[i];
        json_t *unit = json_pack("{s:s, s:s, s:b, s:o}", "name", file->name, "desiredState", state_of(file),
                                 "apply", 1, "options", cluster_units_write_options(file->local->file));

        if (file->directory >= 0)
            json_object_set_new(unit, "folder", json_integer(file->directory));
        json_array_append_new(units, unit);
    }
    return units;
}

/* Each request prunes what it does not name: with two, each would destroy the units of the other. */
static int refuse_prune(struct err *err)
{
    return err_set(err, -EINVAL,
                   "--prune supports at most %d unit files with a total of %d KB: omit it, and destroy old "
                   "units by name",
                   CHANGE_UNITS_MAX, CHANGE_BYTES_MAX / 1024);
}

int apply_request_read(struct apply_request *request, struct apply_source *source, const struct strlist *args)
{
    const struct ctl_options *options = &source->ctl->options;

    request->source = source;
    request->change.more = json_object();
    request->change.replies = json_array();
    request->warned = json_object();
    if (read_options(options, request->change.more) < 0)
        return CTL_EXIT_USAGE;
    request->files.prunes = options->prune;
    return source->type->read(source, request, args);
}

int apply_request_read_files(struct apply_request *request, const struct strlist *paths)
{
    struct err err = {0};
    const int r = apply_files_read(&request->files, request->source, paths);

    if (r == -E2BIG)
        return ctl_fail(&err, refuse_prune(&err), "Error applying units");
    return r < 0 ? CTL_EXIT_FAILED : CTL_EXIT_DONE;
}

int apply_request_build(struct apply_request *request, enum builds_mode mode)
{
    return apply_files_build(&request->files, mode) < 0 ? CTL_EXIT_FAILED : CTL_EXIT_DONE;
}

int apply_request_load(struct apply_request *request, struct apply_source *source, const struct strlist *args)
{
    const int code = apply_request_read(request, source, args);

    return code == CTL_EXIT_DONE ? apply_request_build(request, BUILDS_ALL) : code;
}

void apply_request_done(struct apply_request *request)
{
    apply_files_done(&request->files);
    apply_source_free(request->source);
    strlist_done(&request->repositories);
    json_decref(request->units);
    json_decref(request->warned);
    json_decref(request->change.more);
    json_decref(request->change.replies);
}

/* ---- comparing ---- */

int apply_request_read_level(struct ctl *ctl, json_int_t *ret, struct err *err)
{
    _cleanup_(json_decrefp) json_t *level = NULL;
    struct err why = {0};
    const int r = ctl_read(ctl, "level", &level, &why);

    if (r < 0 && r != -ENOENT)
        return err_set(err, r, "%s", err_text(&why, r));
    *ret = ctl_api_number(level, "level");
    return 0;
}

/* Reads the stored units that an added line could move. */
static int read_stored(struct apply_files *files, struct ctl *ctl, struct err *err)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    _cleanup_(strlist_done) struct strlist names = {0};
    int r;

    starts_find_open(files->starts, &names);
    r = cluster_units_init_named(&stored, ctl, &names, err);
    for (size_t i = 0; i < names.count && r == 0; i++) {
        struct starts_unit *unit = &apply_files_find(files, names.items[i])->start;
        const json_t *entity = NULL;

        r = cluster_units_get(&stored, unit->name, &entity, err);
        if (entity == NULL || unit->stored != NULL)
            continue;
        unit->stored = cluster_units_options(entity);
        unit->is_launched = streq(ctl_api_text(entity, "desiredState"), "launched");
    }
    return r;
}

/* The cluster knows an application by its directory and its repository. */
static void name_applications(struct apply_request *request)
{
    const struct apply_files *files = &request->files;

    for (size_t i = 0; i < files->real_paths.count; i++)
        strlist_take(&request->repositories, checkout_marks(files->real_paths.items[i]));
    json_object_set_new(request->change.more, "folders", ctl_api_array(&files->directories));
    json_object_set_new(request->change.more, "origins", ctl_api_array(&files->origins));
    json_object_set_new(request->change.more, "repositories", ctl_api_array(&request->repositories));
}

static void warn_of_separation(const struct apply_files *files)
{
    _cleanup_(peer_graph_done) struct peer_graph graph = peer_graph_of(files);

    networks_warn(files, &graph);
    neighbours_warn(files, &graph);
}

int apply_request_compare(struct apply_request *request, struct ctl *ctl, json_int_t level, struct err *err)
{
    struct apply_source *source = request->source;
    int r = level >= LEVEL_EVENTS ? read_stored(&request->files, ctl, err) : 0;

    name_applications(request);
    if (r == 0)
        r = source->type->compare(source, request, level, err);
    if (r == 0 && ctl->options.pull)
        r = pull_images(&request->files, ctl, err);
    else if (r == 0 && level != APPLY_LEVEL_UNKNOWN)
        r = pull_set_first_digests(&request->files, ctl, request->allows_first_image, err);
    apply_files_place(&request->files, level == APPLY_LEVEL_UNKNOWN || level >= LEVEL_EVENTS);
    warn_of_separation(&request->files);
    request->change.units = request->units = make_units(&request->files);
    source->type->complete(source, request);
    request->is_whole = change_fits(request->units);
    if (r < 0)
        return apply_source_place_refusal(source, r, err);
    if (ctl->options.prune && !request->is_whole)
        return refuse_prune(err);
    if (ctl->options.as != NULL && level < LEVEL_AS)
        return err_set(err, -EPROTO,
                       "--as requires fleet 3.0.0 or newer on all machines (fleetctl list-machines shows "
                       "the older ones)");
    if (request->files.shipped.count > 0 && level < LEVEL_ADDONS)
        return err_set(err, -EPROTO,
                       "add-ons require fleet 3.1.0 or newer on all machines (fleetctl list-machines shows "
                       "the older ones)");
    if (level >= LEVEL_ROLLOUTS)
        return 0;
    return err_set(
        err, -EPROTO,
        "apply requires fleet 2.4.0 or newer on all machines (fleetctl list-machines shows the older ones)");
}

/* ---- sending ---- */

json_t *apply_request_trial_units(const struct apply_request *request)
{
    return request->source->type->trial_units(request->source, request->units);
}

void apply_request_print_warnings(struct apply_request *request, const json_t *replies)
{
    JSON_FOREACH (unit, replies)
        JSON_FOREACH (warning, json_object_get(unit, "warnings")) {
            const char *text = json_string_value(warning);
            const char *place = apply_source_cite(request->source, ctl_api_text(unit, "name"));
            _cleanup_(freep) char *line = text != NULL ? xasprintf("%s: %s", place, text) : NULL;

            if (line == NULL || json_object_get(request->warned, line) != NULL)
                continue;
            print_warning("%s", line);
            json_object_set_new_nocheck(request->warned, line, json_true());
        }
}

/* Fails if the response to a dry run shows that the request would take units from other applications, that
 * a container lacks a service network, or, for a person, that a unit may miss its data. */
static int check_taken(struct apply_request *request, const struct ctl *ctl, const json_t *replies,
                       struct err *err)
{
    const char *or_force = ctl->options.force ? "" : ", or use --force";

    JSON_FOREACH (unit, replies) {
        const bool is_taken = ctl_api_flag(unit, "taken") && !request->may_take_units,
                   misses_data = ctl_api_flag(unit, "missesData") &&
                                 (request->source->type->is_strict || terminal_has_person());

        if (!is_taken && !misses_data && !ctl_api_flag(unit, "lacksServiceNetwork"))
            continue;
        apply_request_print_warnings(request, replies);
        if (misses_data)
            return err_set(
                err, -EEXIST,
                "nothing was changed, because a unit may start without its data: set MachineID= as "
                "shown above%s",
                or_force);
        if (is_taken)
            return err_set(err, -EEXIST,
                           "nothing was changed, because units belong to another application: rename them, "
                           "use %s--as=NAME, or take them over with --force",
                           ctl->options.as != NULL ? "another " : "");
        return err_set(err, -EINVAL,
                       "nothing was changed, because a container needs a service network: set one as shown "
                       "above%s",
                       or_force);
    }
    return 0;
}

/* Like change_send(). The leader's text stays as it is, behind the place of its unit. */
static int send_change(struct apply_request *request, struct ctl *ctl, struct change_request *change,
                       struct err *err)
{
    const int r = change_send(ctl->api, change, err);

    if (r < 0 && request->if_refused != NULL && !ctl_api_is_unanswered(r))
        print_error("%s", request->if_refused);
    return apply_source_place_refusal(request->source, r, err);
}

static int check_trial(struct apply_request *request, const json_t *replies, bool is_dry_run, struct err *err)
{
    struct apply_source *source = request->source;

    return source->type->check_trial != NULL ? source->type->check_trial(source, replies, is_dry_run, err)
                                             : 0;
}

/* Sends the one dry run that precedes a change, if anything needs its response, and adds that to 'replies'.
 * Announces the units that --prune is about to destroy, and adds them to 'pruned'. 'warns': prints the
 * cluster's warnings, too. */
static int try_first(struct apply_request *request, struct ctl *ctl, bool warns, json_t *replies,
                     json_t *pruned, struct err *err)
{
    const struct apply_source_type *type = request->source->type;
    const bool is_checked = request->is_strict || type->is_strict;
    _cleanup_(json_decrefp) json_t *units = apply_request_trial_units(request);
    struct change_request dry = {
        .units = units, .more = request->change.more, .dry_run = true, .replies = replies};
    const int r = is_checked || ctl->options.prune || warns ? send_change(request, ctl, &dry, err) : 0;
    int refusal = request->is_strict ? check_taken(request, ctl, replies, err) : 0;

    if (r >= 0 && refusal == 0)
        refusal = check_trial(request, replies, false, err);
    if (refusal < 0)
        return refusal;
    JSON_FOREACH (unit, replies)
        if (ctl_api_flag(unit, "destroyed")) {
            const char *name = ctl_api_text(unit, "name");

            if (!ctl_api_flag(unit, "handsOver"))
                print_line("Pruning unit %s: %s", name, type->why_pruned(request->source, name));
            json_array_append(pruned, unit);
        }
    fflush(stdout);
    if (warns)
        apply_request_print_warnings(request, replies);
    return r;
}

/* A file that is an argument itself takes no unit over, but it may replace that of another application. */
static void warn_of_single_files(const struct apply_request *request)
{
    JSON_FOREACH (unit, request->change.replies) {
        const char *owner = ctl_api_text(unit, "directory");
        const struct apply_file *file = apply_files_find(&request->files, ctl_api_text(unit, "name"));
        _cleanup_(freep) char *path = file != NULL && owner[0] != '\0' ? xstrdup(file->local->path) : NULL,
                              *parent = path != NULL ? realpath(dirname(path), NULL) : NULL;

        if (parent != NULL && !streq(local_file_name(parent), local_file_name(owner)))
            print_warning("%s: it belongs to application %s (%s), and %s replaces its file", file->name,
                          local_file_name(owner), owner, file->local->path);
    }
}

/* An earlier version, or "start", has made a unit of a link. It would run beside the unit, and take its name
 * on a host that has both. */
static int check_aliases(const struct apply_files *files, struct ctl *ctl, struct err *err)
{
    for (size_t i = 0; i < files->count && !ctl->options.prune; i++)
        for (size_t j = 0; j < files->items[i].links.count; j++) {
            const char *alias = files->items[i].links.items[j];

            if (ctl_api_get(ctl->api, "units", alias, NULL, NULL) == 0)
                return err_set(err, -EEXIST,
                               "%s is an alias of %s, but the cluster has a unit of this name: destroy that "
                               "unit, or replace the link by a copy",
                               alias, files->items[i].name);
        }
    return 0;
}

static bool has_option(const struct apply_file *file, const char *name)
{
    return unit_file_get(file->local->file, XFLEET_SECTION, name) != NULL;
}

/* A URL may come from another service of the request, or from a pruned one. */
static void probe_for_older_leader(const struct apply_files *files, struct ctl *ctl, const json_t *pruned)
{
    bool publishes = false;

    for (size_t i = 0; i < files->count; i++)
        publishes |= has_option(&files->items[i], "Publish");
    if (!publishes)
        return;
    for (size_t i = 0; i < files->count; i++)
        if (has_option(&files->items[i], "Announce") || has_option(&files->items[i], "AllPorts"))
            url_probe_before_change(ctl, files->items[i].name);
    JSON_FOREACH (unit, pruned)
        url_probe_before_change(ctl, ctl_api_text(unit, "name"));
}

static struct strlist list_touched(const struct apply_files *files, const json_t *pruned)
{
    struct strlist names = {0};

    for (size_t i = 0; i < files->count; i++)
        strlist_add(&names, files->items[i].name);
    JSON_FOREACH (unit, pruned)
        strlist_add(&names, ctl_api_text(unit, "name"));
    return names;
}

/* These requests travel with the dry run. Only its response names the units that --prune destroys. */
static void expect_checks(const struct apply_files *files, const struct files_to_send *sent, bool dry_run)
{
    _cleanup_(strlist_done) struct strlist names = list_touched(files, NULL);

    files_expect_upload(sent);
    if (dry_run)
        return;
    if (!sent->ctl->options.prune)
        url_probe_expect_before(sent->ctl, &names);
    ctl_api_expect_change(sent->ctl->api);
}

static void probe_present_urls(const struct apply_files *files, struct ctl *ctl, const json_t *pruned)
{
    _cleanup_(strlist_done) struct strlist names = list_touched(files, pruned);

    ctl_api_expect_change(ctl->api);
    if (!url_probe_before(ctl, &names))
        probe_for_older_leader(files, ctl, pruned);
}

int apply_request_send(struct apply_request *request, struct ctl *ctl, bool dry_run, struct err *err)
{
    const struct apply_files *files = &request->files;
    _cleanup_(freep) const struct local_file **units = xcalloc(files->count, sizeof(struct local_file *));
    _cleanup_(json_decrefp) json_t *tried = json_array(), *pruned = json_array(),
                                   *trial = dry_run ? apply_request_trial_units(request) : NULL;
    _cleanup_(strlist_done) struct strlist places = {0};
    struct files_to_send sent = {.ctl = ctl, .units = units, .count = files->count, .places = &places};
    int r = check_aliases(files, ctl, err);

    for (size_t i = 0; i < files->count; i++) {
        units[i] = files->items[i].local;
        strlist_take(&places, request->source->type->locate(request->source, units[i]->path, units[i], 0));
    }
    expect_checks(files, &sent, dry_run);
    /* Only the cluster knows whether a stored unit provides a need. */
    if (r == 0 && !dry_run)
        r = try_first(request, ctl, missing_needs_exist(files) || files_are_large(units, files->count), tried,
                      pruned, err);
    if (r == 0)
        r = files_upload(&sent, dry_run, err);
    if (r == 0 && !dry_run)
        probe_present_urls(files, ctl, pruned);
    if (r == 0 && !dry_run)
        r = request->source->type->store(request->source, request, tried, err);
    if (r < 0)
        return r;
    request->change.dry_run = request->change.previews = dry_run;
    request->change.files = &sent;
    request->change.units = trial ?: request->units;
    r = send_change(request, ctl, &request->change, err);
    request->change.files = NULL;
    request->change.units = request->units;
    apply_request_print_warnings(request, request->change.replies);
    warn_of_single_files(request);
    /* A new leader that responds for the lost one does not know what the request has pruned. */
    if (ctl_api_flag(request->change.more, "prune") &&
        json_array_size(request->change.replies) == json_array_size(request->units))
        json_array_extend(request->change.replies, pruned);
    if (r == 0 && dry_run && request->is_strict)
        r = check_taken(request, ctl, request->change.replies, err);
    return r == 0 && dry_run ? check_trial(request, request->change.replies, true, err) : r;
}

/* ---- a dry run ---- */

static void remove_programs(json_t *options)
{
    enum xfleet_option kind;

    for (size_t i = json_array_size(options); i-- > 0;)
        if (xfleet_find(ctl_api_text(json_array_get(options, i), "name"), &kind) &&
            kind == XFLEET_REQUIRES_PROGRAM)
            json_array_remove(options, i);
}

int apply_request_check_for_install(struct apply_request *request, struct ctl *ctl, struct err *err)
{
    _cleanup_(json_decrefp) json_t *units = apply_request_trial_units(request), *replies = json_array();
    struct change_request dry = {
        .units = units, .more = request->change.more, .dry_run = true, .replies = replies};
    int r = check_aliases(&request->files, ctl, err);

    /* The units are first tried as they are, because a stored unit without its programs would count as
     * changed. */
    if (r == 0 && change_send(ctl->api, &dry, &(struct err){0}) < 0) {
        JSON_FOREACH (unit, units)
            remove_programs(json_object_get(unit, "options"));
        r = send_change(request, ctl, &dry, err);
        if (r == 0 && ctl->options.dry_run)
            json_object_set_new(request->change.more, "allowSharing", json_true()); /* As --force does. */
    }
    return r == 0 && request->is_strict ? check_taken(request, ctl, replies, err) : r;
}

void apply_request_print_effect(const json_t *unit)
{
    const char *name = ctl_api_text(unit, "name");
    const json_int_t count = ctl_api_number(unit, "restarts");

    if (json_object_get(unit, "stopsApplication") != NULL)
        print_line("All of %s/ would be stopped for a restore point (RollbackWithState= of %s)",
                   ctl_api_text(unit, "stopsApplication"), name);
    if (count > 0 && unit_name_is_template(name))
        print_line("Unit %s would be restarted (%" JSON_INTEGER_FORMAT " %s)", name, count,
                   count == 1 ? "replica" : "replicas");
    else if (count > 0)
        print_line("Unit %s would be restarted", name);
    if (ctl_api_flag(unit, "runsAgain"))
        print_line("Unit %s would run again", name);
    if (ctl_api_flag(unit, "handsOver"))
        print_line("Unit %s would be destroyed when the new containers of its service are healthy", name);
    else if (ctl_api_flag(unit, "destroyed"))
        print_line("Unit %s would be destroyed: its file was removed", name);
}

bool apply_request_print_unplaced(const struct apply_request *request, const json_t *unit)
{
    const char *why = ctl_api_text(unit, "unplaced");

    /* Each part of a larger request is planned without the units of the others. */
    if (why[0] == '\0' || !request->is_whole)
        return false;
    fflush(stdout);
    print_error("Unit %s", why);
    return true;
}

void apply_request_preview(struct apply_request *request, struct ctl *ctl, json_int_t level)
{
    struct err err = {0};
    int r = apply_request_compare(request, ctl, level, &err);

    if (r == -EPROTO || ctl->stale)
        return;
    if (r == 0)
        r = apply_request_send(request, ctl, true, &err);
    if (r < 0)
        print_warning("a dry run of apply fails: %s", err_text(&err, r));
    JSON_FOREACH (unit, request->change.replies)
        apply_request_print_unplaced(request, unit);
}
