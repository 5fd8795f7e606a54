/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/ports.h"

#define PORT_BITS 16u

unsigned stored_port(const struct registry_unit *unit, unsigned announced)
{
    const struct registry_copy *copy = registry_copy_on(unit, unit->target);

    for (size_t i = 0; copy != NULL && i < copy->port_count; i++)
        if (copy->ports[i] >> PORT_BITS == announced)
            return copy->ports[i] & UINT16_MAX;
    return 0;
}

/* Lists the keys whose ports the registry records, and returns their number. */
static size_t list_keys(const struct service_rules *rules, unsigned ret[static PORT_KEYS_MAX])
{
    size_t count = 0;

    for (size_t i = 0; i < rules->port_count && rules->dynamic; i++)
        ret[count++] = rules->ports[i].port;
    if (rules->all_ports)
        ret[count++] = PORT_KEY_GATE;
    return count;
}

static bool must_record(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    unsigned keys[PORT_KEYS_MAX];
    const size_t count = list_keys(&unit->requirements->service, keys);
    const struct scheduler_report *report =
        count > 0 ? scheduler_report(scheduler, unit->target, unit->name) : NULL;

    if (report == NULL || !copy_serves(report) ||
        registry_level(scheduler->registry) < FEATURE_LEVEL_COPY_PORTS)
        return false;
    for (size_t i = 0; i < count; i++)
        if (reported_port(&report->details->ports, keys[i]) != stored_port(unit, keys[i]))
            return true;
    return false;
}

static bool add_ports(const struct scheduler *scheduler, const struct registry_unit *unit, void *body)
{
    unsigned keys[PORT_KEYS_MAX];
    const size_t count = list_keys(&unit->requirements->service, keys);
    const struct reported_ports *ports =
        &scheduler_report(scheduler, unit->target, unit->name)->details->ports;
    Fleet__CopyPorts *copy = PROPOSAL_ADD((Fleet__RecordRuns *)body, ports, fleet__copy_ports__init);

    copy->unit = xstrdup(unit->name);
    copy->machine_id = xstrdup(unit->target);
    for (size_t i = 0; i < count; i++)
        PROPOSAL_APPEND(copy, ports) = keys[i] << PORT_BITS | reported_port(ports, keys[i]);
    return true;
}

const struct unit_batch copy_ports_batch = {
    .kind = PROPOSAL_PORTS,
    .body = &fleet__record_runs__descriptor,
    .delay_ms = 100, /* Limits the writes for a machine that keeps changing its ports. */
    .is_due = must_record,
    .add = add_ports,
};
