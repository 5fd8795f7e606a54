/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/log.h"

char *podman_file_read(const char *directory, const char *name)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", directory, name);
    char *text = NULL;

    errno =
        -file_read_at(AT_FDCWD, path, FILE_NO_LINK | FILE_REGULAR, (size_t)PODMAN_FILE_SIZE_MAX, &text, NULL);
    return text;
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

static void on_sync(uv_work_t *work)
{
    char *path = work->data, *slash;

    for (unsigned i = 0; i < 3 && (slash = strrchr(path, '/')) != NULL; i++) {
        _cleanup_(closep) int fd = open(path, O_RDONLY | O_CLOEXEC);

        if (fd < 0 || fsync(fd) < 0)
            log_warn("Cannot sync %s: %m", path);
        *slash = '\0';
    }
}

static void on_synced(uv_work_t *work, int status)
{
    free(work->data);
    free(work);
}

void podman_file_sync(uv_loop_t *loop, const char *directory, const char *name)
{
    uv_work_t *work = NEW0(uv_work_t);

    work->data = xasprintf("%s/%s", directory, name);
    if (uv_queue_work(loop, work, on_sync, on_synced) < 0)
        abort(); /* Fails only without a callback. */
}

void podman_file_remove(const char *directory, const char *name)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", directory, name);
    _cleanup_(closedirp) DIR *dir = NULL;

    if (unlink(path) == 0 || errno != EISDIR)
        return;
    dir = opendir(path);
    DIRECTORY_FOREACH (entry, dir)
        (void)unlinkat(dirfd(dir), entry->d_name, 0);
    (void)rmdir(path);
}
