/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/streams/requests.h"

#include <errno.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "base/cleanup.h"
#include "fleetd/worker/pipe/message.h"
#include "protocol/decode.h"
#include "protocol/pipe.h"

#define HELPER_SOCKET "/run/fleet-stream.sock" /* As in data/fleet-stream.socket. */

/* Never blocks: the request fits into the buffer of a new socket. */
static int on_open(void *data, struct err *err)
{
    const Fleet__StreamRequest *request = data;
    const Fleet__PipeRequest *pipe = request->pipe;
    _cleanup_(closep) int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = HELPER_SOCKET};
    int r;

    if (pipe != NULL && !pipe_id_is_valid(pipe->id))
        return err_set(err, -EINVAL, "the stream has no valid pipe ID");
    if (pipe != NULL)
        snprintf(address.sun_path, sizeof address.sun_path, PIPE_DIRECTORY "/%s/" PIPE_SOCKET, pipe->id);
    if (fd < 0 || connect(fd, (const struct sockaddr *)&address, sizeof address) < 0)
        r = -errno;
    else
        r = pipe_message_send(fd, pipe != NULL ? &pipe->base : &request->base);
    if (r < 0)
        return err_set(err, r, "%s: %s%s", address.sun_path, strerror(-r),
                       pipe != NULL ? "" : "; check \"systemctl status fleet-stream.socket\" there");
    return TAKE_FD(fd);
}

static void on_end(const char *why, void *data)
{
    decode_free(data);
}

void stream_request_expect(struct streams *streams, const Fleet__StreamRequest *request)
{
    static const struct stream_callbacks callbacks = {.on_open = on_open, .on_end = on_end};

    stream_expect(streams, request->peer, &callbacks, decode_copy(request));
}
