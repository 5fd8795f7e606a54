/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/move/dependencies.h"

#include "base/alloc.h"
#include "raftstore/registry/registry.h"

static bool is_lasting(const struct registry_unit *unit)
{
    return !unit->requirements->job.run_once &&
           (!unit->requirements->job.ends || unit->requirements->job.remains);
}

/* A started unit that systemd would stop together with 'moved', and that nothing would start again. */
static const char *find_dependent(const struct registry *registry, const struct move_group *group,
                                  const char *moved, const char *from)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_ON_MACHINE, from)
        if (unit->desired == UNIT_STATE_LAUNCHED && streq(unit->target, from) && is_lasting(unit) &&
            strlist_has(&unit->requirements->dependencies.restarts_with, moved) &&
            !strlist_has(&group->units, unit->name))
            return unit->name;
    return NULL;
}

/* A unit that 'moved' requires, and that only the source has. A required job may run on any machine. */
static const char *find_required(const struct registry *registry, const struct move_group *group,
                                 const struct registry_unit *moved, const char *from)
{
    const struct strlist *required = &moved->requirements->dependencies.required;

    for (size_t i = 0; i < required->count; i++) {
        const struct registry_unit *unit = registry_unit(registry, required->items[i]);

        if (unit != NULL && !unit->requirements->job.run_once && streq(unit->target, from) &&
            !strlist_has(&group->units, unit->name))
            return unit->name;
    }
    return NULL;
}

char *move_broken_dependency(const struct registry *registry, const struct move_group *group,
                             const char *from)
{
    for (size_t i = 0; i < group->units.count; i++) {
        const struct registry_unit *unit = registry_unit(registry, group->units.items[i]);
        const char *other;

        if (unit == NULL || unit->desired == UNIT_STATE_INACTIVE || unit->requirements->job.run_once)
            continue;
        other = find_dependent(registry, group, unit->name, from);
        if (other != NULL)
            return xasprintf("systemd would stop %s together with %s (Requires=, BindsTo= or PartOf=), and "
                             "it would stay behind: give it MachineOf=%s, or stop it",
                             other, unit->name, unit->name);
        other = unit->desired == UNIT_STATE_LAUNCHED ? find_required(registry, group, unit, from) : NULL;
        if (other != NULL)
            return xasprintf("%s has Requires=%s, which would stay behind: add MachineOf=%s", unit->name,
                             other, other);
    }
    return NULL;
}
