/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/trees/path_list.h"

#include <fcntl.h>
#include <limits.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "transfer/trees/scan.h"

#define PATHS_MAX 500000u

struct backlog_header {
    uint64_t token;
    uint64_t digest; /* Of the listed entries in the shadow. */
};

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
        if (!is_valid(bytes + at) || all.count == PATHS_MAX)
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

    if (file_write_all(fd, &(struct backlog_header){.token = token}, sizeof(struct backlog_header)) < 0)
        (void)unlink(path);
}

static bool read_file(const char *path, struct backlog_header *header, struct strlist *paths)
{
    _cleanup_(freep) char *bytes = NULL;
    size_t size = 0;

    if (file_read(path, PATH_LIST_SIZE_MAX, &bytes, &size) < 0 || size < sizeof *header)
        return false;
    memcpy(header, bytes, sizeof *header);
    return path_list_parse(bytes + sizeof *header, size - sizeof *header, paths);
}

static bool examine(const char *path, int shadow, struct backlog_header *header, uint64_t *ret_digest)
{
    _cleanup_(strlist_done) struct strlist paths = {0};

    *ret_digest = 0;
    return read_file(path, header, &paths) &&
           scan_add_digest(shadow, &paths, "", true, ret_digest, NULL) == 0;
}

void backlog_verify(const char *base, const char *reader, int shadow)
{
    _cleanup_(freep) char *path = backlog_path(base, reader);
    struct backlog_header header;
    uint64_t digest;

    if (!examine(path, shadow, &header, &digest) || digest != header.digest)
        (void)unlink(path);
}

void backlog_add(const char *base, const char *reader, int shadow, const struct strbuf *paths)
{
    _cleanup_(freep) char *path = backlog_path(base, reader);
    _cleanup_(closep) int fd = open(path, O_WRONLY | O_CLOEXEC);
    struct backlog_header header;
    uint64_t digest;

    if (paths == NULL || fd < 0 || lseek(fd, 0, SEEK_END) < 0 ||
        file_write_all(fd, paths->text, paths->size) < 0 || !examine(path, shadow, &header, &digest) ||
        pwrite(fd, &digest, sizeof digest, offsetof(struct backlog_header, digest)) != sizeof digest)
        (void)unlink(path);
}

bool backlog_read(const char *base, const char *reader, uint64_t token, struct strlist *ret)
{
    _cleanup_(freep) char *path = backlog_path(base, reader);
    struct backlog_header header;

    return read_file(path, &header, ret) && header.token == token;
}
