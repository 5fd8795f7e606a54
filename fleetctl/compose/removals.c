/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/removals.h"

void compose_add_removals(struct compose *c, struct apply_request *request)
{
    NAME_MAP_FOREACH (struct compose_unit, old, &c->edit.before) {
        json_t *unit;

        if (!old->is_own || apply_files_find(&request->files, old->name) != NULL)
            continue;
        unit = json_pack("{s:s, s:b}", "name", old->name, "destroy", 1);
        if (edit_changes_form(&c->edit, old))
            json_object_set_new(unit, "handOver", json_true());
        json_array_append_new(request->units, unit);
    }
}

const char *compose_why_removed(struct apply_source *source, const char *unit)
{
    struct compose *c = compose_of(source);
    const struct compose_unit *old = name_map_get(&c->edit.before, unit);

    if (edit_is_timer(unit))
        return "its service is gone or has no OnCalendar";
    if (old != NULL && old->successor != NULL)
        return project_text(&c->project, "%s replaces it", old->successor->name);
    return "its service is gone";
}
