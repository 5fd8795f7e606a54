/* SPDX-License-Identifier: Apache-2.0 */
/* FailoverMaxLossSec= implies OnDisconnect=stop, also for the units that MachineOf= and timers tie to the
 * unit: none of them may go on with the old data. This follows from the unit files alone. */
#include <config.h>

#include "base/cleanup.h"
#include "base/name_set.h"
#include "raftstore/registry/state.h"
#include "raftstore/registry/ties.h"
#include "units/name.h"

static bool is_no_template(const void *data, const struct tie *tie)
{
    return !unit_name_is_template(tie->to);
}

/* A unit that starts first on another machine cannot have a lease. If it has data, it blocks the failover. */
static bool takes_lease(const struct registry_unit *unit)
{
    const struct requirements *r = unit->requirements;

    return r->mirror.max_loss_ms == 0 && (!r->update.start_first || r->state.is_concurrent) &&
           requirements_check_leased_name(unit->name, NULL) == 0;
}

void registry_update_tied_leases(struct registry *registry)
{
    _cleanup_(name_set_done) struct name_set tied = {0};
    _cleanup_(strlist_done) struct strlist changed = {0};
    const struct registry_unit *unit;

    registry_index_changes(registry);
    REGISTRY_FOREACH (unit, registry, INDEX_MIRRORED, "")
        if (unit->requirements->mirror.max_loss_ms > 0 && !unit->requirements->global)
            name_set_add(&tied, unit->name);
    ties_walk(&(struct tie_walk){registry, TIES_LEASE, .accepts = is_no_template}, &tied);
    NAME_SET_FOREACH (entry, &tied) {
        unit = registry_unit(registry, entry->name);
        if (unit->has_tied_lease != takes_lease(unit))
            strlist_add(&changed, unit->name);
    }
    REGISTRY_FOREACH (unit, registry, INDEX_TIED_LEASE, "")
        if (!name_set_has(&tied, unit->name))
            strlist_add(&changed, unit->name);
    for (size_t i = 0; i < changed.count; i++)
        registry_unit_set_tied_lease(registry, changed.items[i],
                                     !registry_unit(registry, changed.items[i])->has_tied_lease);
}
