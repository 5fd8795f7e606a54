/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/overview/facts.h"

void overview_done(struct overview *o)
{
    json_t *const parts[] = {o->problems, o->machines, o->units, o->states, o->members, o->by_name, o->by_id};

    for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
        json_decref(parts[i]);
    *o = (struct overview){0};
}

int overview_read_lists(struct ctl *ctl, struct overview *o, struct err *err)
{
    int r;

    if (o->by_name != NULL)
        return 0;
    r = ctl_read_all(ctl, "machines?lost=yes", "machines", true, &o->machines, err);
    if (r == 0)
        r = ctl_read_all(ctl, "units", "units", true, &o->units, err);
    if (r == 0)
        r = ctl_read_all(ctl, "state", "states", true, &o->states, err);
    if (r == 0)
        r = ctl_read(ctl, "members", &o->members, err);
    if (r < 0)
        return r;
    o->by_name = ctl_api_index(o->units, "name");
    o->by_id = ctl_api_index(o->machines, "id");
    return 0;
}

const char *overview_hostname(const struct overview *o, const char *machine_id)
{
    const char *hostname = ctl_api_text(json_object_get(o->by_id, machine_id), "hostname");

    return hostname[0] != '\0' ? hostname : machine_id;
}
