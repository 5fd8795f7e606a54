/* SPDX-License-Identifier: Apache-2.0 */
/* The guards of a service's mounts: it finds its data where it has written it. */
#include <config.h>

#include "fleetctl/compose/guards/guard.h"
#include "units/quadlet/rules.h"

/* ---- mounts ---- */

static void check_mount(struct guard *g, const struct compose_unit *old, const struct quadlet_mount *mount)
{
    const struct container_file before = guard_container(old), after = guard_container(old->successor);
    const char *remedy = "restore that mount";
    char *loss = data_change_unmounts(&after, mount);

    if (mount->volume != NULL)
        remedy = guard_text(g, "mount a volume with \"name: %s\" at that path", mount->volume);
    if (loss == NULL) {
        loss = data_change_misleads(&before, &after, mount);
        remedy = "undo that";
    }
    if (loss != NULL)
        guard_object_to_loss(g, old->successor, project_keep(g->texts, loss), remedy);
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
        if (quadlet_mount_has_state(&quadlet->mounts[i]) &&
            !name_set_has(&g->edit->empty_volumes, quadlet->mounts[i].volume ?: ""))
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
