/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/queries/journal_sync.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>

#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/worker/queries/journal_streams.h"

#define SYNC_S 2u /* A disk may be slow. */

/* One call by varlink: an object of JSON and a NUL each way. */
static const char request[] = "{\"method\":\"io.systemd.Journal.Synchronize\"}";

/* Has journald store everything that it has received, as "journalctl --sync" does. It answers when it has
 * nothing left to read: not while any service writes all the time. */
static int synchronize(void)
{
    const struct sockaddr_un address = {.sun_family = AF_UNIX,
                                        .sun_path = "/run/systemd/journal/io.systemd.journal"};
    const struct timeval timeout = {.tv_sec = SYNC_S};
    _cleanup_(closep) int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    char answer[256];
    ssize_t size;

    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) < 0 ||
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) < 0 ||
        connect(fd, (const struct sockaddr *)&address, sizeof address) < 0 ||
        send(fd, request, sizeof request, MSG_NOSIGNAL) < 0)
        return -errno;
    do {
        size = recv(fd, answer, sizeof answer, 0);
        if (size <= 0)
            return size < 0 ? -errno : -ECONNRESET;
    } while (memchr(answer, '\0', (size_t)size) == NULL);
    return 0;
}

int journal_sync(const char *identifier)
{
    const int r = journal_streams_wait(JOURNAL_DIRECTORY, identifier, now_ms() + SYNC_S * 1000);

    return r == 0 || r == -EAGAIN ? r : synchronize();
}
