/* SPDX-License-Identifier: Apache-2.0 */
/* How fleet's programs share a disk (docs/design/disks.md). History keeps a part of the disk free. A needed
 * write that is still refused leaves a claim, and the keepers of history then free that much more. A claim is
 * a file in /run, so it reaches fleetd from any process. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define DISK_CLAIMS_DIRECTORY "/run/fleet/claims"

#define DISK_YIELD_MS 10000u /* History has this long to make way for a claim. */
#define DISK_CLAIM_MS 30000u /* A claim ends this long after the last refusal. */

/* In bytes. */
struct disk_space {
    uint64_t size; /* 0: the file system has none, or cannot be examined. */
    uint64_t free;
    uint64_t claimed;
};

/* Call it once, before any thread. Without it, the process neither makes nor sees claims. Not copied. */
void disk_claims_use(const char *directory);

struct disk_space disk_space_at(const char *path);
uint64_t disk_claimed(uint64_t disk_size); /* Reads only /run. */

/* How much must be free before the disk keeps any history. Pure. */
uint64_t disk_space_wanted(const struct disk_space *disk);

/* Whether 'bytes' are free on the disk. If not, it claims them, and fails with -EAGAIN while history may
 * still make way, and afterwards with -ENOSPC. */
int disk_space_require(const struct disk_space *disk, uint64_t bytes);
