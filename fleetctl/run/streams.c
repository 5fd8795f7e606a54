/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/run/streams.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <sys/param.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/times.h"
#include "fleetctl/run/output.h"
#include "fleetctl/wait/retry.h"
#include "protocol/pipe.h"

#define READ_SIZE ((size_t)64 * 1024)
#define GATHER_MS 30  /* A writer that has filled its pipe needs a moment to fill it again. */
#define TICK_MS   100 /* The longest time in one write(). */

static void drop(struct strbuf *buffer, size_t size)
{
    if (size == 0)
        return;
    buffer->size -= size;
    memmove(buffer->text, buffer->text + size, buffer->size + 1);
}

/* If a long stream uses a pipe, lets that hold a whole request. Then the program at its other end works while
 * a request is open. Short streams leave the user's quota of pipe buffers alone (pipe(7)). */
static void widen(int fd, uint64_t old_offset, uint64_t new_offset)
{
    if (old_offset < PIPE_BULK_MAX && new_offset >= PIPE_BULK_MAX &&
        fcntl(fd, F_GETPIPE_SZ) < (int)PIPE_BULK_MAX)
        fcntl(fd, F_SETPIPE_SZ, PIPE_BULK_MAX);
}

/* ---- input ---- */

static bool is_readable(int fd, int wait_ms)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, wait_ms) > 0;
}

int run_source_fill(struct run_source *source, size_t size, struct err *err)
{
    char bytes[READ_SIZE];
    const uint64_t until_ms = now_ms() + GATHER_MS;
    ssize_t n = 0;

    while (!source->ended && source->bytes.size < size) {
        const uint64_t now = now_ms();

        if (!is_readable(source->fd, n >= PIPE_BUF && until_ms > now ? (int)(until_ms - now) : 0))
            break;
        n = read(source->fd, bytes, MIN(sizeof bytes, size - source->bytes.size));
        if (n < 0 && (errno == EAGAIN || errno == EINTR))
            break;
        if (n < 0)
            return err_set(err, -EIO, "cannot read the standard input: %s", strerror(errno));
        strbuf_add_bytes(&source->bytes, bytes, (size_t)n);
        source->ended = n == 0;
    }
    /* Ctrl-C also kills the writer of a pipeline. That end of the input must not reach the job. */
    return pause_ms(0);
}

bool run_source_is_ready(const struct run_source *source)
{
    return !source->ended && is_readable(source->fd, 0);
}

bool run_source_confirm(struct run_source *source, uint64_t offset)
{
    if (offset < source->offset || offset - source->offset > source->bytes.size)
        return false;
    drop(&source->bytes, offset - source->offset);
    widen(source->fd, source->offset, offset);
    source->offset = offset;
    return true;
}

/* ---- output ---- */

void run_sink_add(struct run_sink *sink, const char *bytes, size_t size, bool last)
{
    widen(sink->fd, sink->offset, sink->offset + size);
    sink->offset += size;
    strbuf_add_bytes(sink->is_terminal ? &sink->held : &sink->bytes, bytes, size);
    if (sink->is_terminal)
        drop(&sink->held, run_output_for_terminal(sink->held.text, sink->held.size, last, &sink->bytes));
}

static void on_tick(int signal)
{
}

/* A timer interrupts the call. O_NONBLOCK would also change the descriptor for other processes. */
ssize_t run_write_briefly(int fd, const char *bytes, size_t size)
{
    const struct timeval tick = {.tv_usec = TICK_MS * 1000L};
    ssize_t n;

    sigaction(SIGALRM, &(struct sigaction){.sa_handler = on_tick}, NULL);
    setitimer(ITIMER_REAL, &(struct itimerval){.it_interval = tick, .it_value = tick}, NULL);
    n = write(fd, bytes, size);
    if (n < 0)
        n = -errno;
    setitimer(ITIMER_REAL, &(struct itimerval){0}, NULL);
    if (n == -EAGAIN)
        poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, TICK_MS);
    return n == -EAGAIN || n == -EINTR ? 0 : n;
}

int run_sink_flush(struct run_sink *sink, uint64_t until_ms, struct err *err)
{
    while (!run_sink_is_empty(sink)) {
        const ssize_t n =
            run_write_briefly(sink->fd, sink->bytes.text + sink->written, sink->bytes.size - sink->written);

        if (n < 0)
            return err_set(err, n == -EPIPE ? -EPIPE : -EIO, "cannot write to standard %s: %s",
                           sink->fd == STDERR_FILENO ? "error" : "output", strerror((int)-n));
        sink->written += (size_t)n;
        if (sink->written == sink->bytes.size) {
            drop(&sink->bytes, sink->written);
            sink->written = 0;
        } else if (pause_ms(0) < 0) {
            return -EINTR;
        } else if (now_ms() >= until_ms) {
            break;
        }
    }
    return 0;
}

void run_sink_done(struct run_sink *sink)
{
    strbuf_done(&sink->bytes);
    strbuf_done(&sink->held);
}
