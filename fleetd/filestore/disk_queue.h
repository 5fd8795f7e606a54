/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the file store's disk work in libuv's thread pool, one job at a time and in order. So jobs need no
 * locks, and they leave the pool's other threads to Raft. A job handles a few MiB at most, so that one large
 * file does not hold up the others. */
#pragma once

#include <uv.h>

#include "base/err.h"

/* The first member of a larger struct, which has the job's input and output. */
struct disk_job {
    int (*work)(struct disk_job *job);  /* In another thread. Returns 'r', and may set 'err'. */
    void (*done)(struct disk_job *job); /* On the loop, never inside disk_queue_add(). May be NULL. */
    int r;
    struct err err;
    struct disk_job *prev, *next;
};

struct disk_queue;

struct disk_queue *disk_queue_new(uv_loop_t *loop);
void disk_queue_free(struct disk_queue *queue); /* When the loop has ended. */

/* Takes over the job, and frees it after its done(). */
void disk_queue_add(struct disk_queue *queue, struct disk_job *job);

/* Closes 'fd' (-1: none) and removes 'path' (NULL: none) behind all earlier jobs. Both can block. */
void disk_queue_discard(struct disk_queue *queue, int fd, const char *path);
