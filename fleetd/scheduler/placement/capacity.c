/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/placement/capacity.h"

#include "fleetd/scheduler/state.h"

struct plan_capacity capacity_for_units(const struct machine_capacity *capacity)
{
    return (struct plan_capacity){
        .known = capacity->known,
        .installed = capacity->installed,
        .memory = capacity->memory > capacity->other_memory ? capacity->memory - capacity->other_memory : 0,
        .cpu = capacity->cpu > capacity->other_cpu ? capacity->cpu - capacity->other_cpu : 0,
        .cpus = capacity->cpu / 100,
    };
}

struct machine_capacity scheduler_capacity(const struct scheduler *scheduler, const char *machine_id)
{
    const struct host *host = host_find(scheduler->hosts, machine_id);

    return host != NULL ? host->capacity : (struct machine_capacity){0};
}

bool capacity_is_awaited(const struct scheduler *scheduler)
{
    if (registry_index_count(scheduler->registry, INDEX_UNPLACED, "") > 0 ||
        scheduler->failures.avoided_count > 0)
        return true;
    HOST_FOREACH (host, &scheduler->index.drained) {
        const struct registry_machine *machine = registry_machine(scheduler->registry, host->id);

        if (machine != NULL && scheduler_drain_cause(scheduler, machine) != NULL &&
            registry_index_count(scheduler->registry, INDEX_ON_MACHINE, host->id) > 0)
            return true;
    }
    return false;
}

bool capacity_helps(const struct scheduler *scheduler, const struct plan_capacity *before,
                    const struct plan_capacity *now)
{
    return (before->known != now->known || now->memory > before->memory || now->cpu > before->cpu ||
            now->cpus > before->cpus) &&
           capacity_is_awaited(scheduler);
}
