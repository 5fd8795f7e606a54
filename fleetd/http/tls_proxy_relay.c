/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/http/tls_proxy_state.h"
#include "net/tls_stream.h"

/* The most that is in memory for one connection. 'in': the records that one read completes, in a buffer
 * that grows by doubling. GnuTLS: one incomplete record. 'out': one chunk, encrypted. */
_Static_assert(2 * (TLS_PROXY_CHUNK + TLS_RECORD_MAX) + 2 * (TLS_RECORD_MAX + TLS_RECORD_OVERHEAD) <=
                   TLS_PROXY_BUFFERS_MAX,
               "what is on its way in one connection");

/* ---- the end ---- */

static void conn_free(struct tls_proxy_conn *conn)
{
    assert(conn->handles == 0);
    tls_stream_free(conn->stream);
    free(conn->out.bytes);
    strbuf_done(&conn->in);
    free(conn);
}

static void on_poll_closed(uv_handle_t *handle)
{
    struct tls_proxy_conn *conn = handle->data;

    if (--conn->handles == 0)
        conn_free(conn);
}

static void close_pair(struct tls_proxy_conn *conn)
{
    if (conn->pair < 0)
        return;
    uv_close((uv_handle_t *)&conn->pair_poll, on_poll_closed);
    close(conn->pair);
    conn->pair = -1;
}

void tls_proxy_conn_close(struct tls_proxy_conn *conn)
{
    struct tls_proxy *tls_proxy = conn->tls_proxy;

    if (conn->closing)
        return;
    conn->closing = true;
    DL_DELETE(tls_proxy->conns, conn);
    tls_proxy->conn_count--;
    atomic_store(&tls_proxy->connections, tls_proxy->conn_count);
    if (conn->handshake != NULL)
        tls_handshake_cancel(TAKE_PTR(conn->handshake));
    close_pair(conn);
    if (conn->state != TLS_PROXY_HANDSHAKE)
        uv_close((uv_handle_t *)&conn->poll, on_poll_closed);
    close(conn->fd);
    if (conn->handles == 0)
        conn_free(conn);
}

/* Everything is sent. Waits for the client to close, or for the deadline. */
static void restart(struct tls_proxy_conn *conn)
{
    conn->state = TLS_PROXY_LINGER;
    conn->deadline_ms = now_ms() + 1000;
    shutdown(conn->fd, SHUT_WR);
}

static void finish(struct tls_proxy_conn *conn)
{
    conn->state = TLS_PROXY_FINISH;
    conn->deadline_ms = now_ms() + TLS_PROXY_FINISH_MS;
    tls_stream_end(conn->stream);
}

/* ---- to the client ---- */

/* Returns false if it has closed the connection. */
static bool send_out(struct tls_proxy_conn *conn)
{
    for (;;) {
        ssize_t n;

        if (conn->out.sent == conn->out.size) {
            free(conn->out.bytes);
            conn->out.sent = conn->out.size = 0;
            conn->out.bytes = tls_stream_take(conn->stream, &conn->out.size);
            if (conn->out.bytes == NULL) {
                conn->out.size = 0;
                break;
            }
        }
        n = send(conn->fd, conn->out.bytes + conn->out.sent, conn->out.size - conn->out.sent,
                 MSG_NOSIGNAL | MSG_DONTWAIT);
        if (n < 0 && (errno == EAGAIN || errno == EINTR))
            return true;
        if (n < 0) {
            tls_proxy_conn_close(conn);
            return false;
        }
        conn->out.sent += (size_t)n;
        conn->progress_ms = now_ms();
    }
    if (conn->state == TLS_PROXY_FINISH)
        restart(conn);
    return true;
}

static bool has_out(const struct tls_proxy_conn *conn)
{
    return conn->out.size > 0;
}

static bool read_pair(struct tls_proxy_conn *conn)
{
    struct tls_proxy *tls_proxy = conn->tls_proxy;
    ssize_t n = recv(conn->pair, tls_proxy->plain, sizeof tls_proxy->plain, MSG_DONTWAIT);

    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return true;
    if (n <= 0) {
        close_pair(conn);
        finish(conn);
    } else if (tls_stream_write(conn->stream, tls_proxy->plain, (size_t)n, 0, NULL) < 0) {
        tls_proxy_conn_close(conn);
        return false;
    } else {
        conn->progress_ms = now_ms(); /* From now on the client has something to read. */
    }
    return send_out(conn);
}

/* ---- from the client ---- */

static bool send_in(struct tls_proxy_conn *conn)
{
    while (conn->in_sent < conn->in.size) {
        ssize_t n = send(conn->pair, conn->in.text + conn->in_sent, conn->in.size - conn->in_sent,
                         MSG_NOSIGNAL | MSG_DONTWAIT);

        if (n < 0 && (errno == EAGAIN || errno == EINTR))
            return true;
        /* The HTTP server has closed the socket pair. Its last response can still be read from it. */
        if (n < 0) {
            conn->in_sent = conn->in.size;
            break;
        }
        conn->in_sent += (size_t)n;
    }
    strbuf_done(&conn->in);
    conn->in_sent = 0;
    if (conn->client_ended) {
        tls_proxy_conn_close(conn);
        return false;
    }
    return true;
}

