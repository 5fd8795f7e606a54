/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the processes of this host that use a directory tree: by an open file, a shared mapping, their
 * working or root directory, or a mount. It compares inodes, so it also sees into containers and through
 * renames. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/str.h"
#include "transfer/trees/scan.h"

struct users_search {
    bool only_writers; /* A file that is open for reading does not count, nor does a read-only mount. */
    /* The directory is, or may be, a mount of the host. Every sandbox has those, so its mounts do not count.
     */
    bool is_mounted;
    /* These units still run, so their processes do not count. Nor do those that may work for them: all
     * containers, and fleet's helpers. NULL: every process counts. */
    const struct strlist *running;
    uint64_t until_ms;           /* The rest of the tree passes at this time; 0: there is no limit. */
    const struct stamps *inodes; /* Of the tree, from a scan, or NULL. They spare the walk if none is held. */
};

/* Fails with -EBUSY, and names a process and its unit, if the tree stays in use for a moment. */
int users_check(int directory, const struct users_search *search, struct err *err);

/* Reports the inodes that the processes in these control groups have open, or in a shared mapping. NULL
 * stands for all other processes. Returns false if it may have missed a process of the groups, or after about
 * 'lookups_max' of their files. */
bool users_list_held(const struct strlist *groups, size_t lookups_max,
                     void (*on_inode)(uint64_t inode, void *data), void *data);
