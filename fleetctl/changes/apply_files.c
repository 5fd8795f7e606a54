/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/apply_files.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "base/utf8.h"
#include "fleetctl/addons/directory.h"
#include "fleetctl/builds/scratch.h"
#include "fleetctl/changes/apply_as.h"
#include "fleetctl/changes/change.h"
#include "fleetctl/changes/checkout.h"
#include "fleetctl/changes/dropin_files.h"
#include "fleetctl/changes/unit_directory.h"
#include "fleetctl/files/attach.h"
#include "fleetctl/files/overlay.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/timestamp.h"
#include "fleetctl/quadlet/local_names.h"
#include "fleetctl/quadlet/pods.h"
#include "units/directory/dropins.h"
#include "units/job_warnings.h"
#include "units/name.h"
#include "units/quadlet/names.h"
#include "units/timer.h"

/* The objects are indexes, which keep the cost linear in the number of files. */
struct apply_reader {
    struct apply_files *files;
    struct ctl *ctl;
    json_t *paths;            /* Unit name -> the path of its file. */
    json_t *aliases;          /* Directory, with a slash or "" -> unit_directory_aliases(). */
    json_t *used;             /* The real paths of the directories that were read. */
    json_t *said;             /* For apply_source_print_warnings(). */
    struct strlist others;    /* The paths of the entries that are no unit files. */
    struct strlist arguments; /* For each directory: its path. */
    struct apply_as as;
    int result;
};

static void reader_free(struct apply_reader *rd)
{
    if (rd == NULL)
        return;
    json_decref(rd->paths);
    json_decref(rd->aliases);
    json_decref(rd->used);
    json_decref(rd->said);
    strlist_done(&rd->others);
    strlist_done(&rd->arguments);
    apply_as_done(&rd->as);
    free(rd);
}

static void report(struct apply_reader *rd, int r, const struct err *err)
{
    if (r >= 0)
        return;
    print_error("%s", err_text(err, r));
    rd->result = -EINVAL;
}

static bool has_too_many(const struct apply_files *files)
{
    return files->prunes && files->count > CHANGE_UNITS_MAX;
}

/* The caller owns the text. */
static char *locate(const struct apply_reader *rd, const char *path)
{
    struct apply_source *source = rd->files->source;

    return source->type->locate(source, path, NULL, 0);
}

static void leave_out(const struct apply_reader *rd, const char *path, const char *why)
{
    _cleanup_(freep) char *place = locate(rd, path);

    print_warning("%s: ignored: %s", place, why);
}

static void mark_used(struct apply_reader *rd, const char *path)
{
    _cleanup_(freep) char *found = overlay_find(path), *real = realpath(found, NULL);

    if (real != NULL)
        json_object_set_new_nocheck(rd->used, real, json_true());
}

/* A file that a unit names is not left out, even if it looks like a part of a unit. */
static void mark_files_used(struct apply_reader *rd, const struct local_tree *tree)
{
    for (size_t i = 0; i < tree->manifest.count; i++) {
        const char *path = tree->manifest.entries[i].path;
        _cleanup_(freep) char *top = xasprintf("%s/%.*s", tree->directory, (int)strcspn(path, "/"), path);

        mark_used(rd, top);
    }
}

static bool is_used(const struct apply_reader *rd, const char *path)
{
    _cleanup_(freep) char *found = overlay_find(path), *real = realpath(found, NULL);

    return real != NULL && json_object_get(rd->used, real) != NULL;
}

/* ---- units ---- */

static void file_done(struct apply_file *file)
{
    free(file->name);
    local_file_free(file->local);
    strlist_done(&file->links);
    unit_file_free(file->start.stored);
    free(file->start.added);
    free(file->start.problem);
}

static void find_links(struct apply_reader *rd, const char *path, const char *name, struct strlist *ret)
{
    _cleanup_(freep) char *directory = local_file_template_path(path, "");
    const json_t *link;
    size_t i;

    if (json_object_get(rd->aliases, directory) == NULL) {
        _cleanup_(strlist_done) struct strlist names = {0};

        dropin_files_list(directory[0] != '\0' ? directory : ".", &names);
        json_object_set_new_nocheck(rd->aliases, directory, unit_directory_aliases(path, &names));
    }
    json_array_foreach (json_object_get(json_object_get(rd->aliases, directory), name), i, link)
        strlist_add(ret, json_string_value(link));
}

static int name_unit(const struct apply_reader *rd, const struct local_file *unit, int r, struct err *err)
{
    _cleanup_(freep) char *found = overlay_find(unit->path), *place = locate(rd, found);

    return err_prefix(err, r, "%s%s", place, unit->parts.count > 0 ? " with its drop-ins" : "");
}

