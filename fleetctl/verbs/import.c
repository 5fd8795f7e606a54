/* SPDX-License-Identifier: Apache-2.0 */
/* import: copies local data to the machines on which the containers of a directory will run, and makes those
 * their homes. */
#include <config.h>

#include <errno.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/file.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/import/copy.h"
#include "fleetctl/import/units.h"
#include "fleetctl/output/output.h"
#include "fleetctl/sources.h"
#include "fleetctl/verbs.h"
#include "units/name.h"
#include "units/quadlet/rules.h"
#include "units/requirements.h"

#define LEVEL_IMPORT 13
#define LEVEL_STEPS  14 /* "fleet-data import" */

static void import_done(struct import *import)
{
    for (struct source *source = import->sources; source < import->sources + import->count; source++) {
        free(source->name);
        free(source->machine_id);
        free(source->directory);
        free(source->file);
        strlist_done(&source->units);
        strlist_done(&source->peers);
    }
    free(import->sources);
    json_decref(import->homes);
    json_decref(import->stored);
    strlist_done(&import->words);
    apply_request_done(&import->request);
}

/* ---- the plan ---- */

static bool is_same_source(const char *mounted, const char *given)
{
    _cleanup_(strlist_done) struct strlist a = {0}, b = {0};
    _cleanup_(freep) char *left = NULL, *right = NULL;

    strlist_add_split(&a, mounted, '/');
    strlist_add_split(&b, given, '/');
    strlist_remove(&a, ".");
    left = strlist_join(&a, "/");
    right = strlist_join(&b, "/");
    return mounted[0] == given[0] && streq(left, right);
}

/* A volume with a device or driver is not in Podman's own directory. */
static bool is_elsewhere(const struct apply_file *file, const char *volume)
{
    _cleanup_(freep) char *path = local_file_template_path(file->local->path, volume), *text = NULL;
    _cleanup_(unit_file_freep) struct unit_file *parsed = NULL;
    size_t size;

    return quadlet_kind_of(volume) == QUADLET_VOLUME &&
           file_read(path, UNIT_FILE_SIZE_MAX, &text, &size) == 0 &&
           unit_file_parse(text, size, &parsed, NULL) == 0 &&
           (unit_file_get(parsed, "Volume", "Device") != NULL ||
            unit_file_get(parsed, "Volume", "Driver") != NULL);
}

static int add_user(struct source *source, const struct apply_file *file, struct err *err)
{
    _cleanup_(requirements_freep) struct requirements *r = requirements_new(file->local->file, file->name);

    for (size_t i = 0; r->quadlet != NULL && i < r->quadlet->mount_count; i++) {
        const struct quadlet_mount *mount = &r->quadlet->mounts[i];

        if (!is_same_source(mount->source, source->volume) ||
            (mount->volume == NULL && source->volume[0] != '/'))
            continue;
        if (r->global || unit_name_is_template(file->name) || is_elsewhere(file, mount->source))
            return err_set(err, -EINVAL, "%s may use it on several machines: put the data there yourself",
                           file->name);
        source->name = source->name ?: xstrdup(mount->volume ?: source->volume);
        source->is_written |= mount->is_writable;
        source->is_pinned |= r->has_machine_id;
        for (size_t j = 0; j < r->machine_of.count; j++)
            strlist_add(&source->peers, r->machine_of.items[j]);
        if (r->state.sticky != STICKY_YES && !state_is_sticky_by_volume(r))
            continue;
        source->is_kept |= mount->is_writable;
        if (!strlist_has(&source->units, file->name))
            strlist_add(&source->units, file->name);
    }
    return 0;
}

