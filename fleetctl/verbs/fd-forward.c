/* SPDX-License-Identifier: Apache-2.0 */
/* fd-forward: connects stdin and stdout to a Unix socket. It is the remote end of --tunnel, for this
 * client and the first fleet's (tests/COMPATIBILITY.md §1.3, §1.7). Each direction has its own buffer and
 * its own end: the end of input is passed on, and the answer still comes back. */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "fleetctl/verbs.h"

#define BUFFER_SIZE (64 * 1024)

struct stream {
    int in, out;
    char buffer[BUFFER_SIZE];
    size_t begin, end; /* The bytes that are read but not written yet. */
    bool no_more_input, done;
};

static int dial(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    _cleanup_(closep) int fd = -1;

    if (path[0] == '\0' || strlen(path) >= sizeof address.sun_path)
        return path[0] == '\0' ? -ENOENT : -ENAMETOOLONG;
    strcpy(address.sun_path, path);
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || connect(fd, (const struct sockaddr *)&address, sizeof address) < 0)
        return -errno;
    return TAKE_FD(fd);
}

/* Reads without blocking, when input or its end is there. */
static int fill(struct stream *s)
{
    ssize_t n = read(s->in, s->buffer, BUFFER_SIZE);

    if (n < 0)
        return errno == EINTR || errno == EAGAIN ? 0 : -errno;
    s->begin = 0;
    s->end = (size_t)n;
    s->no_more_input = n == 0;
    return 0;
}

/* Writes when there is room. A descriptor that is no socket has room for PIPE_BUF bytes then, and blocks
 * for more. */
static int drain(struct stream *s)
{
    const size_t size = s->end - s->begin;
    ssize_t n = send(s->out, s->buffer + s->begin, size, MSG_DONTWAIT | MSG_NOSIGNAL);

    if (n < 0 && errno == ENOTSOCK)
        n = write(s->out, s->buffer + s->begin, size < PIPE_BUF ? size : PIPE_BUF);
    if (n < 0)
        return errno == EINTR || errno == EAGAIN ? 0 : -errno;
    s->begin += (size_t)n;
    return 0;
}

static void pass_end_on(struct stream *s)
{
    _cleanup_(closep) int null = -1;

    s->done = true;
    if (shutdown(s->out, SHUT_WR) == 0 || errno != ENOTSOCK)
        return;
    null = open("/dev/null",
                O_WRONLY |
                    O_CLOEXEC); /* stdout is replaced, not closed, because output_finish() still uses it. */
    if (null >= 0)
        dup2(null, s->out);
}

static bool is_empty(const struct stream *s)
{
    return s->begin == s->end;
}

/* Moves data in one direction, once. */
static int step(struct stream *s, short in_events, short out_events)
{
    int r = 0;

    if (is_empty(s) && !s->no_more_input && in_events != 0)
        r = fill(s);
    else if (!is_empty(s) && out_events != 0)
        r = drain(s);
    if (r == 0 && is_empty(s) && s->no_more_input && !s->done)
        pass_end_on(s);
    return r;
}

/* Returns the input to poll. With a descriptor of -1 poll() ignores it: a closed one would wake it
 * forever. */
static struct pollfd input_of(const struct stream *s)
{
    return (struct pollfd){.fd = is_empty(s) && !s->no_more_input ? s->in : -1, .events = POLLIN};
}

/* Returns the output to poll, even if there is nothing to write: this tells whether the reader is still
 * there. */
static struct pollfd output_of(const struct stream *s)
{
    return (struct pollfd){.fd = s->done ? -1 : s->out, .events = is_empty(s) ? 0 : POLLOUT};
}

/* The reader of this direction has gone. */
static void give_up(struct stream *s)
{
    s->begin = s->end;
    s->no_more_input = s->done = true;
}

static int forward(struct stream *up, struct stream *down)
{
    while (!up->done || !down->done) {
        struct pollfd p[] = {input_of(up), output_of(up), input_of(down), output_of(down)};
        int r;

        if (poll(p, ARRAY_SIZE(p), -1) < 0) {
            if (errno != EINTR)
                return -errno;
            continue;
        }
        if ((p[3].revents & (POLLERR | POLLHUP)) != 0)
            return 0; /* No process is left that could read an error. */
        r = step(down, p[2].revents, p[3].revents);
        if (r < 0)
            return r == -EPIPE ? 0 : r;
        r = (p[1].revents & (POLLERR | POLLHUP)) != 0 ? -EPIPE : step(up, p[0].revents, p[1].revents);
        if (r == -EPIPE || r == -ECONNRESET)
            give_up(up); /* The server's earlier output must still be delivered. */
        else if (r < 0)
            return r;
    }
    return 0;
}

int verb_fd_forward(struct ctl *ctl, const struct strlist *args)
{
    static struct stream up = {.in = STDIN_FILENO}, down = {.out = STDOUT_FILENO};
    _cleanup_(closep) int fd = dial(args->items[0]);
    int r;

    if (fd < 0)
        return ctl_error("Failed dialing remote address: %s: %s", args->items[0], strerror(-fd));
    signal(SIGPIPE, SIG_IGN);
    up.out = down.in = fd;
    r = forward(&up, &down);
    if (r < 0)
        return ctl_error("Encountered error during copy: %s", strerror(-r));
    return CTL_EXIT_DONE;
}
