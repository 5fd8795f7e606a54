/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"

char *podman_file_read(const char *directory, const char *name)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", directory, name), *text = NULL;
    _cleanup_(closep) int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    struct stat status;

    if (fd < 0 || fstat(fd, &status) < 0)
        return NULL;
    if (status.st_size > (off_t)PODMAN_FILE_SIZE_MAX) {
        errno = EFBIG;
        return NULL;
    }
    text = xcalloc((size_t)status.st_size + 1, 1);
    return read(fd, text, (size_t)status.st_size) < 0 ? NULL : TAKE_PTR(text);
}

int podman_directory_make(const char *directory, struct err *err)
{
    _cleanup_(freep) char *parent = xstrndup(directory, (size_t)(strrchr(directory, '/') - directory));

    (void)mkdir(parent, 0700);
    if (mkdir(directory, 0700) < 0 && errno != EEXIST)
        return err_set(err, -errno, "cannot create %s: %m", directory);
    return 0;
}

int podman_file_write(const char *directory, const char *name, const void *bytes, size_t size,
                      struct err *err)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", directory, name),
                          *fresh = xasprintf("%s/.new", directory);
    _cleanup_(closep) int fd = -1;
    int r = podman_directory_make(directory, err);

    if (r < 0)
        return r;
    fd = open(fresh, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    r = fd < 0 ? -errno : file_write_all(fd, bytes, size);
    if (r >= 0 && rename(fresh, path) < 0)
        r = -errno;
    return r < 0 ? err_set(err, r, "cannot write %s: %s", path, strerror(-r)) : 0;
}

void podman_directory_list(const char *directory, struct strlist *ret)
{
    _cleanup_(closedirp) DIR *dir = opendir(directory);
    const struct dirent *entry;

    while (dir != NULL && (entry = readdir(dir)) != NULL)
        if (!streq(entry->d_name, ".") && !streq(entry->d_name, ".."))
            strlist_add(ret, entry->d_name);
}

void podman_file_remove(const char *directory, const char *name)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", directory, name);
    _cleanup_(strlist_done) struct strlist names = {0};

    if (unlink(path) == 0 || errno != EISDIR)
        return;
    podman_directory_list(path, &names);
    for (size_t i = 0; i < names.count; i++) {
        _cleanup_(freep) char *file = xasprintf("%s/%s", path, names.items[i]);

        (void)unlink(file);
    }
    (void)rmdir(path);
}
