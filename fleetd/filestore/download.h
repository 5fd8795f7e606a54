/* SPDX-License-Identifier: Apache-2.0 */
/* Copies a file of the store into an open file, and verifies and syncs it. The first source is this host's
 * own copy, if it has one. If a source fails, the next one continues at the same offset. If the hash is
 * wrong, the source is told so, and the next one begins again; a source that has sent only the last pieces
 * begins again itself. Chunks that this host has in other files are not fetched (delta.h). A few downloads
 * run at a time, the smallest first. */
#pragma once

#include "base/str.h"
#include "fleetd/filestore/local_store.h"
#include "net/cluster_port.h"

struct downloads;
struct download;

/* No callback comes inside a call of this module. */
struct download_callbacks {
    /* About once a second while bytes arrive. It must not cancel a download. May be NULL. */
    void (*on_progress)(uint64_t bytes, void *data);
    /* The download has ended. -ENOENT: the sources do not have the file; -EAGAIN: they cannot be reached, or
     * their copies are damaged, or history may still make way; -ENOSPC and others: this host's disk. */
    void (*on_done)(int r, const char *why, void *data);
};

struct downloads *downloads_new(struct disk_queue *queue, struct local_store *store);
void downloads_set_port(struct downloads *downloads, struct port *port); /* NULL: dial no more hosts. */
void downloads_tick(struct downloads *downloads);                        /* Once a second. */
void downloads_free(struct downloads *downloads);                        /* When the loop has ended. */

/* Takes over 'fd', and copies 'sources', which are cluster addresses. */
struct download *download_begin(struct downloads *downloads, const struct file_id *id, int fd,
                                const struct strlist *sources, const struct download_callbacks *callbacks,
                                void *data);
void download_cancel(struct download *download); /* NULL-safe. No callback follows. */
