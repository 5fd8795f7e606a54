/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/trees/local_copy.h"

#include <fcntl.h>
#include <inttypes.h>
#include <linux/fs.h>
#include <linux/limits.h>
#include <poll.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <sys/xattr.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/disk_space.h"
#include "base/name_map.h"
#include "base/size.h"
#include "base/times.h"
#include "fleetd/filestore/disk.h"
#include "transfer/trees/state_tree.h"

#define CHUNK_SIZE (128 * 1024) /* Two of them fit into the processor's cache. */
#define PAGE_BYTES 4096

struct dated_directory {
    char *path;
    struct timespec mtime;
};

struct copier {
    int copy;
    uint64_t until_ms, size, replaced;
    bool has_space;                /* The disk can take all entries. */
    bool prunes;                   /* A directory loses the entries that the source lacks. */
    struct name_map first_names;   /* Of the files with several names: a path, by the inode. */
    struct dated_directory *dated; /* They get their times at the end. */
    size_t dated_count, dated_capacity;
    int result;
    struct err *err;
};

/* ---- space ---- */

#define SPACE_POLL_MS 250
#define PACE_POLL_MS  50 /* A fast disk takes less than the reserve in this time. */

/* A claim alone does not limit a wait: on ZFS, the disk's size changes, and each size has its own claims. */
#define WAIT_MS_MAX (DISK_YIELD_MS + DISK_SPARE_MS)

static enum copy_purpose purpose;

void local_copy_set_purpose(enum copy_purpose value)
{
    purpose = value;
}

/* The file store's reserve; a small file system keeps a quarter. The copy may grow a little after its first
 * pass, so that a move which has passed this check does not fail after the stop. */
static uint64_t reserve_of(const struct disk_space *disk, bool has_begun)
{
    const uint64_t reserve = MIN(DISK_RESERVE_BYTES, disk->size / 4);

    return has_begun ? reserve - reserve / (DISK_RESERVE_BYTES / DISK_WATCH_SLACK_BYTES) : reserve;
}

bool local_copy_is_disk_low(int fd)
{
    struct statvfs fs;

    return fstatvfs(fd, &fs) == 0 &&
           (uint64_t)fs.f_bavail * fs.f_frsize <
               reserve_of(&(struct disk_space){.size = (uint64_t)fs.f_blocks * fs.f_frsize}, false) / 2;
}

/* The receiver of a move does not know which of the later passes is the one with stopped units. */
static bool units_may_be_stopped(bool has_begun)
{
    return purpose == COPY_FOR_LAST_ROUND || (purpose == COPY_FOR_UNITS && has_begun);
}

static int check_growth(int copy, uint64_t size, uint64_t replaced, bool has_begun, struct err *err)
{
    _cleanup_(freep) char *needed = size_format(size), *left = NULL, *kept = NULL;
    const uint64_t until_ms = now_ms() + WAIT_MS_MAX;
    uint64_t space, reserve;

    for (;;) {
        const struct disk_space disk = disk_space_of(copy);
        int r;

        space = disk.free + replaced;
        reserve = reserve_of(&disk, has_begun);
        if (size > UINT64_MAX - reserve) /* Another host has named it. */
            break;
        r = disk_space_require(&disk, size + reserve - MIN(replaced, size + reserve),
                               purpose == COPY_SPARE ? DISK_WRITE_SPARE : DISK_WRITE_NEEDED);
        if (r == 0)
            return 0;
        if (r != -EAGAIN || units_may_be_stopped(has_begun) || now_ms() >= until_ms)
            break;
        (void)poll(NULL, 0, SPACE_POLL_MS);
    }
    left = size_format(space);
    kept = size_format(reserve);
    return err_set(err, -ENOSPC, "it needs %s, but the disk has only %s of space, and %s must stay free",
                   needed, left, kept);
}

int local_copy_await_space(int fd, uint64_t size, struct err *err)
{
    return check_growth(fd, size, 0, false, err);
}

/* Claims the reserves, and returns whether to wait for them. 'until_ms' is 0 while they are free. */
static bool must_wait(const int *directories, size_t count, uint64_t *until_ms)
{
    bool is_short = false, is_worth_it = false;

    for (size_t i = 0; i < count; i++) {
        const struct disk_space disk = disk_space_of(directories[i]);
        const int r = disk_space_require(&disk, reserve_of(&disk, false), DISK_WRITE_NEEDED);

        is_short = is_short || r < 0;
        is_worth_it = is_worth_it || r == -EAGAIN;
    }
    *until_ms = !is_short ? 0 : *until_ms ?: now_ms() + WAIT_MS_MAX;
    return is_worth_it && now_ms() < *until_ms;
}

