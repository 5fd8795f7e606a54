/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers addresses that this host had, in files of its data directory. One is the address that a member
 * has detected last: detection needs a default route, and a host can boot without one although the other
 * hosts still reach it. The others are configured addresses: one that no interface has may be a mistake, or
 * the outside of a NAT. */
#pragma once

#include <netinet/in.h>

#include "fleetd/config/config.h"
#include "fleetd/machine/identity.h"

#define NO_ADDRESS_TEXT                                                                                     \
    "cannot detect this host's address, because it has no default route through an interface with an IPv4 " \
    "address: add a default route, or set public_ip in fleet.conf"

/* Saves the identity's address, if it was detected and the file has another one. Logs a failure. */
void last_ip_save(const struct config *config, const struct identity *identity);

/* Gives an identity without an address the saved one, if an interface of this host still has it, or else the
 * address from which it reaches the other members. */
void last_ip_restore(const struct config *config, struct identity *identity);

/* A configured address that this host had, and has no longer. */
struct lost_ip {
    const char *key; /* Of fleet.conf; NULL: there is no such address. */
    char ip[INET6_ADDRSTRLEN];
    char present_ip[INET6_ADDRSTRLEN]; /* From which this host reaches 'peers'; "": unknown. */
};

/* Also saves the configured addresses that this host has. */
void last_ip_find_lost(const struct config *config, const struct strlist *peers, struct lost_ip *ret);
