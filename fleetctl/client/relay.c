/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/client/relay.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"

#define BUFFER_SIZE ((size_t)64 * 1024)
#define STATUS_LINE "HTTP/1."

struct relay {
    int from, to;
    char buffer[BUFFER_SIZE];
};

static void relay_free(struct relay *relay)
{
    if (relay == NULL)
        return;
    closep(&relay->from);
    closep(&relay->to);
    free(relay);
}
DEFINE_FREEP(struct relay, relay)

/* ssh shares the socket, and may have made it non-blocking. */
static bool send_all(int fd, const char *bytes, size_t size)
{
    while (size > 0) {
        const ssize_t sent = send(fd, bytes, size, MSG_NOSIGNAL);

        if (sent >= 0) {
            bytes += sent;
            size -= (size_t)sent;
        } else if (errno != EAGAIN || poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, -1) < 0) {
            return false;
        }
    }
    return true;
}

/* A text that fills the buffer is no greeting. The client gets it, and reports that it is not HTTP. */
static bool skip_greeting(struct relay *relay)
{
    const char *begin = NULL;
    size_t size = 0;

    while (begin == NULL && size < BUFFER_SIZE) {
        const ssize_t got = read(relay->from, relay->buffer + size, BUFFER_SIZE - size);

        if (got <= 0) {
            file_write_all(STDERR_FILENO, relay->buffer, size);
            return false;
        }
        size += (size_t)got;
        begin = memmem(relay->buffer, size, STATUS_LINE, strlen(STATUS_LINE));
    }
    begin = begin ?: relay->buffer;
    return send_all(relay->to, begin, size - (size_t)(begin - relay->buffer));
}

static void *run(void *data)
{
    _cleanup_(relay_freep) struct relay *relay = data;
    bool is_open = skip_greeting(relay);

    while (is_open) {
        const ssize_t size = read(relay->from, relay->buffer, BUFFER_SIZE);

        is_open = size > 0 && send_all(relay->to, relay->buffer, (size_t)size);
    }
    shutdown(relay->to, SHUT_WR);
    return NULL;
}

int relay_start_thread(void *(*work)(void *data), void *data, pthread_t *ret)
{
    sigset_t all, before;
    int r;

    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    r = pthread_create(ret, NULL, work, data);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return -r;
}

int relay_start(int connection)
{
    _cleanup_(relay_freep) struct relay *relay = NEW0(struct relay);
    _cleanup_(closep) int output = -1;
    pthread_t thread;
    int ends[2], r;

    relay->from = -1;
    relay->to = fcntl(connection, F_DUPFD_CLOEXEC, 0);
    if (relay->to < 0 || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
        return -errno;
    relay->from = ends[0];
    output = ends[1];
    r = relay_start_thread(run, relay, &thread);
    if (r < 0)
        return r;
    pthread_detach(thread);
    relay = NULL; /* The thread owns it. */
    return TAKE_FD(output);
}