/* Passes the blocked 'signals' on to the writer's process group. Returns the writer's exit status. */
static int pace(pid_t writer, const sigset_t *signals, const int *directories, size_t count)
{
    bool is_paused = false, is_ending = false;
    uint64_t until_ms = 0;
    int status = W_EXITCODE(EXIT_FAILURE, 0);

    while (waitpid(writer, &status, WNOHANG) == 0) {
        const bool pauses = !is_ending && must_wait(directories, count, &until_ms);
        int number;

        if (pauses != is_paused)
            (void)kill(-writer, pauses ? SIGSTOP : SIGCONT);
        is_paused = pauses;
        number = sigtimedwait(signals, NULL, &(struct timespec){.tv_nsec = PACE_POLL_MS * 1000000L});
        if (number > 0 && number != SIGCHLD) {
            (void)kill(-writer, number);
            is_ending = true;
        }
    }
    if (is_paused)
        (void)kill(-writer, SIGCONT);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

/* The pacer is the writer's parent. So if it is killed, the writer's process group becomes an orphaned one,
 * and the kernel sends SIGHUP and SIGCONT to it if it is stopped. */
void local_copy_pace_program(const int *directories, size_t count)
{
    sigset_t signals, before;
    pid_t writer;

    if (isatty(STDIN_FILENO)) /* Another process group could not read it. */
        return;
    sigemptyset(&signals);
    for (const int *number = (const int[]){SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGCHLD, 0}; *number != 0;
         number++)
        sigaddset(&signals, *number);
    (void)signal(SIGCHLD, SIG_DFL);
    sigprocmask(SIG_BLOCK, &signals, &before);
    writer = fork();
    if (writer >= 0) /* In both processes, because either may run first. */
        (void)setpgid(writer, writer);
    if (writer > 0)
        _exit(pace(writer, &signals, directories, count));
    if (writer == 0)
        (void)prctl(PR_SET_PDEATHSIG, (unsigned long)SIGKILL);
    sigprocmask(SIG_SETMASK, &before, NULL);
}

int local_copy_check_space(int copy, uint64_t size, struct scan *scan, struct err *err)
{
    return scan_tree(scan, copy, err)
               ?: check_growth(copy, size, scan->disk_bytes, scan->count > 0 || scan->only != NULL, err);
}

/* A copy must not take the space that the units need. A pause has no time for this, and copies little. */
static int check_space(struct copier *c)
{
    if (c->has_space || c->until_ms != UINT64_MAX)
        return 0;
    c->has_space = true;
    return check_growth(c->copy, c->size, c->replaced, c->replaced > 0, c->err);
}

/* ---- the content of a file ---- */

static int fail(const struct copier *c, const char *path)
{
    return err_set(c->err, errno == ENOSPC ? -ENOSPC : -EIO, "cannot copy %.200s: %s", path, strerror(errno));
}

static off_t next_data(int fd, off_t at, off_t size)
{
    const off_t found = lseek(fd, at, SEEK_DATA);

    return found >= 0 ? found : errno == ENXIO ? size : at;
}

static bool write_differences(int to, const char *wanted, const char *present, size_t size, off_t offset)
{
    if (memcmp(wanted, present, size) == 0)
        return true;
    if (local_copy_is_disk_low(to)) {
        errno = ENOSPC;
        return false;
    }
    for (size_t at = 0, end; at < size; at = end + PAGE_BYTES) {
        for (end = at; end < size && memcmp(wanted + end, present + end, MIN(PAGE_BYTES, size - end)) != 0;)
            end = MIN(end + PAGE_BYTES, size);
        errno = ENOSPC; /* Of a short write. */
        if (end > at && pwrite(to, wanted + at, end - at, offset + (off_t)at) != (ssize_t)(end - at))
            return false;
    }
    return true;
}

/* A hole in the copy reads as zeros, so it stays a hole. */
static int patch(const struct copier *c, int from, int to, const struct stat *st, const char *path)
{
    static char wanted[CHUNK_SIZE], present[CHUNK_SIZE];
    const bool is_sparse = st->st_blocks * S_BLKSIZE < st->st_size;

    for (off_t at = 0; at < st->st_size;) {
        ssize_t size;

        if (now_ms() >= c->until_ms)
            return -ETIME;
        if (is_sparse)
            at = MIN(next_data(from, at, st->st_size), next_data(to, at, st->st_size));
        size = pread(from, wanted, (size_t)MIN(CHUNK_SIZE, MAX(st->st_size - at, 0)), at);
        if (size == 0)
            break;
        if (size < 0 || pread(to, present, (size_t)size, at) != size ||
            !write_differences(to, wanted, present, (size_t)size, at))
            return fail(c, path);
        at += size;
    }
    return 0;
}

/* The entry may have become something else since the scan has seen it. Then the next scan finds it changed.
 * Only a regular file is opened for reading, because opening a device may have an effect. */
static int copy_content(struct copier *c, const struct scan_entry *entry)
{
    _cleanup_(closep) int handle = openat(entry->directory, entry->name, O_PATH | O_NOFOLLOW | O_CLOEXEC),
                          to = -1, from = -1;
    _cleanup_(freep) char *link = xasprintf("/proc/self/fd/%d", handle);
    struct stat st, own;

    if (handle < 0 ? errno == ENOENT : fstat(handle, &st) == 0 && !S_ISREG(st.st_mode))
        return 0;
    from = handle >= 0 ? open(link, O_RDONLY | O_NOATIME | O_NONBLOCK | O_CLOEXEC) : -1;
    to = from >= 0 ? openat(c->copy, entry->path, O_RDWR | O_NOFOLLOW | O_NOATIME | O_CLOEXEC) : -1;
    if (to < 0 || fstat(from, &st) < 0 || fstat(to, &own) < 0 ||
        (own.st_size != st.st_size && ftruncate(to, st.st_size) < 0))
        return fail(c, entry->path);
    if (st.st_size == 0 || ioctl(to, FICLONE, from) == 0)
        return 0;
    return check_space(c) ?: patch(c, from, to, &st, entry->path);
}

/* ---- attributes ---- */

/* The label of SELinux is inherited, as in a move. */
static bool is_copied_attribute(const char *name)
{
    return !streq(name, "security.selinux");
}

static int copy_extended_attributes(const struct copier *c, const struct scan_entry *entry)
{
    static char names[XATTR_LIST_MAX], wanted[XATTR_SIZE_MAX], present[XATTR_SIZE_MAX];
    _cleanup_(freep) char *from = xasprintf("/proc/self/fd/%d/%s", entry->directory, entry->name),
                          *to = xasprintf("/proc/self/fd/%d/%s", c->copy, entry->path);
    ssize_t list_size = scan_list_attributes(to, names);

    for (const char *name = names; name < names + MAX(list_size, 0); name += strlen(name) + 1)
        if (is_copied_attribute(name) && lgetxattr(from, name, NULL, 0) < 0)
            (void)lremovexattr(to, name);
    list_size = scan_list_attributes(from, names);
    for (const char *name = names; name < names + MAX(list_size, 0); name += strlen(name) + 1) {
        const ssize_t size = is_copied_attribute(name) ? lgetxattr(from, name, wanted, sizeof wanted) : -1;

        if (size >= 0 &&
            (lgetxattr(to, name, present, sizeof present) != size || memcmp(wanted, present, size) != 0) &&
            lsetxattr(to, name, wanted, (size_t)size, 0) < 0)
            return fail(c, entry->path);
    }
    return 0;
}

static int set_time(const struct copier *c, const char *path, struct timespec mtime)
{
    struct stat st;

    if (fstatat(c->copy, path, &st, AT_SYMLINK_NOFOLLOW) == 0 && st.st_mtim.tv_sec == mtime.tv_sec &&
        st.st_mtim.tv_nsec == mtime.tv_nsec)
        return 0;
    return utimensat(c->copy, path, (struct timespec[2]){{.tv_nsec = UTIME_OMIT}, mtime},
                     AT_SYMLINK_NOFOLLOW) < 0
               ? fail(c, path)
               : 0;
}

/* Sets only what differs, so that an equal entry keeps its ctime, and is not sent again. A new owner clears
 * the set-uid bit and the capabilities, so it comes first. */
static int copy_attributes(struct copier *c, const struct scan_entry *entry)
{
    const struct stat *st = &entry->st;
    struct stat own;

    if (fstatat(c->copy, entry->path, &own, AT_SYMLINK_NOFOLLOW) < 0 ||
        ((own.st_uid != st->st_uid || own.st_gid != st->st_gid) &&
         fchownat(c->copy, entry->path, st->st_uid, st->st_gid, AT_SYMLINK_NOFOLLOW) < 0))
        return fail(c, entry->path);
    if (copy_extended_attributes(c, entry) < 0)
        return -EIO;
    if (fstatat(c->copy, entry->path, &own, AT_SYMLINK_NOFOLLOW) < 0 ||
        (own.st_mode != st->st_mode && !S_ISLNK(own.st_mode) &&
         fchmodat(c->copy, entry->path, st->st_mode & ALLPERMS, 0) < 0))
        return fail(c, entry->path);
    if (!S_ISDIR(st->st_mode))
        return set_time(c, entry->path, st->st_mtim);
    GROW(c->dated, c->dated_capacity, c->dated_count + 1);
    c->dated[c->dated_count++] = (struct dated_directory){xstrdup(entry->path), st->st_mtim};
    return 0;
}

/* ---- entries ---- */

/* The units may exchange a directory and a link during a scan, so a directory that has not changed may be a
 * link in the copy. No other process changes the copy, so the result holds. */
static bool has_plain_parents(const struct copier *c, const char *path)
{
    _cleanup_(freep) char *above = xstrdup(path);
    struct stat st;

    for (char *end = strchr(above, '/'); end != NULL; end = strchr(end + 1, '/')) {
        *end = '\0';
        if (fstatat(c->copy, above, &st, AT_SYMLINK_NOFOLLOW) < 0 || !S_ISDIR(st.st_mode))
            return false;
        *end = '/';
    }
    return true;
}

static char *parent_of(const char *path)
{
    return xstrndup(path, (size_t)(strrchr(path, '/') - path));
}

static int delete_entry(const struct copier *c, const char *path)
{
    _cleanup_(freep) char *above = parent_of(path);
    _cleanup_(closep) int parent = -1;

    if (unlinkat(c->copy, path, 0) == 0 || errno == ENOENT)
        return 0;
    if (errno == EISDIR)
        parent = openat(c->copy, above, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    return parent < 0 ? fail(c, path) : state_tree_delete_at(parent, strrchr(path, '/') + 1, c->err);
}

static int delete_vanished(const struct copier *c, const struct scan_entry *entry)
{
    _cleanup_(closep) int source =
        openat(entry->directory, entry->name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    _cleanup_(closedirp) DIR *dir = directory_open_at(c->copy, entry->path, O_NOFOLLOW);
    struct stat st;

    if (source < 0)
        return errno == ENOENT || errno == ENOTDIR ? 0 : fail(c, entry->path);
    if (fstat(source, &st) == 0 && st.st_ino != entry->st.st_ino)
        return 0;
    DIRECTORY_FOREACH (found, dir) {
        _cleanup_(freep) char *path = NULL;

        if (fstatat(source, found->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0)
            continue;
        path = xasprintf("%s/%s", entry->path, found->d_name);
        if (errno != ENOENT ? fail(c, path) : delete_entry(c, path))
            return -EIO;
    }
    return errno != 0 ? fail(c, entry->path) : 0;
}

int local_copy_delete(int copy, const char *path, struct err *err)
{
    const struct copier c = {.copy = copy, .err = err};

    return !streq(path, ".") && has_plain_parents(&c, path) ? delete_entry(&c, path) : 0;
}

/* Leaves an entry of the right type. A file with further names is replaced, because they may be outdated. */
static int create_entry(struct copier *c, const struct scan_entry *entry)
{
    const mode_t type = entry->st.st_mode & S_IFMT;
    char target[PATH_MAX] = "?";
    struct stat own;

    if (fstatat(c->copy, entry->path, &own, AT_SYMLINK_NOFOLLOW) == 0 && (own.st_mode & S_IFMT) == type &&
        (type == S_IFDIR || (type != S_IFLNK && own.st_nlink == 1 && own.st_rdev == entry->st.st_rdev)))
        return 0;
    if (delete_entry(c, entry->path) < 0)
        return -EIO;
    if (type == S_IFLNK && readlinkat(entry->directory, entry->name, target, sizeof target - 1) < 0 &&
        errno != ENOENT && errno != EINVAL)
        return fail(c, entry->path);
    return (type == S_IFDIR   ? mkdirat(c->copy, entry->path, 0700)
            : type == S_IFLNK ? symlinkat(target, c->copy, entry->path)
                              : mknodat(c->copy, entry->path, type | 0600, entry->st.st_rdev)) < 0
               ? fail(c, entry->path)
               : 0;
}

/* NULL: the entry is the first name of its file. */
static const char *earlier_name(struct copier *c, const struct scan_entry *entry)
{
    _cleanup_(freep) char *key =
        xasprintf("%" PRIx64 ":%" PRIx64, (uint64_t)entry->st.st_dev, (uint64_t)entry->st.st_ino);
    char **first = NAME_MAP_ENSURE(&c->first_names, key, char *);

    if (*first != NULL)
        return *first;
    *first = xstrdup(entry->path);
    return NULL;
}

static int link_entry(struct copier *c, const char *first, const struct scan_entry *entry)
{
    const char *path = entry->path;
    struct stat a, b;

    if (fstatat(c->copy, first, &a, AT_SYMLINK_NOFOLLOW) == 0 &&
        fstatat(c->copy, path, &b, AT_SYMLINK_NOFOLLOW) == 0 && a.st_ino == b.st_ino)
        return 0;
    return delete_entry(c, entry->path) ?: linkat(c->copy, first, c->copy, path, 0) < 0 ? fail(c, path) : 0;
}

static int copy_entry(struct copier *c, const struct scan_entry *entry, bool is_changed)
{
    const mode_t mode = entry->st.st_mode;
    const char *first = !S_ISDIR(mode) && entry->st.st_nlink > 1 ? earlier_name(c, entry) : NULL;

    if (now_ms() >= c->until_ms)
        return -ETIME;
    if (first == NULL && !is_changed)
        return 0;
    if (!has_plain_parents(c, entry->path) || (first != NULL && !has_plain_parents(c, first)))
        return err_set(c->err, -EAGAIN, "a directory above %.200s was replaced during the copy", entry->path);
    if (first != NULL)
        return link_entry(c, first, entry);
    return create_entry(c, entry)
               ?: (S_ISDIR(mode) && c->prunes ? delete_vanished(c, entry)
                   : S_ISREG(mode) ? copy_content(c, entry)
                                   : 0)
                      ?: copy_attributes(c, entry);
}

struct copier *local_copy_begin(int copy, uint64_t until_ms, uint64_t size, uint64_t replaced,
                                struct err *err)
{
    struct copier *c = NEW0(struct copier);

    *c = (struct copier){copy, until_ms, size, replaced, .err = err};
    return c;
}

int local_copy_entry(struct copier *c, const struct scan_entry *entry)
{
    return copy_entry(c, entry, true);
}

int local_copy_end(struct copier *c, int result)
{
    for (size_t i = 0; i < c->dated_count; i++) {
        if (result == 0 && has_plain_parents(c, c->dated[i].path))
            result = set_time(c, c->dated[i].path, c->dated[i].mtime);
        free(c->dated[i].path);
    }
    free(c->dated);
    name_map_done(&c->first_names, freep);
    free(c);
    return result;
}

static bool on_entry_by_time(const struct scan_entry *entry, void *data)
{
    struct copier *c = data;
    const struct stat *st = &entry->st;
    struct stat own = {0};
    const bool is_changed = fstatat(c->copy, entry->path, &own, AT_SYMLINK_NOFOLLOW) < 0 ||
                            own.st_mode != st->st_mode || own.st_size != st->st_size ||
                            memcmp(&own.st_mtim, &st->st_mtim, sizeof own.st_mtim) != 0;

    c->size = scan_disk_bytes(st);
    c->replaced = scan_disk_bytes(&own);
    c->has_space = false;
    c->result = c->result ?: copy_entry(c, entry, is_changed);
    return c->result == 0;
}

void local_copy_catch_up(int source, int copy, const struct strlist *only)
{
    struct err err = {0};
    struct copier *c = local_copy_begin(copy, UINT64_MAX, 0, 0, &err);

    c->prunes = only == NULL;
    if (c->prunes)
        (void)scan_path(source, ".", on_entry_by_time, c, &err);
    (void)local_copy_end(c, scan_list(source, only, on_entry_by_time, c, &err) ?: c->result);
}
