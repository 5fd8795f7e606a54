/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the programs that a move needs, and waits for them. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

#define STREAM_ENDED   "the connection to the other machine has ended"
#define ARGUMENTS(...) ((const char *const[]){__VA_ARGS__, NULL})
#define PODMAN(...)    ARGUMENTS("podman", __VA_ARGS__)

/* *ret is up to 4 KiB of its output, without the last newline; 'ret' may be NULL. -ENOENT: its exit status
 * is 1. */
int program_run(const char *const *arguments, char **ret, struct err *err);

/* The sender chooses the mode. It has no other influence on the receiver's options. */
enum rsync_mode {
    RSYNC_PRUNE,        /* Only deletes. */
    RSYNC_TREE,         /* Deletes, and copies the files whose size or time differs. */
    RSYNC_PATCH,        /* Compares the content of the listed files, and changes them in place. */
    RSYNC_PATCH_SPARSE, /* Also makes holes, which is slower. */
    RSYNC_REPLACE,      /* Replaces them instead, so that no write goes through an outdated hard link. */
    RSYNC_OVERWRITE,    /* Sends them whole, in place. On a fast network, that is quicker than to compare. */
    /* Version 3.1 lacks the following ones. */
    RSYNC_TOP,          /* Copies only the attributes of the directory itself. */
    RSYNC_PRUNE_LISTED, /* Only deletes, and only in the listed directories. */
    RSYNC_PRUNE_LEAN,   /* This and the next two keep only a few directories in memory. */
    RSYNC_TREE_LEAN,
    RSYNC_CHECKSUMS, /* Deletes, reads all files on both hosts, and changes in place those that differ. */
    RSYNC_MODE_COUNT,
};

struct rsync_run {
    enum rsync_mode mode;
    int directory;
    int stream; /* To the other machine. After a success, it is ready for further use. */
    int list;   /* The sender's list of files, each with a NUL behind it; -1: this is the receiver. */
    void (*on_progress)(uint64_t bytes, void *data);
    void *data;
};

/* rsync sees only the directory and the host's programs, and has no network. Files may vanish meanwhile. */
int rsync_run(const struct rsync_run *run, struct err *err);

/* Fails if this host cannot run a suitable rsync in that way. */
int rsync_check(struct err *err);
