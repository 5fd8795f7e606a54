/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/placement/capacity.h"

#include "fleetd/scheduler/moves/failure_limit.h"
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

/* Whether the unit is to run and has no place, or is to leave its place as soon as another one has room. An
 * external scheduler looks for itself. */
static bool waits_for_place(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    if (unit->desired == UNIT_STATE_INACTIVE || unit->requirements->global ||
        unit->requirements->placement.scheduler != NULL)
        return false;
    return unit->target[0] == '\0' || scheduler_is_drained(scheduler, unit) ||
           scheduler_leaves_failing(scheduler, unit);
}

/* Whether the unit could have room on the machine now, and possibly had none before. */
static bool may_fit_now(const struct plan_capacity *before, const struct plan_capacity *now,
                        const struct requirements *r)
{
    const uint64_t memory = reservation_memory(&r->reservation, now->installed);

    if (memory == 0 && r->reservation.cpu == 0)
        return r->job.run_once && (before->known != now->known || before->cpus < now->cpus);
    return !now->known || (memory <= now->memory && r->reservation.cpu <= now->cpu);
}

/* What the present plan leaves free on the machine; all, if there is no plan. */
static struct plan_capacity free_of(const struct scheduler *scheduler, const char *machine_id,
                                    const struct plan_capacity *now)
{
    struct plan_capacity left = *now;
    struct plan_room room;

    if (scheduler->decision == NULL || !plan_room(scheduler->decision->plan, machine_id, &room))
        return left;
    left.memory = now->memory > room.memory ? now->memory - room.memory : 0;
    left.cpu = now->cpu > room.cpu ? now->cpu - (unsigned)room.cpu : 0;
    return left;
}

bool capacity_helps(const struct scheduler *scheduler, const char *machine_id,
                    const struct plan_capacity *before, const struct plan_capacity *now)
{
    const struct plan_capacity left = free_of(scheduler, machine_id, now);
    size_t count;
    const struct registry_unit *const *units = registry_units(scheduler->registry, &count);

    if (before->known == now->known && now->memory <= before->memory && now->cpu <= before->cpu)
        return false;
    for (size_t i = 0; i < count; i++)
        if (may_fit_now(before, &left, units[i]->requirements) && waits_for_place(scheduler, units[i]))
            return true;
    return false;
}
