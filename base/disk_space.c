/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/disk_space.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/btrfs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statfs.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/times.h"

#define HEADROOM_DIVISOR   5u
#define HEADROOM_BYTES_MIN (UINT64_C(128) << 20) /* Above the reserve of every writer. */
#define HEADROOM_BYTES_MAX (UINT64_C(4) << 30)

#define CLAIM_NAME "%" PRIu64 "-%" PRIx64 "-%u" /* The disk's size and id, and the kind. */

/* The kinds of claims are those of enum disk_write. This one only says that the disk has a spare copy. */
#define KIND_OFFER 2u

struct claim {
    uint64_t bytes; /* 0: there is none. */
    uint64_t first_ms, last_ms;
};

static const char *claims_directory;

void disk_claims_use(const char *directory)
{
    claims_directory = directory;
}

static char *claim_path(const struct disk_space *disk, unsigned kind)
{
    return claims_directory != NULL
               ? xasprintf("%s/" CLAIM_NAME, claims_directory, disk->size, disk->id, kind)
               : NULL;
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

    if (path == NULL)
        return false;
    (void)mkdir(claims_directory, 0700);
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    return fd >= 0 && file_write_all(fd, claim, sizeof *claim) >= 0;
}

/* The largest claim of this kind that may be for the disk. */
static struct claim claim_find(const struct disk_space *disk, unsigned kind)
{
    _cleanup_(closedirp) DIR *dir = claims_directory != NULL ? opendir(claims_directory) : NULL;
    struct claim largest = {0};

    DIRECTORY_FOREACH (entry, dir) {
        _cleanup_(freep) char *path = NULL;
        struct disk_space other = {0};
        struct claim claim;
        unsigned its_kind;

        /* NOLINTNEXTLINE(cert-err34-c): only this module makes the names. */
        if (sscanf(entry->d_name, CLAIM_NAME, &other.size, &other.id, &its_kind) != 3 || its_kind != kind)
            continue;
        if (other.size != disk->size || (other.id != 0 && disk->id != 0 && other.id != disk->id))
            continue;
        path = claim_path(&other, kind);
        claim = claim_read(path);
        if (claim.bytes > largest.bytes)
            largest = claim;
    }
    return largest;
}

/* A spare copy that can never fit must not hide a needed write that can. */
uint64_t disk_claimed(const struct disk_space *disk)
{
    return claim_find(disk, DISK_WRITE_NEEDED).bytes ?: claim_find(disk, DISK_WRITE_SPARE).bytes;
}

/* Each subvolume of btrfs has its own device number, and an overlay hides that of its disk. */
static uint64_t id_of(int fd, const struct statfs *fs)
{
    struct btrfs_ioctl_fs_info_args info = {0};
    uint64_t id = 0;
    struct stat st;

    if ((uint32_t)fs->f_type == OVERLAYFS_SUPER_MAGIC)
        return 0;
    if ((uint32_t)fs->f_type != BTRFS_SUPER_MAGIC)
        return fstat(fd, &st) == 0 ? st.st_dev : 0;
    if (ioctl(fd, BTRFS_IOC_FS_INFO, &info) == 0)
        memcpy(&id, info.fsid, sizeof id);
    return id;
}

struct disk_space disk_space_of(int fd)
{
    struct statfs fs;

    if (fstatfs(fd, &fs) < 0)
        return (struct disk_space){0};
    return (struct disk_space){.size = (uint64_t)fs.f_blocks * (uint64_t)fs.f_frsize,
                               .free = (uint64_t)fs.f_bavail * (uint64_t)fs.f_frsize,
                               .id = id_of(fd, &fs)};
}

struct disk_space disk_space_at(const char *path)
{
    _cleanup_(closep) int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct disk_space disk;

    if (fd < 0)
        fd = open(path, O_PATH | O_CLOEXEC);
    disk = disk_space_of(fd);
    disk.claimed = disk_claimed(&disk);
    return disk;
}

uint64_t disk_headroom(const struct disk_space *disk)
{
    return disk->size == 0 ? 0
                           : MAX(MIN(disk->size / HEADROOM_DIVISOR, HEADROOM_BYTES_MAX), HEADROOM_BYTES_MIN);
}

uint64_t disk_space_wanted(const struct disk_space *disk)
{
    return disk_headroom(disk) + disk->claimed;
}

static uint64_t patience_ms(const struct disk_space *disk, enum disk_write write)
{
    const bool has_spare = write == DISK_WRITE_NEEDED && claim_find(disk, KIND_OFFER).bytes != 0;

    return has_spare ? DISK_YIELD_MS + DISK_SPARE_MS : DISK_YIELD_MS;
}

static int claim_renew(const struct disk_space *disk, uint64_t bytes, enum disk_write write)
{
    _cleanup_(freep) char *path = claim_path(disk, write);
    struct claim claim = claim_read(path);
    const uint64_t now = now_ms();

    if (bytes > claim.bytes)
        claim = (struct claim){.bytes = bytes, .first_ms = now};
    if (bytes == claim.bytes) { /* Small writes must not keep a larger claim alive. */
        claim.last_ms = now;
        if (!claim_write(path, &claim))
            return -ENOSPC;
    }
    return now - claim.first_ms < patience_ms(disk, write) ? -EAGAIN : -ENOSPC;
}

int disk_space_require(const struct disk_space *disk, uint64_t bytes, enum disk_write write)
{
    _cleanup_(freep) char *path = claim_path(disk, write);

    if (bytes > disk->free)
        return bytes < disk->size ? claim_renew(disk, bytes, write) : -ENOSPC;
    if (bytes != 0 && claim_read(path).bytes == bytes)
        (void)unlink(path);
    return 0;
}

uint64_t disk_claim_all(const struct disk_space *disk)
{
    (void)claim_renew(disk, disk->size, DISK_WRITE_NEEDED);
    return patience_ms(disk, DISK_WRITE_NEEDED);
}

uint64_t disk_offer_spare(const struct disk_space *disk)
{
    _cleanup_(freep) char *path = claim_path(disk, KIND_OFFER);
    const struct claim claim = claim_find(disk, DISK_WRITE_NEEDED);
    const uint64_t now = now_ms();

    (void)claim_write(path, &(struct claim){.bytes = 1, .last_ms = now});
    if (claim.bytes == 0 || now - claim.first_ms < DISK_YIELD_MS)
        return 0;
    if (claim.bytes == disk->size) /* Any space may help, unless history has left enough. */
        return disk->free < disk_headroom(disk) ? 1 : 0;
    return claim.bytes - MIN(disk->free, claim.bytes);
}
