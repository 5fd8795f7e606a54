/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/served_ports.h"

#include "units/port_set.h"

/* A broken revision adds nothing, because its rollback would have to serve those ports, too. */
static uint32_t served_by(const struct scheduler_report *report, const struct registry_unit *unit)
{
    return copy_is_ready(report, unit) && streq(report->hash, unit->content->hash) ? report->serving_ports
                                                                                   : 0;
}

/* A port of a global unit counts only if all its active copies serve it. */
static uint32_t find_unrecorded(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    uint32_t ports = port_set_vital(unit->requirements) & ~unit->served_ports;
    const struct host_list *holders;
    bool is_active = false;

    if (ports == 0 || registry_level(scheduler->registry) < FEATURE_LEVEL_SERVING)
        return 0;
    if (!unit->requirements->global)
        return ports & served_by(scheduler_report(scheduler, unit->target, unit->name), unit);
    holders = host_index_holders(&scheduler->index, unit->name);
    HOST_FOREACH (host, holders) {
        const struct scheduler_report *report = host_report(host, unit->name);

        if (host->state == MACHINE_LOST || (copy_is_down(report) && copy_is_launched(report)))
            continue;
        is_active = true;
        ports &= served_by(report, unit);
        if (ports == 0)
            break;
    }
    return is_active ? ports : 0;
}

static bool must_record(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return find_unrecorded(scheduler, unit) != 0;
}

static bool add_ports(const struct scheduler *scheduler, const struct registry_unit *unit, void *body)
{
    Fleet__Served *served = PROPOSAL_ADD((Fleet__RecordRuns *)body, served, fleet__served__init);

    served->unit = xstrdup(unit->name);
    served->hash = xstrdup(unit->content->hash);
    served->ports = find_unrecorded(scheduler, unit);
    return true;
}

/* There is no delay, because the next revision may follow at once. A revision needs one write for each port
 * at most. */
const struct unit_batch served_ports_batch = {
    .kind = PROPOSAL_SERVED,
    .body = &fleet__record_runs__descriptor,
    .level = FEATURE_LEVEL_SERVING,
    .is_due = must_record,
    .add = add_ports,
};
