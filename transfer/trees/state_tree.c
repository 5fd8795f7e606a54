/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/trees/state_tree.h"

#include <fcntl.h>
#include <limits.h>
#include <mntent.h>
#include <stdint.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/str.h"
#include "transfer/users.h"

#define LINKS_MAX 40u
#define DEPTH_MAX 4096u /* Each level takes a descriptor. */

/* A directory on the way. */
struct place {
    int fd;
    bool is_trusted; /* Only root can change it, and each directory above it. */
    unsigned links;  /* Followed so far. */
};

static void place_done(struct place *place)
{
    closep(&place->fd);
}

/* The caller owns the path. It is for messages and for the table of mounts, and is never opened. */
static char *path_of(int fd)
{
    _cleanup_(freep) char *link = xasprintf("/proc/self/fd/%d", fd);
    char path[PATH_MAX];
    const ssize_t size = readlink(link, path, sizeof path);

    return size > 0 ? xstrndup(path, (size_t)size) : xstrdup("...");
}

static int fail(int code, const char *verb, int directory, const char *name, struct err *err)
{
    _cleanup_(freep) char *path = path_of(directory);

    return err_set(err, -code, "cannot %s %s/%s: %s", verb, streq(path, "/") ? "" : path, name,
                   strerror(code));
}

/* Kernels before 5.8 tell only file systems apart. */
static uint64_t mount_of(int fd)
{
    struct statx st = {0};

    statx(fd, "", AT_EMPTY_PATH, STATX_MNT_ID, &st);
    return st.stx_mask & STATX_MNT_ID ? st.stx_mnt_id : (uint64_t)st.stx_dev_major << 32 | st.stx_dev_minor;
}

/* ---- the path ---- */

static bool is_roots(const struct stat *st)
{
    return st->st_uid == 0 || st->st_uid == geteuid();
}

static int refuse_link(const struct place *place, const char *name, struct err *err)
{
    _cleanup_(freep) char *path = path_of(place->fd);

    return err_set(
        err, -EPERM,
        "%s/%s is a link that a user other than root may have made: look where it leads, and remove it", path,
        name);
}

/* Opens the entry itself, also a link. */
static int open_entry(const struct place *place, const char *name, struct stat *ret_status, struct err *err)
{
    _cleanup_(closep) int fd = openat(place->fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);

    return fd < 0 || fstat(fd, ret_status) < 0 ? fail(errno, "open", place->fd, name, err) : TAKE_FD(fd);
}

static char *target_of(int link)
{
    char target[PATH_MAX];
    const ssize_t size = readlinkat(link, "", target, sizeof target);

    return xstrndup(target, size > 0 ? (size_t)size : 0);
}

static int walk(struct place *place, const char *path, struct err *err);

static int enter(struct place *place, const char *name, struct err *err)
{
    _cleanup_(freep) char *target = NULL;
    struct stat st = {0};
    _cleanup_(closep) int fd = open_entry(place, name, &st, err);
    int r;

    if (fd < 0)
        return fd;
    if (streq(name, "..") && !place->is_trusted) /* The directory's owner can move it. */
        return fail(EPERM, "follow a link through", place->fd, name, err);
    if (S_ISDIR(st.st_mode)) {
        close(place->fd);
        place->fd = TAKE_FD(fd);
        place->is_trusted = (place->is_trusted || streq(name, "/")) && is_roots(&st) &&
                            (st.st_mode & (S_IWGRP | S_IWOTH)) == 0;
        return 0;
    }
    if (!S_ISLNK(st.st_mode))
        return fail(ENOTDIR, "open", place->fd, name, err);
    if (!place->is_trusted || !is_roots(&st))
        return refuse_link(place, name, err);
    if (++place->links > LINKS_MAX)
        return fail(ELOOP, "open", place->fd, name, err);
    target = target_of(fd);
    r = walk(place, target, err);
    return r == -ENOENT ? -ENOLINK : r; /* The state may be on a disk that is not mounted. */
}

static int walk(struct place *place, const char *path, struct err *err)
{
    int r = path[0] == '/' ? enter(place, "/", err) : 0;

    for (path += strspn(path, "/"); *path != '\0' && r >= 0; path += strspn(path, "/")) {
        _cleanup_(freep) char *part = xstrndup(path, strcspn(path, "/"));

        r = enter(place, part, err);
        path += strlen(part);
    }
    return r;
}

