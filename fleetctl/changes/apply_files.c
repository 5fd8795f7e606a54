/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/apply_files.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "fleetctl/ctl.h"
#include "fleetctl/output/output.h"
#include "units/name.h"

static void dir_closep(DIR **dir)
{
    if (*dir != NULL)
        closedir(*dir);
}

static const struct apply_file *find(const struct apply_files *files, const char *name)
{
    for (size_t i = 0; i < files->count; i++)
        if (streq(files->items[i].name, name))
            return &files->items[i];
    return NULL;
}

static int add_file(struct apply_files *files, const char *path, int folder, struct err *err)
{
    const char *slash = strrchr(path, '/');
    _cleanup_(freep) char *name = unit_name_mangle(path);
    _cleanup_(local_file_freep) struct local_file *local = NULL;
    const struct apply_file *same = find(files, name);
    int r = unit_name_check(name, err);

    if (r < 0)
        return err_prefix(err, r, "%s", path);
    if (same != NULL && streq(same->local->path, path))
        return 0;
    if (same != NULL)
        return err_set(err, -EINVAL, "%s and %s are both unit %s", same->local->path, path, name);
    r = local_file_read(path, &local, err);
    if (r == -ENOENT) {
        _cleanup_(freep) char *misnamed = local_file_misnamed(path);

        return err_set(err, r, "there is no file %s%s", path, misnamed);
    }
    if (r >= 0)
        r = local_file_check(local, name, err);
    if (r < 0)
        return err_prefix(err, r, "%s", path);
    local_file_warn(local, slash != NULL ? slash + 1 : path, name);
    GROW(files->items, files->capacity, files->count + 1);
    files->items[files->count++] =
        (struct apply_file){.name = TAKE_PTR(name), .folder = folder, .local = TAKE_PTR(local)};
    return 0;
}

/* Whether a folder's entry is meant as a unit file. Its name may still be wrong. */
static bool is_unit_file(const char *name)
{
    return name[0] != '.' && strrchr(name, '.') != NULL && unit_name_may_end_in(name);
}

/* The path within a git checkout, as "./prod/units", which is the same in every clone. The top of a checkout
 * has its own name. Any other folder has its whole path. */
static char *folder_name(const char *real)
{
    for (size_t size = strlen(real); size > 0; size--) {
        _cleanup_(freep) char *git = NULL;

        if (real[size] != '/' && real[size] != '\0')
            continue;
        git = xasprintf("%.*s/.git", (int)size, real);
        if (access(git, F_OK) == 0)
            return xasprintf(".%s", real[size] != '\0' ? real + size : strrchr(real, '/'));
    }
    return xstrdup(real);
}

static int add_folder_name(struct apply_files *files, const char *path, struct err *err)
{
    _cleanup_(freep) char *real = realpath(path, NULL), *name = NULL, *origin = NULL;
    struct utsname host;

    if (real == NULL || uname(&host) < 0)
        return err_set(err, -EIO, "%s: %s", path, strerror(errno));
    name = folder_name(real);
    origin = xasprintf("%s:%s", host.nodename, real);
    strlist_take(&files->folders, utf8_plain(name, SIZE_MAX));
    strlist_take(&files->origins, utf8_plain(origin, SIZE_MAX));
    return 0;
}

static int add_folder(struct apply_files *files, const char *path, struct err *err)
{
    const int folder = (int)files->folders.count;
    _cleanup_(dir_closep) DIR *dir = opendir(path);
    _cleanup_(strlist_done) struct strlist names = {0};
    const struct dirent *entry;
    int result = 0;

    if (dir == NULL)
        return err_set(err, -EIO, "%s: %s", path, strerror(errno));
    result = add_folder_name(files, path, err);
    if (result < 0)
        return result;
    while ((entry = readdir(dir)) != NULL)
        if (is_unit_file(entry->d_name))
            strlist_add(&names, entry->d_name);
    strlist_sort(&names);
    if (names.count == 0)
        return err_set(err, -EINVAL, "%s has no unit files", path);
    for (size_t i = 0; i < names.count; i++) {
        const size_t size = strlen(path);
        _cleanup_(freep) char *file =
            xasprintf("%s%s%s", path, path[size - 1] == '/' ? "" : "/", names.items[i]);
        struct err why = {0};
        const int r = add_file(files, file, folder, &why);

        if (r == 0)
            continue;
        print_error("%s", err_text(&why, r));
        result = r;
    }
    return result < 0 ? err_set(err, result, "%s: nothing was changed", path) : 0;
}

static int compare_files(const void *a, const void *b)
{
    return strcmp(((const struct apply_file *)a)->name, ((const struct apply_file *)b)->name);
}

int apply_files_read(struct apply_files *files, const struct strlist *args)
{
    int result = 0;

    for (size_t i = 0; i < args->count; i++) {
        _cleanup_(freep) char *path = unit_name_mangle_path(args->items[i]);
        struct err err = {0};
        struct stat st;
        int r;

        if (stat(args->items[i], &st) == 0 && S_ISDIR(st.st_mode))
            r = add_folder(files, args->items[i], &err);
        else
            r = add_file(files, path, -1, &err);
        if (r == 0)
            continue;
        print_error("%s", err_text(&err, r));
        result = -EINVAL;
    }
    if (files->count > 1)
        qsort(files->items, files->count, sizeof *files->items, compare_files);
    return result;
}

void apply_files_done(struct apply_files *files)
{
    for (size_t i = 0; i < files->count; i++) {
        free(files->items[i].name);
        local_file_free(files->items[i].local);
    }
    free(files->items);
    strlist_done(&files->folders);
    strlist_done(&files->origins);
    *files = (struct apply_files){0};
}

/* The unit that a timer or path unit starts: Unit=, or the service of the same name. The caller owns it. */
static char *triggered_by(const struct apply_file *file)
{
    const char *dot = strrchr(file->name, '.'), *unit = NULL;
    const struct unit_file *text = file->local->file;

    if (!streq(dot, ".timer") && !streq(dot, ".path"))
        return NULL;
    for (size_t i = 0; i < text->count; i++)
        if (streq(text->options[i].name, "Unit") &&
            (streq(text->options[i].section, "Timer") || streq(text->options[i].section, "Path")))
            unit = text->options[i].value;
    return unit != NULL ? unit_name_expand(file->name, unit)
                        : xasprintf("%.*s.service", (int)(dot - file->name), file->name);
}

const char *apply_files_trigger(const struct apply_files *files, const char *name)
{
    for (size_t i = 0; i < files->count; i++) {
        _cleanup_(freep) char *unit = triggered_by(&files->items[i]);

        if (unit != NULL && streq(unit, name))
            return files->items[i].name;
    }
    return NULL;
}
