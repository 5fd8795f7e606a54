/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/image_volumes.h"

#include "fleetctl/quadlet/compose_record.h"
#include "units/quadlet/quadlet.h"

#define LEVEL_IMAGE_VOLUMES 15

enum image_answer compose_ask_image(struct project *p, const char *image, struct strlist *ret,
                                    const char **ret_why)
{
    struct compose *c = CONTAINER_OF(p, struct compose, project);
    _cleanup_(json_decrefp) json_t *level = NULL, *reply = NULL;
    struct err err = {0};
    int r;

    if (c->cluster == NULL || !c->may_pull || name_set_count(&p->blockers) > 0)
        return IMAGE_NOT_ASKED;
    level = compose_get(c, "level", NULL);
    if (ctl_api_number(level, "level") < LEVEL_IMAGE_VOLUMES) {
        *ret_why = "upgrade all machines to fleet 3.3.0 or newer";
        return IMAGE_UNKNOWN;
    }
    r = c->cluster->pull(c->ctl, image, &reply, &err);
    if (r < 0 || json_object_get(reply, "volumes") == NULL) {
        *ret_why = project_text(p, "make sure that a machine can pull the image (%s)",
                                r < 0 ? err_text(&err, r) : "none has described it");
        return IMAGE_UNKNOWN;
    }
    JSON_FOREACH (path, json_object_get(reply, "volumes"))
        strlist_add(ret, json_string_value(path) ?: "");
    return IMAGE_KNOWN;
}

/* Only the word of each machine that has the unit counts. */
static bool is_empty(struct compose *c, const struct compose_unit *unit, const struct quadlet_mount *mount)
{
    struct project *p = &c->project;
    _cleanup_(json_decrefp) json_t *status = NULL;

    if (mount->volume == NULL)
        return false;
    if (name_set_has(&c->edit.empty_volumes, mount->volume))
        return true;
    status = compose_get(c,
                         project_text(p, "status/%s?lines=0&volume=%s",
                                      project_keep(p, ctl_api_escape(unit->name)),
                                      project_keep(p, ctl_api_escape(mount->volume))),
                         NULL);
    JSON_FOREACH (machine, json_object_get(status, "machines"))
        if (!ctl_api_flag(machine, "volumeIsEmpty"))
            return false;
    if (json_array_size(json_object_get(status, "machines")) == 0)
        return false;
    name_set_add(&c->edit.empty_volumes, mount->volume);
    return true;
}

bool compose_is_empty(struct project *p, const struct draft *service, const char *target)
{
    struct compose *c = CONTAINER_OF(p, struct compose, project);
    const struct compose_unit *unit = compose_stored(c, compose_unit_name(service));
    const struct quadlet *quadlet = unit != NULL ? unit->rules->quadlet : NULL;

    for (size_t i = 0; quadlet != NULL && i < quadlet->mount_count; i++)
        if (streq(quadlet->mounts[i].target, target))
            return is_empty(c, unit, &quadlet->mounts[i]);
    return false;
}

void compose_find_empty_volumes(struct compose *c)
{
    NAME_MAP_FOREACH (struct compose_unit, old, &c->edit.before) {
        const struct quadlet *quadlet = edit_changes(old) ? old->rules->quadlet : NULL;

        for (size_t i = 0; quadlet != NULL && i < quadlet->mount_count; i++) {
            const char *target = quadlet->mounts[i].target;

            if (record_has(old->file, RECORD_IMPLIED, target) &&
                !record_has(old->successor->file, RECORD_IMPLIED, target))
                is_empty(c, old, &quadlet->mounts[i]);
        }
    }
}
