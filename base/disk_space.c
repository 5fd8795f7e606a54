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

/* The disk's size and id, the kind, and the bytes. So no claim replaces one of another size. */
#define CLAIM_NAME "%" PRIu64 "-%" PRIx64 "-%u-%" PRIu64

/* The kinds of claims are those of enum disk_write. This one only says that a mirror uses the disk. It
 * does not end, because the next round may be hours away. */
#define KIND_OFFER 2u

struct claim {
    uint64_t first_ms, last_ms;
};

/* What the claims on a disk ask for, in bytes; 0: nothing. A keeper follows the smallest claim that does not
 * fit yet: if it cannot satisfy that one, it can satisfy none, and otherwise the next one follows. */
struct demand {
    uint64_t of_history;
    uint64_t of_spares; /* By a needed write, after history has had its time. */
    uint64_t largest;   /* Even if it fits: the keeper may have measured the disk a while ago. */
    bool has_offer;
};

static const char *claims_directory;

void disk_claims_use(const char *directory)
{
    claims_directory = directory;
}

static char *claim_path(const struct disk_space *disk, unsigned kind, uint64_t bytes)
{
    return claims_directory != NULL
               ? xasprintf("%s/" CLAIM_NAME, claims_directory, disk->size, disk->id, kind, bytes)
               : NULL;
}

/* Returns whether the claim holds. It removes one that has ended. */
static bool claim_read(const char *path, struct claim *ret)
{
    _cleanup_(closep) int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;

    if (fd < 0 || file_read_all(fd, ret, sizeof *ret) != sizeof *ret)
        return false;
    if (now_ms() - ret->last_ms < DISK_CLAIM_MS)
        return true;
    (void)unlink(path);
    return false;
}

/* A reader may remove an ended claim at this moment. Then the writer repeats it at its next attempt. */
static bool claim_write(const char *path, const struct claim *claim)
{
    _cleanup_(closep) int fd = -1;

    if (path == NULL)
        return false;
    (void)mkdir(claims_directory, 0700);
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    return fd >= 0 && file_write_all(fd, claim, sizeof *claim) >= 0;
}

/* Any spare copy may be enough for a write whose size is unknown. */
static void demand_add(struct demand *demand, const struct disk_space *disk, unsigned kind, uint64_t bytes,
                       const struct claim *claim)
{
    const uint64_t least = bytes == disk->size ? disk->free + 1 : bytes;

    demand->of_history = MIN(demand->of_history ?: bytes, bytes);
    if (kind == DISK_WRITE_NEEDED && now_ms() - claim->first_ms >= DISK_YIELD_MS)
        demand->of_spares = MIN(demand->of_spares ?: least, least);
}

static bool may_be_same(const struct disk_space *a, const struct disk_space *b)
{
    return a->size == b->size && (a->id == 0 || b->id == 0 || a->id == b->id);
}

/* 'disk' NULL: on all disks, whatever they have free. */
static struct demand demand_on(const struct disk_space *disk)
{
    _cleanup_(closedirp) DIR *dir = claims_directory != NULL ? opendir(claims_directory) : NULL;
    struct demand demand = {0};

    DIRECTORY_FOREACH (entry, dir) {
        _cleanup_(freep) char *path = NULL;
        struct disk_space other = {0};
        struct claim claim = {0};
        uint64_t bytes;
        unsigned kind;

        /* NOLINTNEXTLINE(cert-err34-c): only this module makes the names. */
        if (sscanf(entry->d_name, CLAIM_NAME, &other.size, &other.id, &kind, &bytes) != 4)
            continue;
        path = claim_path(&other, kind, bytes);
        if (kind != KIND_OFFER && !claim_read(path, &claim))
            continue;
        if (disk != NULL && !may_be_same(disk, &other))
            continue;
        demand.has_offer = demand.has_offer || kind == KIND_OFFER;
        demand.largest = MAX(demand.largest, bytes);
        other.free = disk != NULL ? disk->free : 0;
        if (bytes > other.free)
            demand_add(&demand, &other, kind, bytes, &claim);
    }
    return demand;
}

uint64_t disk_claimed(const struct disk_space *disk)
{
    const struct demand demand = demand_on(disk);

    return demand.largest == disk->size || demand.of_history == 0 ? demand.largest : demand.of_history;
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
    const bool has_spare = write == DISK_WRITE_NEEDED && demand_on(disk).has_offer;

    return has_spare ? DISK_YIELD_MS + DISK_SPARE_MS : DISK_YIELD_MS;
}

static int claim_renew(const struct disk_space *disk, uint64_t bytes, enum disk_write write)
{
    _cleanup_(freep) char *path = claim_path(disk, write, bytes);
    struct claim claim;
    const bool is_new = !claim_read(path, &claim);

    claim.last_ms = now_ms();
    if (is_new)
        claim.first_ms = claim.last_ms;
    if (!claim_write(path, &claim))
        return -ENOSPC;
    return claim.last_ms - claim.first_ms < patience_ms(disk, write) ? -EAGAIN : -ENOSPC;
}

int disk_space_require(const struct disk_space *disk, uint64_t bytes, enum disk_write write)
{
    _cleanup_(freep) char *path = claim_path(disk, write, bytes);

    if (bytes > disk->free)
        return bytes < disk->size ? claim_renew(disk, bytes, write) : -ENOSPC;
    if (path != NULL)
        (void)unlink(path);
    return 0;
}

uint64_t disk_claim_all(const struct disk_space *disk, enum disk_write write)
{
    (void)claim_renew(disk, disk->size, write);
    return patience_ms(disk, write);
}

uint64_t disk_offer_spare(const struct disk_space *disk)
{
    _cleanup_(freep) char *path = claim_path(disk, KIND_OFFER, 0);
    const uint64_t bytes = demand_on(disk).of_spares;

    (void)claim_write(path, &(struct claim){0});
    return bytes != 0 ? bytes - disk->free : 0;
}

bool disk_spares_are_claimed(void)
{
    return demand_on(NULL).of_spares != 0;
}
