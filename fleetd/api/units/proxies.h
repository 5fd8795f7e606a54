/* SPDX-License-Identifier: Apache-2.0 */
/* The proxies of Publish=, and their entry hosts. A proxy consists of a unit that loads the route table, and
 * of the units in its PropagatesReloadTo=. Only on the leader. */
#pragma once

#include "fleetd/api/credentials/delivery.h"

/* Notes whether all proxies run with the present route table. */
void proxies_check(const struct api_request *request, struct delivery *ret);

/* The names of the lost entry hosts, separated by commas; NULL: none is lost. The caller owns the text. */
char *proxies_name_lost(const struct api_request *request);

/* The names of the entry hosts that are lost, or on which a part of a proxy does not serve. The caller owns
 * the array. */
json_t *proxies_idle_hosts(const struct api_request *request);

/* A running proxy. The pointers are borrowed from the registry. */
struct proxy_port {
    const struct registry_machine *machine;
    const struct registry_unit *unit;
    unsigned port; /* Of the host. */
};

/* Finds a proxy that announces a port with this name, on a ready machine. 'turn' chooses among the machines.
 */
bool proxies_find_port(const struct api_request *request, const char *name, uint64_t turn,
                       struct proxy_port *ret);

/* Some machines whose proxy runs on port 80 or 443, with the addresses that the add-on "dns" gives visitors.
 * The caller owns the array. */
json_t *proxies_entry_hosts(const struct api_request *request);
