/* SPDX-License-Identifier: Apache-2.0 */
/* A roster has an item for each path of a directory and of its shadow, and knows which ones differ. A look
 * at the data finds that out by stamps, as in scan.h. roster_copy.h then updates the shadow. Between two
 * rounds, the roster is a file with 16 bytes for each path. */
#pragma once

#include <limits.h>

#include "transfer/rounds/hints.h"
#include "transfer/trees/scan.h"

/* The keys divide the items into this many slices, so that several rounds can share a comparison. */
#define ROSTER_SLICES 7200u

enum {
    ITEM_PRESENT = 1 << 0, /* The data has it. */
    ITEM_COPIED = 1 << 1,  /* The shadow may have it. */
    ITEM_STALE = 1 << 2,   /* It has changed since it was copied. */
    ITEM_UNSURE = 1 << 3,  /* A change might not alter its stamp, so each pass copies it. */
    ITEM_DIRECTORY = 1 << 4,
    ITEM_LINKED = 1 << 5,  /* Its inode has several names. */
    ITEM_RENAMED = 1 << 6, /* Its path, or one above it, may lead to another inode since the walk. */
    ITEM_TOUCHED = 1 << 7, /* This process may have changed it in the shadow. */
};

struct item {
    uint64_t key, stamp, inode; /* The key is a hash of the path. */
    uint32_t name;              /* An offset in 'names'; 0: only the key and the stamp are known. */
    uint32_t parent;            /* A lower index. Item 0 is the top directory, and its own parent. */
    uint8_t flags;
};

struct roster {
    struct item *items;
    size_t count, capacity;
    uint32_t *buckets; /* By key: an index plus 1. */
    size_t bucket_count;
    struct strbuf names;
    uint64_t seed;                    /* It is secret, so that no unit can make keys collide. */
    bool knows_copy;                  /* Each entry of the shadow has an item, and 'copy_digest' is valid. */
    uint64_t copy_digest;             /* scan_add_digest() of the shadow, with attributes. */
    uint64_t disk_bytes, stale_bytes; /* At the last walk: of all entries, and of the changed ones. */
    unsigned steps;

    /* The caller sets these. */
    time_t synced_at;    /* Not later than scan_arm(); 0: no stamp is sure. */
    uint64_t until_ms;   /* All work then fails with -ETIME, without a text. */
    struct hints *hints; /* Or NULL. The roster owns them. */
};

/* Without a file, or with 'path' NULL, the shadow is unknown. The file must not outlast a boot. */
int roster_load(struct roster *roster, const char *path, struct err *err);
void roster_save(const struct roster *roster, const char *path);
void roster_done(struct roster *roster);

/* The next pass compares all contents. */
void roster_forget_copy(struct roster *roster);
/* The next pass compares the contents of these slices, without 'end'. */
void roster_doubt_slices(struct roster *roster, uint64_t first, uint64_t end);

/* Looks at all entries. */
int roster_walk(struct roster *roster, int data, struct err *err);
/* Has the same result, but looks only at what the hints name, if they are complete. They must have begun
 * before the last walk. */
int roster_look(struct roster *roster, int data, struct err *err);

/* Identifies the data at the last look. */
uint64_t roster_digest(const struct roster *roster);
/* The number of items with any of these flags. */
size_t roster_count(const struct roster *roster, unsigned flags);

/* Adds an item if the path has none. Its directory must have one. That may move all items. */
struct item *roster_ensure(struct roster *roster, const char *path);
/* Returns 'path'. The item must have a name. */
char *roster_path(const struct roster *roster, size_t index, char path[static PATH_MAX]);
uint64_t roster_stamp(const struct item *item, const struct stat *st);
/* Call it for each entry of a long loop. It reads the hints, and returns -ETIME or 0. */
int roster_step(struct roster *roster);
