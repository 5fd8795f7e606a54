/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/dropin_files.h"

#include <dirent.h>
#include <errno.h>
#include <jansson.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/directory.h"
#include "fleetctl/changes/unit_like.h"
#include "fleetctl/files/overlay.h"
#include "fleetctl/quadlet/compose_record.h"
#include "units/directory/dropins.h"
#include "units/instances.h"
#include "units/name.h"
#include "units/quadlet/quadlet.h"
#include "units/quadlet/release.h"

static int list_directory(const char *directory, struct strlist *ret)
{
    _cleanup_(closedirp) DIR *dir = opendir(directory);

    if (dir == NULL)
        return -errno;
    DIRECTORY_FOREACH (entry, dir)
        if (entry->d_name[0] != '.' && entry->d_name[0] != '#' && !str_has_suffix(entry->d_name, "~"))
            strlist_add(ret, entry->d_name);
    strlist_sort(ret);
    return 0;
}

int dropin_files_list(const char *directory, struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist layers = {0}, added = {0};
    int r;

    overlay_list(directory, &layers);
    r = list_directory(layers.items[layers.count - 1], ret);
    if (layers.count == 1 || (r < 0 && r != -ENOENT))
        return r;
    r = list_directory(layers.items[0], &added);
    for (size_t i = 0; i < added.count; i++)
        if (!strlist_has(ret, added.items[i]))
            strlist_add(ret, added.items[i]);
    strlist_sort(ret);
    return r;
}

bool dropin_files_is_masked(const char *path)
{
    _cleanup_(freep) char *found = overlay_find(path);
    struct stat st;

    return stat(found, &st) == 0 && (S_ISCHR(st.st_mode) || (S_ISREG(st.st_mode) && st.st_size == 0));
}

/* Finds the entries of the unit's directories with this suffix. Of several with one name, the first counts.
 * Sets their names, sorted, and name -> path in 'paths'. */
static int find_entries(struct local_file *unit, const struct strlist *stems, const char *suffix,
                        struct strlist *names, json_t *paths, struct err *err)
{
    for (size_t i = 0; i < stems->count; i++) {
        _cleanup_(freep) char *own = xasprintf("%s%s", stems->items[i], suffix),
                              *directory = local_file_template_path(unit->path, own);
        _cleanup_(strlist_done) struct strlist found = {0};
        const int r = dropin_files_list(directory, &found);

        if (r == -ENOENT || r == -ENOTDIR || r == -ENAMETOOLONG)
            continue;
        if (r < 0)
            return err_set(err, -EIO, "%s: %s", directory, strerror(-r));
        strlist_add(&unit->directories, directory);
        for (size_t j = 0; j < found.count; j++) {
            _cleanup_(freep) char *entry = xasprintf("%s/%s", directory, found.items[j]),
                                  *path = overlay_find(entry);

            if (json_object_get(paths, found.items[j]) != NULL)
                continue;
            json_object_set_new_nocheck(paths, found.items[j], json_string_nocheck(path));
            strlist_add(names, found.items[j]);
        }
    }
    strlist_sort(names);
    return 0;
}

/* Returns what is added to the lines of the part. */
static unsigned add_part(struct local_file *unit, const char *path)
{
    strlist_add(&unit->parts, path);
    return (unsigned)unit->parts.count * LOCAL_FILE_PART_LINES;
}

static void leave_out(struct local_file *unit, const char *path, const char *why)
{
    unit_warnings_add(&unit->notes, add_part(unit, path), xstrdup("ignored"), xstrdup(why));
}

static int merge_dropin(struct local_file *unit, const char *path, struct err *err)
{
    _cleanup_(local_file_freep) struct local_file *dropin = NULL;
    unsigned offset;
    int r;

    if (!str_has_suffix(path, ".conf")) {
        if (unit_like_file(path))
            leave_out(unit, path, "the name of a drop-in must end in .conf");
        return 0;
    }
    r = local_file_read(path, unit->path, &dropin, err);
    if (r == -ENOENT)
        return err_set(err, -EIO, "%s: it is a link to a missing file", path);
    if (r < 0)
        return err_prefix(err, r, "%s", path);
    offset = add_part(unit, path);
    dropin_merge(unit->file, dropin->file, offset);
    for (size_t i = 0; i < dropin->notes.count; i++) {
        struct unit_warning *note = &dropin->notes.items[i];

        unit_warnings_add(&unit->notes, note->line + offset, TAKE_PTR(note->what),
                          TAKE_PTR(note->suggestion));
    }
    return 0;
}

