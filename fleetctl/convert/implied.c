/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/implied.h"

#include "fleetctl/convert/data.h"
#include "fleetctl/convert/docker.h"
#include "fleetctl/convert/variables.h"
#include "fleetctl/quadlet/compose_record.h"
#include "units/quadlet/quadlet.h"
#include "units/quadlet/rules.h"

#define DATABASES "postgres postgis pgvector timescaledb mysql mariadb percona mongo"
#define CACHES    "redis valkey rabbitmq" /* These get a volume only for a mirror. */

#define UNKNOWN_PATH "/VOLUME-of-its-image" /* In a dry run, which pulls nothing. */

/* ---- whether the service gets any ---- */

/* A direct conversion does not take any volume for the database's: it may be one for dumps. */
static bool has_other_data_directory(const struct draft *d)
{
    const struct variable *variable = name_map_get(&d->environment, "PGDATA");
    const char *text = d->mentions.text ?: "";

    return d->has_data &&
           (!d->project->is_direct || (variable != NULL && data_is_mounted(d, variable->value, true)) ||
            data_is_mounted(d, "/bitnami", true) || strstr(text, "datadir") != NULL ||
            strstr(text, "--dbpath") != NULL);
}

static bool keeps_image_volumes(const struct draft *d)
{
    if (d->container != NULL || node_child(d->node, "entrypoint") != NULL || has_other_data_directory(d))
        return false;
    if (matches_any(draft_image_name(d), CACHES))
        return draft_fleet_key(d, "MirrorIntervalSec") != NULL;
    return matches_any(draft_image_name(d), DATABASES);
}

/* ---- the stored unit ---- */

/* A volume that the stored unit has without its file, and that no mount of the file replaces. */
static bool is_inherited(const struct draft *d, const char *target)
{
    return !data_is_mounted(d, target, false) &&
           data_has_stored_volume(d, project_text(d->project, "%s %s", d->node->key, target)) &&
           (!record_has(d->stored, RECORD_CHECKSUM, NULL) || record_has(d->stored, RECORD_IMPLIED, target));
}

static const char *target_of(const struct draft *d, const struct quadlet_mount *mount)
{
    return project_text(d->project, "%s", project_strip(d->project, "", mount->target, "/"));
}

static bool has_mount_at(const struct draft *d, const struct quadlet *stored, const char *path)
{
    for (size_t i = 0; i < stored->mount_count; i++)
        if (streq(target_of(d, &stored->mounts[i]), path))
            return true;
    return false;
}

/* Whether the file has a mount above the path, which the stored unit lacks. */
static bool gets_mount_above(const struct draft *d, const struct quadlet *stored, const char *path)
{
    NAME_SET_FOREACH (target, &d->targets)
        if (is_below(path, target->name) && !name_set_has(&d->implied, target->name) &&
            !has_mount_at(d, stored, target->name))
            return true;
    return false;
}

/* Whether the image could give the service other volumes than its stored unit has. Otherwise a release needs
 * no pull. */
static bool may_differ(const struct draft *d, const struct quadlet *stored, const char *image)
{
    bool had_data = false, inherits = false;

    if (stored == NULL || d->project->renews_all)
        return true;
    for (size_t i = 0; i < stored->mount_count; i++) {
        const char *target = target_of(d, &stored->mounts[i]);

        if (is_inherited(d, target) && gets_mount_above(d, stored, target))
            return true;
        had_data = had_data || quadlet_mount_has_state(&stored->mounts[i]);
        inherits = inherits || is_inherited(d, target);
    }
    if (inherits)
        return !streq(stored->image, image);
    if (d->has_data)
        return false;
    return had_data || !streq(stored->image, image) || draft_fleet_key(d, "MirrorIntervalSec") != NULL;
}

/* ---- adding ---- */

static void add(struct draft *d, const char *target)
{
    name_set_add(&d->implied, target);
    data_add_anonymous(
        d,
        &(struct mount){.at = d->node->at, .target = project_text(d->project, "%s", target), .options = ""});
}

/* As in Compose, a new container takes over the anonymous volumes of the old one. But PostgreSQL 18 refuses a
 * mount where its predecessors had their volume. So one that the image does not declare goes if it is empty,
 * or if the file puts a volume above it. The guard "mounts" then asks for consent, unless it is empty.
 * 'declared' is NULL if the image's paths are unknown. */
