/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/log_view.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/str.h"

#define PIECE_SIZE 65536u

struct log_view {
    char *path;
    /* The open directory. While it is open, no other directory gets its inode. */
    int directory;
    pid_t janitor;
    /* A socket to the janitor, which waits until it receives a byte or the socket closes. */
    int alive;
};

static bool is_empty(const uint8_t *bytes, size_t size)
{
    return bytes[0] == 0 && memcmp(bytes, bytes + 1, size - 1) == 0;
}

/* Copies a file, and keeps its holes. */
static int copy_bytes(int from, int to)
{
    _cleanup_(freep) uint8_t *piece = xmalloc(PIECE_SIZE);
    off_t size = 0;
    ssize_t n;

    while ((n = read(from, piece, PIECE_SIZE)) > 0) {
        if (!is_empty(piece, (size_t)n)) {
            int r = lseek(to, size, SEEK_SET) < 0 ? -errno : file_write_all(to, piece, (size_t)n);

            if (r < 0)
                return r;
        }
        size += n;
    }
    return n < 0 || ftruncate(to, size) < 0 ? -errno : 0;
}

static int copy_file(const char *path, int directory, const char *name)
{
    _cleanup_(closep) int from = open(path, O_RDONLY | O_CLOEXEC);
    _cleanup_(closep) int to = -1;

    if (from < 0)
        return -errno;
    to = openat(directory, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return to < 0 ? -errno : copy_bytes(from, to);
}

/* Whether libraft may write to this file in place. */
static bool is_changed(const char *name)
{
    return str_has_prefix(name, "open-") || str_has_prefix(name, "metadata");
}

static int fill(const struct log_view *view, const char *directory, struct err *err)
{
    _cleanup_(closedirp) DIR *dir = opendir(directory);

    if (dir == NULL)
        return err_set(err, -errno, "cannot read %s: %s", directory, strerror(errno));
    DIRECTORY_FOREACH (entry, dir) {
        const char *name = entry->d_name;
        _cleanup_(freep) char *path = xasprintf("%s/%s", directory, name);
        int r;

        if (is_changed(name))
            r = copy_file(path, view->directory, name);
        else
            r = symlinkat(path, view->directory, name) < 0 ? -errno : 0;
        if (r < 0)
            return err_set(err, r,
                           "cannot read %s: %s. Parts of it are first copied to %s: check its free space and "
                           "permissions, or set TMPDIR",
                           path, strerror(-r), view->path);
    }
    return 0;
}

/* ---- removing ---- */

/* Whether the path still leads to the view's directory. While it does, nobody else can take the name in a
 * sticky directory such as /tmp. Afterwards, the path may be a link to anything. */
static bool is_in_place(const struct log_view *view)
{
    struct stat ours, named;

    return fstat(view->directory, &ours) == 0 && lstat(view->path, &named) == 0 &&
           ours.st_dev == named.st_dev && ours.st_ino == named.st_ino;
}

/* Removes the view. The files, which have no subdirectories, are removed through the open directory, so no
 * other directory at that path can be hit. rmdir() follows no links. */
static int clear(const struct log_view *view)
{
    _cleanup_(closedirp) DIR *dir = directory_open_at(view->directory, ".", O_NOFOLLOW);

    if (dir == NULL)
        return -errno;
    DIRECTORY_FOREACH (entry, dir)
        (void)unlinkat(view->directory, entry->d_name, 0);
    if (!is_in_place(view))
        return -ENOENT;
    return rmdir(view->path) < 0 ? -errno : 0;
}

/* Closes all other descriptors, so that the janitor does not keep the lock of the data directory. The
 * standard streams stay open: when a reader has seen their end, the view is gone. close_range() needs Linux
 * 5.9, so closefrom() is used. */
static void close_others(const struct log_view *view, int end)
{
    int last = end > view->directory ? end : view->directory;

    if (last < STDERR_FILENO)
        last = STDERR_FILENO;
    for (int fd = STDERR_FILENO + 1; fd < last; fd++)
        if (fd != end && fd != view->directory)
            (void)close(fd);
    closefrom(last + 1);
}

/* Exits with 0 only if everything was removed. */
static _Noreturn void run_janitor(const struct log_view *view, int end)
{
    char byte;

    close_others(view, end);
    while (read(end, &byte, 1) < 0 && errno == EINTR)
        ;
    _exit(clear(view) < 0 ? EXIT_FAILURE : EXIT_SUCCESS);
}

/* Starts the janitor. It gets a socket, because writing to the pipe of a killed janitor would raise
 * SIGPIPE. */
static int start_janitor(struct log_view *view)
{
    int ends[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
        return -errno;
    view->janitor = fork();
    if (view->janitor == 0)
        run_janitor(view, ends[0]);
    if (view->janitor < 0) {
        int r = -errno;

        close(ends[0]);
        close(ends[1]);
        return r;
    }
    close(ends[0]);
    view->alive = ends[1];
    return 0;
}

static int make_directory(struct log_view *view, const char *log, struct err *err)
{
    struct stat st;

    if (mkdtemp(view->path) == NULL)
        return err_set(err, -errno, "cannot create %s to read %s: %s. Set TMPDIR to another directory",
                       view->path, log, strerror(errno));
    view->directory = open(view->path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (view->directory < 0 || fstat(view->directory, &st) < 0) {
        int r = err_set(err, -errno, "cannot open %s, just created to read %s: %s", view->path, log,
                        strerror(errno));

        (void)rmdir(view->path);
        return r;
    }
    if (st.st_uid != geteuid()) /* Then other users could rename files in $TMPDIR. */
        return err_set(err, -EPERM,
                       "%s, just created to read %s, belongs to another user: set TMPDIR to a private or "
                       "sticky directory",
                       view->path, log);
    return 0;
}

/* Creates the directory and its janitor. All signals are blocked meanwhile, so only SIGKILL can leave the
 * directory behind. */
static int make(struct log_view *view, const char *log, struct err *err)
{
    sigset_t all, before;
    int r;

    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    r = make_directory(view, log, err);
    if (r >= 0) {
        r = start_janitor(view);
        if (r < 0) {
            err_set(err, r, "cannot start the process that cleans up %s: %s", view->path, strerror(-r));
            (void)rmdir(view->path);
        }
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return r;
}

static void view_freep(struct log_view **view)
{
    if (*view == NULL)
        return;
    if ((*view)->directory >= 0)
        close((*view)->directory);
    free((*view)->path);
    free(*view);
}

int log_view_new(const char *directory, struct log_view **ret, struct err *err)
{
    const char *base = getenv("TMPDIR");
    /* A relative path would make the links relative to the view. */
    _cleanup_(freep) char *whole = realpath(directory, NULL);
    _cleanup_(view_freep) struct log_view *view = NULL;
    int r;

    if (whole == NULL)
        return err_set(err, -errno, "cannot read %s: %s", directory, strerror(errno));
    view = NEW0(struct log_view);
    view->directory = -1;
    view->path = xasprintf("%s/fleet-log-XXXXXX", base != NULL && base[0] != '\0' ? base : "/tmp");
    r = make(view, directory, err);
    if (r < 0)
        return r;
    r = fill(view, whole, err);
    if (r < 0) {
        log_view_free(TAKE_PTR(view));
        return r;
    }
    *ret = TAKE_PTR(view);
    return 0;
}

const char *log_view_path(const struct log_view *view)
{
    return view->path;
}

/* Sends a byte to the janitor. Closing the socket is not enough, because a process that was forked meanwhile
 * may have it open, too. */
static bool end_janitor(struct log_view *view)
{
    int status;
    pid_t pid;

    (void)send(view->alive, "", 1, MSG_NOSIGNAL);
    close(view->alive);
    do
        pid = waitpid(view->janitor, &status, 0);
    while (pid < 0 && errno == EINTR);
    return pid == view->janitor && WIFEXITED(status) && WEXITSTATUS(status) == EXIT_SUCCESS;
}

void log_view_free(struct log_view *view)
{
    if (view == NULL)
        return;
    if (!end_janitor(view)) /* The janitor was killed, or could not remove everything. */
        (void)clear(view);
    view_freep(&view);
}
