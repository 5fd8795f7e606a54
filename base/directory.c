/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/str.h"

DIR *directory_open_at(int directory_fd, const char *path, int flags)
{
    const int fd = openat(directory_fd, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC | flags);
    DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;

    if (dir == NULL && fd >= 0)
        close(fd);
    return dir;
}

const struct dirent *directory_next(DIR *dir)
{
    const struct dirent *entry;

    if (dir == NULL)
        return NULL;
    do {
        errno = 0;
        entry = readdir(dir);
    } while (entry != NULL && (streq(entry->d_name, ".") || streq(entry->d_name, "..")));
    return entry;
}
