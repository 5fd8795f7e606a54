/* SPDX-License-Identifier: Apache-2.0 */
/* The members that this host can ask for the leader, also after a restart, and the machines that keep the
 * cluster's data, if this host is one of them. Both lists are in the member file. */
#pragma once

#include <stdbool.h>

#include "base/str.h"
#include "fleetd/machine/local_machine.h"

struct store;

/* Replaces the addresses, and saves them. Returns whether they have changed; an empty list changes nothing.
 */
bool known_members_set(struct local_machine *machine, const struct strlist *addresses);

/* Whether these are the addresses, in any order. */
bool known_members_are(const struct local_machine *machine, const struct strlist *addresses);

/* Replaces the machines that keep the data and their keys, and saves them. An empty list changes nothing. */
void known_members_set_keepers(struct local_machine *machine, const struct strlist *machine_ids,
                               const struct strlist *keys);

/* An item of the member's 'keeper_keys'. The caller owns it. */
char *known_members_format_key(const char *machine_id, const uint8_t key[FINGERPRINT_SIZE]);
/* The saved item for this keeper; NULL: its key is not known. Borrowed. */
const char *known_members_find_key(const struct local_machine *machine, const char *machine_id);

/* Whether the list of keepers has this machine, and no other key for it. */
bool known_members_is_keeper(const struct local_machine *machine, const char *machine_id,
                             const uint8_t key[FINGERPRINT_SIZE]);

/* Reads both lists from the store, if this host takes part in consensus. Returns whether the addresses have
 * changed. */
bool known_members_learn(struct local_machine *machine, const struct store *store);

/* Adds the addresses to ask for the leader: those of the members, and where "cluster_moved" says that they
 * are now. 'also_configured': those of the option "join", too. */
void known_members_to_ask(const struct local_machine *machine, bool also_configured, struct strlist *ret);
