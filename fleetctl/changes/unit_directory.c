/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/unit_directory.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/changes/dropin_files.h"
#include "fleetctl/changes/local_files.h"
#include "fleetctl/changes/unit_like.h"
#include "fleetctl/files/overlay.h"
#include "units/directory/dropins.h"
#include "units/name.h"
#include "units/quadlet/names.h"

#define LINKS_MAX 40 /* In a row, as in the kernel. */

/* Perl's documentation ends in .pod, too. */
bool unit_directory_is_unit(const char *path)
{
    const char *name = local_file_name(path);
    _cleanup_(freep) char *found = overlay_find(path);

    if (quadlet_kind_of(name) != QUADLET_NONE)
        return quadlet_kind_of(name) == QUADLET_CONTAINER ||
               (quadlet_kind_of(name) == QUADLET_POD && unit_like_file(found));
    return strrchr(name, '.') != NULL && unit_name_may_end_in(name);
}

static bool is_same_file(const char *a, const char *b)
{
    struct stat x, y;

    return stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

static bool can_be_alias(const char *alias, const char *unit)
{
    const char *type = strrchr(alias, '.');

    return type != NULL && str_has_suffix(unit, type) && quadlet_kind_of(unit) == QUADLET_NONE &&
           unit_name_is_template(alias) == unit_name_is_template(unit) &&
           unit_name_is_instance(alias) == unit_name_is_instance(unit);
}

/* The last name in the chain of links that the directory has for the same file is the unit's own. */
char *unit_directory_alias_of(const char *path)
{
    _cleanup_(freep) char *link = overlay_find(path), *step = xstrdup(link), *unit = NULL;
    char target[PATH_MAX];
    ssize_t size;

    for (size_t i = 0; i < LINKS_MAX && (size = readlink(step, target, sizeof target - 1)) > 0; i++) {
        _cleanup_(freep) char *before = TAKE_PTR(step), *sibling = NULL, *found = NULL;

        target[size] = '\0';
        step = target[0] == '/' ? xstrdup(target) : local_file_template_path(before, target);
        sibling = local_file_template_path(path, local_file_name(step));
        found = overlay_find(sibling);
        if (can_be_alias(local_file_name(path), local_file_name(step)) &&
            (is_same_file(link, sibling) || is_same_file(link, found))) {
            free(unit);
            unit = xstrdup(local_file_name(step));
        }
    }
    return unit != NULL && !streq(unit, local_file_name(path)) ? TAKE_PTR(unit) : NULL;
}

json_t *unit_directory_aliases(const char *path, const struct strlist *names)
{
    json_t *aliases = json_object();

    for (size_t i = 0; i < names->count; i++) {
        _cleanup_(freep) char *link = local_file_template_path(path, names->items[i]),
                              *unit = unit_name_check(names->items[i], NULL) == 0
                                          ? unit_directory_alias_of(link)
                                          : NULL;

        if (unit == NULL)
            continue;
        if (json_object_get(aliases, unit) == NULL)
            json_object_set_new_nocheck(aliases, unit, json_array());
        json_array_append_new(json_object_get(aliases, unit), json_string(names->items[i]));
    }
    return aliases;
}

/* Whether a subdirectory only overrides the units beside it, as one for "apply --as" does. */
static bool is_overlay(const char *path)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    bool overrides = false;

    dropin_files_list(path, &names);
    for (size_t i = 0; i < names.count; i++) {
        _cleanup_(freep) char *stem = dropin_stem_of(names.items[i]),
                              *lower = local_file_template_path(path, names.items[i]);
        const bool is_unit = unit_directory_is_unit(lower) || quadlet_kind_of(lower) != QUADLET_NONE;

        if (is_unit && access(lower, F_OK) < 0)
            return false;
        overrides |= is_unit || stem != NULL;
    }
    return overrides;
}

static char *why_directory_is_unused(const char *path)
{
    _cleanup_(freep) char *stem = dropin_stem_of(local_file_name(path));

    if (stem != NULL)
        return xstrdup("it belongs to none of the units that are applied from this directory");
    return !is_overlay(path) && unit_like_directory(path)
               ? xstrdup("subdirectories are not searched, and its name is not that of "
                         "a unit with .d")
               : NULL;
}

static bool is_missing_directory(const char *path)
{
    _cleanup_(freep) char *stem = dropin_stem_of(local_file_name(path));

    return stem != NULL && access(path, F_OK) < 0 && errno == ENOENT;
}

char *unit_directory_why_unused(const char *path)
{
    const char *type = unit_like_type(local_file_name(path));
    struct stat st;

    if (stat(path, &st) == 0 && S_ISDIR(st.st_mode))
        return why_directory_is_unused(path);
    if (is_missing_directory(path))
        return xstrdup("it is a link to a missing directory");
    if (!unit_like_file(path))
        return NULL;
    if (quadlet_kind_of(path) != QUADLET_NONE)
        return xstrdup(quadlet_refusal(quadlet_kind_of(path))
                           ?: "none of the containers and pods that are applied names it: write this file's "
                              "name in their Network= or Volume=");
    if (type != NULL)
        return xasprintf("its name does not end in a unit type: did you mean %s?", type);
    if (str_has_suffix(path, ".conf"))
        return xstrdup("a drop-in belongs in the directory of its unit, such as web.service.d");
    return xstrdup("its name does not end in a unit type, such as .service");
}