static int read_unit(struct apply_reader *rd, const char *path, struct apply_file *file, struct err *err)
{
    _cleanup_(freep) char *found = overlay_find(path), *place = locate(rd, found);
    int r = unit_name_check(file->name, err);

    if (r == 0) {
        find_links(rd, path, file->name, &file->links);
        r = files_read_unit(rd->ctl, path, file->name, &file->links, rd->files->source->type->notation,
                            &file->local, err);
    }
    if (file->local == NULL && r == -ENOENT) {
        _cleanup_(freep) char *misnamed = local_file_misnamed(path);

        return err_set(err, r, "%s: %s%s", path, strerror(ENOENT), misnamed);
    }
    if (file->local == NULL)
        return err_prefix(err, r, "%s", place);
    for (size_t i = 0; i < file->local->directories.count; i++)
        mark_used(rd, file->local->directories.items[i]);
    mark_files_used(rd, &file->local->tree);
    for (size_t i = 0; i < file->local->companion_paths.count; i++)
        mark_used(rd, file->local->companion_paths.items[i]);
    return r < 0 ? name_unit(rd, file->local, r, err) : 0;
}

static int add_unit(struct apply_reader *rd, const char *path, const char *name, int directory,
                    struct err *err)
{
    _cleanup_(file_done) struct apply_file file = {.name = xstrdup(name), .directory = directory};
    const char *other = json_string_value(json_object_get(rd->paths, name));
    struct apply_files *files = rd->files;
    int r;

    if (other != NULL && streq(other, path))
        return 0;
    if (other != NULL && !files->may_repeat)
        return err_set(err, -EINVAL, "%s and %s are both unit %s", other, path, name);
    json_object_set_new_nocheck(rd->paths, name, json_string_nocheck(path));
    r = read_unit(rd, path, &file, err);
    if (r < 0)
        return r;
    if (other != NULL) {
        apply_source_warn_of_slips(files->source, path, file.local, name, rd->said);
        return 0;
    }
    file.start.is_implicit = unit_name_is_instance(name) && unit_name_is_template(local_file_name(path));
    GROW(files->items, files->capacity, files->count + 1);
    files->items[files->count++] = file;
    file = (struct apply_file){0};
    return 0;
}

/* An alias stands for its unit. */
static int add_file(struct apply_reader *rd, const char *path, int directory, struct err *err)
{
    _cleanup_(freep) char *name = local_names_unit(path),
                          *unit = unit_name_check(name, NULL) == 0 ? unit_directory_alias_of(path) : NULL,
                          *target = unit != NULL ? local_file_template_path(path, unit) : NULL;

    return unit != NULL ? add_unit(rd, target, unit, directory, err)
                        : add_unit(rd, path, name, directory, err);
}

/* A pod is applied as a whole, whichever of its files is named. */
static void add_pods(struct apply_reader *rd)
{
    const size_t count = rd->files->count;

    for (size_t i = 0; i < count; i++) {
        _cleanup_(strlist_done) struct strlist paths = {0};

        if (rd->files->items[i].directory < 0)
            pods_find_files(rd->files->items[i].local, &paths, NULL);
        for (size_t j = 0; j < paths.count; j++) {
            _cleanup_(freep) char *name = local_names_unit(paths.items[j]);
            struct err err = {0};

            if (json_object_get(rd->paths, name) == NULL)
                report(rd, add_file(rd, paths.items[j], -1, &err), &err);
        }
    }
}

/* ---- directories ---- */

static int add_directory_name(struct apply_files *files, const char *path, struct err *err)
{
    _cleanup_(freep) char *real = realpath(path, NULL), *name = NULL, *origin = NULL;
    struct utsname host;

    if (real == NULL || uname(&host) < 0)
        return err_set(err, -EIO, "%s: %s", path, strerror(errno));
    name = checkout_directory_name(real);
    origin = xasprintf("%s:%s", host.nodename, real);
    strlist_take(&files->directories, utf8_plain(name, SIZE_MAX));
    strlist_take(&files->origins, utf8_plain(origin, SIZE_MAX));
    strlist_add(&files->real_paths, real);
    return 0;
}

static bool is_replica(const char *template_path, const char *template, const char *instance)
{
    _cleanup_(local_file_freep) struct local_file *local = NULL;
    struct unit_name_parts parts;

    if (unit_name_split(instance, &parts) < 0 || strspn(parts.instance, "0123456789") < parts.instance_size ||
        dropin_files_read_unit(template_path, template, NULL, &local, NULL) < 0)
        return false;
    return local_file_has_replicas(local);
}

