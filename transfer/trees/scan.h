/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the files that may have changed since the last pass of a move. Size and mtime do not show that: a
 * program can set them, rename a directory, or write through mmap. So a pass records a stamp of each file's
 * path, inode and ctime, then syncs the file system, and only then copies. After a sync, a write through mmap
 * sets the ctime. */
#pragma once

#include <limits.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

#include "base/err.h"
#include "base/str.h"

#define SCAN_SALT_SIZE 37u /* A boot id, and a NUL. */

struct stamps {
    uint64_t *items;
    size_t count, capacity;
};

void stamps_add(struct stamps *stamps, uint64_t stamp);
void stamps_sort(struct stamps *stamps);
bool stamps_have(const struct stamps *stamps, uint64_t stamp); /* After stamps_sort(). */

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
    const char *salt;           /* Input: stamps with another salt match nothing; NULL: it only counts. */
    struct stamps copied;       /* Input: the 'stamps' of the last pass. */
    const struct strlist *only; /* Input: as in scan_list(). */
    bool is_last;               /* Input: fill 'inodes' and 'changed_directories', and not 'stamps'. */
    bool sums_metadata;         /* Input. */

    struct stamps stamps;  /* Without those of very recent changes, which may still be in progress. */
    uint64_t digest;       /* Of all entries. */
    struct strbuf changed; /* The paths that are not in 'copied', each with a NUL behind it. */
    size_t count, changed_count;
    uint64_t changed_bytes, disk_bytes;
    uint64_t changed_data_bytes; /* 'changed_bytes' without the holes. */
    bool has_holes;              /* A changed file is sparse. */
    bool has_links;              /* Some file has several names. */

    /* These include the top directory. */
    uint64_t metadata;                 /* A digest of all that a copy keeps, except for the contents. */
    struct stamps inodes;              /* By scan_inode_key(). */
    struct strbuf changed_directories; /* Like 'changed', with a slash behind each path. */
};

/* Returns whether the walk goes on. */
typedef bool scan_visitor(const struct scan_entry *entry, void *data);

/* These follow no link. Entries may vanish meanwhile. */
int scan_walk(int directory, scan_visitor *visit, void *data, struct err *err);
int scan_walk_below(const struct scan_entry *top, scan_visitor *visit, void *data, struct err *err);
/* Visits one entry, if it exists. The path may be ".". */
int scan_path(int directory, const char *path, scan_visitor *visit, void *data, struct err *err);
/* Visits the entries below the directory that are in 'only' (path_list.h), or all if that is NULL. With a
 * list, the visitor cannot end the walk. */
int scan_list(int directory, const struct strlist *only, scan_visitor *visit, void *data, struct err *err);
int scan_tree(struct scan *scan, int directory, struct err *err);
void scan_done(struct scan *scan);

/* Whether a change of the entry may have been in progress at that time, or may get the same ctime. */
bool scan_is_recent(const struct stat *st, time_t synced_at);
/* Like llistxattr(2). */
ssize_t scan_list_attributes(const char *path, char names[static XATTR_LIST_MAX]);
uint64_t scan_inode_key(uint64_t device, uint64_t inode);
/* The names of a file share its bytes. */
uint64_t scan_disk_bytes(const struct stat *st);

/* Adds a digest of the entries below the directory to *sum. It outlasts a boot, and covers their paths, sizes
 * and mtimes. 'has_attributes': also their ctimes, and so their owners, modes and labels; that digest is
 * even. */
int scan_add_digest(int directory, const struct strlist *only, const char *salt, bool has_attributes,
                    uint64_t *sum, struct err *err);
uint64_t scan_entry_digest(const char *salt, const struct scan_entry *entry, bool has_attributes);

/* *ret is the path of an entry that has changed after this time, or NULL. The caller owns it. A rename of the
 * directory itself is no change. */
int scan_find_change(int directory, struct timespec since, char **ret, struct err *err);

/* Syncs the file system, and returns whether each later write sets a ctime. It tries that with a temporary
 * file of this name. */
bool scan_arm(int directory, const char *name);

int scan_read_boot_id(char ret[static SCAN_SALT_SIZE], struct err *err);
uint64_t scan_hash(const char *text);
