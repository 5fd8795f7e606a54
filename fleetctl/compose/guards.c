/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/guards.h"

#include "fleetctl/compose/programs.h"
#include "fleetctl/compose/record.h"
#include "fleetctl/convert/mounts.h"
#include "units/quadlet/rules.h"

/* ---- places ---- */

static const char *plain_path(struct project *p, const char *path)
{
    return mounts_clean_path(p, path, "..") + strlen(".");
}

/* A path may lead into a volume. */
static const char *place_of(struct project *p, const struct quadlet_mount *mount)
{
    const char *path = plain_path(p, mount->source);
    _cleanup_(freep) char *data =
        mount->volume != NULL ? xasprintf(QUADLET_VOLUME_PREFIX "%s", mount->volume) : state_data_at(path);

    if (!str_has_prefix(data ?: "", QUADLET_VOLUME_PREFIX))
        return path;
    return project_text(p, "%s%s", project_keep(p, state_describe_data(data)),
                        project_strip(p, "/_data", strstr(path, "/_data/") ?: "", ""));
}

static bool is_within(const char *path, const char *directory)
{
    return streq(path, directory) || is_below(path, directory);
}

/* The unit's writable mount of the place; NULL: it has none. 'target' may be NULL. */
static const struct quadlet_mount *find_mount(struct project *p, const struct compose_unit *unit,
                                              const char *place, const char *target)
{
    const struct quadlet *quadlet = unit->rules->quadlet;

    for (size_t i = 0; quadlet != NULL && i < quadlet->mount_count; i++) {
        const struct quadlet_mount *mount = &quadlet->mounts[i];
        const char *own = place_of(p, mount);

        if (quadlet_mount_has_state(mount) &&
            (target != NULL ? streq(own, place) && streq(plain_path(p, mount->target), target)
                            : is_within(own, place) || is_below(place, own)))
            return mount;
    }
    return NULL;
}

/* Adds the target of each tmpfs, of each mount with data, and of any mount at one of the paths in 'data'. */
static void list_targets(struct project *p, const struct compose_unit *unit, const struct strlist *data,
                         struct strlist *ret)
{
    const struct quadlet *quadlet = unit->rules->quadlet;

    UNIT_OPTION_FOREACH (option, unit->file, "Container", "Tmpfs")
        strlist_take(ret, xstrndup(option->value, strcspn(option->value, ":")));
    for (size_t i = 0; i < quadlet->mount_count; i++)
        if (quadlet->mounts[i].is_volume || quadlet_mount_has_state(&quadlet->mounts[i]) ||
            strlist_has(data, plain_path(p, quadlet->mounts[i].target)))
            strlist_add(ret, plain_path(p, quadlet->mounts[i].target));
}

/* Adds the built image's data directories that 'variables' does not override. Only fleet's builds have such a
 * record, so unless both revisions are built, only those inside a mount count. */
static void add_image_variables(struct project *p, const struct compose_unit *unit, bool are_built,
                                struct strlist *variables)
{
    const struct quadlet *quadlet = unit->rules->quadlet;

    UNIT_OPTION_FOREACH (option, unit->file, XFLEET_SECTION, RECORD_DATA_PATH) {
        const size_t size = strcspn(option->value, "/");
        const char *path = plain_path(p, option->value + size);
        bool counts = are_built && !is_below(path, "/usr/share");

        for (size_t i = 0; i < quadlet->mount_count; i++)
            counts |= is_below(path, plain_path(p, quadlet->mounts[i].target));
        for (size_t i = 0; i < variables->count; i++)
            counts &=
                strncmp(variables->items[i] + (variables->items[i][0] == '"'), option->value, size) != 0;
        if (counts)
            strlist_add(variables, option->value);
    }
}

/* Adds the paths in the variables and command of 'unit', which is 'old' or its successor. 'ret_data' gets
 * those behind a name such as PGDATA. */
static void list_paths(struct project *p, const struct compose_unit *old, const struct compose_unit *unit,
                       struct strlist *ret, struct strlist *ret_data)
{
    _cleanup_(strlist_done) struct strlist texts = {0};