static int read_source(struct import *import, struct source *source, struct err *err)
{
    const struct apply_files *files = &import->request.files;
    _cleanup_(freep) char *real = realpath(source->path, NULL);
    struct stat st = {.st_mode = S_IFDIR};
    int r = 0;

    if (source->path[0] != '\0' && (real == NULL || stat(real, &st) < 0))
        return err_set(err, -errno, "cannot read %s: %s", source->path, strerror(errno));
    if (!S_ISDIR(st.st_mode) && (!S_ISREG(st.st_mode) || source->volume[0] != '/'))
        return err_set(err, -ENOTDIR, "%s is no directory", source->path);
    source->file = xstrdup(S_ISDIR(st.st_mode) ? "" : basename(real));
    source->directory = real != NULL ? xstrndup(real, strlen(real) - strlen(source->file)) : NULL;
    for (size_t i = 0; i < files->count && r == 0; i++)
        r = add_user(source, &files->items[i], err);
    if (r == 0 && source->name == NULL)
        return err_set(err, -ENOENT, "no container of the directory has that before the colon in Volume=");
    /* On another machine, a missing file fails the start, but a directory or volume may just be empty. */
    if (r == 0 && (source->units.count == 0 || (!source->is_kept && S_ISDIR(st.st_mode))))
        return err_set(err, -EINVAL,
                       "no container would keep the data: add Sticky=PATH to one that mounts it, with the "
                       "path in that container");
    return r;
}

/* The home of a unit before this command; NULL: there is none. */
static const char *home_of(const struct import *import, const char *unit)
{
    return json_string_value(json_object_get(import->homes, unit));
}

/* A dry run ignores the homes from an earlier import. Units that it has planned together follow such a home.
 */
static const char *machine_of(const struct import *import, const json_t *unit)
{
    const char *planned = ctl_api_text(unit, "plannedMachineID"),
               *home = home_of(import, ctl_api_text(unit, "name"));

    JSON_FOREACH (other, import->request.change.replies)
        if (home == NULL && planned[0] != '\0' && streq(ctl_api_text(other, "plannedMachineID"), planned))
            home = home_of(import, ctl_api_text(other, "name"));
    return home ?: planned;
}

static int read_homes(struct import *import, struct err *err)
{
    int r = 0;

    import->homes = json_object();
    for (size_t i = 0; i < import->request.files.count && r >= 0; i++) {
        const char *unit = import->request.files.items[i].name;
        json_auto_t *reply = NULL;

        r = ctl_api_query(import->ctl->api, "homes?unit=", unit, &reply, err);
        JSON_FOREACH (home, json_object_get(reply, "homes"))
            json_object_set(import->homes, unit, json_object_get(home, "machineID"));
    }
    return r < 0 ? r : 0;
}

static int read_stored(struct import *import, struct err *err)
{
    import->stored = json_object();
    for (size_t i = 0; i < import->request.files.count; i++) {
        const char *name = import->request.files.items[i].name;
        json_auto_t *unit = NULL;
        const int r = ctl_api_get(import->ctl->api, "units", name, &unit, err);

        if (r < 0 && r != -ENOENT)
            return r;
        json_object_set(import->stored, name, unit);
    }
    return 0;
}

/* A unit that is only loaded writes nothing, unless the cluster runs a unit that starts it. */
static bool may_run(const struct import *import, const char *name)
{
    const struct apply_file *file = apply_files_find(&import->request.files, name);
    const char *const names[] = {name, file != NULL ? file->start.starter : NULL};

    for (size_t i = 0; i < ARRAY_SIZE(names) && names[i] != NULL; i++)
        if (streq(ctl_api_text(json_object_get(import->stored, names[i]), "desiredState"), "launched"))
            return true;
    return false;
}

static int check_units(const struct import *import, struct err *err)
{
    JSON_FOREACH (unit, import->request.change.replies) {
        const char *name = ctl_api_text(unit, "name"), *why = ctl_api_text(unit, "unplaced");

        if (why[0] != '\0' && import->request.is_whole)
            return err_set(err, -EBUSY, "%s", why);
        if (may_run(import, name))
            return err_set(err, -EBUSY, "the cluster runs %s already: stop or destroy it first", name);
    }
    return 0;
}