/* Only the entry's name counts, so a link that git has checked out as a plain file works, too. */
static void merge_dependency(struct local_file *unit, const char *option, const char *name, const char *path)
{
    struct stat st;

    if (stat(path, &st) == 0 && S_ISCHR(st.st_mode))
        return;
    if (unit_name_check_stored(name, NULL) == 0)
        unit_file_add(unit->file, "Unit", option, name);
    else if (unit_like_file(path))
        leave_out(unit, path, "its name is not that of a unit");
}

static int merge_directories(struct local_file *unit, const struct strlist *stems, const char *suffix,
                             const char *option, struct err *err)
{
    _cleanup_(json_decrefp) json_t *paths = json_object();
    _cleanup_(strlist_done) struct strlist names = {0};
    int r = find_entries(unit, stems, suffix, &names, paths, err);

    for (size_t i = 0; i < names.count && r == 0; i++) {
        const char *path = json_string_value(json_object_get(paths, names.items[i]));

        if (unit->parts.count >= LOCAL_FILE_PARTS_MAX)
            return err_set(err, -E2BIG, "it has more than %d drop-ins", LOCAL_FILE_PARTS_MAX);
        if (option == NULL)
            r = merge_dropin(unit, path, err);
        else
            merge_dependency(unit, option, names.items[i], path);
    }
    return r;
}

/* Finds the unit's other names, and makes those of 'links' a part of its file. */
static void find_aliases(struct unit_file *file, const char *name, const struct strlist *links,
                         struct strlist *aliases)
{
    instances_find_aliases(file, name, aliases);
    for (size_t i = 0; links != NULL && i < links->count; i++)
        if (!strlist_has(aliases, links->items[i])) {
            strlist_add(aliases, links->items[i]);
            unit_file_add(file, "Install", "Alias", links->items[i]);
        }
}

int dropin_files_read_quadlet(const char *path, const char *name, struct local_file **ret, struct err *err)
{
    _cleanup_(local_file_freep) struct local_file *local = NULL;
    _cleanup_(strlist_done) struct strlist stems = {0};
    int r = local_file_read(path, path, &local, err);

    if (r < 0)
        return r;
    dropin_stems(name, &(struct strlist){0}, &stems);
    r = merge_directories(local, &stems, ".d", NULL, err);
    if (r < 0)
        return r;
    *ret = TAKE_PTR(local);
    return 0;
}

/* Of what "fleetctl cat" has printed, only the digest and its release stay. */
static int read_stored_form(const char *path, const char *unit, struct local_file **ret, struct err *err)
{
    _cleanup_(freep) char *instance = unit_name_instance_of(unit),
                          *name = unit_name_instance(local_file_name(path), instance), *digest = NULL,
                          *tag = NULL;
    const int r = dropin_files_read_quadlet(path, name, ret, err);

    if (r < 0 || dropin_files_is_masked(path))
        return r;
    digest = quadlet_get_digest((*ret)->file);
    tag = quadlet_last((*ret)->file, QUADLET_SECTION, QUADLET_RELEASE_OPTION);
    (*ret)->first_image = quadlet_last((*ret)->file, QUADLET_SECTION, FIRST_IMAGE_OPTION);
    unit_file_remove((*ret)->file, QUADLET_SECTION, NULL);
    manifest_set_in_unit((*ret)->file, NULL);
    record_remove((*ret)->file);
    unit_file_add((*ret)->file, QUADLET_SECTION, QUADLET_FILE_OPTION, local_file_name(path));
    release_set((*ret)->file, digest, tag, "");
    return 0;
}

int dropin_files_read_unit(const char *path, const char *name, const struct strlist *links,
                           struct local_file **ret, struct err *err)
{
    static const struct {
        const char *suffix, *option;
    } kinds[] = {{".d", NULL}, {".wants", "Wants"}, {".requires", "Requires"}, {".upholds", "Upholds"}};
    _cleanup_(local_file_freep) struct local_file *unit = NULL;
    _cleanup_(strlist_done) struct strlist aliases = {0}, stems = {0};
    int r = quadlet_is_scheduled(quadlet_kind_of(path)) ? read_stored_form(path, name, &unit, err)
                                                        : local_file_read(path, path, &unit, err);

    if (r < 0)
        return r;
    /* Drop-ins make no unit of a file that is masked, or is no unit file. */
    if (unit->file->count > 0) {
        find_aliases(unit->file, name, links, &aliases);
        dropin_stems(name, &aliases, &stems);
    }
    for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
        r = merge_directories(unit, &stems, kinds[i].suffix, kinds[i].option, err);
        if (r < 0)
            return r;
    }
    local_file_update_hash(unit);
    *ret = TAKE_PTR(unit);
    return 0;
}
