/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/programs.h"

#include <endian.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/parse.h"
#include "base/str.h"
#include "transfer/jail.h"
#include "transfer/trees/local_copy.h"

#define EXIT_NOT_FOUND 127
#define RSYNC_PARTIAL  23 /* RSYNC_PRUNE cannot look below a file that has become a directory. */
#define RSYNC_VANISHED 24
#define FLUSH_MS       100
#define OUTPUT_MAX     4096u
#define CHUNK_SIZE     (128u * 1024)

struct child {
    const char *const *argv;
    int fds[4];    /* Its descriptors 0 to 3; 0: it inherits that one. */
    int directory; /* For its jail; 0: it has none. */
    bool may_write;
};

static pid_t spawn(const struct child *child)
{
    const pid_t pid = fork();

    if (pid != 0)
        return pid;
    for (int fd = 0; fd <= STDERR_FILENO; fd++)
        if (child->fds[fd] != 0)
            dup2(child->fds[fd], fd);
    if (child->directory != 0)
        jail_enter(child->directory, child->may_write);
    if (child->fds[3] != 0)
        fcntl(dup2(child->fds[3], 3), F_SETFD, 0);
    execvp(child->argv[0], (char *const *)child->argv);
    (void)fprintf(stderr, "%s\n", strerror(errno));
    _exit(EXIT_NOT_FOUND);
}

