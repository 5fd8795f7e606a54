/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"

#define UNKNOWN_SIZE_GUESS 4096u /* For pipes, and the files of /proc. */

static int open_to_read(int directory_fd, const char *path, enum file_read_flags flags)
{
    const int extra = (flags & FILE_NO_LINK ? O_NOFOLLOW : 0) | (flags & FILE_REGULAR ? O_NONBLOCK : 0);
    _cleanup_(closep) int fd = openat(directory_fd, path, O_RDONLY | O_CLOEXEC | O_NOCTTY | extra);
    struct stat st;

    if (fd < 0)
        return -errno;
    if ((flags & FILE_REGULAR) && (fstat(fd, &st) < 0 || !S_ISREG(st.st_mode)))
        return -EINVAL;
    return TAKE_FD(fd);
}

ssize_t file_read_all(int fd, void *bytes, size_t size)
{
    size_t done = 0;

    for (ssize_t n = 1; n != 0 && done<size; done += n> 0 ? (size_t)n : 0) {
        n = read(fd, (char *)bytes + done, size - done);
        if (n < 0 && errno != EINTR)
            return -errno;
    }
    return (ssize_t)done;
}

/* The file may have been a key. */
static void erase_and_free(char *text, size_t size)
{
    explicit_bzero(text, size);
    free(text);
}

int file_read_fd(int fd, size_t size_max, char **ret, size_t *ret_size)
{
    struct stat st;
    const size_t expected = fstat(fd, &st) == 0 && st.st_size > 0 ? (size_t)st.st_size : UNKNOWN_SIZE_GUESS;
    size_t size = 0, capacity = MIN(expected, size_max) + 1;
    char *text = xmalloc(capacity);

    for (;;) {
        const ssize_t n = file_read_all(fd, text + size, capacity - size);
        char *smaller = text;

        if (n < 0 || (size_t)n > size_max - size) {
            erase_and_free(text, capacity);
            return n < 0 ? (int)n : -EFBIG;
        }
        size += (size_t)n;
        if (size < capacity)
            break;
        capacity = MIN(2 * size, size_max) + 1;
        text = memcpy(xmalloc(capacity), smaller, size);
        erase_and_free(smaller, size);
    }
    text[size] = '\0';
    *ret = text;
    if (ret_size != NULL)
        *ret_size = size;
    return 0;
}

int file_read_at(int directory_fd, const char *path, enum file_read_flags flags, size_t size_max, char **ret,
                 size_t *ret_size)
{
    _cleanup_(closep) int fd = open_to_read(directory_fd, path, flags);

    return fd < 0 ? fd : file_read_fd(fd, size_max, ret, ret_size);
}

int file_read(const char *path, size_t size_max, char **ret, size_t *ret_size)
{
    return file_read_at(AT_FDCWD, path, 0, size_max, ret, ret_size);
}

ssize_t file_read_head_at(int directory_fd, const char *path, enum file_read_flags flags, char *text,
                          size_t capacity)
{
    _cleanup_(closep) int fd = open_to_read(directory_fd, path, flags);
    const ssize_t size = fd < 0 ? fd : file_read_all(fd, text, capacity - 1);

    text[size > 0 ? size : 0] = '\0';
    return size;
}

ssize_t file_read_head(const char *path, char *text, size_t capacity)
{
    return file_read_head_at(AT_FDCWD, path, 0, text, capacity);
}

int file_write_all(int fd, const void *bytes, size_t size)
{
    for (size_t done = 0; done < size;) {
        ssize_t n = write(fd, (const char *)bytes + done, size - done);

        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return -errno;
        done += (size_t)n;
    }
    return 0;
}

int file_make_directory(const char *path)
{
    if (mkdir(path, 0755) < 0)
        return errno == EEXIST ? 0 : -errno;
    return chmod(path, 0755) < 0 ? -errno : 0; /* The umask is for private files. */
}

static int write_synced(int directory_fd, const char *name, const void *bytes, size_t size, mode_t mode)
{
    _cleanup_(closep) int fd =
        openat(directory_fd, name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, mode);
    int r = fd < 0 || fchmod(fd, mode) < 0 ? -errno : file_write_all(fd, bytes, size);

    return r >= 0 && fsync(fd) < 0 ? -errno : r;
}

int file_replace(int directory_fd, const char *name, const void *bytes, size_t size, mode_t mode)
{
    _cleanup_(freep) char *temporary = xasprintf("%s.new", name);
    int r = write_synced(directory_fd, temporary, bytes, size, mode);

    if (r >= 0 && renameat(directory_fd, temporary, directory_fd, name) < 0)
        r = -errno;
    if (r < 0) {
        unlinkat(directory_fd, temporary, 0);
        return r;
    }
    return fsync(directory_fd) < 0 ? -errno : 0;
}
