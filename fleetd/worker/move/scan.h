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

#define SCAN_SALT_SIZE 37u /* A boot id, and a NUL. */
#define SCAN_NEVER     ((time_t)1)

struct stamps {
    uint64_t *items; /* Sorted. */
    size_t count, capacity;
};

/* Without a file, there are none. A failed write leaves the older ones, which are still true. */
struct stamps stamps_read(const char *path);
void stamps_write(const char *path, const struct stamps *stamps);

struct scan_entry {
    int directory; /* It has 'name'. */
    const char *name;
    const char *path; /* From the top of the tree, with "./" before it. */
    struct stat st;
};

struct scan {
    const char *salt;     /* Input: stamps with another salt match nothing. */
    struct stamps copied; /* Input: the 'stamps' of the last pass. */
    time_t synced_at;     /* Input: when scan_arm() began; 0: it follows; SCAN_NEVER: it has failed. */
    bool has_top;         /* Input: the directory itself is an entry, too, with the path ".". */
    bool is_brief;        /* Input: only 'digest' and 'disk_bytes' are needed. */
    /* Input, optional: is called for each entry, and returns whether the scan goes on. */
    bool (*on_entry)(const struct scan_entry *entry, bool is_changed, void *data);
    void *data;

    struct stamps stamps;  /* Without those of very recent changes, which may still be in progress. */
    uint64_t digest;       /* Of all entries. */
    struct strbuf changed; /* The paths that are not in 'copied', each with a NUL behind it. */
    uint64_t changed_bytes, disk_bytes;
    uint64_t changed_data_bytes; /* 'changed_bytes' without the holes. */
    bool has_holes;              /* A changed file is sparse. */
    bool has_recent;             /* Some entry is not in 'stamps'. */
    bool has_links;              /* Some file has several names. */
};

/* Returns whether the walk goes on. */
typedef bool scan_visitor(const struct scan_entry *entry, void *data);

/* Both follow no link. Entries may vanish meanwhile. */
int scan_walk(int directory, scan_visitor *visit, void *data, struct err *err);
int scan_tree(struct scan *scan, int directory, struct err *err);
void scan_done(struct scan *scan);

/* Adds a digest of the entries below the directory to *sum. It outlasts a boot, and covers their paths, sizes
 * and mtimes. 'has_attributes': also their ctimes, and so their owners, modes and labels. */
int scan_add_digest(int directory, const char *salt, bool has_attributes, uint64_t *sum, struct err *err);

/* *ret is the path of an entry that has changed after this time, or NULL. The caller owns it. A rename of the
 * directory itself is no change. */
int scan_find_change(int directory, struct timespec since, char **ret, struct err *err);

/* Syncs the file system, and returns whether each later write sets a ctime. It tries that with a temporary
 * file of this name. */
bool scan_arm(int directory, const char *name);

int scan_read_boot_id(char ret[static SCAN_SALT_SIZE], struct err *err);
uint64_t scan_hash(const char *text);
