/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/str.h"
#include "fleetd/filestore/disk.h"

#define UPLOAD_ABANDONED_S 120 /* Long enough for a restart of fleetd, or of the client. */

static void list_entry(int directory_fd, const char *name, const struct stat *st, bool is_first,
                       struct listing *listing)
{
    const bool is_upload = str_has_suffix(name, SUFFIX_UPLOAD);
    struct file_id id;

    listing->bytes += MAX((uint64_t)st->st_size, (uint64_t)st->st_blocks * S_BLKSIZE);
    if (file_id_parse(name, &id)) {
        GROW(listing->files, listing->capacity, listing->count + 1);
        listing->files[listing->count++] =
            (struct listed_file){.id = id, .disk_size = (uint64_t)st->st_size, .modified = st->st_mtim};
    } else if (is_upload && llabs((long long)(time(NULL) - st->st_mtime)) < UPLOAD_ABANDONED_S) {
        listing->has_uploads = true;
    } else if (is_upload || (is_first && str_has_suffix(name, SUFFIX_FETCH))) {
        (void)unlinkat(directory_fd, name, 0);
    }
}

int directory_list(const char *directory, bool is_first, struct listing *ret, struct err *err)
{
    _cleanup_(closedirp) DIR *dir = opendir(directory);
    struct stat st;

    if (dir == NULL)
        return errno == ENOENT ? 0 : err_set(err, -errno, "cannot read %s: %m", directory);
    DIRECTORY_FOREACH (entry, dir)
        if (fstatat(dirfd(dir), entry->d_name, &st, AT_SYMLINK_NOFOLLOW) >= 0 && S_ISREG(st.st_mode))
            list_entry(dirfd(dir), entry->d_name, &st, is_first, ret);
    if (errno != 0)
        return err_set(err, -errno, "cannot read %s: %m", directory);
    ret->disk = disk_space_at(directory);
    return 0;
}

static int sync_directory(const char *path, struct err *err)
{
    _cleanup_(closep) int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    return fd < 0 ? err_set(err, -errno, "cannot open %s: %m", path) : disk_sync(fd, err);
}

static int make_directory(const char *directory, struct err *err)
{
    _cleanup_(freep) char *parent = xasprintf("%s/..", directory);

    if (mkdir(directory, 0700) < 0)
        return errno == EEXIST ? 0 : err_set(err, -errno, "cannot create %s: %m", directory);
    return sync_directory(parent, err);
}

static int prepare_partial(int fd, uint64_t size, uint64_t *ret_size, struct err *err)
{
    struct stat st;

    if (fstat(fd, &st) < 0 || ((uint64_t)st.st_size > size && ftruncate(fd, 0) < 0) || futimens(fd, NULL) < 0)
        return err_set(err, -errno, "cannot write to the disk: %m");
    *ret_size = (uint64_t)st.st_size > size ? 0 : (uint64_t)st.st_size;
    return disk_allocate(fd, size, err);
}

int directory_open_partial(const char *directory, const char *path, uint64_t size, uint64_t *ret_size,
                           struct err *err)
{
    _cleanup_(closep) int fd = -1;
    int r = make_directory(directory, err);

    if (r < 0)
        return r;
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0)
        return err_set(err, -errno, "cannot create a file in %s: %m", directory);
    r = prepare_partial(fd, size, ret_size, err);
    if (r < 0) {
        (void)unlink(path);
        return err_prefix(err, r, "%s", directory);
    }
    return TAKE_FD(fd);
}

int directory_commit(const char *directory, int fd, const char *partial, const char *path,
                     struct timespec *ret_modified, struct err *err)
{
    struct stat st;
    int r = disk_sync(fd, err);

    if (r >= 0 && (fstat(fd, &st) < 0 || rename(partial, path) < 0))
        r = err_set(err, -errno, "cannot rename %s: %m", partial);
    if (r < 0) {
        (void)unlink(partial);
        return r;
    }
    *ret_modified = st.st_mtim;
    return sync_directory(directory, err);
}
