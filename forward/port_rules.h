/* SPDX-License-Identifier: Apache-2.0 */
/* The rules for private ports, as commands of nft(8) (docs/design/discovery.md). Pure. Each text is one
 * line and one transaction, and the caller owns it.
 *
 * The chains never change. Each entry of the list (protocol/private_ports.h) is an element of a set; entries
 * of other kinds, and invalid ones, are left out. */
#pragma once

#include "base/str.h"

#define PORT_RULES_TABLE "fleet_ports"

/* Replaces the table, or removes it if there is no entry. With 'is_owned', only the nft that has made the
 * table can change it, and "flush ruleset" passes over it. That needs Linux 6.9 and nftables 1.1. */
char *port_rules_install(const struct strlist *entries, bool is_owned);

/* Adds and deletes the elements in which two sorted lists differ. */
char *port_rules_change(const struct strlist *old, const struct strlist *new);
