/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/streams/stream.h"

#include <errno.h>
#include <signal.h>

#include "fleetctl/run/streams.h"
#include "fleetctl/wait/retry.h"

#define STATUS_BAD_GATEWAY 502

static bool is_ending_signal_pending(void)
{
    sigset_t set;

    sigpending(&set);
    return sigismember(&set, SIGHUP) || sigismember(&set, SIGINT) || sigismember(&set, SIGQUIT) ||
           sigismember(&set, SIGTERM);
}

ssize_t ctl_stream_io(int fd, void *bytes, size_t size, bool writes, void *data)
{
    ssize_t n;

    if (fd == ctl_api_stream_fd(data))
        return ctl_api_stream_io(data, bytes, size, writes);
    if (writes && fd <= STDERR_FILENO)
        return run_write_briefly(fd, bytes, size);
    n = channel_plain_io(fd, bytes, size, writes, NULL);
    /* A signal may also kill the writer of a pipeline. That end of the input must not overtake it. */
    return n == 0 && is_ending_signal_pending() ? -EAGAIN : n;
}

struct channel *ctl_stream_new(channel_io *io, void *io_data)
{
    struct channel *channel = channel_new(true);

    signal(SIGPIPE, SIG_IGN);
    channel->io = io;
    channel->io_data = io_data;
    for (int id = 0; id < FLOW_COUNT; id++)
        channel->flows[id].fd = id;
    return channel;
}

int ctl_stream_open(struct channel *channel, struct ctl_api *api, const json_t *body, uint64_t retry_ms,
                    struct err *err)
{
    struct retry retry = {.limit_ms = retry_ms, .pause_ms = RETRY_PAUSE_MS};
    int r;

    do
        r = ctl_api_upgrade(api, "streams", CHANNEL_PROTOCOL, body, err);
    while ((r == -EBUSY || r == -EINPROGRESS || ctl_api_status(api) == STATUS_BAD_GATEWAY) &&
           (r = retry_wait(&retry, r)) == 0);
    if (r < 0)
        return r;
    channel_attach(channel, ctl_api_stream_fd(api));
    return 0;
}

int ctl_stream_check(const struct channel *channel, struct err *err)
{
    static const char *const actions[] = {"read the standard input", "write to standard output",
                                          "write to standard error"};

    for (int id = 0; id < FLOW_COUNT; id++) {
        const int r = channel->flows[id].error;

        if (r < 0)
            return err_set(err, r == -EPIPE || r == -EINTR ? r : -EIO, "cannot %s: %s", actions[id],
                           strerror(-r));
    }
    return 0;
}
