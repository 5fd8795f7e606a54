/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes pieces of large files. All functions block, so they belong into a job (disk_queue.h). */
#pragma once

#include <nettle/sha2.h>

#include "base/err.h"
#include "fleetd/filestore/catalog/file_id.h"
#include "protocol/chunks.h"
#include "raftstore/disk_watch.h"

#define FILE_PIECE_SIZE ((size_t)256 * 1024) /* Of a Piece in fleet.proto. All versions use this size. */

/* No file is begun that would leave less free space. Raft stops accepting changes well below it. */
#define DISK_RESERVE_BYTES (DISK_WATCH_LOW_BYTES + 2 * DISK_WATCH_SLACK_BYTES)

/* The size of the piece that begins at 'offset'. */
size_t file_piece_size(const struct file_id *id, uint64_t offset);

/* Allocates the blocks for 'size' bytes, without changing the file's size. -ENOSPC: they do not fit. -EAGAIN:
 * they do not fit yet, but history may still make way (base/disk_space.h). */
int disk_allocate(int fd, uint64_t size, struct err *err);

/* Also fails with -ENOSPC if others have filled the disk meanwhile. The caller then removes the file, which
 * gives the space back. */
int disk_write(int fd, uint64_t offset, const void *bytes, size_t size, struct err *err);

int disk_sync(int fd, struct err *err);

/* -EBADMSG: the file ends early. */
int disk_read(int fd, uint64_t offset, void *to, size_t size, struct err *err);
int disk_read_path(const char *path, uint64_t offset, void *to, size_t size, struct err *err);
int disk_read_chunks(int fd, uint64_t offset, uint64_t file_size, struct chunk_list *ret, struct err *err);

/* Ends the hash. -EBADMSG: it is not the file's. */
int file_check_hash(struct sha256_ctx *hash, const struct file_id *id, struct err *err);
