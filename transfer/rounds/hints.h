/* SPDX-License-Identifier: Apache-2.0 */
/* Hints name the inodes that other processes may have changed since hints_begin(). They come from fanotify,
 * for a whole file system, so the path that a writer has used does not matter. A write through mmap has no
 * event: add the inodes that processes hold (users.h). docs/design/mirrors.md says why that is enough.
 * Hints may name too much, also inodes of other file systems. */
#pragma once

#include <stdint.h>

#include "base/name_set.h"

struct hint {
    bool is_written;       /* The content has changed, whatever the times say. */
    struct name_set names; /* Of a directory: the entries that were created, removed or renamed. */
};

struct hints;

/* Borrows 'directory'. NULL: the kernel cannot report all changes there. The functions below accept NULL. */
struct hints *hints_begin(int directory);
void hints_free(struct hints *hints);
/* For a person: what helps if the hints of this directory are not complete. Static. */
const char *hints_remedy(int directory);

/* From now on, each file that is opened gets a hint, too. So does each one that this process closes: a reader
 * of /proc may drop the last mapping of a process that has just ended. */
void hints_include_opens(struct hints *hints);
void hints_add(struct hints *hints, uint64_t inode);

/* Takes all events until now. Call it often, because the kernel's queue is short. Returns whether the hints
 * are complete. They are not before this process has written a file there, which tests the events. */
bool hints_read(struct hints *hints);

/* NULL: the inode has no hint. 'hints' must not be NULL. */
const struct hint *hints_find(const struct hints *hints, uint64_t inode);
