/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the chunks of an arriving file in seeds, which are the other large files of this host. The result is
 * a hint: the caller verifies the whole file. A NULL delta is READY, and has found nothing.
 *
 *      BUSY (finds seeds) --> WANTS_LIST --> BUSY (searches them) --> READY
 *             '--------------------there are none---------------------^ */
#pragma once

#include "fleetd/filestore/local_store.h"

enum delta_state { DELTA_BUSY, DELTA_WANTS_LIST, DELTA_READY };

/* Consecutive bytes of the file. */
struct delta_run {
    int fd;          /* The seed that has them, for jobs that are added before delta_free(); -1: none. */
    uint64_t offset; /* In the seed. */
    size_t size;
};

/* 'wake' is called when the delta is no longer BUSY. Returns NULL if the file is too small to gain. */
struct delta *delta_new(struct disk_queue *queue, struct local_store *store, const struct file_id *id,
                        void (*wake)(void *data), void *data);
void delta_free(struct delta *delta);

enum delta_state delta_state(const struct delta *delta);

/* With WANTS_LIST: the offset of the next chunk, and the sender's chunks from there. False: they are invalid.
 */
uint64_t delta_listed(const struct delta *delta);
bool delta_add_list(struct delta *delta, const void *bytes, size_t size);

/* With READY: the longest run at this offset, up to 'limit' bytes, which must be within the file. */
struct delta_run delta_run_at(const struct delta *delta, uint64_t offset, size_t limit);
