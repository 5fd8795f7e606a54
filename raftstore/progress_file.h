/* SPDX-License-Identifier: Apache-2.0 */
/* The progress file: notices a log that is older than it was.
 *
 * If a server forgets what it acknowledged, or how it voted, Raft loses a committed entry or elects two
 * leaders in one term. This happens after restoring a disk from a backup, or if log files were cut off or
 * deleted. libraft does not notice it (docs/design/consensus.md §6). So this file records how far the log had
 * come, and at the next start the log must be at least as long.
 *
 * The file counts only entries that are committed and on the disk, because these never disappear. It is
 * written about once a second and at closing, so it may be behind the log. It is one line of text with a
 * checksum, and is replaced atomically. After raft_recover() it must be deleted. All functions block, so they
 * must run in a thread. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

#define PROGRESS_FILE_NAME            "progress"
#define PROGRESS_FILE_CLUSTER_ID_SIZE 16

struct progress_file {
    uint8_t cluster_id[PROGRESS_FILE_CLUSTER_ID_SIZE];
    uint64_t server_id;
    uint64_t term;      /* libraft's current term. */
    uint64_t committed; /* The index of the last entry that is committed and on the disk. */
};

/* What the data directory holds, and what libraft loaded from it. */
struct progress_file_state {
    uint8_t cluster_id[PROGRESS_FILE_CLUSTER_ID_SIZE]; /* From the member file or the configuration. */
    uint64_t server_id;
    uint64_t term;       /* The term and the last index on the disk, before this start writes anything. */
    uint64_t last_index; /* 0: the log is empty. */
    bool has_metadata;   /* metadata1 or metadata2 exists. */
    bool has_log;        /* There is a snapshot or a segment with entries. */
};

/* Replaces the progress file in 'directory'. If this fails, the old file remains. */
int progress_file_write(const char *directory, const struct progress_file *file, struct err *err);

/* -ENOENT: there is no file (a new directory); -EBADMSG: it is damaged; -EPROTONOSUPPORT: a later version
 * wrote it. */
int progress_file_read(const char *directory, struct progress_file *ret, struct err *err);

/* Checks which of libraft's files are in 'directory', and sets has_metadata and has_log accordingly. */
int progress_file_inspect(const char *directory, struct progress_file_state *state, struct err *err);

/* Whether this server may take part in consensus. 'file' is NULL if there is none. Pure; 'directory' is for
 * the text. -ESTALE: never again with this server id, so the host must join again with an empty directory.
 * -EXDEV: the directory belongs to another cluster or server. */
int progress_file_check(const struct progress_file *file, const struct progress_file_state *state,
                        const char *directory, struct err *err);

/* The part of progress_file_check() that needs only the ids, so it can run before libraft uses the
 * directory. */
int progress_file_check_owner(const struct progress_file *file, const struct progress_file_state *state,
                              const char *directory, struct err *err);
