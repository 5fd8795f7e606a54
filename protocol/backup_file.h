/* SPDX-License-Identifier: Apache-2.0 */
/* The format of a backup file (docs/guide/recovery.md): a header for people, an empty line, the cluster's
 * data, and a line with the SHA-256 of everything before it. fleetctl can write and check the file without
 * understanding the data.
 *
 *      fleet-backup 1
 *      cluster: 0123456789abcdef0123456789abcdef
 *      made: 2026-07-29T12:00:03Z
 *      version: 0.1
 *      host: web1
 *      changes: 1200
 *      units: 100
 *      contents: 12
 *      machines: 3
 *      size: 34567
 *
 *      ...
 *      sha256: 6b86b273... */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <nettle/sha2.h>

#include "base/err.h"

#define BACKUP_FORMAT   1u
#define BACKUP_SIZE_MAX (UINT64_C(1024) * 1024 * 1024) /* Bytes of data; the same as for a snapshot. */
#define BACKUP_TEXT_MAX 256u                           /* The size of a text in the header, with its NUL. */

struct backup_header {
    char cluster[BACKUP_TEXT_MAX], made[BACKUP_TEXT_MAX], version[BACKUP_TEXT_MAX], host[BACKUP_TEXT_MAX];
    uint64_t changes, units, contents, machines;
    uint64_t size; /* Bytes of data. */
};

/* A file that is being written. The descriptor is borrowed. */
struct backup_writer {
    int fd;
    struct sha256_ctx sum;
    uint64_t left; /* Bytes of data that are still missing. */
};

/* Each function returns 0 or a negative errno. -EINVAL: a text has a newline in it. */
int backup_begin(struct backup_writer *writer, int fd, const struct backup_header *header);
/* -EFBIG: there are more data than announced. */
int backup_add(struct backup_writer *writer, const void *bytes, uint64_t size);
int backup_end(struct backup_writer *writer); /* -ENODATA: there are fewer data than announced. */

/* Reads the whole file and compares its checksum. The caller frees '*ret_data'; NULL: only check the file.
 * -EBADMSG: the file is damaged, incomplete or no backup; -EPROTONOSUPPORT: a later version wrote it. The
 * text names the file. */
int backup_read(const char *path, struct backup_header *ret, uint8_t **ret_data, struct err *err);
