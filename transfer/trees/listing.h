/* SPDX-License-Identifier: Apache-2.0 */
/* A list of a tree's entries with their sizes and times, and the rule that tells the units' own changes from
 * a loss (docs/design/mirrors.md). All times are file times, in nanoseconds. */
#pragma once

#include "transfer/trees/scan.h"

/* Inventories store this. */
struct listed {
    uint64_t path, parent; /* By scan_hash(). */
    int64_t mtime_ns, ctime_ns;
    int64_t size; /* -1: it is a directory. */
};

struct listing {
    struct listed *items; /* Sorted. The top directory is one of them. */
    size_t count, capacity;
    uint64_t until_ms; /* Input: the walk ends at this time; 0: never. */
    bool is_partial;
};

/* When units have run since a listing was made. */
struct uptime {
    int64_t from_ns, surely_until_ns, at_most_until_ns;
    uint64_t is_continuous; /* There was no time before its end in which an old tree could be put in place. */
};

static inline int64_t listing_ns(struct timespec time)
{
    return (int64_t)((uint64_t)time.tv_sec * 1000000000u + (uint64_t)time.tv_nsec);
}

int listing_make(struct listing *listing, int directory, struct err *err);
/* Renews only the entries with these paths (path_list.h). */
int listing_update(struct listing *listing, int directory, const struct strlist *paths, struct err *err);
void listing_done(struct listing *listing);

/* Whether less than a quarter of the files of 'before' remain with at least half of their size. A clean stop
 * removes less: two of the three files of SQLite. */
bool listing_is_wiped(const struct listing *before, const struct listing *now);

/* Whether an entry of 'before' was changed or removed outside of 'uptime', which is NULL if no unit has run.
 * A removal has only the time of its directory. With 'allows_additions', a new entry explains that time. */
bool listing_shows_loss(const struct listing *before, const struct listing *now, const struct uptime *uptime,
                        bool allows_additions);
