/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/trees/tree_disk.h"

#include <fcntl.h>
#include <fts.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <nettle/sha2.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/times.h"
#include "units/files/images.h"
#include "units/files/private_paths.h"

#define NEW_NAME    ".new"
#define OLD_PREFIX  ".old-"
#define PART_SUFFIX ".part"
#define READ_SIZE   ((size_t)64 * 1024)

/* Calls 'visit' for all entries, for a directory after those in it. Returns the first error. */
static int walk(const char *path, int (*visit)(const char *path, bool is_directory))
{
    char *const paths[] = {(char *)path, NULL};
    FTS *fts = fts_open(paths, FTS_PHYSICAL | FTS_NOCHDIR | FTS_XDEV, NULL);
    int result = 0;

    if (fts == NULL)
        return -errno;
    for (const FTSENT *entry; (entry = fts_read(fts)) != NULL;) {
        const int r = entry->fts_info != FTS_D ? visit(entry->fts_path, entry->fts_info == FTS_DP) : 0;

        result = result < 0 ? result : r;
    }
    fts_close(fts);
    return result;
}

static int remove_entry(const char *path, bool is_directory)
{
    return remove(path) < 0 && errno != ENOENT ? -errno : 0;
}

static int sync_path(const char *path)
{
    _cleanup_(closep) int fd = open(path, O_RDONLY | O_CLOEXEC);

    return fd < 0 || fsync(fd) < 0 ? -errno : 0;
}

static int sync_entry(const char *path, bool is_directory)
{
    return is_directory ? sync_path(path) : 0;
}

static mode_t mode_of(bool is_program)
{
    return is_program ? 0755 : 0644;
}

/* Returns the descriptor of a new file whose mode does not depend on the umask. */
static int create(const char *path, mode_t mode)
{
    _cleanup_(closep) int fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);

    return fd < 0 || fchmod(fd, mode) < 0 ? -errno : TAKE_FD(fd);
}

/* Keeps other users out of a directory, if it exists. */
static int close_directory(const char *path)
{
    struct stat st;

    if (lstat(path, &st) < 0 || !S_ISDIR(st.st_mode) || (st.st_mode & (S_IRWXG | S_IRWXO)) == 0)
        return 0;
    return chmod(path, 0700) < 0 ? -errno : 0;
}

/* Whether only this process' user can change the file. */
static bool is_own(const struct stat *st)
{
    return st->st_uid == geteuid() && (st->st_mode & (S_IWGRP | S_IWOTH)) == 0;
}

static bool is_intact(const char *path, const struct manifest_entry *entry)
{
    _cleanup_(freep) uint8_t *buffer = xmalloc(READ_SIZE);
    _cleanup_(closep) int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    uint8_t digest[SHA256_DIGEST_SIZE];
    char hash[FILE_HASH_SIZE];
    struct sha256_ctx context;
    struct stat st;
    ssize_t n;

    if (fd < 0 || fstat(fd, &st) < 0 || !S_ISREG(st.st_mode) || !is_own(&st) ||
        (st.st_mode & (S_ISUID | S_ISGID)) != 0 ||
        (entry->kind == MANIFEST_PROGRAM && (st.st_mode & S_IXUSR) == 0))
        return false;
    sha256_init(&context);
    for (uint64_t size = 0; size <= entry->size && (n = read(fd, buffer, READ_SIZE)) > 0; size += (uint64_t)n)
        sha256_update(&context, (size_t)n, buffer);
    sha256_digest(&context, sizeof digest, digest);
    id_to_hex(digest, sizeof digest, hash);
    return streq(hash, entry->hash);
}

/* ---- trees ---- */

bool tree_disk_has(const char *directory, const char *hash)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", directory, hash);

    return access(path, F_OK) == 0;
}

uint64_t tree_disk_stamp(const char *directory, const char *hash, const struct manifest *manifest)
{
    uint64_t stamp = 0;

    for (size_t i = 0; i < manifest->count; i++) {
        _cleanup_(freep) char *path = xasprintf("%s/%s/%s", directory, hash, manifest->entries[i].path);
        struct stat st;

        stamp *= 31;
        if (lstat(path, &st) == 0)
            stamp += st.st_ino + st.st_mode + st.st_uid + (uint64_t)st.st_size +
                     (uint64_t)st.st_mtim.tv_sec * 1000000000 + (uint64_t)st.st_mtim.tv_nsec;
    }
    return stamp;
}

/* Creates the directories of 'path' that lie behind its first 'start' bytes. -EPERM: one of them is a link,
 * or another user could make it one. */
