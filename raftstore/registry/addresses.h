/* SPDX-License-Identifier: Apache-2.0 */
/* The addresses of services, in the network that the setting service_network names. A part of the registry.
 * The leader chooses them (fleetd/scheduler/discovery/addresses.h), and a service keeps its address until no
 * unit announces it any more. */
#pragma once

#include "raftstore/registry/registry.h"

struct registry_address {
    char *service, *address;
    UT_hash_handle hh;         /* By service. */
    UT_hash_handle by_address; /* By address. */
};

/* NULL: the service has none, and no service has this address. Borrowed until the next command. */
const char *registry_service_address(const struct registry *registry, const char *service);
const char *registry_service_at(const struct registry *registry, const char *address);

/* The first one. The others follow by hh.next. */
const struct registry_address *registry_addresses(const struct registry *registry);
