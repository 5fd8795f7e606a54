/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/applications/needed_by.h"

#include "base/alloc.h"
#include "fleetd/http/json.h"

void needed_by_set(json_t *json, const struct registry *registry, const struct dependents *dependents)
{
    json_t *list = json_array();

    for (size_t i = 0; i < dependents->count; i++) {
        const struct dependent *dependent = &dependents->items[i];

        if (dependent->service != NULL)
            json_array_append_new(list, json_pack("{s:o, s:o, s:s, s:b}", "unit",
                                                  http_json_text(dependent->unit->name), "application",
                                                  http_json_text(dependent_application(registry, dependent)),
                                                  "service", dependent->service, "running",
                                                  dependent_runs(registry, dependent)));
    }
    json_object_set_new(json, "neededBy", list);
}

void needed_by_warn(json_t *json, const struct registry *registry, const struct strlist *units)
{
    _cleanup_(dependents_search_done) struct dependents_search search = {.registry = registry};

    for (size_t i = 0; i < units->count; i++) {
        _cleanup_(freep) char *needed = dependents_describe(registry, dependents_of(&search, units->items[i]),
                                                            NULL),
                              *text = needed != NULL ? xasprintf("%s is %s", units->items[i], needed) : NULL;

        if (text != NULL)
            http_json_add_text(json, "warnings", text);
    }
}
