/* SPDX-License-Identifier: Apache-2.0 */
/* What the guard's sources share (guard.h). guard_state.c is at the bottom, guard_receive.c and guard_disk.c
 * have rules, and guard.c has the remaining rules and connects all of them to libraft. */
#pragma once

#include "raftstore/raft/guard.h"

/* ---- guard_state.c ---- */

/* Finds the guard of an inner io. Not before raft_init(). */
struct guard *guard_of(struct raft_io *inner);

/* Counts the use of a rule. Returns true. */
bool guard_fire(struct guard *guard, enum guard_rule rule);

/* Stops this server's part in the cluster. Only the first cause is reported. */
void guard_fail(struct guard *guard, enum guard_rule rule, const char *what, int status);

/* Returns 'r', and copies the inner io's error text to the guard's io, where libraft looks for it. */
int guard_pass_error(struct guard *guard, int r);

/* The same for an error that ends the process. 0.22 would free memory twice after a failed write, so it does
 * not learn of the error. */
int guard_pass_fatal_error(struct guard *guard, int r);

bool guard_is_voter(const struct raft_configuration *configuration, raft_id id);
bool guard_is_only_voter(const struct raft_configuration *configuration, raft_id id);

/* ---- guard_receive.c ---- */

void guard_receive(struct raft_io *inner, struct raft_message *message);

/* ---- guard_disk.c ---- */

int guard_disk_load(struct raft_io *io, raft_term *term, raft_id *voted_for, struct raft_snapshot **snapshot,
                    raft_index *start_index, struct raft_entry *entries[], size_t *count);
int guard_disk_append(struct raft_io *io, struct raft_io_append *request, const struct raft_entry entries[],
                      unsigned count, raft_io_append_cb cb);
int guard_disk_truncate(struct raft_io *io, raft_index index);
int guard_disk_set_term(struct raft_io *io, raft_term term);
int guard_disk_set_vote(struct raft_io *io, raft_id id);
int guard_disk_snapshot_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
                            const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb);
int guard_disk_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *request,
                            raft_io_snapshot_get_cb cb);

/* Stores a new term and this server's vote for itself. Returns a RAFT_* code. */
int guard_store_own_term(struct guard *guard, raft_term term);

/* Completes the appends that were held back since on_fatal, for raft_close(). */
void guard_disk_cancel(struct guard *guard);
