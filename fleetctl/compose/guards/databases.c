/* SPDX-License-Identifier: Apache-2.0 */
/* The guard of a database's files: its next image can read them, and finds them. */
#include <config.h>

#include "fleetctl/compose/guards/guard.h"

static void check_version(struct guard *g, const struct compose_unit *old, const struct compose_unit *new)
{
    const struct container_file before = guard_container(old), after = guard_container(new);
    /* An import may have saved the same database as an archive, which has no record. */
    char *loss = data_change_converts(&before, &after, !edit_takes_over(g->edit));

    if (loss != NULL)
        guard_object_to_loss(g, new, project_keep(g->texts, loss), "keep that image until you have a dump");
}

static void check_host_name(struct guard *g, const struct compose_unit *old, const struct compose_unit *new)
{
    const struct container_file before = guard_container(old), after = guard_container(new);
    char *loss = data_change_renames_host(&before, &after);

    if (loss != NULL)
        guard_object_to_loss(
            g, new, project_keep(g->texts, loss),
            guard_text(g, "add \"hostname: %s\"", unit_file_last(old->file, "Container", "HostName")));
}

void guard_databases(struct guard *g)
{
    NAME_MAP_FOREACH (struct compose_unit, old, &g->edit->before)
        if (guard_changes_container_with_data(old)) {
            check_version(g, old, old->successor);
            check_host_name(g, old, old->successor);
        }
}