static bool read_client(struct tls_proxy_conn *conn)
{
    struct tls_proxy *tls_proxy = conn->tls_proxy;
    ssize_t n = recv(conn->fd, tls_proxy->wire, sizeof tls_proxy->wire, MSG_DONTWAIT);
    struct err err = {0};
    int r = 0;

    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return true;
    if (n <= 0) {
        conn->client_ended = true;
        return send_in(conn);
    }
    tls_stream_feed(conn->stream, tls_proxy->wire, (size_t)n);
    while ((r = tls_stream_read(conn->stream, tls_proxy->plain, sizeof tls_proxy->plain, &err)) > 0)
        strbuf_add_bytes(&conn->in, tls_proxy->plain, (size_t)r);
    if (r == 0) {
        conn->client_ended = true;
    } else if (r != -EAGAIN) {
        log_debug("Closing the remote API connection from %s: %s", conn->peer.text, err_text(&err, r));
        tls_proxy_conn_close(conn);
        return false;
    }
    return send_out(conn) && send_in(conn); /* GnuTLS may have added a message. */
}

/* Drops what the client still sends. */
static void drain(struct tls_proxy_conn *conn)
{
    ssize_t n = recv(conn->fd, conn->tls_proxy->wire, sizeof conn->tls_proxy->wire, MSG_DONTWAIT);

    if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR))
        tls_proxy_conn_close(conn);
}

/* ---- events ---- */

static void on_client(uv_poll_t *poll, int status, int events);
static void on_pair(uv_poll_t *poll, int status, int events);

static void watch(uv_poll_t *poll, int events, uv_poll_cb callback)
{
    if (events == 0)
        uv_poll_stop(poll);
    else
        uv_poll_start(poll, events, callback);
}

/* Waits for the events that allow progress. Neither side is read while the other has unread data. */
static void arm(struct tls_proxy_conn *conn)
{
    bool reads = conn->state == TLS_PROXY_LINGER ||
                 (conn->state == TLS_PROXY_RELAY && !conn->client_ended && conn->in.size == 0);

    watch(&conn->poll, (reads ? UV_READABLE : 0) | (has_out(conn) ? UV_WRITABLE : 0), on_client);
    if (conn->pair >= 0)
        watch(&conn->pair_poll, (has_out(conn) ? 0 : UV_READABLE) | (conn->in.size > 0 ? UV_WRITABLE : 0),
              on_pair);
}

static void on_client(uv_poll_t *poll, int status, int events)
{
    struct tls_proxy_conn *conn = poll->data;

    if (conn->closing)
        return;
    if (conn->state == TLS_PROXY_LINGER) {
        drain(conn);
        return;
    }
    if (status < 0)
        events = UV_READABLE | UV_WRITABLE; /* The next call on the socket returns the error. */
    if ((events & UV_WRITABLE) != 0 && !send_out(conn))
        return;
    if ((events & UV_READABLE) != 0 && conn->state == TLS_PROXY_RELAY && !read_client(conn))
        return;
    arm(conn);
}

static void on_pair(uv_poll_t *poll, int status, int events)
{
    struct tls_proxy_conn *conn = poll->data;

    if (conn->closing || conn->pair < 0)
        return;
    if (status < 0)
        events = UV_READABLE | UV_WRITABLE;
    if ((events & UV_WRITABLE) != 0 && !send_in(conn))
        return;
    if ((events & UV_READABLE) != 0 && !read_pair(conn))
        return;
    arm(conn);
}

void tls_proxy_conn_sweep(struct tls_proxy_conn *conn, uint64_t now, uint64_t wall)
{
    const char *why = NULL;

    if (conn->state == TLS_PROXY_HANDSHAKE)
        return; /* The handshaker limits its time. */
    if (tls_credentials_vouch(conn->tls_proxy->credentials, &conn->certificate))
        conn->trusted_ms = now;
    if (now - conn->trusted_ms >= TLS_PROXY_UNTRUSTED_MS) {
        tls_proxy_log_refused(conn, "the CA of its certificate is no longer trusted");
        tls_proxy_conn_close(conn);
        return;
    }
    if (conn->state != TLS_PROXY_RELAY && now >= conn->deadline_ms)
        why = "the client does not read the rest of the response";
    else if (has_out(conn) && now - conn->progress_ms >= TLS_PROXY_STALL_MS)
        why = "it does not read";
    else if (wall >= conn->certificate.not_after_ms)
        why = "its certificate has expired";
    if (why == NULL)
        return;
    log_debug("Aborting the remote API connection from %s: %s", conn->peer.text, why);
    tls_proxy_conn_close(conn);
}

void tls_proxy_relay_begin(struct tls_proxy_conn *conn)
{
    struct tls_proxy *tls_proxy = conn->tls_proxy;
    struct tls_proxy_client *client = NEW0(struct tls_proxy_client);
    int pair[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair) < 0) {
        log_warn("Refused a remote API client: cannot create a socket (%m)");
        free(client);
        tls_proxy_conn_close(conn);
        return;
    }
    conn->state = TLS_PROXY_RELAY;
    conn->pair = pair[0];
    conn->poll.data = conn->pair_poll.data = conn;
    if (uv_poll_init(&tls_proxy->thread_loop, &conn->poll, conn->fd) < 0 ||
        uv_poll_init(&tls_proxy->thread_loop, &conn->pair_poll, conn->pair) < 0)
        abort(); /* Both are sockets: only out of memory. */
    conn->handles = 2;
    client->fd = pair[1];
    client->peer = conn->peer;
    tls_proxy_hand_over(tls_proxy, client);
    arm(conn);
}
