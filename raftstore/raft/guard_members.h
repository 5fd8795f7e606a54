/* SPDX-License-Identifier: Apache-2.0 */
/* The membership changes in the log: the last committed one and all later ones. A server uses the latest one
 * of its log, committed or not (dissertation §4.1). When the log is truncated, libraft does not always return
 * to the right one (docs/design/consensus.md §1), so the guard keeps this list. */
#pragma once

#include <stddef.h>

#include "raftstore/raft/compat.h"

struct guard_configuration {
    raft_index index; /* The index of the configuration's entry. */
    struct raft_configuration configuration;
};

/* All zero: the log has no configuration. */
struct guard_members {
    struct guard_configuration *items; /* Oldest first. */
    size_t count;
};

void guard_members_done(struct guard_members *members);

/* Replaces the list by what libraft loads at the start. 'snapshot' may be NULL. */
void guard_members_load(struct guard_members *members, const struct raft_snapshot *snapshot,
                        raft_index start_index, const struct raft_entry entries[], size_t count);
/* Adds the changes among entries that are appended from 'index' on. Forgets those before the latest change
 * that 'commit_index' covers. */
void guard_members_append(struct guard_members *members, raft_index index, const struct raft_entry entries[],
                          size_t count, raft_index commit_index);
/* The entries from 'index' on were removed from the log. */
void guard_members_truncate(struct guard_members *members, raft_index index);

/* The latest configuration; NULL: there is none. */
const struct guard_configuration *guard_members_last(const struct guard_members *members);

/* The caller closes *ret. */
void guard_configuration_copy(const struct raft_configuration *from, struct raft_configuration *ret);
