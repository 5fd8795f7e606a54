/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/volumes.h"

#include "fleetctl/quadlet/compose_record.h"

/* The file with this name that the stored unit of any service has; NULL: none has. */
static const char *read_stored(struct compose *c, const char *name)
{
    struct strbuf text = {0};

    NAME_MAP_FOREACH (struct compose_unit, unit, &c->edit.before)
        if (unit->file != NULL && text.size == 0 && c->result == 0)
            c->result = c->cluster->read_file(c->ctl, unit->file, name, &text, &c->err);
    project_keep(&c->project, text.text);
    return text.size > 0 ? text.text : NULL;
}

static void keep_volume(struct compose *c, const struct draft *draft, struct project_file *file)
{
    const struct edit_volume volume = {.unit = compose_unit_name(draft->peer),
                                       .is_from_compose =
                                           record_has(draft->peer->stored, RECORD_CHECKSUM, NULL),
                                       .before = read_stored(c, name_map_name(file)),
                                       .after = project_text(&c->project, "%s", file->content.text)};

    if (volume.before == NULL || !edit_volume_keeps(&volume, "VolumeName=*"))
        return;
    *NAME_MAP_ENSURE(&c->edit.volumes, name_map_name(draft), struct edit_volume) = volume;
    if (!edit_volume_keeps(&volume, VOLUME_DRIVER_LINES))
        return;
    strbuf_done(&file->content);
    strbuf_add(&file->content, volume.before);
}

void compose_keep_volumes(struct compose *c)
{
    struct project *p = &c->project;

    NAME_MAP_FOREACH (struct draft, volume, &p->volumes) {
        struct project_file *file = name_map_get(&p->files, project_text(p, "%s.volume", volume->name ?: ""));

        if (file != NULL)
            keep_volume(c, volume, file);
    }
}