/* ---- the tree ---- */

/* What is mounted below a state directory is not the unit's. */
static int check_no_mounts(int directory, struct err *err)
{
    _cleanup_(freep) char *path = path_of(directory),
                          *prefix = xasprintf("%s/", streq(path, "/") ? "" : path);
    _cleanup_(fclosep) FILE *table = fopen("/proc/self/mounts", "re");
    char line[4 * PATH_MAX];
    struct mntent mount;

    if (table == NULL)
        return err_set(err, -errno, "cannot read the table of mounts: %s", strerror(errno));
    while (getmntent_r(table, &mount, line, sizeof line) != NULL)
        if (str_has_prefix(mount.mnt_dir, prefix))
            return err_set(err, -EBUSY, "%s is a mount below its state directory: unmount it first",
                           mount.mnt_dir);
    return 0;
}

static int check_unused(int directory, bool is_mounted, struct err *err)
{
    _cleanup_(freep) char *path = path_of(directory);
    struct err why = {0};
    const int r = users_check(directory, &(struct users_search){.is_mounted = is_mounted}, &why);

    if (r == -EBUSY)
        return err_set(err, r, "%s stays, because %s: end that process first", path, why.text);
    return r < 0 ? err_set(err, r, "cannot check whether %s is in use: %s", path, why.text) : 0;
}

/* Deletes all entries but 'spared', which may be NULL. */
static int empty(int parent, const char *name, uint64_t mount, const char *spared, unsigned depth,
                 struct err *err)
{
    const int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    _cleanup_(closedirp) DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;
    const struct dirent *entry;
    int r = 0;

    if (dir == NULL)
        return fail(errno, "open", parent, name, err);
    if (mount_of(fd) != mount || depth > DEPTH_MAX)
        return fail(depth > DEPTH_MAX ? ENAMETOOLONG : EXDEV, "enter", parent, name, err);
    while (r >= 0 && (entry = directory_next(dir)) != NULL) {
        const char *child = entry->d_name;

        if ((spared != NULL && streq(child, spared)) || unlinkat(fd, child, 0) == 0 || errno == ENOENT)
            continue;
        r = errno == EISDIR ? empty(fd, child, mount, NULL, depth + 1, err)
                            : fail(errno, "delete", fd, child, err);
        if (r >= 0 && unlinkat(fd, child, AT_REMOVEDIR) < 0)
            r = fail(errno, "delete", fd, child, err);
    }
    return r >= 0 && errno != 0 ? fail(errno, "read", parent, name, err) : r;
}

/* 'name' is NULL if the directory itself stays. Its file system may then be its own. */
static int delete_directory(int fd, int parent, const char *name, bool only_check, struct err *err)
{
    int r = check_no_mounts(fd, err);

    if (r < 0)
        return r;
    if (only_check)
        return check_unused(fd, name == NULL, err);
    r = empty(fd, ".", mount_of(fd), name == NULL ? "lost+found" : NULL, 0, err);
    if (r >= 0 && name != NULL && unlinkat(parent, name, AT_REMOVEDIR) < 0)
        return fail(errno, "delete", parent, name, err);
    return r;
}

/* Whether this is the link by which systemd makes the directory of DynamicUser= appear at its usual place. */
static bool leads_to_private(int link, const char *root, const char *path)
{
    _cleanup_(freep) char *target = target_of(link), *private = xasprintf("%s/private/%s", root, path);
    const char *rest = target;

    while (str_has_prefix(rest, "../"))
        rest += strlen("../");
    return streq(target, private) || streq(rest, private + strlen(root) + 1);
}

static int delete_path(const char *root, const char *path, bool only_check, struct err *err)
{
    const char *name = strrchr(path, '/') != NULL ? strrchr(path, '/') + 1 : path;
    _cleanup_(freep) char *above = xstrndup(path, (size_t)(name - path));
    _cleanup_(place_done) struct place place = {open(root, O_PATH | O_DIRECTORY | O_CLOEXEC), true, 0};
    _cleanup_(closep) int fd = -1;
    struct stat st = {0};
    int r;

    if (place.fd < 0)
        return err_set(err, -errno, "cannot open %s: %s", root, strerror(errno));
    r = walk(&place, above, err);
    if (r >= 0)
        r = fd = open_entry(&place, name, &st, err);
    if (r < 0)
        return r == -ENOENT || r == -ENOTDIR ? 0 : r;
    if (S_ISDIR(st.st_mode))
        return delete_directory(fd, place.fd, mount_of(fd) == mount_of(place.fd) ? name : NULL, only_check,
                                err);
    /* In a directory of root's, a link that another user owns has not replaced the state. It only goes. */
    if (S_ISLNK(st.st_mode) && !leads_to_private(fd, root, path) && (is_roots(&st) || !place.is_trusted)) {
        r = enter(&place, name, err);
        return r < 0 ? r : delete_directory(place.fd, -1, NULL, only_check, err);
    }
    return only_check || unlinkat(place.fd, name, 0) == 0 ? 0 : fail(errno, "delete", place.fd, name, err);
}

