/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/data_change.h"

#include "base/alloc.h"
#include "base/utf8.h"
#include "units/local_state/rules.h"
#include "units/quadlet/compose_lines.h"
#include "units/quadlet/databases.h"
#include "units/quadlet/rules.h"

/* ---- paths ---- */

char *quadlet_plain_path(const char *path)
{
    _cleanup_(strlist_done) struct strlist parts = {0}, kept = {0};
    size_t depth = 0;

    strlist_add_split(&parts, path, '/');
    strlist_remove(&parts, ".");
    strlist_add(&kept, "");
    for (size_t i = 0; i < parts.count; i++)
        if (!streq(parts.items[i], "..")) {
            strlist_add(&kept, parts.items[i]);
            depth++;
        } else if (depth > 0) {
            free(kept.items[--kept.count]);
            depth--;
        } else {
            strlist_add(&kept, "..");
        }
    return strlist_join(&kept, "/");
}

static bool is_below(const char *path, const char *directory)
{
    const char *rest = str_has_prefix(path, directory) ? path + strlen(directory) : "";

    return rest[0] == '/' && !streq(rest, "/..") && !str_has_prefix(rest, "/../");
}

static bool is_within(const char *path, const char *directory)
{
    return streq(path, directory) || is_below(path, directory);
}

/* A path may lead into a volume. */
char *quadlet_mount_place(const struct quadlet_mount *mount)
{
    _cleanup_(freep) char *path = quadlet_plain_path(mount->source), *volume = NULL;
    _cleanup_(freep) char *data =
        mount->volume != NULL ? xasprintf(QUADLET_VOLUME_PREFIX "%s", mount->volume) : state_data_at(path);
    const char *inner = strstr(path, "/_data/");

    if (!str_has_prefix(data ?: "", QUADLET_VOLUME_PREFIX))
        return TAKE_PTR(path);
    volume = state_describe_data(data);
    return xasprintf("%s%s", volume, inner != NULL ? inner + strlen("/_data") : "");
}

/* ---- the way to the data within the container ---- */

/* What a unit file says about the paths in its container. */
struct paths {
    struct strlist named;   /* In its variables and its command. */
    struct strlist data;    /* Those of 'named' that are behind a name such as PGDATA. */
    struct strlist targets; /* Of the mounts that may have or hide data. */
};

static void paths_done(struct paths *paths)
{
    strlist_done(&paths->named);
    strlist_done(&paths->data);
    strlist_done(&paths->targets);
}

/* Adds the target of each tmpfs, of each mount with data, and of any mount at one of the paths in 'data'. */
static void list_targets(const struct container_file *unit, const struct strlist *data, struct strlist *ret)
{
    UNIT_OPTION_FOREACH (option, unit->file, "Container", "Tmpfs")
        strlist_take(ret, xstrndup(option->value, strcspn(option->value, ":")));
    for (size_t i = 0; i < unit->quadlet->mount_count; i++) {
        const struct quadlet_mount *mount = &unit->quadlet->mounts[i];
        _cleanup_(freep) char *target = quadlet_plain_path(mount->target);

        if (mount->is_volume || quadlet_mount_has_state(mount) || strlist_has(data, target))
            strlist_add(ret, target);
    }
}

static bool is_in_mount(const struct container_file *unit, const char *path)
{
    for (size_t i = 0; i < unit->quadlet->mount_count; i++) {
        _cleanup_(freep) char *target = quadlet_plain_path(unit->quadlet->mounts[i].target);

        if (is_below(path, target))
            return true;
    }
    return false;
}

/* Adds the built image's data directories that 'variables' does not override. Only fleet's builds have such a
 * record, so unless both revisions are built, only those inside a mount count. */
static void add_image_variables(const struct container_file *unit, bool are_built, struct strlist *variables)
{
    UNIT_OPTION_FOREACH (option, unit->file, XFLEET_SECTION, RECORD_DATA_PATH) {
        const size_t size = strcspn(option->value, "/");
        _cleanup_(freep) char *path = quadlet_plain_path(option->value + size);
        bool counts = (are_built && !is_below(path, "/usr/share")) || is_in_mount(unit, path);

        for (size_t i = 0; i < variables->count; i++)
            counts &=
                strncmp(variables->items[i] + (variables->items[i][0] == '"'), option->value, size) != 0;
        if (counts)
            strlist_add(variables, option->value);
    }
}

/* Takes a setting apart in place, and returns its next absolute path; NULL: there is none. *name becomes the
 * word before the path if that names a data directory, and otherwise NULL. */
static const char *next_path(char **rest, const char **name)
{
    const char *previous = NULL;

    for (const char *word; (word = strsep(rest, " =,\\\"'")) != NULL;) {
        if (str_has_prefix(word, "sqlite:///") || str_has_prefix(word, "file:/"))
            word = strchr(word, '/') + strspn(strchr(word, '/'), "/") - 1;
        if (word[0] == '/') {
            *name = previous != NULL && quadlet_names_data(previous) ? previous : NULL;
            return word;
        }
        previous = word[0] != '\0' ? word : previous;
    }
    return NULL;
}

static bool is_in_data(const struct quadlet *quadlet, const char *path)
{
    for (size_t i = 0; i < quadlet->mount_count; i++) {
        _cleanup_(freep) char *target = quadlet_plain_path(quadlet->mounts[i].target);

        if (quadlet_mount_has_state(&quadlet->mounts[i]) && target[0] != '\0' && is_within(path, target))
            return true;
    }
    return false;
}

