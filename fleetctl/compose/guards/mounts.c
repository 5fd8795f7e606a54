/* SPDX-License-Identifier: Apache-2.0 */
/* The guards of a service's mounts: it finds its data where it has written it. */
#include <config.h>

#include "fleetctl/compose/guards/guard.h"
#include "fleetctl/compose/programs.h"
#include "fleetctl/quadlet/compose_record.h"
#include "units/quadlet/rules.h"

/* ---- the way to the data within the container ---- */

/* Adds the target of each tmpfs, of each mount with data, and of any mount at one of the paths in 'data'. */
static void list_targets(struct guard *g, const struct compose_unit *unit, const struct strlist *data,
                         struct strlist *ret)
{
    const struct quadlet *quadlet = unit->rules->quadlet;

    UNIT_OPTION_FOREACH (option, unit->file, "Container", "Tmpfs")
        strlist_take(ret, xstrndup(option->value, strcspn(option->value, ":")));
    for (size_t i = 0; i < quadlet->mount_count; i++)
        if (quadlet->mounts[i].is_volume || quadlet_mount_has_state(&quadlet->mounts[i]) ||
            strlist_has(data, guard_plain_path(g, quadlet->mounts[i].target)))
            strlist_add(ret, guard_plain_path(g, quadlet->mounts[i].target));
}

/* Adds the built image's data directories that 'variables' does not override. Only fleet's builds have such a
 * record, so unless both revisions are built, only those inside a mount count. */
static void add_image_variables(struct guard *g, const struct compose_unit *unit, bool are_built,
                                struct strlist *variables)
{
    const struct quadlet *quadlet = unit->rules->quadlet;

    UNIT_OPTION_FOREACH (option, unit->file, XFLEET_SECTION, RECORD_DATA_PATH) {
        const size_t size = strcspn(option->value, "/");
        const char *path = guard_plain_path(g, option->value + size);
        bool counts = are_built && !is_below(path, "/usr/share");

        for (size_t i = 0; i < quadlet->mount_count; i++)
            counts |= is_below(path, guard_plain_path(g, quadlet->mounts[i].target));
        for (size_t i = 0; i < variables->count; i++)
            counts &=
                strncmp(variables->items[i] + (variables->items[i][0] == '"'), option->value, size) != 0;
        if (counts)
            strlist_add(variables, option->value);
    }
}

/* Adds the paths in the variables and command of 'unit', which is 'old' or its successor. 'ret_data' gets
 * those behind a name such as PGDATA. */
static void list_paths(struct guard *g, const struct compose_unit *old, const struct compose_unit *unit,
                       struct strlist *ret, struct strlist *ret_data)
{
    _cleanup_(strlist_done) struct strlist texts = {0};

    quadlet_list(unit->file, "Container", "Environment", &texts);
    if (record_has(old->file, RECORD_CHECKSUM, NULL))
        add_image_variables(
            g, unit, !quadlet_pulls(old->rules->quadlet) && !quadlet_pulls(old->successor->rules->quadlet),
            &texts);
    quadlet_list(unit->file, "Container", "Entrypoint", &texts);
    quadlet_list(unit->file, "Container", "Exec", &texts);
    for (size_t i = 0; i < texts.count; i++)
        for (char *rest = texts.items[i], *word, *name = NULL; (word = strsep(&rest, " =,\\\"'")) != NULL;) {
            if (str_has_prefix(word, "sqlite:///") || str_has_prefix(word, "file:/"))
                word = strchr(word, '/') + strspn(strchr(word, '/'), "/") - 1;
            if (word[0] == '/')
                strlist_add(ret, guard_plain_path(g, word));
            if (word[0] == '/' && name != NULL && programs_names_data(g->texts, name))
                strlist_add(ret_data, guard_plain_path(g, word));
            name = word[0] != '\0' ? word : name;
        }
}

/* The first of 'paths' that 'others' lacks, and that is within 'directory'; NULL: there is none. */
static const char *find_lacking(const struct strlist *paths, const struct strlist *others,
                                const char *directory)
{
    for (size_t i = 0; i < paths->count; i++)
        if (!strlist_has(others, paths->items[i]) && guard_is_within(paths->items[i], directory))
            return paths->items[i];
    return NULL;
}

