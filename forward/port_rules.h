/* SPDX-License-Identifier: Apache-2.0 */
/* The rules for private ports (docs/design/discovery.md) and for restricted containers
 * (docs/design/restrictions.md), as commands of nft(8). Pure. Each text is one line and one transaction, and
 * the caller owns it.
 *
 * The chains depend only on port_rules_restrict() and port_rules_have_gates(). Each entry of the list
 * (protocol/private_ports.h) is an element of a set; entries of other kinds, and invalid ones, are left out.
 */
#pragma once

#include "base/str.h"

#define PORT_RULES_TABLE      "fleet_ports"
#define PORT_RULES_LOG_GROUP  7078 /* Of refused connections. */
#define PORT_RULES_GATE_GROUP 7079 /* Of the datagrams that find the containers behind the gates. */

/* The entries that fleet-ports adds to the list (host_entries.h, gates.h). */
#define PORT_RULES_UPLINK   "uplink="   /* A bridge that leads to other hosts. */
#define PORT_RULES_RESOLVER "resolver=" /* A name server of the host. */
#define PORT_RULES_THROUGH  "through="  /* "GATE/ADDRESS": the gate leads to this container. */
#define PORT_RULES_BEHIND   "behind="   /* The address of such a container. */

/* Whether the list has a restricted container. */
bool port_rules_restrict(const struct strlist *entries);

bool port_rules_have_gates(const struct strlist *entries);

/* Replaces the table, or removes it if there is no entry. With 'is_owned', only the nft that has made the
 * table can change it, and "flush ruleset" passes over it. That needs Linux 6.9 and nftables 1.1. */
char *port_rules_install(const struct strlist *entries, bool is_owned);

/* Adds and deletes the elements in which two sorted lists differ. */
char *port_rules_change(const struct strlist *old, const struct strlist *new);
