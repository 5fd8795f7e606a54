/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/discovery/names_socket.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <systemd/sd-login.h>
#include <unistd.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/budget.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/http/sockets.h"
#include "net/frame.h"
#include "protocol/decode.h"
#include "protocol/record_queue.h"

static const struct budget_rate log_rate = {.burst = 1, .refill_ms = 60000};

struct names_client {
    uv_pipe_t pipe;
    struct names_socket *socket;
    enum names_role role;
    bool closing, writing;
    struct record_queue queue;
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
    struct budget refusals_logged;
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
    record_queue_done(&client->queue);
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

static void write_next(struct names_client *client);

static void on_written(uv_write_t *request, int status)
{
    struct names_client *client = request->handle->data;

    free(request->data);
    client->writing = false;
    if (status < 0)
        client_close(client);
    else
        write_next(client);
}

/* Writes one piece at a time. What changes meanwhile replaces its older record in the queue. */
static void write_next(struct names_client *client)
{
    _cleanup_(strbuf_done) struct strbuf piece = {0};
    struct write *write;
    uv_buf_t buffer;

    if (client->closing || client->writing || !record_queue_take(&client->queue, &piece))
        return;
    write = xmalloc(sizeof *write + FRAME_HEADER_SIZE + piece.size);
    write->request.data = write;
    frame_header_put(write->bytes, piece.size);
    memcpy(write->bytes + FRAME_HEADER_SIZE, piece.text, piece.size);
    buffer = uv_buf_init((char *)write->bytes, (unsigned)(FRAME_HEADER_SIZE + piece.size));
    client->writing = uv_write(&write->request, (uv_stream_t *)&client->pipe, &buffer, 1, on_written) >= 0;
    if (!client->writing) {
        free(write);
        client_close(client);
    }
}

void names_client_send(struct names_client *client, const uint8_t *bytes, size_t size)
{
    if (client->closing)
        return;
    record_queue_add(&client->queue, bytes, size);
    if (client->queue.size > NAMES_QUEUE_MAX)
        client_close(client);
    write_next(client);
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

enum names_role names_client_role(const struct names_client *client)
{
    return client->role;
}

/* ---- connections ---- */

/* The two services may have dynamic users, so their units identify them. That also needs no lookup of a user
 * name, which could block the loop. */
static int identify(struct names_client *client, struct err *err)
{
    _cleanup_(freep) char *unit = NULL;
    struct ucred peer;
    socklen_t size = sizeof peer;
    uv_os_fd_t fd;

    if (uv_fileno((const uv_handle_t *)&client->pipe, &fd) < 0 ||
        getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) < 0)
        return err_set(err, -EACCES, "its user is unknown");
    if (peer.uid == 0 || peer.uid == geteuid())
        client->role = NAMES_ROLE_ROOT;
    else if (sd_peer_get_unit(fd, &unit) >= 0 && streq(unit, "fleet-dns.service"))
        client->role = NAMES_ROLE_DNS;
    else if (unit != NULL && streq(unit, "fleet-forward.service"))
        client->role = NAMES_ROLE_FORWARDER;
    else
        return err_set(err, -EACCES, "uid %u is not root, fleet-dns.service or fleet-forward.service",
                       (unsigned)peer.uid);
    return 0;
}

static int admit(const struct names_socket *self, struct names_client *client, struct err *err)
{
    const struct names_client *other;
    size_t count = 0;
    int r = identify(client, err);

    if (r < 0)
        return r;
    DL_FOREACH (self->clients, other)
        count += !other->closing && other->role == client->role;
    return count < NAMES_CLIENTS_MAX
               ? 0
               : err_set(err, -EMFILE, "its user already has %u connections", NAMES_CLIENTS_MAX);
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct names_socket *self = listener->data;
    struct names_client *client;
    struct err err = {0};
    int r;

    if (status < 0)
        return;
    client = NEW0(struct names_client);
    client->socket = self;
    client->reader.limit = NAMES_REQUEST_MAX;
    uv_pipe_init(listener->loop, &client->pipe, 0);
    client->pipe.data = client;
    r = uv_accept(listener, (uv_stream_t *)&client->pipe);
    if (r >= 0)
        r = admit(self, client, &err);
    DL_APPEND(self->clients, client);
    if (r >= 0) {
        uv_read_start((uv_stream_t *)&client->pipe, on_alloc, on_read);
        return;
    }
    if (budget_take(&self->refusals_logged, log_rate, 1, uv_now(listener->loop)))
        log_warn("Refused a connection to names.sock: %s", err_text(&err, r));
    client_close(client);
}

/* The file stays open to all users where its group would lock the services out: if systemd-sysusers has not
 * created the group, and until the next boot after that or after an upgrade, because services that are
 * running do not have it. */
static int open_socket(const char *path, struct err *err)
{
    const gid_t group = http_find_group(NAMES_GROUP);
    struct stat old;

    if (group == HTTP_NO_GROUP || geteuid() != 0 || (stat(path, &old) == 0 && (old.st_mode & S_IWOTH) != 0))
        return http_listen_unix(path, HTTP_NO_GROUP, true, err);
    return http_listen_unix(path, group, false, err);
}

int names_socket_new(uv_loop_t *loop, const char *path, const struct names_socket_callbacks *callbacks,
                     void *data, struct names_socket **ret, struct err *err)
{
    int fd = open_socket(path, err), r;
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
