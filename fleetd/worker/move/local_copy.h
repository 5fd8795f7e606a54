/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a directory equal to another one on the same host. It is much quicker than rsync, so units can pause
 * for it: it clones files where the file system has reflinks, and otherwise writes only the pages that
 * differ. It follows no link in the source, which may change meanwhile. Only root may reach the copy. */
#pragma once

#include "fleetd/worker/move/scan.h"

/* Copies the entries that 'scan' finds changed (scan_tree()), and deletes those that the source lacks.
 * Returns -ETIME without a text at 'until_ms'. After any error, the copy is in no defined state. */
int local_copy_update(int source, int copy, struct scan *scan, uint64_t until_ms, struct err *err);

/* Copies only the entries whose mode, size or mtime differs, and may fail silently. So the result is only a
 * base for a transfer that compares all changed files. */
void local_copy_catch_up(int source, int copy);

/* Fails with -ENOSPC unless the copy can grow to 'size' bytes, and leave a reserve. Fills 'scan' with what
 * the copy has. */
int local_copy_check_space(int copy, uint64_t size, struct scan *scan, struct err *err);

/* Whether less than half of that reserve is left on the disk of 'fd'. The data may grow after the check
 * above, and other copies may share the disk. So a copy must watch this while it writes. */
bool local_copy_is_disk_low(int fd);