static int find_machine(struct import *import, struct source *source, struct err *err)
{
    _cleanup_(freep) char *real = realpath(source->name, NULL);

    JSON_FOREACH (unit, import->request.change.replies) {
        const char *name = ctl_api_text(unit, "name"), *id = machine_of(import, unit);

        if (!strlist_has(&source->units, name))
            continue;
        if (ctl_api_text(unit, "unplaced")[0] != '\0')
            return err_set(err, -EBUSY, "%s", ctl_api_text(unit, "unplaced"));
        if (id[0] == '\0' || may_run(import, name) ||
            (json_object_get(import->stored, name) != NULL && home_of(import, name) == NULL))
            return err_set(err, -EBUSY,
                           "the cluster has %s already, which may have written data: destroy that unit with "
                           "its data first",
                           name);
        if (source->machine_id != NULL && !streq(source->machine_id, id))
            return err_set(err, -EINVAL,
                           "its containers would run on different machines: add MachineOf= to %s", name);
        source->machine_id = source->machine_id ?: xstrdup(id);
    }
    if (source->machine_id == NULL)
        return err_set(err, -EPROTO, "the leader has planned no machine for %s", source->units.items[0]);
    source->is_there = source->name[0] == '/' && import_is_here(source->machine_id) && real != NULL &&
                       streq(source->path, source->name);
    return 0;
}

/* "convert" writes the MachineID= of this computer by itself, so that one asks for no separate copy. */
static bool is_placed_on_purpose(const struct import *import, const struct source *source, const json_t *home)
{
    return source->is_pinned && (!import->ctl->options.prepare || !import_is_here(source->machine_id) ||
                                 streq(source->machine_id, ctl_api_text(home, "machineID")));
}

/* 'home' is an item of GET /data, and 'unit' its unit. */
static int check_sharer(struct import *import, const json_t *home, const json_t *unit, struct err *err)
{
    const char *name = ctl_api_text(home, "name");
    _cleanup_(requirements_freep) struct requirements *r = cluster_units_requirements(unit, name);

    for (size_t i = 0; r->quadlet != NULL && i < r->quadlet->mount_count; i++)
        for (const struct source *source = import->sources; source < import->sources + import->count;
             source++) {
            const struct quadlet_mount *mount = &r->quadlet->mounts[i];

            if (import_overlaps(source->name, mount->volume ?: mount->source) &&
                (mount->is_writable || source->is_written) && !is_placed_on_purpose(import, source, home) &&
                !strlist_has(&source->peers, name))
                return err_set(
                    err, -EBUSY,
                    "%s: %s mounts %s on %s: to share that data, add MachineOf=%s to %s, and leave out what "
                    "is there already; for a separate copy, add MachineID= of another machine",
                    source->volume, name, mount->source, ctl_api_text(home, "hostname"), name,
                    source->units.items[0]);
        }
    return 0;
}

/* Applications that have shared a directory on one host must not get a copy each, and others must not meet in
 * one by chance. "apply" refuses only two writers of the very same path. */
static int check_sharers(struct import *import, struct err *err)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    _cleanup_(strlist_done) struct strlist names = {0};
    json_auto_t *homes = NULL;
    int r = ctl_read_all(import->ctl, "data", "data", false, &homes, err);

    JSON_FOREACH (home, homes)
        strlist_add(&names, ctl_api_text(home, "name"));
    if (r == 0)
        r = cluster_units_init_named(&stored, import->ctl, &names, err);
    for (size_t i = 0; i < names.count && r == 0; i++) {
        const json_t *unit;

        r = cluster_units_get(&stored, names.items[i], &unit, err);
        if (r == 0 && unit != NULL &&
            (json_object_get(import->stored, names.items[i]) == NULL || may_run(import, names.items[i])))
            r = check_sharer(import, json_array_get(homes, i), unit, err);
    }
    return r;
}

