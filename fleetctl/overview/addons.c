/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/overview/addons.h"

#include "base/cleanup.h"
#include "fleetctl/addons/shipped.h"
#include "fleetctl/changes/cluster_units.h"
#include "units/requirements.h"

/* Saves parsing the other units. */
static bool names_addon(const json_t *unit)
{
    JSON_FOREACH (option, json_object_get(unit, "options"))
        if (streq(ctl_api_text(option, "name"), "AddOn"))
            return true;
    return false;
}

json_t *overview_addons(const json_t *units)
{
    json_t *list = json_array();
    struct name_map oldest = {0};

    JSON_FOREACH (unit, units) {
        _cleanup_(requirements_freep) struct requirements *r =
            names_addon(unit) ? cluster_units_requirements(unit, NULL) : NULL;
        unsigned *version =
            r != NULL && r->addon.name != NULL ? NAME_MAP_ENSURE(&oldest, r->addon.name, unsigned) : NULL;

        if (version != NULL && (*version == 0 || r->addon.version < *version))
            *version = r->addon.version;
    }
    NAME_MAP_FOREACH (const unsigned, version, &oldest) {
        _cleanup_(addon_done) struct addon shipped = {0};

        addon_load(name_map_name(version), &shipped, NULL);
        json_array_append_new(list, json_pack("{s:s, s:i, s:i}", "name", name_map_name(version), "version",
                                              (int)*version, "shippedVersion", (int)shipped.version));
    }
    name_map_done(&oldest, NULL);
    return list;
}
