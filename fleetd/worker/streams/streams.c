/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/streams/streams.h"

#include <errno.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "base/str.h"
#include "base/times.h"
#include "protocol/decode.h"

struct stream {
    struct streams *streams;
    Fleet__StreamPeer *peer;
    const struct stream_callbacks *callbacks; /* NULL: the owner has closed the stream. */
    void *data;
    struct conn *conn; /* NULL: the stream is expected, until 'expires_ms'. */
    uint64_t expires_ms;
    int fd; /* The owner's socket, until an accepted connection has it; or -1. */
    struct stream *prev, *next;
};

static void end(struct stream *stream, const char *why)
{
    DL_DELETE(stream->streams->all, stream);
    closep(&stream->fd);
    if (stream->callbacks != NULL)
        stream->callbacks->on_end(why, stream->data);
    decode_free(stream->peer);
    free(stream);
}

/* The port has compared 'machine_id' with the certificate. The key excludes a former host with that id. */
static bool is_peer(const Fleet__StreamPeer *peer, const struct conn *conn, const char *machine_id)
{
    const struct pki_info *info = conn_peer_info(conn);
    char key[2 * PKI_KEY_ID_SIZE + 1] = "";

    if (info != NULL)
        id_to_hex(info->key_id, sizeof info->key_id, key);
    return streq(machine_id, peer->machine_id) && (peer->key[0] == '\0' || streq(key, peer->key));
}

static void on_open(struct conn *conn, const Fleet__Welcome *welcome, void *data)
{
    const struct stream *stream = data;
    struct err err = {0};
    const int fd = is_peer(stream->peer, conn, welcome->machine_id)
                       ? stream->callbacks->on_open(stream->data, &err)
                       : err_set(&err, -EACCES, "another machine responds at its address");

    if (fd < 0)
        conn_close(conn, err_text(&err, fd));
    else
        conn_splice(conn, fd);
}

static void on_accepted(struct conn *conn, void *data)
{
    conn_splice(conn, TAKE_FD(((struct stream *)data)->fd));
}

static void on_message(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
    conn_close(conn, "a stream has no frames");
}

static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    end(data, reason);
}

static const struct conn_callbacks conn_callbacks = {
    .on_open = on_open, .on_accepted = on_accepted, .on_message = on_message, .on_close = on_close};

struct stream *stream_expect(struct streams *streams, const Fleet__StreamPeer *peer,
                             const struct stream_callbacks *callbacks, void *data)
{
    struct stream *stream = NEW0(struct stream);

    *stream = (struct stream){.streams = streams,
                              .peer = decode_copy(peer),
                              .callbacks = callbacks,
                              .data = data,
                              .expires_ms = now_ms() + STREAM_EXPECT_MS,
                              .fd = -1};
    DL_APPEND(streams->all, stream);
    return stream;
}

struct stream *stream_dial(struct streams *streams, const Fleet__StreamPeer *peer,
                           const struct stream_callbacks *callbacks, void *data)
{
    struct stream *stream = stream_expect(streams, peer, callbacks, data);

    stream->conn =
        port_dial(streams->port, peer->address, FLEET__PURPOSE__PURPOSE_STREAM, 0, &conn_callbacks, stream);
    conn_set_stream_id(stream->conn, stream->peer->id);
    return stream;
}

void stream_close(struct stream *stream)
{
    if (stream == NULL)
        return;
    stream->callbacks = NULL;
    if (stream->conn != NULL)
        conn_close(stream->conn, "the stream was closed");
    else
        end(stream, "");
}

int streams_accept(struct streams *streams, struct conn *conn, const Fleet__Hello *hello,
                   const struct conn_callbacks **ret, void **ret_data, struct err *err)
{
    struct stream *stream;
    int fd;

    DL_FOREACH (streams->all, stream)
        if (stream->conn == NULL && streq(stream->peer->id, hello->stream_id) &&
            is_peer(stream->peer, conn, hello->machine_id))
            break;
    if (stream == NULL)
        return err_set(err, -EACCES, "the leader has assigned no such stream to this machine");
    fd = stream->callbacks->on_open(stream->data, err);
    if (fd < 0) {
        end(stream, err_text(err, fd));
        return fd;
    }
    stream->fd = fd;
    stream->conn = conn;
    *ret = &conn_callbacks;
    *ret_data = stream;
    return 0;
}

void streams_expire(struct streams *streams, uint64_t now_ms)
{
    struct stream *stream = streams->all;

    while (stream != NULL) {
        if (stream->conn != NULL || stream->expires_ms > now_ms) {
            stream = stream->next;
            continue;
        }
        end(stream, "the other machine has not connected");
        stream = streams->all; /* The owner may have closed others. */
    }
}