static int make_parents(char *path, size_t start)
{
    struct stat st;
    int r = 0;

    for (char *slash = strchr(path + start, '/'); slash != NULL && r == 0; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        if (slash == path + start || lstat(path, &st) < 0)
            r = file_make_directory(path);
        else if (!S_ISDIR(st.st_mode) || !is_own(&st))
            r = -EPERM;
        *slash = '/';
    }
    return r;
}

static int write_small(const char *path, const struct manifest_entry *entry, const ProtobufCBinaryData *bytes)
{
    _cleanup_(closep) int fd = create(path, mode_of(entry->kind == MANIFEST_PROGRAM));
    const int r = fd < 0 ? fd : file_write_all(fd, bytes->data, bytes->len);

    return r == 0 && fsync(fd) < 0 ? -errno : r;
}

static bool is_same_file(const char *one, const char *other)
{
    struct stat a, b;

    return lstat(one, &a) == 0 && lstat(other, &b) == 0 && a.st_ino == b.st_ino && a.st_dev == b.st_dev;
}

/* Does nothing if the directory 'top' has the entry. A running process keeps the file that is replaced. */
static int write_entry(const char *directory, const char *top, const struct manifest_entry *entry,
                       const ProtobufCBinaryData *bytes)
{
    const int private_size = (int)private_directory_size(entry->path);
    _cleanup_(freep) char *path = xasprintf("%s/%s/%s", directory, top, entry->path),
                          *private = private_size > 0
                                         ? xasprintf("%s/%s/%.*s", directory, top, private_size, entry->path)
                                         : NULL,
                          *part = xasprintf("%s/" PART_SUFFIX, private ?: directory),
                          *large = xasprintf("%s/" LARGE_NAME "/%s%s", directory, entry->hash,
                                             entry->kind == MANIFEST_PROGRAM ? ".x" : "");
    int r;

    if (entry->kind == MANIFEST_DIRECTORY ? access(path, F_OK) == 0
                                          : is_same_file(path, large) || is_intact(path, entry))
        return 0;
    r = make_parents(path, strlen(directory));
    if (r == 0 && private != NULL)
        r = close_directory(private);
    if (r < 0 || entry->kind == MANIFEST_DIRECTORY)
        return r < 0 ? r : file_make_directory(path);
    if (!streq(top, NEW_NAME))
        log_warn("%s differs from its unit's revision: writing it again", path);
    unlink(part);
    if (bytes == NULL) /* A large file. */
        r = link(large, part) < 0 ? -errno : 0;
    else
        r = write_small(part, entry, bytes);
    if (r == 0 && rename(part, path) < 0)
        r = -errno;
    unlink(part);
    return r;
}

static int write_entries(const char *directory, const char *top, const struct manifest *manifest,
                         const ProtobufCBinaryData *small, struct err *err)
{
    for (size_t i = 0; i < manifest->count; i++) {
        const struct manifest_entry *entry = &manifest->entries[i];
        const int r = write_entry(directory, top, entry, manifest_entry_is_small(entry) ? small++ : NULL);

        if (r < 0)
            return err_set(err, r, "cannot write %s in %s: %s", entry->path, directory, strerror(-r));
    }
    return 0;
}

static int publish(const char *directory, const char *from, const char *hash, struct err *err)
{
    _cleanup_(freep) char *to = xasprintf("%s/%s", directory, hash);
    int r = walk(from, sync_entry);

    if (r == 0)
        r = rename(from, to) < 0 ? -errno : sync_path(directory);
    return r < 0 ? err_set(err, r, "cannot write %s: %s", to, strerror(-r)) : 0;
}

int tree_disk_build(const char *directory, const char *hash, const struct manifest *manifest,
                    const ProtobufCBinaryData *small, struct err *err)
{
    _cleanup_(freep) char *path = xasprintf("%s/" NEW_NAME, directory);
    int r;

    if (tree_disk_has(directory, hash)) {
        r = write_entries(directory, hash, manifest, small, err);
        if (r != -EPERM && r != -EACCES && r != -EISDIR)
            return r;
        tree_disk_discard(directory, hash); /* Its directories were changed, too. */
    }
    walk(path, remove_entry);
    r = write_entries(directory, NEW_NAME, manifest, small, err);
    if (r == 0)
        r = publish(directory, path, hash, err);
    if (r < 0)
        walk(path, remove_entry);
    return r;
}

void tree_disk_list(const char *directory, struct strlist *ret)
{
    _cleanup_(closedirp) DIR *dir = opendir(directory);

    DIRECTORY_FOREACH (entry, dir)
        if (file_hash_is_valid(entry->d_name))
            strlist_add(ret, entry->d_name);
}

