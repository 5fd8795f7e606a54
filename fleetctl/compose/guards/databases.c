/* SPDX-License-Identifier: Apache-2.0 */
/* The guard of a database's files: its next image can read them, and finds them. */
#include <config.h>

#include "fleetctl/compose/guards/guard.h"
#include "fleetctl/compose/programs.h"

static void check_version(struct guard *g, const struct compose_unit *old, const struct compose_unit *new)
{
    const char *before = programs_of_unit(g->texts, old), *after = programs_of_unit(g->texts, new);
    /* An import may have saved the same database as an archive, which has no record. */
    const bool becomes_database = programs_is_database(after) && !edit_takes_over(g->edit);

    if (!streq(before, after) && (programs_is_database(before) || becomes_database))
        guard_object_to_loss(
            g, new,
            guard_text(g, "%s has written its data, which %s may not read, or may convert", before, after),
            "keep that image until you have a dump");
}

static void check_host_name(struct guard *g, const struct compose_unit *old, const struct compose_unit *new)
{
    const char *host = unit_file_last(old->file, "Container", "HostName");

    if (str_has_prefix(programs_of_unit(g->texts, old), "rabbitmq") && host[0] != '\0' &&
        !streq(host, unit_file_last(new->file, "Container", "HostName")))
        guard_object_to_loss(g, new, "RabbitMQ finds its data by its host name, which changes",
                             guard_text(g, "add \"hostname: %s\"", host));
}

void guard_databases(struct guard *g)
{
    NAME_MAP_FOREACH (struct compose_unit, old, &g->edit->before)
        if (guard_changes_container_with_data(old)) {
            check_version(g, old, old->successor);
            check_host_name(g, old, old->successor);
        }
}
