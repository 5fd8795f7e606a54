/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/served_ports.h"

#include "fleetd/scheduler/containers.h"
#include "fleetd/scheduler/copies.h"
#include "raftstore/registry/served_ports.h"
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

/* Whether the host runs a revision of the unit that has been healthy, or that no rollout has watched. */
static bool is_proven(const struct scheduler *scheduler, const struct host *host,
                      const struct registry_unit *unit)
{
    const struct registry_unit *owner = registry_history_owner(scheduler->registry, unit);
    const struct registry_content *content = scheduler_content_on(scheduler, host, unit);

    for (size_t i = 0; i < owner->revision_count; i++)
        if (owner->revisions[i].content == content &&
            (owner->revisions[i].healthy || owner->revisions[i].state == ROLLOUT_NONE))
            return true;
    return false;
}

/* A broken revision closes nothing, or the next broken one would pass. That holds for all units of a pod. */
static uint32_t find_closed(const struct scheduler *scheduler, const struct host *host,
                            const struct registry_unit *owner)
{
    const struct scheduler_report *report = host_report(host, owner->name);
    _cleanup_(strlist_done) struct strlist pod = {0};

    if (!copy_has_stopped_serving(report) || registry_in_handover(owner) ||
        !is_proven(scheduler, host, owner))
        return 0;
    pod_list_members(owner, owner->content, &pod);
    for (size_t i = 0; i < pod.count; i++) {
        const struct registry_unit *member = registry_unit(scheduler->registry, pod.items[i]);

        if (member != NULL && !is_proven(scheduler, host, member))
            return 0;
    }
    /* A global unit has its new revision already. */
    return owner->served_ports & ~port_set_inherit(scheduler_requirements_on(scheduler, host, owner),
                                                   report->serving_ports, owner->requirements);
}

size_t served_ports_add_closed(const struct scheduler *scheduler, const struct registry_unit *unit,
                               const char *machine_id, Fleet__RolloutChange *step)
{
    const struct registry_unit *owner = registry_port_owner(scheduler->registry, unit);
    const uint32_t ports =
        owner->served_ports != 0 ? find_closed(scheduler, host_find(scheduler->hosts, machine_id), owner) : 0;
    Fleet__Served *closed;

    if (ports == 0)
        return 0;
    closed = PROPOSAL_ADD(step, closed, fleet__served__init);
    closed->unit = xstrdup(owner->name);
    closed->hash = xstrdup(owner->content->hash);
    closed->ports = ports;
    return fleet__served__get_packed_size(closed) + 4;
}
