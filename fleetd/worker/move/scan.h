/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the files that may have changed since the last pass of a move. Size and mtime do not show that: a
 * program can set them, rename a directory, or write through mmap. So a pass records a stamp of each file's
 * path, inode and ctime, then syncs the file system, and only then copies. After a sync, a write through mmap
 * sets the ctime. */
#pragma once

#include <stdint.h>
#include <sys/stat.h>

#include "base/err.h"
#include "base/str.h"

struct stamps {
    uint64_t *items; /* Sorted. */
    size_t count, capacity;
};

struct scan {
    const char *salt;     /* Input: stamps with another salt match nothing. */
    struct stamps copied; /* Input: the 'stamps' of the last pass. */

    struct stamps stamps;  /* Without those of very recent changes, which may still be in progress. */
    uint64_t digest;       /* Of all entries. */
    struct strbuf changed; /* The paths that are not in 'copied', each with a NUL behind it. */
    uint64_t changed_bytes, disk_bytes;
    uint64_t changed_data_bytes; /* 'changed_bytes' without the holes. */
    bool has_holes;              /* A changed file is sparse. */
    bool has_links;              /* Some file has several names. */
};

struct scan_entry {
    int directory; /* It has 'name'. */
    const char *name;
    const char *path; /* From the top of the tree, with "./" before it. */
    struct stat st;
};

/* Returns whether the walk goes on. */
typedef bool scan_visitor(const struct scan_entry *entry, void *data);

/* Both follow no link. Entries may vanish meanwhile. */
int scan_walk(int directory, scan_visitor *visit, void *data, struct err *err);
int scan_tree(struct scan *scan, int directory, struct err *err);
void scan_done(struct scan *scan);

/* *ret is the path of an entry that has changed after this time, or NULL. The caller owns it. A rename of the
 * directory itself is no change. */
int scan_find_change(int directory, struct timespec since, char **ret, struct err *err);

/* Syncs the file system, and returns whether each later write sets a ctime. It tries that with a temporary
 * file of this name. */
bool scan_arm(int directory, const char *name);
