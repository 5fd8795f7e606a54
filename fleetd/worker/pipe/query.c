/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/pipe/query.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/worker/pipe/message.h"
#include "protocol/decode.h"
#include "protocol/pipe.h"

#define RESPONSE_MS   4000u /* Besides the request's wait. */
#define PAUSE_MIN_MS  2u    /* Between two looks for the relay. */
#define PAUSE_MAX_MS  200u
#define CLOSE_WAIT_MS 1000u /* The relay of an interrupted job's retry may be starting. */

/* Returns a connected socket, or -ENOENT if there is no relay. */
static int connect_relay(const char *directory, const char *id)
{
    _cleanup_(closep) int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const struct timeval timeout = {.tv_sec = RESPONSE_MS / 1000};

    if (fd < 0)
        return -errno;
    snprintf(address.sun_path, sizeof address.sun_path, "%s/%s/" PIPE_SOCKET, directory, id);
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    if (connect(fd, (const struct sockaddr *)&address, sizeof address) < 0)
        return errno == ECONNREFUSED ? -ENOENT : -errno;
    return TAKE_FD(fd);
}

/* The same, but waits for the relay: systemd starts it some milliseconds after the job was placed. */
static int await_relay(const char *directory, const char *id, uint64_t wait_ms, int cancel_fd)
{
    const uint64_t begin_ms = now_ms();
    struct pollfd cancel = {.fd = cancel_fd, .events = POLLIN};

    for (;;) {
        const int fd = connect_relay(directory, id);
        const uint64_t waited_ms = now_ms() - begin_ms;

        if (fd != -ENOENT || waited_ms >= wait_ms)
            return fd;
        if (poll(&cancel, 1, (int)MIN(PAUSE_MIN_MS + waited_ms / 8, PAUSE_MAX_MS)) > 0)
            return -ECANCELED;
    }
}

static int await_reply(int fd, uint64_t wait_ms, int cancel_fd, Fleet__PipeReply **ret, struct err *err)
{
    struct pollfd fds[] = {{.fd = cancel_fd, .events = POLLIN}, {.fd = fd, .events = POLLIN}};
    Fleet__PipeReply *reply = NULL;

    poll(fds, ARRAY_SIZE(fds), (int)(wait_ms + RESPONSE_MS));
    if (fds[0].revents != 0)
        return -ECANCELED;
    if (fds[1].revents != 0)
        reply = pipe_message_receive(fd, &fleet__pipe_reply__descriptor);
    if (reply == NULL)
        return err_set(err, -EIO, "the relay of the pipe does not respond");
    *ret = reply;
    return 0;
}

int pipe_query(const char *directory, const Fleet__PipeRequest *request, int cancel_fd,
               Fleet__PipeReply **ret, struct err *err)
{
    _cleanup_(closep) int fd = -1;
    uint64_t wait_ms;
    int r;

    if (request == NULL || !pipe_id_is_valid(request->id))
        return err_set(err, -EINVAL, "the query has no valid pipe ID");
    wait_ms = MIN(request->wait_ms, PIPE_WAIT_MS_MAX);
    fd = await_relay(directory, request->id,
                     request->close            ? CLOSE_WAIT_MS
                     : request->key[0] == '\0' ? wait_ms
                                               : 0,
                     cancel_fd);
    if (fd == -ENOENT) {
        Fleet__PipeReply reply = FLEET__PIPE_REPLY__INIT;

        reply.absent = true;
        *ret = decode_copy(&reply);
        return 0;
    }
    r = fd < 0 ? fd : pipe_message_send(fd, &request->base);
    if (r < 0)
        return err_set(err, r, "the relay of the pipe cannot be reached: %s", strerror(-r));
    return await_reply(fd, wait_ms, cancel_fd, ret, err);
}
