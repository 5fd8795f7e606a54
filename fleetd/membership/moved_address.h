/* SPDX-License-Identifier: Apache-2.0 */
/* Tells people that this host has another address than its log says. Usually that mends itself: the leader
 * removes one of several voters and adds it anew (raftstore/voters.h), and the only voter moves by itself
 * (fleetd/leader/relocation.h). But if more than half of the voters have moved at once, there is no leader.
 * Then only a person can say that these hosts are the voters, and no copies of their disks
 * (docs/design/consensus.md §5). */
#pragma once

#include "fleetd/membership/membership.h"
#include "raftstore/store.h"

/* 'store' is NULL if this host keeps no copy of the cluster's data. */
void moved_address_start(const struct membership *membership, const struct store *store);
void moved_address_tick(struct membership *membership, const struct store *store); /* Once a second. */
/* For the status line, behind the text that there is no leader. */
const char *moved_address_trouble(const struct membership *membership, const struct store *store);
