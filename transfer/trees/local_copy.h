/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a directory equal to another one on the same host. It is much quicker than rsync, so units can pause
 * for it: it clones files where the file system has reflinks, and otherwise writes only the pages that
 * differ. It follows no link in the source, which may change meanwhile. Only root may reach the copy. */
#pragma once

#include "transfer/trees/scan.h"

struct copier;

/* What yields to the copies of this process, and whether they wait for that (docs/design/disks.md). */
enum copy_purpose {
    COPY_FOR_UNITS, /* The default. */
    COPY_FOR_LAST_ROUND,
    COPY_SPARE, /* An ordinary round, or the copy that a backup reads. */
};

void local_copy_set_purpose(enum copy_purpose purpose);

/* The entries have 'size' bytes, and replace 'replaced' bytes of the copy. */
struct copier *local_copy_begin(int copy, uint64_t until_ms, uint64_t size, uint64_t replaced,
                                struct err *err);
/* Give it a directory before its entries, and all names of a file. Returns -ETIME without a text at
 * 'until_ms'. After any error, the copy is in no defined state. */
int local_copy_entry(struct copier *copier, const struct scan_entry *entry);
/* Frees the copier. Returns 'result' if that is an error, and otherwise sets the times of the directories. */
int local_copy_end(struct copier *copier, int result);

/* Deletes an entry below the top with all that it contains, if it exists. */
int local_copy_delete(int copy, const char *path, struct err *err);

/* Copies only the entries whose mode, size or mtime differs, and may fail silently. So the result is only a
 * base for a transfer that compares all changed files. With a list as in scan_list(), it deletes nothing. */
void local_copy_catch_up(int source, int copy, const struct strlist *only);

/* Fails with -ENOSPC unless the copy can grow to 'size' bytes, and leave a reserve. Fills 'scan' with what
 * the copy has. */
int local_copy_check_space(int copy, uint64_t size, struct scan *scan, struct err *err);

/* The same for new data on the disk of 'fd'. */
int local_copy_await_space(int fd, uint64_t size, struct err *err);

/* For a program that this process is about to execute, and that writes an unknown amount into these
 * directories. It returns in a child. The parent claims the reserve whenever that is not free, pauses the
 * child's process group while fleet makes space, and exits with the child's status. */
void local_copy_pace_program(const int *directories, size_t count);

/* Whether less than half of that reserve is left on the disk of 'fd'. The data may grow after the check
 * above, and other copies may share the disk. So a copy must watch this while it writes. */
bool local_copy_is_disk_low(int fd);
