/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/disk_space.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/times.h"

#define HEADROOM_DIVISOR   5u
#define HEADROOM_BYTES_MIN (UINT64_C(128) << 20) /* Above the reserve of every writer. */
#define HEADROOM_BYTES_MAX (UINT64_C(4) << 30)

struct claim {
    uint64_t bytes; /* 0: there is none. */
    uint64_t first_ms, last_ms;
};

static const char *claims_directory;

void disk_claims_use(const char *directory)
{
    claims_directory = directory;
}

/* A disk is known by its size, because subvolumes and overlays of one disk differ in all its ids. */
static char *claim_path(uint64_t disk_size)
{
    return claims_directory != NULL ? xasprintf("%s/%" PRIu64, claims_directory, disk_size) : NULL;
}

static struct claim claim_read(const char *path)
{
    _cleanup_(closep) int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    struct claim claim;

    if (fd < 0 || file_read_all(fd, &claim, sizeof claim) != sizeof claim ||
        now_ms() - claim.last_ms >= DISK_CLAIM_MS)
        return (struct claim){0};
    return claim;
}

/* Of two writers at once, one loses its claim, and repeats it at its next attempt. */
static bool claim_write(const char *path, const struct claim *claim)
{
    _cleanup_(closep) int fd = -1;

    (void)mkdir(claims_directory, 0700);
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    return fd >= 0 && file_write_all(fd, claim, sizeof *claim) >= 0;
}

uint64_t disk_claimed(uint64_t disk_size)
{
    _cleanup_(freep) char *path = claim_path(disk_size);

    return claim_read(path).bytes;
}

struct disk_space disk_space_at(const char *path)
{
    struct statvfs fs;
    uint64_t size;

    if (statvfs(path, &fs) < 0)
        return (struct disk_space){0};
    size = (uint64_t)fs.f_blocks * fs.f_frsize;
    return (struct disk_space){size, (uint64_t)fs.f_bavail * fs.f_frsize, disk_claimed(size)};
}

uint64_t disk_space_wanted(const struct disk_space *disk)
{
    if (disk->size == 0)
        return 0;
    return MAX(MIN(disk->size / HEADROOM_DIVISOR, HEADROOM_BYTES_MAX), HEADROOM_BYTES_MIN) + disk->claimed;
}

int disk_space_require(const struct disk_space *disk, uint64_t bytes)
{
    _cleanup_(freep) char *path = claim_path(disk->size);
    struct claim claim = claim_read(path);
    const uint64_t now = now_ms();

    if (bytes <= disk->free) {
        if (claim.bytes != 0 && claim.bytes == bytes)
            (void)unlink(path);
        return 0;
    }
    if (path == NULL || bytes > disk->size) /* Then history would be lost in vain. */
        return -ENOSPC;
    if (bytes > claim.bytes)
        claim = (struct claim){.bytes = bytes, .first_ms = now};
    if (bytes == claim.bytes) { /* Small writes must not keep a larger claim alive. */
        claim.last_ms = now;
        if (!claim_write(path, &claim))
            return -ENOSPC;
    }
    return now - claim.first_ms < DISK_YIELD_MS ? -EAGAIN : -ENOSPC;
}
