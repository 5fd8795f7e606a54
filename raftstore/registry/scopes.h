/* SPDX-License-Identifier: Apache-2.0 */
/* The scope of a credential: the machines that may get it (docs/design/credentials.md). Pure.
 *
 * An administrator names a machine id, but means the installation that has the id at that time. So the entry
 * lapses when a host with another key takes the id, and only an administrator can readmit the machine.
 *
 * A scope is a sorted list, and an empty one allows all machines. An entry is a machine id, with a suffix if
 * it has lapsed. Older versions store such an entry unchanged, and it matches none of their machines.
 *
 * So an older leader would stop the units of a SCOPE_LAPSED_IN_USE entry. Below FEATURE_LEVEL_IDENTITY, the
 * bare machine id therefore precedes such an entry, as its twin. This version ignores a twin. */
#pragma once

#include "base/str.h"
#include "raftstore/registry/registry.h"

enum scope_state {
    SCOPE_OUTSIDE,
    SCOPE_INSIDE,
    /* Lapsed, but the host may still run units with the value that it has: it has not rebooted, or the
     * cluster was restored. These units stay there. */
    SCOPE_LAPSED_IN_USE,
    SCOPE_LAPSED,
};

static inline bool scope_is_lapsed(enum scope_state state)
{
    return state >= SCOPE_LAPSED_IN_USE;
}

enum scope_state scope_state_of(const struct strlist *scope, const char *machine_id);
enum scope_state scope_read_entry(const char *entry, char ret_machine_id[MACHINE_ID_SIZE]);

bool scope_is_twin(const struct strlist *scope, size_t index);
void scope_add_twins(struct strlist *scope); /* As many as CREDENTIAL_SCOPE_MAX allows. */

/* Replaces the machine's entry, if it has one, and removes its twin. */
void scope_set(struct strlist *scope, const char *machine_id, enum scope_state state);
/* Lets the machine's entry lapse, at least as far as 'state'. Returns whether the scope has changed. */
bool scope_lapse(struct strlist *scope, const char *machine_id, enum scope_state state);

/* What a registration does to the entries of its machine. SCOPE_INSIDE: nothing, because the key stays. */
enum scope_state scope_state_after(const struct registry *registry, const Fleet__RegisterMachine *command);

/* Whether a unit with the credential may be on the machine. 'stays': it is there already. */
bool scope_admits(const struct strlist *scope, const char *machine_id, bool stays);
