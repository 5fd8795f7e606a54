/* SPDX-License-Identifier: Apache-2.0 */
/* The directory of this host's copies (local_store.h). All functions block, so they belong into a job. */
#pragma once

#include <time.h>

#include "base/disk_space.h"
#include "base/err.h"
#include "fleetd/filestore/catalog/file_id.h"

#define SUFFIX_UPLOAD ".upload"
#define SUFFIX_FETCH  ".fetch"

struct listed_file {
    struct file_id id;
    uint64_t disk_size;
    struct timespec modified;
};

struct listing {
    struct listed_file *files;
    size_t count, capacity;
    bool has_uploads;
    uint64_t bytes; /* Of all files, also the partial ones. */
    struct disk_space disk;
};

/* Lists the complete files, and removes abandoned uploads. 'is_first': also removes the fetches of an earlier
 * fleetd. A missing directory is an empty one. The caller frees ret->files, also after an error. */
int directory_list(const char *directory, bool is_first, struct listing *ret, struct err *err);

/* Opens or creates a partial file with space for 'size' bytes. Returns its descriptor, and in *ret_size how
 * many bytes it has. A failure removes the file. */
int directory_open_partial(const char *directory, const char *path, uint64_t size, uint64_t *ret_size,
                           struct err *err);

/* Syncs the file, renames it and syncs the directory. A failure removes the file. */
int directory_commit(const char *directory, int fd, const char *partial, const char *path,
                     struct timespec *ret_modified, struct err *err);
