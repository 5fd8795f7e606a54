/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/machine_address.h"

#include "base/cleanup.h"
#include "base/hostname.h"
#include "base/network.h"
#include "base/str.h"

static bool is_local(const struct registry_machine *machine)
{
    _cleanup_(freep) char *host = hostname_of_address(machine->cluster_address);

    return streq(host, "localhost") || network_address_scope(host) == ADDRESS_LOOPBACK;
}

/* Whether all other machines run on this machine's host, as in a cluster of one. */
static bool others_are_on_loopback(const struct registry *registry, const struct registry_machine *machine)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    for (size_t i = 0; i < count; i++)
        if (machines[i] != machine && !is_local(machines[i]))
            return false;
    return true;
}

static bool is_service_address(const struct registry *registry, const char *address)
{
    const char *text = registry_setting(registry, "service_network");
    struct network network;

    return text != NULL && network_parse(text, &network, NULL) == 0 && network_has(&network, address);
}

bool service_address_is_usable(const struct registry *registry, const struct registry_machine *machine,
                               const char *address)
{
    const enum address_scope scope = network_address_scope(address);

    return scope != ADDRESS_NO_HOST && !is_service_address(registry, address) &&
           (scope != ADDRESS_LOOPBACK || others_are_on_loopback(registry, machine));
}

const char *service_machine_address(const struct registry *registry, const struct registry_machine *machine)
{
    return service_address_is_usable(registry, machine, machine->public_ip) ? machine->public_ip : "";
}
