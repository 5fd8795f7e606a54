/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a file from the disk in steps, and compares it with its hash. */
#pragma once

#include "fleetd/filestore/catalog/file_id.h"
#include "fleetd/filestore/disk_queue.h"

struct verification;

/* 'r' is 0, -EBADMSG for wrong bytes, or the error of the disk. The verification has ended. */
typedef void verify_done(int r, const struct err *err, void *data);

/* A 'paced' verification pauses after some MiB, until verify_continue() is called. */
struct verification *verify_begin(struct disk_queue *queue, const char *path, const struct file_id *id,
                                  bool paced, verify_done *done, void *data);
void verify_continue(struct verification *verification);
void verify_cancel(struct verification *verification); /* NULL-safe. 'done' is not called. */