/* A secret in base64 may begin with a slash, too, but it has capital letters. */
void data_change_list_paths(const struct quadlet *quadlet, const char *name, const char *value,
                            struct strlist *ret)
{
    _cleanup_(freep) char *text = xasprintf("%s=%s", name, value);
    char *rest = text;

    for (const char *word; (word = next_path(&rest, &name)) != NULL;) {
        _cleanup_(freep) char *path = quadlet_plain_path(word),
                              *line = name != NULL ? xasprintf("%s=%s", name, path) : xstrdup(path),
                              *plain = utf8_plain(line, SIZE_MAX);
        const bool is_directory = name != NULL && path[0] != '\0' &&
                                  path[strspn(path, "abcdefghijklmnopqrstuvwxyz0123456789/._-")] == '\0';

        if ((is_directory || is_in_data(quadlet, path)) && streq(plain, line))
            strlist_take(ret, TAKE_PTR(line));
    }
}

/* Sets 'named' and 'data' for 'unit', which is 'before' or 'after'. */
static void list_paths(const struct container_file *before, const struct container_file *after,
                       const struct container_file *unit, struct paths *ret)
{
    _cleanup_(strlist_done) struct strlist texts = {0};

    quadlet_list(unit->file, "Container", "Environment", &texts);
    UNIT_OPTION_FOREACH (option, unit->file, XFLEET_SECTION, RECORD_PATH)
        strlist_add(&texts, option->value);
    if (unit_file_is_from_compose(before->file))
        add_image_variables(unit, !quadlet_pulls(before->quadlet) && !quadlet_pulls(after->quadlet), &texts);
    quadlet_list(unit->file, "Container", "Entrypoint", &texts);
    quadlet_list(unit->file, "Container", "Exec", &texts);
    for (size_t i = 0; i < texts.count; i++) {
        char *rest = texts.items[i];

        for (const char *path, *name; (path = next_path(&rest, &name)) != NULL;) {
            strlist_take(&ret->named, quadlet_plain_path(path));
            if (name != NULL)
                strlist_take(&ret->data, quadlet_plain_path(path));
        }
    }
}

/* The first of 'paths' that 'others' lacks, and that is within 'directory'; NULL: there is none. */
static const char *find_lacking(const struct strlist *paths, const struct strlist *others,
                                const char *directory)
{
    for (size_t i = 0; i < paths->count; i++)
        if (!strlist_has(others, paths->items[i]) && is_within(paths->items[i], directory))
            return paths->items[i];
    return NULL;
}

char *data_change_misleads(const struct container_file *before, const struct container_file *after,
                           const struct quadlet_mount *mount)
{
    _cleanup_(freep) char *place = quadlet_mount_place(mount), *target = quadlet_plain_path(mount->target);
    _cleanup_(paths_done) struct paths old = {0}, new = {0};
    const char *path = unit_file_last(before->file, "Container", "WorkingDir");

    if (is_within(path, target) && !streq(path, unit_file_last(after->file, "Container", "WorkingDir")))
        return xasprintf("it leaves its working directory %s in %s", path, place);
    list_paths(before, after, before, &old);
    list_paths(before, after, after, &new);
    list_targets(before, &old.data, &old.targets);
    list_targets(after, &old.data, &new.targets);
    path = find_lacking(&new.targets, &old.targets, target);
    if (path != NULL)
        return xasprintf("the new mount at %s hides a part of %s", path, place);
    path = find_lacking(&old.named, &new.named, target);
    if (path != NULL)
        return xasprintf("its settings no longer name %s in %s", path, place);
    for (size_t i = 0; i < old.targets.count; i++)
        strlist_add(&old.data, old.targets.items[i]);
    path = find_lacking(&new.data, &old.data, "");
    return path != NULL ? xasprintf("its new data directory %s may lead it away from %s", path, place) : NULL;
}

/* ---- mounts ---- */

char *data_change_unmounts(const struct container_file *after, const struct quadlet_mount *mount)
{
    _cleanup_(freep) char *place = quadlet_mount_place(mount), *target = quadlet_plain_path(mount->target);

    for (size_t i = 0; i < after->quadlet->mount_count; i++) {
        const struct quadlet_mount *other = &after->quadlet->mounts[i];
        _cleanup_(freep) char *other_place = quadlet_mount_place(other),
                              *other_target = quadlet_plain_path(other->target);

        if (quadlet_mount_has_state(other) && streq(other_place, place) && streq(other_target, target))
            return NULL;
    }
    return xasprintf("its data at %s is in %s, which it no longer writes there", target, place);
}

/* ---- databases ---- */

char *data_change_converts(const struct container_file *before, const struct container_file *after,
                           bool may_become)
{
    _cleanup_(freep) char *old = quadlet_program(before->file, before->quadlet),
                          *new = quadlet_program(after->file, after->quadlet);
    const bool has_database = quadlet_is_database(old) || (may_become && quadlet_is_database(new));

    if (streq(old, new) || !has_database)
        return NULL;
    return xasprintf("%s has written its data, which %s may not read, or may convert", old, new);
}

char *data_change_renames_host(const struct container_file *before, const struct container_file *after)
{
    _cleanup_(freep) char *program = quadlet_program(before->file, before->quadlet);
    const char *host = unit_file_last(before->file, "Container", "HostName");

    if (!str_has_prefix(program, "rabbitmq") || host[0] == '\0' ||
        streq(host, unit_file_last(after->file, "Container", "HostName")))
        return NULL;
    return xstrdup("RabbitMQ finds its data by its host name, which changes");
}