static void inherit(struct draft *d, const struct quadlet *stored, const struct strlist *declared)
{
    struct project *p = d->project;

    for (size_t i = 0; stored != NULL && i < stored->mount_count; i++) {
        const struct quadlet_mount *mount = &stored->mounts[i];
        const char *target = target_of(d, mount);
        const bool is_stale = declared != NULL && !strlist_has(declared, target);

        if (!is_inherited(d, target))
            continue;
        if (is_stale && (gets_mount_above(d, stored, target) || p->is_empty(p, d, target)))
            continue;
        add(d, target);
    }
}

static void add_from_container(struct draft *d)
{
    struct mount m = {.at = d->node->at, .options = ""};
    const json_t *mount;
    size_t i;

    json_array_foreach (json_object_get(d->container, "Mounts"), i, mount) {
        m.target = docker_text(mount, "Destination");
        if (docker_mounted_volume(d, m.target) != NULL && !data_is_mounted(d, m.target, false))
            data_add_anonymous(d, &m);
    }
}

/* A service that has a mount for one of the paths has chosen the place of its data. */
static void add_declared(struct draft *d, const struct strlist *declared)
{
    for (size_t i = 0; i < declared->count; i++)
        if (data_is_mounted(d, declared->items[i], true))
            return;
    if (declared->count == 0 && !d->has_data)
        draft_note(
            d, NOTE_WARNING, d->node->at,
            "the image of %s declares no VOLUME, so each stop deletes its data: add a volume to volumes",
            d->node->key);
    for (size_t i = 0; i < declared->count; i++)
        add(d, declared->items[i]);
}

static bool has_tmpfs(const struct draft *d)
{
    NAME_SET_FOREACH (line, &d->lines[IN_OWN])
        if (str_has_prefix(line->name, "Tmpfs="))
            return true;
    return false;
}

/* If the service has a volume, but at the wrong path, its host warns of that. */
static void add_undeclared(struct draft *d, enum image_answer answer, const char *why)
{
    if (d->has_data || has_tmpfs(d))
        return;
    if (answer == IMAGE_NOT_ASKED)
        add(d, UNKNOWN_PATH);
    else
        draft_note(
            d, NOTE_BLOCKER, d->node->at,
            "%s needs a volume for its data, and only its image knows the path: add it to volumes, or %s",
            d->node->key, why);
}

/* Sets *ret_why with IMAGE_UNKNOWN. */
static enum image_answer ask_image(struct draft *d, const char *image, struct strlist *ret,
                                   const char **ret_why)
{
    struct project *p = d->project;
    _cleanup_(strlist_done) struct strlist paths = {0};
    enum image_answer answer = IMAGE_KNOWN;

    if (p->is_direct) {
        answer = p->ask_image(p, image, &paths, ret_why);
    } else if (!docker_list_image_volumes(d, &paths)) {
        answer = IMAGE_UNKNOWN;
        *ret_why = "run docker pull for the image, and convert again";
    }
    for (size_t i = 0; i < paths.count; i++)
        if (paths.items[i][0] == '/' && paths.items[i][1] != '\0')
            strlist_add(ret, project_strip(p, "", paths.items[i], "/"));
    strlist_sort(ret);
    return answer;
}

void implied_add(struct draft *d, const char *image)
{
    _cleanup_(quadlet_freep) struct quadlet *stored = d->stored != NULL ? quadlet_new(d->stored, NULL) : NULL;
    _cleanup_(strlist_done) struct strlist declared = {0};
    enum image_answer answer = IMAGE_NOT_ASKED;
    const char *why = NULL;
    bool asks;

    if (d->is_job || d->has_replicas || d->is_global || d->project->error != NULL)
        return;
    asks = keeps_image_volumes(d) && may_differ(d, stored, image);
    if (asks)
        answer = ask_image(d, image, &declared, &why);
    inherit(d, stored, answer == IMAGE_KNOWN ? &declared : NULL);
    add_from_container(d);
    if (answer == IMAGE_KNOWN)
        add_declared(d, &declared);
    else if (asks)
        add_undeclared(d, answer, why);
}