void tree_disk_discard(const char *directory, const char *hash)
{
    _cleanup_(freep) char *from = xasprintf("%s/%s", directory, hash),
                          *to = xasprintf("%s/" OLD_PREFIX "%s-%" PRIu64, directory, hash, now_ms());

    if (rename(from, to) < 0)
        log_warn("Cannot remove %s: %s", from, strerror(errno));
}

/* ---- large files ---- */

bool tree_disk_has_large(const char *directory, const char *name)
{
    _cleanup_(freep) char *path = xasprintf("%s/" LARGE_NAME "/%s", directory, name);

    return access(path, F_OK) == 0;
}

bool tree_disk_verify_large(const char *directory, const char *name, const struct manifest_entry *entry)
{
    _cleanup_(freep) char *path = xasprintf("%s/" LARGE_NAME "/%s", directory, name);

    if (is_intact(path, entry))
        return true;
    return unlink(path) < 0 && errno != ENOENT; /* On a read-only disk, the build fails next. */
}

int tree_disk_begin_large(const char *directory, const char *name, struct err *err)
{
    _cleanup_(freep) char *large = xasprintf("%s/" LARGE_NAME, directory),
                          *path = xasprintf("%s/%s" PART_SUFFIX, large, name);
    int r = make_parents(path, strlen(directory)) ?: close_directory(large);

    unlink(path);
    if (r == 0)
        r = create(path, mode_of(str_has_suffix(name, ".x")));
    return r < 0 ? err_set(err, r, "cannot write in %s: %s", directory, strerror(-r)) : r;
}

int tree_disk_end_large(const char *directory, const char *name, int fd, bool is_complete, struct err *err)
{
    _cleanup_(freep) char *to = xasprintf("%s/" LARGE_NAME "/%s", directory, name),
                          *from = xasprintf("%s" PART_SUFFIX, to);

    close(fd);
    if (!is_complete)
        unlink(from);
    else if (rename(from, to) < 0)
        return err_set(err, -errno, "cannot write %s: %s", to, strerror(errno));
    return 0;
}

/* ---- trees of versions before 3.3 ---- */

static void close_or_warn(const char *path)
{
    const int r = close_directory(path);

    if (r < 0)
        log_warn("Cannot keep other users out of %s: %s", path, strerror(-r));
}

static void close_images(const char *directory, const char *hash)
{
    _cleanup_(freep) char *images = xasprintf("%s/%s/" IMAGES_DIRECTORY, directory, hash);
    _cleanup_(closedirp) DIR *dir = opendir(images);

    DIRECTORY_FOREACH (entry, dir) {
        _cleanup_(freep) char *inner = xasprintf(IMAGES_DIRECTORY "%s/", entry->d_name),
                              *path = xasprintf("%s%s", images, entry->d_name);

        if (private_directory_size(inner) > 0)
            close_or_warn(path);
    }
}

void tree_disk_close_private(const char *directory)
{
    _cleanup_(freep) char *large = xasprintf("%s/" LARGE_NAME, directory);
    _cleanup_(strlist_done) struct strlist hashes = {0};

    close_or_warn(large);
    tree_disk_list(directory, &hashes);
    for (size_t i = 0; i < hashes.count; i++)
        close_images(directory, hashes.items[i]);
}

/* ---- deleting ---- */

static void sweep_large(const char *directory, const struct strlist *keep)
{
    _cleanup_(freep) char *large = xasprintf("%s/" LARGE_NAME, directory);
    _cleanup_(closedirp) DIR *dir = opendir(large);

    DIRECTORY_FOREACH (entry, dir) {
        _cleanup_(freep) char *path = xasprintf("%s/%s", large, entry->d_name),
                              *name = xstrdup(entry->d_name);
        struct stat st;

        if (str_has_suffix(name, PART_SUFFIX))
            *strrchr(name, '.') = '\0';
        if (lstat(path, &st) == 0 && S_ISREG(st.st_mode) && st.st_nlink == 1 && !strlist_has(keep, name))
            unlink(path);
    }
}

void tree_disk_sweep(const char *directory, const struct strlist *keep)
{
    _cleanup_(closedirp) DIR *dir = opendir(directory);
    _cleanup_(strlist_done) struct strlist old = {0};

    DIRECTORY_FOREACH (entry, dir)
        if (str_has_prefix(entry->d_name, OLD_PREFIX) || streq(entry->d_name, NEW_NAME))
            strlist_take(&old, xasprintf("%s/%s", directory, entry->d_name));
    sync_path(directory); /* After a power cut, a tree that is half deleted must not have its name again. */
    for (size_t i = 0; i < old.count; i++) {
        const int r = walk(old.items[i], remove_entry);

        if (r < 0)
            log_warn("Cannot remove %s: %s", old.items[i], strerror(-r));
    }
    sweep_large(directory, keep);
}