/* Whatever "apply" would refuse is found before the first byte is copied. */
static int plan(struct import *import, struct err *err)
{
    json_int_t level;
    int r = apply_request_read_level(import->ctl, &level, err);

    if (r == 0 && level < LEVEL_IMPORT)
        return err_set(err, -EPROTO,
                       "import requires fleet 3.1.0 or newer on all machines (fleetctl list-machines shows "
                       "the older ones)");
    if (r == 0)
        r = apply_request_compare(&import->request, import->ctl, level, err);
    if (r == 0)
        r = apply_request_send(&import->request, import->ctl, true, err) ?: read_homes(import, err) ?: read_stored(import, err);
    if (r == 0 && import->ctl->options.prepare)
        r = check_units(import, err);
    for (size_t i = 0; i < import->count && r == 0; i++) {
        struct source *source = &import->sources[i];

        r = read_source(import, source, err) ?: find_machine(import, source, err);
        for (size_t j = 0; j < i && r == 0; j++)
            if (source->directory != NULL && import->sources[j].directory != NULL &&
                import_overlaps(source->name, import->sources[j].name))
                r = err_set(err, -EINVAL, "it overlaps with %s: leave out the inner one",
                            import->sources[j].volume);
        if (r < 0)
            return err_prefix(err, r, "%s", source->volume);
    }
    if (r == 0 && import->count > 0 && level < LEVEL_STEPS)
        return err_set(err, -EPROTO,
                       "the copy requires fleet 3.2.0 or newer on all machines (fleetctl list-machines shows "
                       "the older ones)");
    return r ?: check_sharers(import, err);
}

/* ---- the verb ---- */

static int prepare(struct import *import, const char *directory)
{
    struct err err = {0};
    const int r = plan(import, &err) ?: import_reserve(import, &err),
              code = r < 0 ? ctl_fail(&err, r, "Error preparing the import") : import_prepare_units(import);

    if (code == CTL_EXIT_DONE)
        print_line("The units are prepared, and not started. Stop the old application, and repeat this "
                   "command with --apply instead of --prepare");
    else
        print_error("Keep the old application running, and do not apply %s yet. Correct the cause, "
                    "and repeat the command (docs/guide/compose.md, \"If the preparation fails\")",
                    directory);
    return code;
}

static int copy(struct import *import, const char *directory)
{
    struct err err = {0};
    int r = plan(import, &err) ?: import_reserve(import, &err) ?: import_copy(import, &err);

    if (r < 0)
        return ctl_fail(&err, r, "Error importing data");
    r = import->ctl->options.apply ? import_start_units(import) : CTL_EXIT_DONE;
    if (r != CTL_EXIT_DONE && import->count > 0)
        print_error("The data is imported. To try again, run only: fleetctl import --apply %s", directory);
    return r;
}

int verb_import(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(import_done) struct import import = {
        .ctl = ctl, .request = {.is_strict = true, .allows_first_image = true}};
    const struct strlist directory = {.items = args->items, .count = 1};
    int r;

    if (ctl->options.prepare && ctl->options.apply)
        return ctl_usage("fleetctl import: --prepare comes before the old application stops, and --apply "
                         "after that: use one of them");
    if (args->count == 1 && !ctl->options.prepare && !ctl->options.apply)
        return ctl_usage("fleetctl import: name at least one VOLUME=SOURCE");
    import.sources = xcalloc(args->count, sizeof *import.sources);
    for (size_t i = 1; i < args->count; i++) {
        char *path = xstrdup(args->items[i]);
        const char *volume;

        strlist_take(&import.words, path);
        volume = strsep(&path, "=");
        if (volume[0] == '\0' || (path == NULL && volume[0] != '/'))
            return ctl_usage("fleetctl import: expected VOLUME=SOURCE, as in shop-data.volume=./data");
        import.sources[import.count++] = (struct source){.volume = volume, .path = path ?: volume};
    }
    r = apply_request_load(&import.request, sources_open(ctl, &directory, SOURCE_APPLY), &directory);
    if (r != CTL_EXIT_DONE)
        return r;
    return (ctl->options.prepare ? prepare : copy)(&import, args->items[0]);
}
