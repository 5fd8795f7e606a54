/* SPDX-License-Identifier: Apache-2.0 */
/* How fleet's programs share a disk (docs/design/disks.md). History keeps a part of the disk free. A write
 * that is still refused leaves a claim, and the keepers of history then free that much more. After them, the
 * mirrors give up their spare copies. A claim is a file in /run, so it reaches every process. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define DISK_CLAIMS_DIRECTORY "/run/fleet/claims"

#define DISK_YIELD_MS 10000u /* History has this long to make way for a claim. */
#define DISK_SPARE_MS 15000u /* Spare copies then have this long, if the disk has any. */
#define DISK_CLAIM_MS 30000u /* A claim ends this long after the last refusal. */

/* In bytes. */
struct disk_space {
    uint64_t size; /* 0: the file system has none, or cannot be examined. */
    uint64_t free;
    uint64_t claimed; /* 'size': by a write whose size is unknown. */
    uint64_t id;      /* 0: unknown, as for an overlay. Then it may be any disk of this size. */
};

enum disk_write {
    DISK_WRITE_NEEDED,
    DISK_WRITE_SPARE, /* Of a mirror's round or a backup's copy. Only history yields to it. */
};

/* Call it once, before any thread. Without it, the process neither makes nor sees claims. Not copied. */
void disk_claims_use(const char *directory);

struct disk_space disk_space_of(int fd); /* Without 'claimed'. */
struct disk_space disk_space_at(const char *path);
uint64_t disk_claimed(const struct disk_space *disk); /* Reads only /run. */

/* How much must be free before the disk keeps any history: without a claim, and with it. Pure. */
uint64_t disk_headroom(const struct disk_space *disk);
uint64_t disk_space_wanted(const struct disk_space *disk);

/* Whether 'bytes' are free on the disk. If not, it claims them, and fails with -EAGAIN while something may
 * still make way, and afterwards with -ENOSPC. */
int disk_space_require(const struct disk_space *disk, uint64_t bytes, enum disk_write write);
/* For a write whose size is unknown: claims all history, and for a needed write all spare copies, too.
 * Returns how long it should wait. */
uint64_t disk_claim_all(const struct disk_space *disk, enum disk_write write);

/* For the keeper of a spare copy, which calls it in each round: what a needed write still lacks after history
 * has had its time. 0: nothing. Writers on this disk wait longer from now on, until the next boot. */
uint64_t disk_offer_spare(const struct disk_space *disk);
/* Whether a needed write on any disk still has a claim after history has had its time. Reads only /run. */
bool disk_spares_are_claimed(void);
