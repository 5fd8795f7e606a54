/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/served_ports.h"

#include "base/alloc.h"
#include "raftstore/registry/peers.h"
#include "units/port_set.h"

const struct registry_unit *registry_port_owner(const struct registry *registry,
                                                const struct registry_unit *unit)
{
    return unit->requirements->job.ends ? unit : registry_pod_of(registry, unit) ?: unit;
}

static char *key_of(const struct announced_port *port)
{
    return xasprintf("%u/%d", port->port, port->udp);
}

void registry_list_served_ports(const struct registry *registry, const char *name, struct name_set *ports)
{
    const struct registry_unit *unit = registry_unit(registry, name), *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        for (size_t j = 0; j < instance->requirements->service.port_count; j++) {
            _cleanup_(freep) char *key = key_of(&instance->requirements->service.ports[j]);

            if ((instance->served_ports & 1u << j) != 0)
                name_set_add(ports, key);
        }
}

void registry_inherit_served_ports(struct registry *registry, const char *name, const struct name_set *ports)
{
    const struct registry_unit *unit = registry_unit(registry, name), *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        for (size_t j = 0; j < instance->requirements->service.port_count; j++) {
            _cleanup_(freep) char *key = key_of(&instance->requirements->service.ports[j]);

            if (name_set_has(ports, key))
                ((struct registry_unit *)instance)->served_ports |=
                    port_set_vital(instance->requirements) & 1u << j;
        }
}
