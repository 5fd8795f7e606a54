/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/events/cursor_file.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/str.h"
#include "fleetctl/changes/local_files.h"

#define CURSOR_SIZE_MAX 128

static int read_cursor(struct cursor_file *file, struct err *err)
{
    _cleanup_(closep) int fd = open(file->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    char text[CURSOR_SIZE_MAX + 1] = "";
    struct stat status;

    if (fd < 0 && errno == ENOENT)
        return 0;
    if (fd >= 0 && fstat(fd, &status) == 0 && !S_ISREG(status.st_mode))
        return err_set(err, -EINVAL, "the cursor file %s is not a regular file", file->path);
    if (fd < 0 || read(fd, text, CURSOR_SIZE_MAX) < 0)
        return err_set(err, -errno, "cannot read the cursor file %s: %s", file->path, strerror(errno));
    free(file->saved);
    file->saved = xstrndup(text, strcspn(text, "\n"));
    if (strspn(text, "0123456789abcdef-\n") != (size_t)status.st_size)
        return err_set(err, -EINVAL,
                       "%s does not contain a cursor of events: remove it, or name another file", file->path);
    return 0;
}

int cursor_file_open(struct cursor_file *file, const char *path, struct err *err)
{
    _cleanup_(freep) char *directory = NULL;

    *file = (struct cursor_file){.path = path, .directory_fd = -1, .saved = xstrdup("")};
    if (path == NULL)
        return 0;
    if (local_file_name(path)[0] == '\0')
        return err_set(err, -EINVAL, "--cursor-file needs the name of a file");
    directory =
        local_file_name(path) > path ? xstrndup(path, (size_t)(local_file_name(path) - path)) : xstrdup(".");
    file->directory_fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (file->directory_fd < 0 || access(directory, W_OK) < 0)
        return err_set(err, -errno, "cannot write the cursor file %s: %s", path, strerror(errno));
    return read_cursor(file, err);
}

void cursor_file_done(struct cursor_file *file)
{
    closep(&file->directory_fd);
    free(file->saved);
}

int cursor_file_save(struct cursor_file *file, const char *cursor, struct err *err)
{
    _cleanup_(freep) char *line = NULL;
    int r;

    if (file->path == NULL || streq(file->saved, cursor))
        return 0;
    line = xasprintf("%s\n", cursor);
    r = file_replace(file->directory_fd, local_file_name(file->path), line, strlen(line), 0644);
    if (r < 0)
        return err_set(err, r, "cannot write the cursor file %s: %s", file->path, strerror(-r));
    free(file->saved);
    file->saved = xstrdup(cursor);
    return 0;
}
