/* SPDX-License-Identifier: Apache-2.0 */
/* The address that a member has detected last, in a file of its data directory. Detection needs a default
 * route, and a host can boot without one although the other hosts still reach it. */
#pragma once

#include "fleetd/config/config.h"
#include "fleetd/machine/identity.h"

#define NO_ADDRESS_TEXT                                                                                     \
    "cannot detect this host's address, because it has no default route through an interface with an IPv4 " \
    "address: add a default route, or set public_ip in fleet.conf"

/* Saves the identity's address, if it was detected and the file has another one. Logs a failure. */
void last_ip_save(const struct config *config, const struct identity *identity);

/* Gives an identity without an address the saved one, if an interface of this host still has it. */
void last_ip_restore(const struct config *config, struct identity *identity);
