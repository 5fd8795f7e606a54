/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/discovery/names_socket.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/http/sockets.h"
#include "net/frame.h"
#include "protocol/decode.h"

struct names_client {
    uv_pipe_t pipe;
    struct names_socket *socket;
    uid_t uid;
    bool closing;
    struct frame_reader reader;
    uint8_t input[4096];
    void *data;
    struct names_client *prev, *next;
};

struct names_socket {
    uv_pipe_t pipe;
    struct names_socket_callbacks callbacks;
    void *data;
    struct names_client *clients;
    size_t client_count;
    bool closed; /* The listening handle is. */
    void (*done)(void *data);
    void *done_data;
};

/* ---- the end ---- */

static void finish(struct names_socket *self)
{
    if (!self->closed || self->clients != NULL)
        return;
    if (self->done != NULL)
        self->done(self->done_data);
    free(self);
}

static void on_client_closed(uv_handle_t *handle)
{
    struct names_client *client = handle->data;
    struct names_socket *self = client->socket;

    self->callbacks.on_closed(client, self->data);
    DL_DELETE(self->clients, client);
    self->client_count--;
    frame_reader_done(&client->reader);
    free(client);
    finish(self);
}

static void client_close(struct names_client *client)
{
    if (client->closing)
        return;
    client->closing = true;
    uv_close((uv_handle_t *)&client->pipe, on_client_closed);
}

static void on_listener_closed(uv_handle_t *handle)
{
    struct names_socket *self = handle->data;

    self->closed = true;
    finish(self);
}

void names_socket_close(struct names_socket *self, void (*done)(void *data), void *data)
{
    struct names_client *client, *next;

    if (self == NULL) {
        done(data);
        return;
    }
    self->done = done;
    self->done_data = data;
    DL_FOREACH_SAFE (self->clients, client, next)
        client_close(client);
    uv_close((uv_handle_t *)&self->pipe, on_listener_closed);
}

/* ---- reading ---- */

static int on_frame(const uint8_t *bytes, size_t size, void *data)
{
    struct names_client *client = data;
    Fleet__WatchServices *message = decode(&fleet__watch_services__descriptor, bytes, size);

    if (message == NULL)
        return -EBADMSG;
    client->socket->callbacks.on_message(client, message, client->socket->data);
    decode_free(message);
    return 0;
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
    struct names_client *client = handle->data;

    *ret = uv_buf_init((char *)client->input, sizeof client->input);
}

static void on_read(uv_stream_t *stream, ssize_t count, const uv_buf_t *buffer)
{
    struct names_client *client = stream->data;

    if (count < 0 || frame_reader_feed(&client->reader, client->input, (size_t)count, on_frame, client) < 0)
        client_close(client);
}

/* ---- writing ---- */

struct write {
    uv_write_t request;
    uint8_t bytes[];
};

static void on_written(uv_write_t *request, int status)
{
    struct names_client *client = request->handle->data;

    free(request->data);
    if (status < 0)
        client_close(client);
}

void names_client_send(struct names_client *client, const uint8_t *bytes, size_t size)
{
    struct write *write;
    uv_buf_t buffer;

    if (client->closing)
        return;
    if (uv_stream_get_write_queue_size((uv_stream_t *)&client->pipe) > NAMES_QUEUE_MAX) {
        client_close(client);
        return;
    }
    write = xmalloc(sizeof *write + FRAME_HEADER_SIZE + size);
    write->request.data = write;
    frame_header_put(write->bytes, size);
    memcpy(write->bytes + FRAME_HEADER_SIZE, bytes, size);
    buffer = uv_buf_init((char *)write->bytes, (unsigned)(FRAME_HEADER_SIZE + size));
    if (uv_write(&write->request, (uv_stream_t *)&client->pipe, &buffer, 1, on_written) < 0) {
        free(write);
        client_close(client);
    }
}

void names_socket_send(struct names_socket *self, const uint8_t *bytes, size_t size)
{
    struct names_client *client;

    if (self != NULL)
        DL_FOREACH (self->clients, client)
            names_client_send(client, bytes, size);
}

void **names_client_data(struct names_client *client)
{
    return &client->data;
}

uid_t names_client_user(const struct names_client *client)
{
    return client->uid;
}

/* ---- connections ---- */

static bool has_room(const struct names_socket *self, uid_t uid)
{
    const struct names_client *client;
    size_t count = 0;

    DL_FOREACH (self->clients, client)
        count += client->uid == uid;
    return self->client_count < NAMES_CLIENTS_MAX && (uid == 0 || count < NAMES_PER_USER_MAX);
}

static uid_t user_of(const uv_pipe_t *pipe)
{
    struct ucred peer;
    socklen_t size = sizeof peer;
    uv_os_fd_t fd;

    if (uv_fileno((const uv_handle_t *)pipe, &fd) < 0 ||
        getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) < 0)
        return (uid_t)-1;
    return peer.uid;
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct names_socket *self = listener->data;
    struct names_client *client;
    uid_t uid;

    if (status < 0)
        return;
    client = NEW0(struct names_client);
    client->socket = self;
    client->reader.limit = NAMES_REQUEST_MAX;
    uv_pipe_init(listener->loop, &client->pipe, 0);
    client->pipe.data = client;
    if (uv_accept(listener, (uv_stream_t *)&client->pipe) < 0) {
        uid = (uid_t)-1;
        client->closing = true;
    } else {
        uid = user_of(&client->pipe);
        client->closing = !has_room(self, uid);
    }
    client->uid = uid;
    DL_APPEND(self->clients, client);
    self->client_count++;
    if (client->closing)
        uv_close((uv_handle_t *)&client->pipe, on_client_closed);
    else
        uv_read_start((uv_stream_t *)&client->pipe, on_alloc, on_read);
}

int names_socket_new(uv_loop_t *loop, const char *path, const struct names_socket_callbacks *callbacks,
                     void *data, struct names_socket **ret, struct err *err)
{
    int fd = http_listen_unix(path, HTTP_NO_GROUP, true, err), r;
    struct names_socket *self;

    if (fd < 0)
        return fd;
    self = NEW0(struct names_socket);
    self->callbacks = *callbacks;
    self->data = data;
    uv_pipe_init(loop, &self->pipe, 0);
    self->pipe.data = self;
    r = uv_pipe_open(&self->pipe, fd);
    if (r < 0)
        close(fd);
    else
        r = uv_listen((uv_stream_t *)&self->pipe, SOMAXCONN, on_connection);
    if (r < 0) {
        uv_close((uv_handle_t *)&self->pipe, on_listener_closed);
        return err_set(err, r, "cannot listen on %s: %s", path, uv_strerror(r));
    }
    *ret = self;
    return 0;
}
