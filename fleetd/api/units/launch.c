/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/launch.h"

#include "base/cleanup.h"
#include "raftstore/registry/replicas.h"

const struct registry_unit *api_launch_unit(const struct api_launch *launch, const struct registry *registry,
                                            const char *name)
{
    const struct registry_unit *unit = registry_unit(registry, name);

    return unit != NULL && (launch->hash[0] == '\0' || streq(unit->content->hash, launch->hash)) ? unit
                                                                                                 : NULL;
}

const struct registry_run *api_launch_final_run(const struct api_launch *launch,
                                                const struct registry_unit *unit)
{
    const struct registry_runs *runs = &unit->runs;

    if (launch->version == 0 || runs->launch <= launch->version)
        return NULL;
    for (size_t i = runs->count; i-- > 0;)
        if (runs->items[i].generation < runs->launch && runs->items[i].result != RUN_INTERRUPTED)
            return &runs->items[i];
    return NULL;
}

bool api_launch_is_after(const struct registry *registry, const struct registry_unit *unit, uint64_t version)
{
    if (version == 0)
        return false;
    for (size_t i = 0; i < unit->replicas.number_count; i++) {
        _cleanup_(freep) char *name = registry_replica_name(unit->name, unit->replicas.numbers[i]);
        const struct registry_unit *replica = registry_unit(registry, name);

        if (replica != NULL && replica->runs.launch > version)
            return true;
    }
    return unit->runs.launch > version;
}