int state_tree_delete(const char *root, const char *name, bool only_check, struct err *err)
{
    _cleanup_(freep) char *private = xasprintf("private/%s", name);
    const int r = delete_path(root, name, only_check, err);

    return r < 0 ? r : delete_path(root, private, only_check, err);
}

int state_tree_check_unused(const char *path, struct err *err)
{
    _cleanup_(closep) int fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);

    if (fd < 0)
        return errno == ENOENT ? 0 : err_set(err, -errno, "cannot open %s: %s", path, strerror(errno));
    return check_unused(fd, true, err);
}

/* ---- for moves ---- */

int state_tree_open_parent(const char *root, const char *path, bool creates, struct err *err)
{
    _cleanup_(place_done) struct place place = {open(root, O_PATH | O_DIRECTORY | O_CLOEXEC), true, 0};
    int r;

    for (const char *end; (end = strchr(path, '/')) != NULL; path = end + 1) {
        _cleanup_(freep) char *part = xstrndup(path, (size_t)(end - path));

        if (creates && mkdirat(place.fd, part, 0755) < 0 && errno != EEXIST)
            return fail(errno, "create", place.fd, part, err);
        r = enter(&place, part, err);
        if (r < 0)
            return r;
    }
    r = openat(place.fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return r < 0 ? fail(errno, "open", place.fd, ".", err) : r;
}

int state_tree_check_movable(int parent, int directory, struct err *err)
{
    if (mount_of(directory) != mount_of(parent))
        return err_set(err, -EBUSY, "it is a mount point: stop the unit, copy its data, and use --copied");
    return check_no_mounts(directory, err);
}

int state_tree_delete_at(int parent, const char *name, struct err *err)
{
    _cleanup_(closep) int fd = openat(parent, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

    if (fd < 0)
        return errno == ENOENT ? 0 : fail(errno, "open", parent, name, err);
    return delete_directory(fd, parent, name, false, err);
}

/* ---- for imports ---- */

static int locate(struct place *place, const char *path, bool creates, char **ret_name, struct err *err)
{
    _cleanup_(strlist_done) struct strlist parts = {0};
    int r = path[0] == '/' ? enter(place, "/", err) : 0;

    strlist_add_split(&parts, path, '/');
    for (size_t i = 0; i < parts.count && r >= 0; i++) {
        const char *name = parts.items[i];
        const bool is_last = i + 1 == parts.count;
        _cleanup_(closep) int fd = -1;
        _cleanup_(freep) char *target = NULL;
        struct stat st = {0};

        if (creates && !is_last && mkdirat(place->fd, name, 0755) < 0 && errno != EEXIST)
            return fail(errno, "create", place->fd, name, err);
        fd = open_entry(place, name, &st, NULL);
        if (is_last ? !S_ISLNK(st.st_mode) : fd == -ENOENT && !creates) {
            *ret_name = xstrdup(name);
            return 0;
        }
        if (is_last && place->is_trusted && is_roots(&st) && ++place->links <= LINKS_MAX) {
            target = target_of(fd);
            return locate(place, target, creates, ret_name, err);
        }
        r = enter(place, name, err);
    }
    return r < 0 ? r : err_set(err, -EINVAL, "%s is no place for data", path);
}

int state_tree_locate(const char *path, bool creates, char **ret_name, struct err *err)
{
    _cleanup_(place_done) struct place place = {open("/", O_PATH | O_DIRECTORY | O_CLOEXEC), true, 0};
    int r = locate(&place, path, creates, ret_name, err);

    if (r < 0)
        return r;
    r = openat(place.fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return r < 0 ? fail(errno, "open", place.fd, ".", err) : r;
}
