/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/move/path_list.h"

#include <fcntl.h>
#include <limits.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"

static bool is_valid(const char *path)
{
    if (strlen(path) >= PATH_MAX || *path++ != '.')
        return false;
    for (size_t size; *path == '/'; path += size) {
        size = strcspn(++path, "/");
        if (size > NAME_MAX || (size <= 2 && strspn(path, ".") == size))
            return false;
    }
    return *path == '\0';
}

bool path_list_parse(const char *bytes, size_t size, struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist all = {0};

    strlist_done(ret);
    if (size > 0 && bytes[size - 1] != '\0')
        return false;
    for (size_t at = 0; at < size; at += strlen(bytes + at) + 1) {
        if (!is_valid(bytes + at))
            return false;
        strlist_add(&all, bytes + at);
    }
    strlist_sort(&all);
    for (size_t i = 0; i < all.count; i++)
        if (ret->count == 0 || !streq(ret->items[ret->count - 1], all.items[i]))
            strlist_take(ret, TAKE_PTR(all.items[i]));
    return true;
}

static char *backlog_path(const char *base, const char *reader)
{
    return xasprintf("%s.backlog-%s", base, reader);
}

void backlog_reset(const char *base, const char *reader, uint64_t token)
{
    _cleanup_(freep) char *path = backlog_path(base, reader);
    _cleanup_(closep) int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

    if (file_write_all(fd, &token, sizeof token) < 0)
        (void)unlink(path);
}

void backlog_add(const char *base, const char *reader, const struct strbuf *paths)
{
    _cleanup_(freep) char *path = backlog_path(base, reader);
    _cleanup_(closep) int fd = open(path, O_WRONLY | O_CLOEXEC);

    if (paths == NULL || fd < 0 || (size_t)lseek(fd, 0, SEEK_END) + paths->size > PATH_LIST_SIZE_MAX ||
        file_write_all(fd, paths->text, paths->size) < 0)
        (void)unlink(path);
}

bool backlog_read(const char *base, const char *reader, uint64_t token, struct strlist *ret)
{
    _cleanup_(freep) char *path = backlog_path(base, reader), *bytes = NULL;
    size_t size = 0;

    return file_read(path, PATH_LIST_SIZE_MAX, &bytes, &size) == 0 && size >= sizeof token &&
           memcmp(bytes, &token, sizeof token) == 0 &&
           path_list_parse(bytes + sizeof token, size - sizeof token, ret);
}