    quadlet_list(unit->file, "Container", "Environment", &texts);
    if (record_has(old->file, RECORD_CHECKSUM, NULL))
        add_image_variables(
            p, unit, !quadlet_pulls(old->rules->quadlet) && !quadlet_pulls(old->successor->rules->quadlet),
            &texts);
    quadlet_list(unit->file, "Container", "Entrypoint", &texts);
    quadlet_list(unit->file, "Container", "Exec", &texts);
    for (size_t i = 0; i < texts.count; i++)
        for (char *rest = texts.items[i], *word, *name = NULL; (word = strsep(&rest, " =,\\\"'")) != NULL;) {
            if (str_has_prefix(word, "sqlite:///") || str_has_prefix(word, "file:/"))
                word = strchr(word, '/') + strspn(strchr(word, '/'), "/") - 1;
            if (word[0] == '/')
                strlist_add(ret, plain_path(p, word));
            if (word[0] == '/' && name != NULL && compose_names_data(p, name))
                strlist_add(ret_data, plain_path(p, word));
            name = word[0] != '\0' ? word : name;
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

/* Says why the successor would not find the data at 'target' as before; NULL: it would. */
static const char *find_detour(struct project *p, const struct compose_unit *old, const char *target)
{
    _cleanup_(strlist_done) struct strlist old_targets = {0}, targets = {0}, old_paths = {0}, paths = {0},
                                           old_data = {0}, data = {0};
    const char *path = unit_file_last(old->file, "Container", "WorkingDir");

    if (is_within(path, target) &&
        !streq(path, unit_file_last(old->successor->file, "Container", "WorkingDir")))
        return project_text(p, "it leaves its working directory %s in", path);
    list_paths(p, old, old, &old_paths, &old_data);
    list_paths(p, old, old->successor, &paths, &data);
    list_targets(p, old, &old_data, &old_targets);
    list_targets(p, old->successor, &old_data, &targets);
    if ((path = find_lacking(&targets, &old_targets, target)) != NULL)
        return project_text(p, "the new mount at %s hides a part of", path);
    if ((path = find_lacking(&old_paths, &paths, target)) != NULL)
        return project_text(p, "its settings no longer name %s in", path);
    for (size_t i = 0; i < old_targets.count; i++)
        strlist_add(&old_data, old_targets.items[i]);
    path = find_lacking(&data, &old_data, "");
    return path != NULL ? project_text(p, "its new data directory %s may lead it away from", path) : NULL;
}

static void check_mount(struct compose *c, const struct compose_unit *old, const struct quadlet_mount *mount)
{
    struct project *p = &c->project;
    const char *place = place_of(p, mount), *target = plain_path(p, mount->target), *detour;

    if (find_mount(p, old->successor, place, target) == NULL)
        compose_object_to_loss(
            c, old->successor,
            project_text(p, "its data at %s is in %s, which it no longer writes there", target, place),
            mount->volume != NULL
                ? project_text(p, "mount a volume with \"name: %s\" at that path", mount->volume)
                : "restore that mount");
    else if ((detour = find_detour(p, old, target)) != NULL)
        compose_object_to_loss(c, old->successor, project_text(p, "%s %s", detour, place), "undo that");
}

/* ---- writers ---- */

static unsigned count_copies(const struct requirements *rules)
{
    return rules->has_replicas ? rules->replicas : 1;
}

static void check_writer(struct compose *c, const struct compose_unit *new, const char *place)
{
    struct project *p = &c->project;
    const struct compose_unit *self = NULL, *other = NULL;
    const char *remedy = "mount it with :ro, add SharedState=yes if the program allows several writers";

    NAME_MAP_FOREACH (struct compose_unit, old, &c->before) {
        const struct quadlet_mount *mount = old->is_own ? find_mount(p, old, place, NULL) : NULL;

        if (mount != NULL && old->successor != new)
            other = old;
        else if (mount != NULL && is_within(place, place_of(p, mount)))
            self = old;
    }
    if (self != NULL && new->rules->global && !self->rules->global)
        compose_object_to_loss(c, new, project_text(p, "it runs on all machines, but only one has %s", place),
                               "undo that");
    if (new->rules->state.is_concurrent)
        return;
    if (self == NULL && other != NULL)
        compose_object_to_loss(
            c, new,
            project_text(p, "it begins to write to %s, which has the data of %s", place, other->service),
            remedy);
    else if (count_copies(new->rules) > 1 && (self == NULL || count_copies(self->rules) <= 1))
        compose_object_to_loss(
            c, new,
            project_text(p, "its replicas write to %s at once, or to a separate one on each machine", place),
            remedy);
}

/* ---- the data of destroyed units ---- */

static bool has_writer(const struct name_map *units, const char *data)
{
    NAME_MAP_FOREACH (struct compose_unit, unit, units)
        if ((unit->is_own || unit->draft != NULL) && state_is_within_any(data, &unit->rules->state.written))
            return true;
    return false;
}

/* Describes data that a destroyed unit has left; NULL: there is none. 'key' is "data" for that with this
 * name, or "unit" for any of this unit that no service writes. */
static const char *find_left(struct compose *c, const char *key, const char *value)
{
    struct project *p = &c->project;
    _cleanup_(json_decrefp) json_t *reply =
        compose_get(c, project_text(p, "homes?%s=%s", key, project_keep(p, ctl_api_escape(value))), NULL);

    JSON_FOREACH (home, json_object_get(reply, "homes"))
        JSON_FOREACH (item, json_object_get(home, "leftData")) {
            const char *data = streq(key, "data") ? value : json_string_value(item) ?: "";

            if (streq(key, "data") || !(has_writer(&c->before, data) || has_writer(&c->after, data)))
                return project_text(p, "the data that the destroyed %s has left in %s on %s",
                                    ctl_api_text(home, "unit"), project_keep(p, state_describe_data(data)),
                                    ctl_api_text(home, "hostname"));
        }
    return NULL;
}

/* The cluster remembers the data of a destroyed unit, but not its file. So the user must compare. */
static void check_return(struct compose *c, const struct compose_unit *new)
{
    struct project *p = &c->project;
    const struct strlist *written = &new->rules->state.written;
    const char *left;

    for (size_t i = 0; i < written->count; i++) {
        if (has_writer(&c->before, written->items[i]) ||
            (left = find_left(c, "data", written->items[i])) == NULL)
            continue;
        compose_object(c, new->draft, c->ctl->options.force && !c->takes_over,
                       project_text(p, "it gets %s", left),
                       c->takes_over ? "add that mount in a later release"
                                     : "check that its image's version, its paths and its passwords fit that "
                                       "data, and use --force");
    }
    if (new->draft->stored == NULL &&
        (left = find_left(c, "unit", project_text(p, "%s.service", new->draft->name))
                    ?: find_left(c, "unit", project_text(p, "%s@1.service", new->draft->name))) != NULL)
        compose_object_to_loss(c, new, project_text(p, "it returns without %s", left), "restore that mount");
}

/* ---- protections ---- */

static bool loses_protection(const struct compose *c, const struct compose_unit *old, const char *option)
{
    const struct requirements *before = old->rules, *after = old->successor->rules;

    if (streq(option, "MirrorIntervalSec"))
        return before->mirror.interval_ms > 0 && after->mirror.interval_ms == 0;
    if (streq(option, "FailoverMaxLossSec"))
        return before->mirror.max_loss_ms > 0 && after->mirror.max_loss_ms == 0;
    if (streq(option, "OnDisconnect"))
        return before->stop_ms > 0 && after->stop_ms == 0;
    return !record_has(old->successor->file, option, NULL) &&
           (streq(option, "Publish")
                ? c->takes_over
                : matches_any(option, "PublishPassword PublishAllow") && after->publish.count > 0);
}

static void check_options(struct compose *c, const struct compose_unit *old, const struct compose_unit *new)
{
    struct project *p = &c->project;

    UNIT_OPTION_FOREACH (option, old->file, NULL, NULL)
        if (streq(option->name, RECORD_MERGED) && !c->takes_over && !name_set_has(&p->merged, option->value))
            compose_object_to_loss(
                c, new, project_text(p, "it was applied with %s, and loses its settings", option->value),
                "name that file, too");
        else if (streq(option->name, RECORD_GIVEN) && !c->takes_over &&
                 strlist_has(&new->draft->lacking, option->value))
            compose_object_to_loss(
                c, new,
                project_text(p, "it was applied with %s, which is missing or empty here", option->value),
                "provide it");
        else if (loses_protection(c, old, option->name))
            compose_object_to_loss(
                c, new, project_text(p, "it loses x-fleet: {%s: \"%s\"}", option->name, option->value),
                "add that key");
        else if (c->takes_over && unit_file_get(new->file, option->section, option->name) == NULL &&
                 !matches_any(option->section, "X-Fleet-*") &&
                 !matches_any(option->name, "X-* OptionalPorts"))
            compose_object(c, new->draft, true,
                           project_text(p, "it loses its unit's line %s=%s", option->name, option->value),
                           NULL);
}

/* The cluster refuses to place a unit away from its data, but a renamed service is a new unit. */
static void check_placement(struct compose *c, const struct compose_unit *old, const struct compose_unit *new)
{
    UNIT_OPTION_FOREACH (option, new->file, XFLEET_SECTION, NULL) {
        const struct compose_unit *peer = name_map_get(&c->after, option->value);

        if (str_has_prefix(option->name, "Machine") && !record_has(old->file, option->name, option->value) &&
            (peer == NULL || !state_overlaps(&peer->rules->state.used, &old->rules->state.used)))
            compose_object_to_loss(c, new,
                                   project_text(&c->project,
                                                "with %s=%s, it may start away from the data of %s",
                                                option->name, option->value, old->name),
                                   "apply the new name and the new placement one after the other");
    }
}

static bool is_sticky(const struct requirements *rules)
{
    return rules->state.sticky == STICKY_YES || state_is_sticky_by_volume(rules);
}

static void check_successor(struct compose *c, const struct compose_unit *old)
{
    const struct compose_unit *new = old->successor;
    const struct quadlet *quadlet = old->rules->quadlet;

    check_options(c, old, new);
    if (old->rules->state.written.count == 0 || old->rules->state.sticky == STICKY_NO)
        return;
    if (quadlet == NULL) {
        compose_object_to_loss(c, new,
                               project_text(&c->project, "%s has data, and is no container", old->name),
                               "rename the service");
        return;
    }
    for (size_t i = 0; i < quadlet->mount_count; i++)
        if (quadlet_mount_has_state(&quadlet->mounts[i]))
            check_mount(c, old, &quadlet->mounts[i]);
    compose_check_program(c, old, new);
    if (compose_is_orphan(c, old))
        check_placement(c, old, new);
    if (is_sticky(old->rules) && !is_sticky(new->rules) && !new->rules->global)
        compose_object_to_loss(c, new, "it is no longer sticky, and may start on a machine without its data",
                               "write Sticky=yes");
}

/* The preview could take the port on the machine to which the original would fail over. */
static void check_preview_ports(struct compose *c, const struct compose_unit *new)
{
    struct project *p = &c->project;
    const struct compose_unit *original =
        compose_stored(c, project_strip(p, project_prefixed(p, ""), new->name, ""));
    const struct quadlet *ours = new->rules->quadlet,
                         *theirs = original != NULL ? original->rules->quadlet : NULL;

    for (size_t i = 0; theirs != NULL && i < theirs->port_count; i++)
        for (size_t j = 0; j < ours->port_count; j++)
            if (ours->ports[j].first <= theirs->ports[i].last &&
                theirs->ports[i].first <= ours->ports[j].last)
                compose_object_to_loss(
                    c, new, project_text(p, "the original has the host's port %u, too", ours->ports[j].first),
                    "write a variable in ports");
}

void compose_guard(struct compose *c)
{
    NAME_MAP_FOREACH (struct compose_unit, old, &c->before)
        if (old->successor != NULL && !old->successor->is_kept)
            check_successor(c, old);
    NAME_MAP_FOREACH (struct compose_unit, new, &c->after) {
        const struct quadlet *quadlet = new->rules->quadlet;

        if (new->is_kept)
            continue;
        check_return(c, new);
        for (size_t i = 0; i < quadlet->mount_count; i++)
            if (quadlet_mount_has_state(&quadlet->mounts[i]))
                check_writer(c, new, place_of(&c->project, &quadlet->mounts[i]));
        if (c->project.preview != NULL)
            check_preview_ports(c, new);
    }
}
