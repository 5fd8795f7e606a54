/* SPDX-License-Identifier: Apache-2.0 */
/* The part of the plan about networks: the addresses of hosts and services, and firewall rules. Pure. */
#pragma once

#include "fleetctl/setup/plan.h"

/* Sets the address of a new host, unless it has none. 'peer' is a member's address, or "". */
void addresses_choose(const struct survey *host, const struct network *wanted, const char *peer,
                      struct host_plan *plan);

/* The public IPv4 address at which the world reaches a host, one of 'hosts', whose address within the cluster
 * is 'inner'. "": it is that address, or nothing better is known. */
const char *addresses_outer(const struct survey *host, const char *inner, const struct survey *hosts,
                            size_t count);

/* The first of some private ranges into which no host has a route; NULL: there is none. Static. */
const char *addresses_for_services(const struct survey *hosts, size_t count);

/* Sets the rules that the host's firewall lacks, and its own ones for former members. 'members' are
 * addresses, and 'ports' are those of add-ons. Only a new host gets rules for ports and interfaces: on a
 * member, they may be closed on purpose. No rule exposes another program. */
void addresses_plan_rules(const struct survey *host, const struct strlist *members,
                          const struct strlist *ports, struct host_plan *plan, struct strlist *warnings);
