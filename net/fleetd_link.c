/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "net/fleetd_link.h"

#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "net/frame.h"
#include "protocol/decode.h"
#include "protocol/limits.h"
#include "protocol/watch.h"

#define RETRY_MS 100u

struct fleetd_link {
    uv_loop_t *loop;
    const char *path;
    const struct fleetd_link_callbacks *callbacks;
    void *data;
    uv_pipe_t pipe;
    uv_connect_t connecting;
    uv_timer_t retry;
    bool connected;
    bool lost; /* It was logged that there is no connection. */
    struct frame_reader reader;
    uint8_t buffer[64 * 1024];
};

struct request {
    uv_write_t write;
    uint8_t frame[];
};

static void connect_now(uv_timer_t *timer);

static void on_closed(uv_handle_t *handle)
{
    struct fleetd_link *link = handle->data;

    frame_reader_done(&link->reader);
    uv_timer_start(&link->retry, connect_now, RETRY_MS, 0);
}

static void lose(struct fleetd_link *link, const char *why)
{
    if (uv_is_closing((uv_handle_t *)&link->pipe))
        return;
    if (!link->lost)
        log_info("No connection to fleetd (%s): using cached records", why);
    link->lost = true;
    link->connected = false;
    uv_close((uv_handle_t *)&link->pipe, on_closed);
}

static int on_frame(const uint8_t *bytes, size_t size, void *data)
{
    struct fleetd_link *link = data;
    Fleet__ServiceRecords *records = decode(&fleet__service_records__descriptor, bytes, size);

    if (records == NULL)
        return -EBADMSG;
    link->callbacks->on_records(records, link->data);
    decode_free(records);
    return 0;
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buffer)
{
    struct fleetd_link *link = handle->data;

    *buffer = uv_buf_init((char *)link->buffer, sizeof link->buffer);
}

static void on_read(uv_stream_t *stream, ssize_t size, const uv_buf_t *buffer)
{
    struct fleetd_link *link = stream->data;
    int r;

    if (size < 0) {
        lose(link, uv_strerror((int)size));
        return;
    }
    r = frame_reader_feed(&link->reader, (const uint8_t *)buffer->base, (size_t)size, on_frame, link);
    if (r < 0)
        lose(link, strerror(-r));
}

static void on_connect(uv_connect_t *request, int status)
{
    struct fleetd_link *link = request->data;

    if (status < 0) {
        lose(link, uv_strerror(status));
        return;
    }
    if (link->lost)
        log_info("Connected to fleetd");
    link->lost = false;
    link->connected = true;
    uv_read_start((uv_stream_t *)&link->pipe, on_alloc, on_read);
    link->callbacks->on_connected(link->data);
}

static void connect_now(uv_timer_t *timer)
{
    struct fleetd_link *link = timer->data;

    link->reader = (struct frame_reader){.limit = FRAME_MAX};
    uv_pipe_init(link->loop, &link->pipe, false);
    link->pipe.data = link->connecting.data = link;
    uv_pipe_connect(&link->connecting, &link->pipe, link->path, on_connect);
}

static void on_written(uv_write_t *write, int status)
{
    free(CONTAINER_OF(write, struct request, write)); /* An error ends the reading, too. */
}

static void send_piece(Fleet__WatchServices *message, void *data)
{
    struct fleetd_link *link = data;
    size_t size = fleet__watch_services__get_packed_size(message);
    struct request *request;
    uv_buf_t buffer;

    if (!link->connected)
        return;
    if (uv_stream_get_write_queue_size((uv_stream_t *)&link->pipe) > FRAME_MAX) {
        lose(link, "it does not read");
        return;
    }
    request = xmalloc(sizeof *request + FRAME_HEADER_SIZE + size);
    frame_header_put(request->frame, size);
    fleet__watch_services__pack(message, request->frame + FRAME_HEADER_SIZE);
    buffer = uv_buf_init((char *)request->frame, (unsigned)(FRAME_HEADER_SIZE + size));
    if (uv_write(&request->write, (uv_stream_t *)&link->pipe, &buffer, 1, on_written) < 0)
        free(request);
}

void fleetd_link_send(struct fleetd_link *link, const Fleet__WatchServices *message)
{
    watch_send_pieces(message, send_piece, link);
}

struct fleetd_link *fleetd_link_new(uv_loop_t *loop, const char *path,
                                    const struct fleetd_link_callbacks *callbacks, void *data)
{
    struct fleetd_link *link = NEW0(struct fleetd_link);

    link->loop = loop;
    link->path = path;
    link->callbacks = callbacks;
    link->data = data;
    uv_timer_init(loop, &link->retry);
    link->retry.data = link;
    connect_now(&link->retry);
    return link;
}
