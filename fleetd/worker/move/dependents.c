/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/move/dependents.h"

#include "base/cleanup.h"
#include "fleetd/http/json.h"
#include "protocol/move_task.h"

#define SYSTEMD "org.freedesktop.systemd1"
#define UNITS   "/org/freedesktop/systemd1/unit"

static bool is_active(sd_bus *bus, const char *unit)
{
    _cleanup_(freep) char *path = NULL, *state = NULL;

    return sd_bus_path_encode(UNITS, unit, &path) >= 0 &&
           sd_bus_get_property_string(bus, SYSTEMD, path, SYSTEMD ".Unit", "ActiveState", NULL, &state) >=
               0 &&
           streq(state, "active");
}

/* An older systemd lacks some of the properties. */
static void add_dependents(sd_bus *bus, const char *unit, const char *property, struct strlist *reached,
                           size_t count_max)
{
    _cleanup_(freep) char *path = NULL;
    _cleanup_(freep) char **names = NULL;

    if (sd_bus_path_encode(UNITS, unit, &path) < 0 ||
        sd_bus_get_property_strv(bus, SYSTEMD, path, SYSTEMD ".Unit", property, NULL, &names) < 0)
        return;
    for (char **name = names; name != NULL && *name != NULL; name++) {
        if (reached->count < count_max && !strlist_has(reached, *name) && !str_has_prefix(*name, "fleet-") &&
            !str_has_prefix(*name, "fleetd-") && is_active(bus, *name))
            strlist_add(reached, *name);
        free(*name);
    }
}

json_t *dependents_find(sd_bus *bus, const struct strlist *units)
{
    static const char *const properties[] = {"RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf",
                                             "PropagatesStopTo"};
    _cleanup_(strlist_done) struct strlist reached = {0};

    strlist_copy(&reached, units);
    for (size_t i = 0; i < reached.count; i++)
        for (size_t j = 0; j < ARRAY_SIZE(properties); j++)
            add_dependents(bus, reached.items[i], properties[j], &reached,
                           units->count + MOVE_DEPENDENTS_MAX);
    return http_json_texts(
        &(struct strlist){.items = reached.items + units->count, .count = reached.count - units->count});
}