/* An instance that has drop-ins, but only its template's file, needs a unit of its own. 'path' is that of an
 * entry that may be their directory. */
static int add_instance(struct apply_reader *rd, const char *path, int directory, struct err *err)
{
    _cleanup_(freep) char *name = dropin_stem_of(strrchr(path, '/') + 1),
                          *template = name != NULL ? unit_name_template(name) : NULL,
                          *file = template != NULL ? local_file_template_path(path, template) : NULL,
                          *own = template != NULL ? local_file_template_path(path, name) : NULL, *unit = NULL,
                          *unit_template = NULL;

    if (file == NULL || overlay_has(own) || !overlay_has(file) || dropin_files_is_masked(file))
        return 0;
    if (quadlet_kind_of(name) != QUADLET_NONE && !quadlet_is_scheduled(quadlet_kind_of(name)))
        return 0;
    unit = local_names_unit(own);
    unit_template = local_names_unit(file);
    if (!is_replica(file, unit_template, unit))
        return add_unit(rd, file, unit, directory, err);
    leave_out(rd, path, "all replicas have the unit file of their template: use %i there");
    mark_used(rd, path);
    return 0;
}

static int add_entry(struct apply_reader *rd, const char *path, int directory, struct err *err)
{
    _cleanup_(freep) char *found = overlay_find(path);
    struct stat st;

    if (!unit_directory_is_unit(path)) {
        if (overlay_shipped_root(found) == NULL)
            strlist_add(&rd->others, found);
        return add_instance(rd, path, directory, err);
    }
    if (!dropin_files_is_masked(path) || stat(found, &st) < 0)
        return add_file(rd, path, directory, err);
    /* A failed download or a full disk must not destroy a unit. */
    if (rd->files->prunes && S_ISREG(st.st_mode))
        return err_set(err, -EINVAL, "%s is empty: to prune its unit, remove the file", found);
    leave_out(rd, found, S_ISREG(st.st_mode) ? "it is masked (an empty file)" : "it is masked");
    return 0;
}

static int refuse_directory(const struct apply_reader *rd, const char *path, struct err *err)
{
    _cleanup_(freep) char *place = locate(rd, path);

    return err_set(err, -EINVAL, "%s: nothing was changed", place);
}

static int add_directory(struct apply_reader *rd, const char *path, struct err *err)
{
    const int directory = (int)rd->files->directories.count;
    const char *slash = str_has_suffix(path, "/") ? "" : "/";
    _cleanup_(strlist_done) struct strlist names = {0};
    bool has_units = false, failed = false;
    int r = addon_directory_begin(rd->ctl, path, !rd->files->may_repeat, &rd->files->shipped, err);

    if (r < 0)
        return r;
    r = dropin_files_list(path, &names);
    if (r < 0)
        return err_set(err, -EIO, "%s: %s", path, strerror(-r));
    r = add_directory_name(rd->files, path, err);
    if (r < 0)
        return r;
    strlist_add(&rd->arguments, path);
    mark_used(rd, path);
    for (size_t i = 0; i < names.count && !has_too_many(rd->files); i++) {
        _cleanup_(freep) char *entry = xasprintf("%s%s%s", path, slash, names.items[i]);
        struct err why = {0};

        r = add_entry(rd, entry, directory, &why);
        report(rd, r, &why);
        failed = failed || r < 0;
        has_units = has_units || (unit_directory_is_unit(entry) && !dropin_files_is_masked(entry));
    }
    if (failed)
        return refuse_directory(rd, path, err);
    for (size_t i = 0; i < names.count && !has_units; i++)
        if (quadlet_kind_of(names.items[i]) == QUADLET_NONE && local_names_check(names.items[i], err) < 0)
            return err_prefix(err, -EINVAL, "%s has no unit files, only %s", path, names.items[i]);
    return has_units ? 0 : err_set(err, -EINVAL, "%s has no unit files", path);
}

/* ---- arguments ---- */

static bool has_unit_files(const char *directory)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    dropin_files_list(directory, &names);
    for (size_t i = 0; i < names.count; i++) {
        _cleanup_(freep) char *path = xasprintf("%s/%s", directory, names.items[i]);

        if (unit_directory_is_unit(path))
            return true;
    }
    return false;
}

