/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/disk_space.h"
#include "base/hex.h"
#include "base/size.h"

/* A file has at most this many unwritten bytes in the page cache. A sync of Raft's log may have to wait for
 * them. */
#define DIRTY_MAX ((uint64_t)16 * 1024 * 1024)

size_t file_piece_size(const struct file_id *id, uint64_t offset)
{
    return MIN(id->size - offset, FILE_PIECE_SIZE);
}

/* A write that is under way makes no claim: if it fails, the disk is so low that all history has to go. */
static int check_free(int fd, uint64_t size, uint64_t reserve, bool claims, struct err *err)
{
    _cleanup_(freep) char *size_text = NULL, *free_text = NULL, *reserve_text = NULL;
    const struct disk_space disk = disk_space_of(fd);
    int r;

    if (disk.size == 0 || (!claims && disk.free >= size + reserve)) /* Some file systems have no size. */
        return 0;
    r = claims ? disk_space_require(&disk, size + reserve, DISK_WRITE_NEEDED) : -ENOSPC;
    if (r == 0)
        return 0;
    size_text = size_format(size);
    free_text = size_format(disk.free);
    reserve_text = size_format(reserve);
    return err_set(
        err, r, "not enough disk space: %s is needed, %s is free, and %s must stay free%s", size_text,
        free_text, reserve_text,
        r == -ENOSPC ? "; old revisions yield by themselves, so free other space, or enlarge the disk" : "");
}

int disk_allocate(int fd, uint64_t size, struct err *err)
{
    struct stat st;
    int r;

    if (fstat(fd, &st) < 0)
        return err_set(err, -errno, "cannot examine the file: %m");
    r = check_free(fd, size - MIN(size, (uint64_t)st.st_blocks * 512), DISK_RESERVE_BYTES, true, err);
    if (r < 0 || size == 0)
        return r;
    if (fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, (off_t)size) < 0 && errno != EOPNOTSUPP)
        return err_set(err, -errno, "cannot allocate disk space: %m");
    return 0;
}

/* Starts writing these bytes to the disk, and waits for those that are DIRTY_MAX behind. The kernel reports
 * a failed write only once, so an error here must count. */
static int write_behind(int fd, uint64_t offset, size_t size)
{
    const unsigned wait = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    int r = sync_file_range(fd, (off_t)offset, (off_t)size, SYNC_FILE_RANGE_WRITE);

    if (r >= 0 && offset >= DIRTY_MAX)
        r = sync_file_range(fd, (off_t)(offset - DIRTY_MAX), (off_t)size, wait);
    return r < 0 && (errno == EIO || errno == ENOSPC) ? -errno : 0;
}

int disk_write(int fd, uint64_t offset, const void *bytes, size_t size, struct err *err)
{
    int r = check_free(fd, size, DISK_RESERVE_BYTES - DISK_WATCH_SLACK_BYTES, false, err);

    for (size_t done = 0; r >= 0 && done < size;) {
        const ssize_t n = pwrite(fd, (const char *)bytes + done, size - done, (off_t)(offset + done));

        if (n < 0 && errno != EINTR)
            return err_set(err, -errno, "cannot write to the disk: %m");
        done += n > 0 ? (size_t)n : 0;
    }
    if (r >= 0 && write_behind(fd, offset, size) < 0)
        return err_set(err, -errno, "cannot write to the disk: %m");
    return r;
}

int disk_sync(int fd, struct err *err)
{
    return fsync(fd) < 0 ? err_set(err, -errno, "cannot write to the disk: %m") : 0;
}

int disk_read(int fd, uint64_t offset, void *to, size_t size, struct err *err)
{
    for (size_t done = 0; done < size;) {
        const ssize_t n = pread(fd, (char *)to + done, size - done, (off_t)(offset + done));

        if (n < 0 && errno != EINTR)
            return err_set(err, -errno, "cannot read from the disk: %m");
        if (n == 0)
            return err_set(err, -EBADMSG, "the file is too short");
        done += n > 0 ? (size_t)n : 0;
    }
    return 0;
}

int disk_read_path(const char *path, uint64_t offset, void *to, size_t size, struct err *err)
{
    _cleanup_(closep) int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);

    return fd < 0 ? err_set(err, -errno, "cannot open the file: %m") : disk_read(fd, offset, to, size, err);
}

int disk_read_chunks(int fd, uint64_t offset, uint64_t file_size, struct chunk_list *ret, struct err *err)
{
    const size_t size = MIN(file_size - offset, CHUNK_SPAN);
    _cleanup_(freep) void *bytes = xmalloc(CHUNK_SPAN);
    const int r = disk_read(fd, offset, bytes, size, err);

    if (r >= 0)
        chunks_cut(bytes, size, offset + size == file_size, ret);
    return r;
}

int file_check_hash(struct sha256_ctx *hash, const struct file_id *id, struct err *err)
{
    uint8_t digest[SHA256_DIGEST_SIZE];
    char hex[FILE_HASH_SIZE];

    sha256_digest(hash, sizeof digest, digest);
    id_to_hex(digest, sizeof digest, hex);
    return memcmp(hex, id->name, FILE_HASH_SIZE - 1) == 0
               ? 0
               : err_set(err, -EBADMSG, "the file's bytes do not match its SHA-256");
}
