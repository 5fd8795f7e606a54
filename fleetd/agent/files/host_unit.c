/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/files/host_unit.h"

#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <systemd/sd-path.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/agent/files/unit_files.h"
#include "units/file.h"
#include "units/name.h"
#include "units/requirements.h"

/* An empty file, or a link to /dev/null (systemd.unit(5)). */
static bool is_mask(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 && (S_ISCHR(st.st_mode) || (S_ISREG(st.st_mode) && st.st_size == 0));
}

/* A link to a unit file of another name (systemd.unit(5)). */
static bool is_alias(const struct strlist *search, const char *path, const char *name)
{
    _cleanup_(freep) char *target = realpath(path, NULL), *template = unit_name_template(name);
    char *slash = target != NULL ? strrchr(target, '/') : NULL;

    if (slash == NULL || streq(slash + 1, name) || streq(slash + 1, template ?: ""))
        return false;
    *slash = '\0';
    return strlist_has(search, target);
}

/* Finds the first file in the search path: the one that systemd uses. */
static struct host_unit find(const struct strlist *search, const char *links, const char *own,
                             const char *name)
{
    struct host_unit host_unit = {.wins = true};

    for (size_t i = 0; i < search->count; i++) {
        _cleanup_(freep) char *path = xasprintf("%s/%s", search->items[i], name);
        bool is_ours = streq(search->items[i], links);
        struct stat st;

        if (lstat(path, &st) < 0 || agent_files_leads_to(AT_FDCWD, path, own)) {
            host_unit.wins = host_unit.wins && !is_ours;
            continue;
        }
        host_unit.masked = is_mask(path);
        if (host_unit.masked && !is_ours)
            return (struct host_unit){0};
        host_unit.alias = is_alias(search, path, name);
        host_unit.path = TAKE_PTR(path);
        return host_unit;
    }
    return (struct host_unit){0};
}

/* Returns false if the file cannot be read. *ret stays NULL if it cannot be parsed. */
static bool read_file(const char *path, struct unit_file **ret)
{
    _cleanup_(fclosep) FILE *f = fopen(path, "re");
    _cleanup_(freep) char *text = xmalloc(UNIT_FILE_SIZE_MAX);

    if (f != NULL)
        unit_file_parse(text, fread(text, 1, UNIT_FILE_SIZE_MAX, f), ret, NULL);
    return f != NULL;
}

/* Whether the host enables the unit. Links in 'links' do not count: the directory is empty after a reboot. */
static bool is_enabled(const struct strlist *search, const char *links, const char *name)
{
    bool found = false;

    for (size_t i = 0; i < search->count && !found; i++) {
        _cleanup_(freep) char *pattern =
            xasprintf("%s/*.{wants,requires,upholds}/%s", search->items[i], name);
        glob_t paths = {0};

        found =
            !streq(search->items[i], links) && glob(pattern, GLOB_BRACE | GLOB_NOESCAPE, NULL, &paths) == 0;
        globfree(&paths);
    }
    return found;
}

/* Whether the unit cannot be enabled. Then it is there for other units, or D-Bus, to start. */
static bool is_static(const char *path)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    return read_file(path, &file) && agent_files_install(file) == AGENT_INSTALL_NONE;
}

bool host_unit_search_path(bool user, struct strlist *ret)
{
    _cleanup_(freep) char **search = NULL;

    if (sd_path_lookup_strv(user ? SD_PATH_SYSTEMD_SEARCH_USER_UNIT : SD_PATH_SYSTEMD_SEARCH_SYSTEM_UNIT,
                            NULL, &search) < 0)
        return false;
    for (size_t i = 0; search != NULL && search[i] != NULL; i++)
        strlist_take(ret, search[i]);
    return ret->count > 0;
}

struct host_unit host_unit_find(const char *links, const char *directory, const char *name, bool user)
{
    _cleanup_(freep) char *own = xasprintf("%s/%s", directory, name), *template = unit_name_template(name);
    _cleanup_(freep) char *own_template = xasprintf("%s/%s", directory, template != NULL ? template : "");
    struct host_unit host_unit = {0};
    _cleanup_(strlist_done) struct strlist search = {0};

    if (!host_unit_search_path(user, &search))
        return host_unit;
    host_unit = find(&search, links, own, name);
    if (host_unit.path == NULL && template != NULL) {
        host_unit = find(&search, links, own_template, template);
        host_unit.template = true;
        host_unit.wins = false; /* systemd prefers an instance's own file to any template. */
    }
    host_unit.used =
        host_unit.path != NULL && (is_enabled(&search, links, name) ||
                                   (!host_unit.wins && !host_unit.template && is_static(host_unit.path)));
    return host_unit;
}

static bool has_dropin_directory(const char *directory, const char *name, size_t size, const char *at,
                                 const char *rest)
{
    _cleanup_(freep) char *path = xasprintf("%s/%.*s%s%s.d", directory, (int)size, name, at, rest);

    return access(path, F_OK) == 0;
}

/* Whether the directory has drop-ins for the unit or its template, or for all units whose names begin like
 * this one up to a "-" (systemd.unit(5)). */
static bool has_dropins(const char *directory, const char *name, const struct unit_name_parts *parts)
{
    const size_t size = parts->prefix_size;

    for (size_t i = 1; i <= size; i++)
        if ((i == size || name[i - 1] == '-') &&
            (has_dropin_directory(directory, name, i, "", name + size) ||
             (parts->has_at && has_dropin_directory(directory, name, i, "@", parts->suffix))))
            return true;
    return false;
}

bool host_unit_is_alone(const char *links, const char *directory, const char *name, bool user)
{
    _cleanup_(freep) char *own = xasprintf("%s/%s", directory, name);
    _cleanup_(strlist_done) struct strlist search = {0};
    struct unit_name_parts parts;
    bool alone = host_unit_search_path(user, &search) && unit_name_split(name, &parts) >= 0;

    for (size_t i = 0; alone && i < search.count; i++) {
        _cleanup_(freep) char *path = xasprintf("%s/%s", search.items[i], name);
        struct stat st;

        alone = !has_dropins(search.items[i], name, &parts) &&
                (agent_files_leads_to(AT_FDCWD, path, own) || lstat(path, &st) < 0);
    }
    return alone;
}

void host_unit_done(struct host_unit *host_unit)
{
    free(TAKE_PTR(host_unit->path));
}

bool host_unit_is_at(const char *path)
{
    struct stat st;

    return lstat(path, &st) == 0;
}

bool host_unit_is_same(const char *path, const struct unit_file *file)
{
    _cleanup_(unit_file_freep) struct unit_file *theirs = NULL;

    return read_file(path, &theirs) && theirs != NULL && file != NULL &&
           requirements_only_differ(theirs, file);
}
