/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/pipe/message.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "protocol/decode.h"
#include "protocol/pipe.h"

#define MESSAGE_MAX (PIPE_BULK_MAX + 4096u)

static const struct timeval timeout = {.tv_sec = 5};

/* The size comes first, in the host's byte order: a message that was cut short could still decode. */
int pipe_message_send(int fd, const ProtobufCMessage *message)
{
    const uint32_t size = (uint32_t)protobuf_c_message_get_packed_size(message);
    const size_t total = sizeof size + size;
    _cleanup_(freep) uint8_t *bytes = xmalloc(total);

    memcpy(bytes, &size, sizeof size);
    protobuf_c_message_pack(message, bytes + sizeof size);
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    for (size_t sent = 0; sent < total;) {
        const ssize_t n = send(fd, bytes + sent, total - sent, MSG_NOSIGNAL);

        if (n < 0 && errno != EINTR)
            return -errno;
        sent += n > 0 ? (size_t)n : 0;
    }
    return 0;
}

void *pipe_message_receive(int fd, const ProtobufCMessageDescriptor *type)
{
    _cleanup_(freep) uint8_t *bytes = NULL;
    uint32_t size = 0;

    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    if (file_read_all(fd, &size, sizeof size) != (ssize_t)sizeof size || size > MESSAGE_MAX)
        return NULL;
    bytes = xmalloc(size + 1);
    return file_read_all(fd, bytes, size) != (ssize_t)size ? NULL : decode(type, bytes, size);
}