/* -1: the process was killed, or was not started. */
static int exit_status(pid_t pid)
{
    int status;

    return pid > 0 && waitpid(pid, &status, 0) == pid && WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static char *read_lines(int fd)
{
    char text[OUTPUT_MAX];
    const ssize_t size = pread(fd, text, sizeof text, 0);

    return size > 0 ? xstrndup(text, (size_t)size - (text[size - 1] == '\n')) : xstrdup("");
}

static int capture(struct child *child, char **ret, struct err *err)
{
    _cleanup_(closep) int output = memfd_create("output", MFD_CLOEXEC),
                          errors = memfd_create("errors", MFD_CLOEXEC);
    _cleanup_(freep) char *why = NULL;
    const char *name = child->argv[0];
    int status;

    child->fds[STDOUT_FILENO] = output;
    child->fds[STDERR_FILENO] = errors;
    status = output >= 0 && errors >= 0 ? exit_status(spawn(child)) : -1;
    why = read_lines(errors);
    why[strcspn(why, "\n")] = '\0';
    if (status == EXIT_NOT_FOUND)
        return err_set(err, -ENOPKG, "%s is not installed (%s): install that package there", name, why);
    if (status != 0)
        return err_set(err, status == 1 ? -ENOENT : -EIO, "%s has failed: %s", name, why);
    if (ret != NULL)
        *ret = read_lines(output);
    return 0;
}

int program_run(const char *const *arguments, char **ret, struct err *err)
{
    return capture(&(struct child){.argv = arguments}, ret, err);
}

int rsync_check(struct err *err)
{
    _cleanup_(closep) int directory = open("/usr", O_PATH | O_CLOEXEC);
    /* The option is one of 3.2. */
    struct child child = {ARGUMENTS("rsync", "--compress-choice=zlib", "--version"), .directory = directory};

    return capture(&child, NULL, err);
}

/* ---- rsync's bytes cross the stream in chunks; an empty one ends them ---- */

struct piece {
    uint32_t size; /* Big-endian. */
    char bytes[CHUNK_SIZE];
};

static bool pump_out(int local, int stream, struct piece *chunk)
{
    for (;;) {
        const ssize_t r = read(local, chunk->bytes, sizeof chunk->bytes);
        const size_t size = r > 0 ? (size_t)r : 0;

        chunk->size = htobe32(size);
        if (file_write_all(stream, chunk, sizeof chunk->size + size) < 0)
            return false;
        if (size == 0)
            return true;
    }
}

static bool pump_in(int local, int stream, struct piece *chunk)
{
    while (file_read_all(stream, &chunk->size, sizeof chunk->size) == sizeof chunk->size) {
        const size_t size = be32toh(chunk->size);

        if (size == 0) {
            shutdown(local, SHUT_WR);
            return true;
        }
        if (size > CHUNK_SIZE || file_read_all(stream, chunk->bytes, size) != (ssize_t)size)
            break;
        (void)file_write_all(local, chunk->bytes, size); /* If rsync has ended, its status counts. */
    }
    return false;
}

static pid_t start_pump(bool (*pump)(int, int, struct piece *), int local, int stream)
{
    static struct piece chunk;
    const pid_t pid = fork();

    if (pid == 0 && pump(local, stream, &chunk))
        _exit(EXIT_SUCCESS);
    if (pid <= 0)
        shutdown(local, SHUT_RDWR);
    if (pid == 0)
        _exit(EXIT_FAILURE);
    return pid;
}

/* ---- rsync ---- */

static bool only_deletes(const struct rsync_run *run)
{
    return run->mode == RSYNC_PRUNE || run->mode == RSYNC_PRUNE_LISTED || run->mode == RSYNC_PRUNE_LEAN;
}

static void make_command(const struct rsync_run *run, struct strlist *argv)
{
    static const char *const modes[RSYNC_MODE_COUNT] = {
        [RSYNC_PRUNE] = "-r --delete --existing --ignore-existing",
        [RSYNC_TREE] = "-rS --delete",
        [RSYNC_PATCH] = "-dR --ignore-times --inplace",
        [RSYNC_PATCH_SPARSE] = "-dRS --ignore-times --inplace",
        [RSYNC_REPLACE] = "-dRS --ignore-times",
        [RSYNC_OVERWRITE] = "-dRW --ignore-times --inplace",
        [RSYNC_TOP] = "-d --exclude=*",
        [RSYNC_PRUNE_LISTED] = "-dR --delete --existing --ignore-existing",
        [RSYNC_PRUNE_LEAN] = "-r --delete --existing --ignore-existing",
        [RSYNC_TREE_LEAN] = "-rS --delete",
        [RSYNC_CHECKSUMS] = "-rS --delete --checksum --inplace",
    };
    const bool is_lean = run->mode >= RSYNC_PRUNE_LEAN;
    const bool copies_list = run->mode >= RSYNC_PATCH && run->mode <= RSYNC_OVERWRITE;

    /* A remote shell would pass on the sender's features. These are those of every rsync since 3.2. */
    if (run->list < 0)
        strlist_add_split(argv, is_lean ? "rsync --server -e.iLsfxCIv" : "rsync --server -e.LsfxCIv", ' ');
    else
        strlist_add_split(argv, is_lean ? "rsync" : "rsync --no-inc-recursive", ' ');
    strlist_add(argv, only_deletes(run) && run->mode != RSYNC_PRUNE ? "-lD" : "-lptgoDHAXz");
    strlist_add_split(argv, "--numeric-ids --force --modify-window=-1", ' ');
    strlist_add_split(argv, modes[run->mode], ' ');
    strlist_add_split(argv, "--filter=-x security.selinux,--filter=-x system.*", ',');
    if (run->list < 0) {
        strlist_add_split(argv, ". " JAIL_DATA, ' ');
        return;
    }
    if (copies_list || run->mode == RSYNC_PRUNE_LISTED)
        strlist_add_split(argv, "--files-from=- --from0 --ignore-missing-args", ' ');
    if (copies_list || run->mode == RSYNC_CHECKSUMS)
        strlist_add_split(argv, "--info=progress2 --no-h", ' ');
    strlist_add(argv, "--rsh=sh -c 'exec 4<&0; cat <&4 >&3 & exec cat <&3' sh");
    strlist_add_split(argv, "--blocking-io " JAIL_DATA " target:" JAIL_DATA, ' ');
}

/* A line of progress begins with a number of bytes. The first other line is the cause of any failure. */
static void read_output(const struct rsync_run *run, int fd, struct err *cause)
{
    _cleanup_(fclosep) FILE *output = fdopen(fd, "r");
    char line[256];

    while (output != NULL && fscanf(output, " %255[^\r\n]%*[^\r\n]", line) == 1) {
        const char *rest = line;
        uint64_t bytes;

        if (run->on_progress != NULL && parse_uint64_prefix(&rest, 0, INT64_MAX, &bytes) == 0)
            run->on_progress(bytes, run->data);
        else if (cause->text[0] == '\0' && strstr(line, "has vanished") == NULL)
            (void)err_set(cause, -EIO, "%s", line);
    }
}

/* Keeps the disk at work while rsync receives, so that the sync at the end is short. The process opens the
 * directory again, because each open file reports a failed write only once. It ends rsync's link, and fails,
 * before the disk is full. */
static pid_t start_flusher(const struct rsync_run *run, int link, int rsync_output)
{
    const pid_t pid = fork();
    int directory;

    if (pid != 0)
        return pid;
    directory = openat(run->directory, ".", O_RDONLY | O_CLOEXEC);
    while (only_deletes(run) || !local_copy_is_disk_low(directory)) {
        if (poll(&(struct pollfd){.fd = rsync_output}, 1, FLUSH_MS) != 0)
            _exit(EXIT_SUCCESS);
        syncfs(directory);
    }
    shutdown(link, SHUT_RDWR);
    _exit(EXIT_FAILURE);
}

int rsync_run(const struct rsync_run *run, struct err *err)
{
    _cleanup_(strlist_done) struct strlist argv = {0};
    struct child child = {.directory = run->directory, .may_write = run->list < 0};
    struct err cause = {0};
    int link[2], output[2], status;
    pid_t rsync, in, out, flusher;
    bool is_whole, is_full;

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, link) < 0 || pipe2(output, O_CLOEXEC) < 0)
        return err_set(err, -errno, "cannot run rsync: %s", strerror(errno));
    make_command(run, &argv);
    strlist_take(&argv, NULL);
    child.argv = (const char *const *)argv.items;
    child.fds[STDIN_FILENO] = child.may_write ? link[1] : run->list;
    child.fds[STDOUT_FILENO] = child.may_write ? link[1] : output[1];
    child.fds[STDERR_FILENO] = output[1];
    child.fds[3] = link[1];
    setenv("RSYNC_COMPRESS_LIST", "lz4 zstd zlibx", 1);
    rsync = spawn(&child);
    close(link[1]);
    close(output[1]);
    in = start_pump(pump_in, link[0], run->stream);
    out = start_pump(pump_out, link[0], run->stream);
    flusher = child.may_write ? start_flusher(run, link[0], output[0]) : -1;
    close(link[0]);
    read_output(run, output[0], &cause);
    is_full = exit_status(flusher) == EXIT_FAILURE;
    status = exit_status(rsync);
    is_whole = exit_status(out) == 0;
    is_whole = exit_status(in) == 0 && is_whole;
    if (status == EXIT_NOT_FOUND && rsync_check(err) < 0)
        return -ENOPKG;
    if (is_full)
        return err_set(err, -ENOSPC, "the disk has almost no space left: free some");
    if (!is_whole)
        return err_set(err, -EPIPE, STREAM_ENDED);
    if (status == 0 || status == RSYNC_VANISHED || (status == RSYNC_PARTIAL && only_deletes(run)))
        return 0;
    return err_set(err, -EIO, "%s", cause.text[0] != '\0' ? cause.text : "rsync has failed");
}