/* Says why the successor would not find the data at 'target' as before; NULL: it would. */
static const char *find_detour(struct guard *g, const struct compose_unit *old, const char *target)
{
    _cleanup_(strlist_done) struct strlist old_targets = {0}, targets = {0}, old_paths = {0}, paths = {0},
                                           old_data = {0}, data = {0};
    const char *path = unit_file_last(old->file, "Container", "WorkingDir");

    if (guard_is_within(path, target) &&
        !streq(path, unit_file_last(old->successor->file, "Container", "WorkingDir")))
        return guard_text(g, "it leaves its working directory %s in", path);
    list_paths(g, old, old, &old_paths, &old_data);
    list_paths(g, old, old->successor, &paths, &data);
    list_targets(g, old, &old_data, &old_targets);
    list_targets(g, old->successor, &old_data, &targets);
    if ((path = find_lacking(&targets, &old_targets, target)) != NULL)
        return guard_text(g, "the new mount at %s hides a part of", path);
    if ((path = find_lacking(&old_paths, &paths, target)) != NULL)
        return guard_text(g, "its settings no longer name %s in", path);
    for (size_t i = 0; i < old_targets.count; i++)
        strlist_add(&old_data, old_targets.items[i]);
    path = find_lacking(&data, &old_data, "");
    return path != NULL ? guard_text(g, "its new data directory %s may lead it away from", path) : NULL;
}

/* ---- mounts ---- */

static bool writes_at(struct guard *g, const struct compose_unit *unit, const char *place, const char *target)
{
    const struct quadlet *quadlet = unit->rules->quadlet;

    for (size_t i = 0; i < quadlet->mount_count; i++) {
        const struct quadlet_mount *mount = &quadlet->mounts[i];

        if (quadlet_mount_has_state(mount) && streq(guard_place_of(g, mount), place) &&
            streq(guard_plain_path(g, mount->target), target))
            return true;
    }
    return false;
}

static void check_mount(struct guard *g, const struct compose_unit *old, const struct quadlet_mount *mount)
{
    const struct compose_unit *new = old->successor;
    const char *place = guard_place_of(g, mount), *target = guard_plain_path(g, mount->target);
    const char *remedy = "restore that mount", *detour;

    if (mount->volume != NULL)
        remedy = guard_text(g, "mount a volume with \"name: %s\" at that path", mount->volume);
    if (!writes_at(g, new, place, target)) {
        guard_object_to_loss(
            g, new, guard_text(g, "its data at %s is in %s, which it no longer writes there", target, place),
            remedy);
        return;
    }
    detour = find_detour(g, old, target);
    if (detour != NULL)
        guard_object_to_loss(g, new, guard_text(g, "%s %s", detour, place), "undo that");
}

static void check_mounts(struct guard *g, const struct compose_unit *old)
{
    const struct quadlet *quadlet = old->rules->quadlet;

    if (quadlet == NULL) {
        guard_object_to_loss(g, old->successor, guard_text(g, "%s has data, and is no container", old->name),
                             "rename the service");
        return;
    }
    for (size_t i = 0; i < quadlet->mount_count; i++)
        if (quadlet_mount_has_state(&quadlet->mounts[i]))
            check_mount(g, old, &quadlet->mounts[i]);
}

void guard_mounts(struct guard *g)
{
    NAME_MAP_FOREACH (struct compose_unit, old, &g->edit->before)
        if (guard_changes_keeper(old))
            check_mounts(g, old);
}

/* ---- volumes ---- */

/* Podman cannot change a volume that exists. */
void guard_volume_files(struct guard *g)
{
    NAME_MAP_FOREACH (struct edit_volume, volume, &g->edit->volumes) {
        const char *name = name_map_name(volume);

        if (!edit_volume_keeps(volume, VOLUME_DRIVER_LINES))
            guard_object(g, volume->unit, volume->is_from_compose ? CONSENT_FORCE : CONSENT_NONE,
                         guard_text(g,
                                    "the volume %s gets other driver_opts, which count only on a machine "
                                    "that does not have it yet",
                                    name),
                         volume->is_from_compose ? "undo that, or use --force" : "undo that");
        else if (!edit_volume_keeps(volume, "Label=*"))
            guard_add(g, (struct finding){.severity = SEVERITY_WARNING,
                                          .unit = volume->unit,
                                          .what = guard_text(g, "the volume %s keeps its old labels", name)});
    }
}
