/* SPDX-License-Identifier: Apache-2.0 */
/* This host's copies of the store's files, in one directory. A file has its name only after it was verified
 * and synced; before that it is a partial file, with a suffix.
 *
 * Damaged copies are removed. A copy is verified after fleetd starts, once a day, when its time stamp
 * changes, and when a reader complains. */
#pragma once

#include "base/str.h"
#include "fleetd/filestore/catalog/file_id.h"
#include "fleetd/filestore/catalog/store_space.h"
#include "fleetd/filestore/disk_queue.h"

#define LOCAL_STORE_DIRECTORY "file-store" /* In fleetd's data directory. */

enum partial_kind {
    PARTIAL_UPLOAD, /* Outlives fleetd, so that a client can continue. Removed if it stops growing. */
    PARTIAL_FETCH,
};

struct local_store;

struct local_store_callbacks {
    void (*on_added)(const struct file_id *id, void *data);
    void (*on_lost)(const struct file_id *id, void *data); /* Not for local_store_remove(). */
    void (*on_measured)(void *data);                       /* local_store_space() is new. May be NULL. */
};

/* Begins to read the directory. */
struct local_store *local_store_new(struct disk_queue *queue, const char *data_dir,
                                    const struct local_store_callbacks *callbacks, void *data);
void local_store_tick(struct local_store *store, uint64_t now_ms); /* Once a second. */
void local_store_stop(struct local_store *store);
void local_store_free(struct local_store *store); /* When the loop has ended. */

bool local_store_is_loaded(const struct local_store *store);
size_t local_store_count(const struct local_store *store);
struct store_space local_store_space(const struct local_store *store);
bool local_store_has(const struct local_store *store, const struct file_id *id);
void local_store_visit(const struct local_store *store, void (*visit)(const struct file_id *id, void *data),
                       void *data);

/* The directories with seeds (delta.h), at first only the store's. Add others before any transfer. */
struct strlist *local_store_seed_directories(struct local_store *store);

/* The caller owns the text. */
char *local_store_path(const struct local_store *store, const struct file_id *id);
char *local_store_partial_path(const struct local_store *store, const struct file_id *id,
                               enum partial_kind kind);

void local_store_remove(struct local_store *store, const struct file_id *id);
void local_store_suspect(struct local_store *store, const struct file_id *id); /* Verifies the copy soon. */

/* Opens a partial file and allocates its space. 'done' gets the descriptor, which it owns, and the number of
 * bytes that the file has already; or a negative errno. */
void local_store_begin(struct local_store *store, const struct file_id *id, enum partial_kind kind,
                       void (*done)(int fd, uint64_t size, const struct err *err, void *data), void *data);
/* Syncs a verified partial file, and gives it its name. Takes over 'fd'. A failure removes the file. */
void local_store_commit(struct local_store *store, const struct file_id *id, enum partial_kind kind, int fd,
                        void (*done)(int r, const struct err *err, void *data), void *data);
/* Removes a partial file. Takes over 'fd'. */
void local_store_abort(struct local_store *store, const struct file_id *id, enum partial_kind kind, int fd);
