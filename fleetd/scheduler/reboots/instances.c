/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/reboots/instances.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/drains/start_result.h"
#include "fleetd/scheduler/homes/replication.h"
#include "raftstore/registry/reboots/reboots.h"
#include "units/name.h"

const struct registry_machine *reboot_that_stops(const struct scheduler *scheduler,
                                                 const struct registry_unit *unit)
{
    const struct registry_machine *machine;

    if (registry_reboots_active(scheduler->registry) == 0)
        return NULL;
    if (unit->target[0] != '\0') {
        machine = registry_machine(scheduler->registry, unit->target);
        return machine_is_down_as_planned(machine) ? machine : NULL;
    }
    for (const struct registry_copy *copy = registry_first_previous(unit); copy != NULL;
         copy = registry_next_copy(copy)) {
        machine = registry_machine(scheduler->registry, copy->machine_id);
        if (machine_is_down_as_planned(machine))
            return machine;
    }
    return NULL;
}

bool reboot_spares(const struct scheduler *scheduler, const struct host *host,
                   const struct registry_unit *unit, enum reboot_horizon horizon)
{
    const struct scheduler_report *report = host_report(host, unit->name);
    const struct registry_machine *machine;

    if (report == NULL || host->state != MACHINE_READY || host->shutdown != SHUTDOWN_NONE ||
        unit->desired != UNIT_STATE_LAUNCHED || !scheduler_is_ready_on(scheduler, host, unit) ||
        host_is_letting_go(host, unit->name) || host_has_stray(host, unit->name))
        return false;
    machine = registry_machine(scheduler->registry, host->id);
    return horizon == HORIZON_DRAINING ? !machine_has_reboot_mark(machine)
                                       : !machine_reboot_is(machine, REBOOT_REBOOTING);
}

static bool is_spared_elsewhere(const struct scheduler *scheduler, const struct registry_unit *unit,
                                const char *machine_id, enum reboot_horizon horizon)
{
    const struct host_list *holders = host_index_holders(&scheduler->index, unit->name);

    HOST_FOREACH (host, holders)
        if (!streq(host->id, machine_id) && reboot_spares(scheduler, host, unit, horizon))
            return true;
    return false;
}

bool reboot_has_other_instance(const struct scheduler *scheduler, const struct registry_unit *unit,
                               const char *machine_id, enum reboot_horizon horizon)
{
    _cleanup_(freep) char *template = unit_name_template(unit->name), *prefix = NULL;
    const struct registry_unit *other;
    struct ordered_cursor at;

    if (template == NULL || unit->requirements->global)
        return is_spared_elsewhere(scheduler, unit, machine_id, horizon);
    if (unit->requirements->state.is_replicated && registry_home_of(scheduler->registry, unit) != NULL &&
        !replication_without(scheduler, scheduler->registry, unit, NULL).is_available)
        return false;
    prefix = xstrndup(template, strcspn(template, "@") + 1);
    at = registry_index_seek(scheduler->registry, INDEX_ALL, "", prefix);
    while ((other = ordered_next_pointer(&at)) != NULL && str_has_prefix(other->name, prefix))
        if (streq(strrchr(other->name, '.'), strrchr(template, '.')) &&
            is_spared_elsewhere(scheduler, other, machine_id, horizon))
            return true;
    return false;
}
