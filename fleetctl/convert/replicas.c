/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/replicas.h"

#include "units/xfleet.h"

static bool has_own_placement(const struct draft *d)
{
    NODE_FOREACH (key, node_child(d->node, "x-fleet"))
        if (matches_any(key->key, "MachineID MachineOf Conflicts MaxPer SpreadBy GatherBy Scheduler"))
            return true;
    return false;
}

/* Stored replicas may have their homes on several machines. */
static bool may_be_spread(const struct draft *d)
{
    return d->stored != NULL && unit_file_get(d->stored, XFLEET_SECTION, "Replicas") != NULL &&
           !streq(unit_file_last(d->stored, XFLEET_SECTION, "GatherBy"), "machine");
}

/* The first replica goes to the data that the single container has left, and the others follow it. */
bool replicas_gather(struct draft *d)
{
    const struct node *shared = draft_fleet_key(d, "SharedState");

    if (shared == NULL || !xfleet_is_true(node_text(d->project, shared)))
        return false;
    if (!d->project->is_direct || has_own_placement(d) || may_be_spread(d))
        return false;
    draft_add(d, shared->at, IN_FLEET, "GatherBy", "machine");
    return true;
}