/* A shell's "units/" with a star names the directories of drop-ins, too. */
static bool is_part_of_unit(const char *directory)
{
    _cleanup_(freep) char *copy = xstrdup(directory), *stem = NULL;

    if (str_has_suffix(copy, "/"))
        copy[strlen(copy) - 1] = '\0';
    stem = dropin_stem_of(local_file_name(copy));
    return stem != NULL && (strchr(stem, '.') != NULL || !has_unit_files(directory));
}

static int add_argument(struct apply_reader *rd, const char *arg, struct err *err)
{
    _cleanup_(freep) char *path = local_names_path(arg);
    struct stat st;

    if (str_has_suffix(arg, "/") && stat(arg, &st) < 0)
        return err_set(err, -EINVAL, "%s: cannot read this directory: %s", arg, strerror(errno));
    if (local_names_check(path, err) < 0)
        return err_prefix(err, -EINVAL, "%s", path);
    if (local_names_is_companion(path)) {
        strlist_add(&rd->others, path);
        return 0;
    }
    if (stat(arg, &st) < 0 || !S_ISDIR(st.st_mode))
        return add_file(rd, path, -1, err);
    if (is_part_of_unit(arg)) {
        strlist_add(&rd->others, arg);
        return 0;
    }
    /* "web" means web.service, too, beside a directory "web" with the program. */
    if (stat(path, &st) == 0 && S_ISREG(st.st_mode) && !has_unit_files(arg))
        return add_file(rd, path, -1, err);
    return add_directory(rd, arg, err);
}

static int compare_files(const void *a, const void *b)
{
    return strcmp(((const struct apply_file *)a)->name, ((const struct apply_file *)b)->name);
}

static void find_starters(struct apply_files *files)
{
    _cleanup_(freep) struct starts_unit **units = xcalloc(files->count, sizeof(struct starts_unit *));

    for (size_t i = 0; i < files->count; i++) {
        units[i] = &files->items[i].start;
        units[i]->name = files->items[i].name;
        units[i]->file = files->items[i].local->file;
    }
    files->starts = starts_new(units, files->count);
}

/* ---- warnings ---- */

/* Reads the unit's file in the directory of 'path', or that of its template. NULL: there is none. */
static struct local_file *read_neighbour(const char *path, const char *name)
{
    _cleanup_(freep) char *plain = local_file_template_path(path, name), *own = local_names_path(plain),
                          *general = local_names_template_path(own);
    struct local_file *file = NULL;

    if (dropin_files_read_unit(own, name, NULL, &file, NULL) < 0 && general != NULL)
        dropin_files_read_unit(general, name, NULL, &file, NULL);
    return file;
}

/* Returns the name of the service that the timer starts, or of the timer that would start the service; NULL:
 * the unit is neither. The caller owns it. */
static char *neighbour_name(const struct apply_file *file)
{
    const char *name = file->name;

    if (str_has_suffix(name, ".timer"))
        return timer_starts(file->local->file, name);
    return str_has_suffix(name, ".service")
               ? xasprintf("%.*s.timer", (int)(strlen(name) - strlen(".service")), name)
               : NULL;
}

/* A timer and its service are compared once, with the timer, if both are among the files. 'given': the
 * neighbour among them; NULL: none. */
static void warn_of_jobs(const struct apply_reader *rd, const struct apply_file *file,
                         const struct apply_file *given)
{
    _cleanup_(freep) char *other_name = neighbour_name(file);
    _cleanup_(local_file_freep) struct local_file *read =
        other_name != NULL && given == NULL ? read_neighbour(file->local->path, other_name) : NULL;
    struct job_surroundings around = {.other_name =
                                          given != NULL || read != NULL ? other_name : file->start.starter,
                                      .other = read != NULL ? read->file : NULL,
                                      .has_summer_time = moment_has_summer_time,
                                      .lacks_zone = moment_lacks_zone,
                                      .now_wall_ms = wall_ms()};
    struct unit_warnings warnings = {0};

    if (given != NULL && str_has_suffix(file->name, ".timer"))
        around.other = given->local->file;
    job_warnings_find(file->local->file, file->name, &around, &warnings);
    apply_source_print_warnings(rd->files->source, file->local->path, file->local, &warnings, rd->said);
    unit_warnings_done(&warnings);
}

static void warn(const struct apply_reader *rd)
{
    for (size_t i = 0; i < rd->others.count; i++) {
        const char *path = rd->others.items[i];
        /* After an error, a directory of drop-ins may belong to the unit that could not be read. */
        const bool may_be_used = is_used(rd, path) || (rd->result < 0 && is_part_of_unit(path));
        _cleanup_(freep) char *why = may_be_used ? NULL : unit_directory_why_unused(path);

        if (why != NULL)
            leave_out(rd, path, why);
    }
    for (size_t i = 0; i < rd->files->count; i++) {
        const struct apply_file *file = &rd->files->items[i];
        _cleanup_(freep) char *other = neighbour_name(file);

        apply_source_warn_of_slips(rd->files->source, file->local->path, file->local, file->name, rd->said);
        warn_of_jobs(rd, file, other != NULL ? apply_files_find(rd->files, other) : NULL);
    }
}

