/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/run/pipe_stream.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetctl/streams/stream.h"
#include "fleetctl/wait/retry.h"

#define GREETING_MS  5000u
#define REOPEN_MS    60000u
#define INTERRUPT_MS 200u /* Between two looks for Ctrl-C. */

struct pipe_stream {
    struct ctl_api *api;
    json_t *request;
    struct channel *channel;
    struct run_sink *sinks[FLOW_COUNT];
    size_t in_sink[FLOW_COUNT]; /* Bytes that the sink has, and has not written out. */
    struct retry retry;
};

static ssize_t filter_io(int fd, void *bytes, size_t size, bool writes, void *data)
{
    struct pipe_stream *stream = data;
    struct run_sink *sink = fd < FLOW_COUNT ? stream->sinks[fd] : NULL;
    int r;

    if (sink == NULL || !sink->is_terminal)
        return ctl_stream_io(fd, bytes, size, writes, stream->api);
    if (stream->in_sink[fd] == 0) {
        run_sink_add(sink, bytes, size, false);
        stream->in_sink[fd] = size;
    }
    r = run_sink_flush(sink, 0, NULL);
    if (r < 0 || !run_sink_is_empty(sink))
        return r < 0 ? r : -EAGAIN;
    size = stream->in_sink[fd];
    stream->in_sink[fd] = 0;
    return (ssize_t)size;
}

/* A proxy may pass on status 101, but no bytes. No input is read before this has succeeded. */
static int await_relay(struct channel *channel, struct err *err)
{
    const uint64_t until_ms = now_ms() + GREETING_MS;

    while (!channel->flows[FLOW_INPUT].is_resumed)
        if (now_ms() >= until_ms || channel_turn(channel, NULL, 0, INTERRUPT_MS) < 0)
            return err_set(err, -ETIMEDOUT, "the relay does not respond on the stream");
    return 0;
}

struct pipe_stream *pipe_stream_open(const struct ctl_options *options, json_t *request, bool has_input,
                                     struct run_sink *output, struct run_sink *error)
{
    struct pipe_stream *stream = NEW0(struct pipe_stream);
    struct err err = {0};

    *stream = (struct pipe_stream){.request = request,
                                   .channel = ctl_stream_new(filter_io, stream),
                                   .sinks = {NULL, output, error},
                                   .retry = {.limit_ms = REOPEN_MS}};
    stream->channel->flows[FLOW_INPUT].has_ended = !has_input;
    if (ctl_api_new(options, &stream->api, &err) == 0 &&
        ctl_stream_open(stream->channel, stream->api, request, 0, &err) == 0 &&
        await_relay(stream->channel, &err) == 0)
        return stream;
    log_debug("The leader carries the bytes: %s", err.text);
    pipe_stream_free(stream);
    return NULL;
}

void pipe_stream_free(struct pipe_stream *stream)
{
    if (stream == NULL)
        return;
    ctl_api_free(stream->api);
    json_decref(stream->request);
    free(stream->channel);
    free(stream);
}

bool pipe_stream_is_open(const struct pipe_stream *stream)
{
    return stream->channel->fd >= 0;
}

int pipe_stream_reopen(struct pipe_stream *stream, struct err *err)
{
    if (!pipe_stream_is_open(stream) &&
        ctl_stream_open(stream->channel, stream->api, stream->request, 0, err) < 0)
        return retry_wait(&stream->retry, -ECONNRESET);
    retry_reset(&stream->retry);
    return 0;
}

int pipe_stream_wait(struct pollfd *fds, size_t count, uint64_t wait_ms, void *data, struct err *err)
{
    const struct pipe_stream *stream = data;
    const uint64_t until_ms = now_ms() + wait_ms;
    bool is_over = false;
    int r = 0;

    while (r == 0 && !is_over) {
        r = channel_turn(stream->channel, fds, count, MIN(wait_ms, INTERRUPT_MS));
        if (r < 0)
            return err_set(err, r == -EPROTO ? r : -ENOTCONN, "the stream broke (%s)", strerror(-r));
        r = ctl_stream_check(stream->channel, err) ?: pause_ms(0);
        is_over = now_ms() >= until_ms || pipe_stream_is_complete(stream);
        for (size_t i = 0; i < count; i++)
            is_over = is_over || fds[i].revents != 0;
    }
    return r;
}

void pipe_stream_finish(struct pipe_stream *stream)
{
    stream->channel->flows[FLOW_INPUT].fd = -1;
    channel_send_note(stream->channel, NOTE_JOB_END, 0);
}

bool pipe_stream_is_complete(const struct pipe_stream *stream)
{
    return ctl_stream_is_complete(stream->channel);
}
