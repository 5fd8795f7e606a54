/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/prepare/old_copy.h"

bool scheduler_has_old_copy(const struct scheduler *scheduler, const struct host *host,
                            const struct registry_unit *unit)
{
    const struct scheduler_report *report;
    const struct host *target;

    if (host == NULL || unit->requirements->global || unit->target[0] == '\0' ||
        registry_previous_on(unit, host->id) == NULL)
        return false;
    report = host_report(host, unit->name);
    target = host_find(scheduler->hosts, unit->target);
    if (!copy_has_reached(report, 1) || host->state == MACHINE_LOST || host->removed ||
        host->shutdown != SHUTDOWN_NONE || host_is_letting_go(host, unit->name) || target == NULL ||
        target == host || host_is_assigned(target, unit->name, 0))
        return false;
    if (unit->desired == UNIT_STATE_LOADED)
        return !copy_is_launched(report) && copy_has_reached(report, unit->runs.stop) &&
               copy_result(report) == JOB_RESULT_DONE;
    return unit->desired == UNIT_STATE_LAUNCHED && !unit->requirements->job.run_once &&
           copy_is_launched(report) && copy_is_up(report);
}

bool scheduler_old_copy_reserves(const struct scheduler *scheduler, const struct registry_copy *copy)
{
    const struct host *host = host_find(scheduler->hosts, copy->machine_id);
    const struct registry_unit *unit = copy->unit;

    return !registry_in_handover(unit) && scheduler_has_old_copy(scheduler, host, unit) &&
           (unit->requirements->prepare.needed || host_is_handing_over(host, unit->name));
}