/* ---- all files ---- */

/* Also after an error, so that one attempt shows all mistakes. */
static int finish(struct apply_files *files)
{
    const int r = files->reader->result;

    if (files->count > 1)
        qsort(files->items, files->count, sizeof *files->items, compare_files);
    find_starters(files);
    warn(files->reader);
    reader_free(TAKE_PTR(files->reader));
    if (r == 0 && files->count == 0) {
        print_error("No unit files given: name the unit file, and its drop-ins are read with it");
        return -EINVAL;
    }
    return r;
}

int apply_files_read(struct apply_files *files, struct apply_source *source, const struct strlist *args)
{
    struct ctl *ctl = source->ctl;
    struct apply_reader *rd = files->reader = NEW0(struct apply_reader);
    struct err why = {0};

    files->source = source;
    *rd = (struct apply_reader){.files = files,
                                .ctl = ctl,
                                .paths = json_object(),
                                .aliases = json_object(),
                                .used = json_object(),
                                .said = json_object()};
    if (files->as != NULL)
        report(rd, apply_as_begin(&rd->as, ctl, args, !files->may_repeat, &why), &why);
    if (rd->result < 0)
        return rd->result;
    for (size_t i = 0; i < args->count; i++) {
        struct err err = {0};

        report(rd, add_argument(rd, args->items[i], &err), &err);
        if (has_too_many(files))
            return -E2BIG;
    }
    add_pods(rd);
    return rd->result < 0 ? finish(files) : 0;
}

static bool has_orders(const struct apply_files *files)
{
    for (size_t i = 0; i < files->count; i++)
        if (files->items[i].local->orders.count > 0)
            return true;
    return false;
}

/* The units of a directory follow each other. */
static void build_units(struct apply_reader *rd, enum builds_mode mode)
{
    struct apply_files *files = rd->files;
    bool has_failed = false; /* In the present directory. */

    for (size_t i = 0; i < files->count; i++) {
        struct apply_file *file = &files->items[i];
        const bool is_last = i + 1 == files->count || file[1].directory != file->directory;
        struct err err = {0};
        const int r =
            files_build_unit(rd->ctl, file->name, &file->links, mode, files->as, &file->local, &err);

        if (r < 0)
            report(rd, name_unit(rd, file->local, r, &err), &err);
        has_failed |= r < 0;
        if (has_failed && is_last && file->directory >= 0)
            report(rd, refuse_directory(rd, rd->arguments.items[file->directory], &err), &err);
        has_failed &= !is_last;
    }
}

int apply_files_build(struct apply_files *files, enum builds_mode mode)
{
    struct apply_reader *rd = files->reader;

    assert(rd != NULL && rd->result == 0);
    if (has_orders(files)) {
        for (size_t i = 0; i < files->shipped.count; i++) /* Builds take long, and are often interrupted. */
            scratch_remove_at_end(files->shipped.items[i]);
        build_units(rd, mode);
    }
    if (files->as != NULL && rd->result == 0)
        rd->result = apply_as_rename(&rd->as, files);
    return finish(files);
}

void apply_files_place(struct apply_files *files, bool may_add)
{
    starts_place(files->starts, may_add);
    for (size_t i = 0; i < files->count; i++) {
        const struct apply_file *file = &files->items[i];

        local_file_update_hash(file->local);
        if (file->start.problem != NULL)
            apply_source_warn(files->source, file->local, "%s", file->start.problem);
    }
}

struct apply_file *apply_files_find(const struct apply_files *files, const char *name)
{
    const struct apply_file key = {.name = (char *)name};

    return files->count > 0 ? bsearch(&key, files->items, files->count, sizeof key, compare_files) : NULL;
}

void apply_files_close(struct apply_files *files)
{
    overlay_end();
    addon_directories_remove(&files->shipped);
}

void apply_files_done(struct apply_files *files)
{
    apply_files_close(files);
    starts_free(files->starts);
    for (size_t i = 0; i < files->count; i++)
        file_done(&files->items[i]);
    free(files->items);
    strlist_done(&files->directories);
    strlist_done(&files->origins);
    strlist_done(&files->real_paths);
    reader_free(files->reader);
    *files = (struct apply_files){0};
}
