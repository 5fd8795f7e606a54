/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/addons/needs.h"

#include "base/alloc.h"
#include "fleetctl/addons/shipped.h"
#include "units/options.h"

void addon_needs_add_entry_ports(struct addon_needs *needs, const struct requirements *unit)
{
    for (size_t i = 0; i < unit->publish.count; i++) {
        _cleanup_(freep) char *rule = xasprintf("%u/tcp", unit->publish.urls[i].entry_port);

        if (unit->publish.urls[i].entry_port != 0 && !strlist_has(&needs->entry_ports, rule))
            strlist_add(&needs->entry_ports, rule);
    }
}

void addon_needs_add(struct addon_needs *needs, const struct requirements *unit)
{
    _cleanup_(addon_done) struct addon addon = {0};

    if (unit->addon.name == NULL)
        return;
    for (size_t i = 0; i < unit->addon.programs.count; i++)
        strlist_add(&needs->programs, unit->addon.programs.items[i]);
    /* Only a global unit serves: a job of the add-on may run on other machines, too. */
    if (!unit->global || addon_load(unit->addon.name, &addon, NULL) < 0)
        return;
    UNIT_OPTION_FOREACH (option, addon.manifest, ADDON_SECTION, "OpenPort")
        if (!strlist_has(&needs->ports, option->value))
            strlist_add(&needs->ports, option->value);
}

void addon_needs_done(struct addon_needs *needs)
{
    strlist_done(&needs->programs);
    strlist_done(&needs->ports);
    strlist_done(&needs->entry_ports);
}
