/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/move/fit.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/credentials.h"
#include "fleetd/scheduler/placement/plan.h"
#include "raftstore/registry/reboots/reboots.h"

bool move_reserve(const struct registry *registry, const struct move_group *group, struct plan_room *room)
{
    uint64_t memory = 0, cpu = 0;

    for (size_t i = 0; i < group->units.count; i++) {
        const struct registry_unit *unit = registry_unit(registry, group->units.items[i]);

        if (unit == NULL || unit->desired == UNIT_STATE_INACTIVE)
            continue;
        memory += reservation_memory(&unit->requirements->reservation, room->capacity.installed);
        cpu += unit->requirements->reservation.cpu;
    }
    if (room->capacity.known && ((memory > 0 && room->memory + memory > room->capacity.memory) ||
                                 (cpu > 0 && room->cpu + cpu > room->capacity.cpu)))
        return false;
    room->memory += memory;
    room->cpu += cpu;
    return true;
}

char *move_misfit_in(const struct scheduler *scheduler, const struct plan *plan,
                     const struct move_group *group, const char *machine_id)
{
    const char *name = scheduler_hostname(scheduler, machine_id);
    struct plan_room room = {0};

    for (size_t i = 0; i < group->units.count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, group->units.items[i]);
        _cleanup_(freep) char *why = unit != NULL ? plan_obstacle(plan, unit->name, machine_id, true) : NULL;

        if (why != NULL)
            return xasprintf("%s does not fit on %s: %s", unit->name, name, why);
        if (unit != NULL && unit->desired == UNIT_STATE_LAUNCHED)
            why = credentials_missing_for(scheduler->registry, unit->requirements);
        if (why != NULL)
            return xasprintf("%s could not start on %s: %s", unit->name, name, why);
    }
    plan_room(plan, machine_id, &room);
    return move_reserve(scheduler->registry, group, &room)
               ? NULL
               : xasprintf("%s lacks the capacity for %s and its co-located units", name,
                           group->units.items[0]);
}

char *move_misfit(const struct scheduler *scheduler, const struct move_group *group, const char *machine_id)
{
    return move_misfit_in(scheduler, scheduler_plan(scheduler), group, machine_id);
}

char *move_return_misfit(const struct scheduler *scheduler, const struct move_group *group,
                         const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, machine_id);

    return machine != NULL && machine_availability_in_effect(machine) != MACHINE_ACTIVE &&
                   !machine_is_down_as_planned(machine)
               ? NULL
               : move_misfit(scheduler, group, machine_id);
}
