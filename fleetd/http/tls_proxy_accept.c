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
#include "base/str.h"
#include "base/times.h"
#include "fleetd/http/tls_proxy_state.h"
#include "protocol/limits.h"

#define ACCEPTS_PER_TURN 32u /* Then open connections are served. */

/* Otherwise the handshaker itself would close the oldest of all handshakes, whatever its address. */
_Static_assert(TLS_PROXY_HANDSHAKES_MAX <= TLS_HANDSHAKES_MAX,
               "all handshakes of the TLS proxy fit its handshaker");

static const struct tls_protocol protocols[] = {{.name = "http/1.1", .demand = TLS_DEMAND_CERTIFICATE}};

/* Tells a client that speaks HTTP without TLS what is wrong. */
static void answer_plain(const struct tls_proxy_conn *conn)
{
    static const char answer[] =
        "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n"
        "This is the API of fleet over TLS: use https, with a client's certificate.\n";

    (void)send(conn->fd, answer, sizeof answer - 1, MSG_NOSIGNAL | MSG_DONTWAIT);
    shutdown(conn->fd, SHUT_WR);
}

static void on_handshake(struct tls_result *result, void *data)
{
    struct tls_proxy_conn *conn = data;

    conn->handshake = NULL;
    if (result->r < 0) {
        if (result->r == -EPROTONOSUPPORT && result->first_byte >= 'A' && result->first_byte <= 'Z')
            answer_plain(conn);
        tls_proxy_log_refused(conn, result->text);
        tls_proxy_conn_close(conn);
        return;
    }
    conn->stream = TAKE_PTR(result->stream);
    conn->certificate = *result->peer;
    conn->trusted_ms = now_ms();
    access_from_certificate(result->peer, &conn->peer.caller);
    tls_proxy_relay_begin(conn);
}

/* ---- limits ---- */

struct unknown { /* Connections without a certificate yet, oldest first. */
    struct tls_proxy_conn *conns[TLS_PROXY_HANDSHAKES_MAX];
    struct origin origins[TLS_PROXY_HANDSHAKES_MAX];
    size_t count;
};

/* Finds them for one network, or for all if it is NULL. */
static void find_unknown(const struct tls_proxy *tls_proxy, const struct origin *network, struct unknown *ret)
{
    struct tls_proxy_conn *conn;

    ret->count = 0;
    DL_FOREACH (tls_proxy->conns, conn)
        if (conn->state == TLS_PROXY_HANDSHAKE &&
            (network == NULL || origin_same_network(&conn->origin, network))) {
            assert(ret->count < TLS_PROXY_HANDSHAKES_MAX);
            ret->origins[ret->count] = conn->origin;
            ret->conns[ret->count++] = conn;
        }
}

/* At the limit of connections without a certificate, of this network or in total, closes one of them
 * instead of the new one. The new one may be another client behind the same address, and an honest client
 * needs only milliseconds. */
static void make_room(struct tls_proxy *tls_proxy, const struct origin *origin)
{
    const char *why = "there are too many connections from its address that have not shown a certificate";
    struct unknown unknown;
    struct tls_proxy_conn *goes;

    find_unknown(tls_proxy, origin, &unknown);
    if (unknown.count < TLS_PROXY_HANDSHAKES_PER_ADDRESS_MAX) {
        why = "too many connections have not shown a certificate, and its address has most of them";
        find_unknown(tls_proxy, NULL, &unknown);
        if (unknown.count < TLS_PROXY_HANDSHAKES_MAX)
            return;
    }
    goes = unknown.conns[origin_of_crowd(unknown.origins, unknown.count)];
    tls_proxy_log_refused(goes, why);
    tls_proxy_conn_close(goes);
}

/* Returns why a new connection of this address is refused; NULL if it is accepted. */
static const char *refusal(const struct tls_proxy *tls_proxy, const struct origin *origin)
{
    unsigned of_address = 0;
    const struct tls_proxy_conn *conn;

    if (tls_proxy->credentials == NULL)
        return "this host has no certificate yet";
    if (tls_proxy->conn_count >= TLS_PROXY_CONNECTIONS_MAX)
        return "there are too many connections";
    DL_FOREACH (tls_proxy->conns, conn)
        of_address += origin_same_network(&conn->origin, origin);
    return of_address >= TLS_PROXY_PER_ADDRESS_MAX ? "there are too many connections from its address" : NULL;
}

/* ---- accepting ---- */

static void take_in(struct tls_proxy *tls_proxy, int fd, const struct sockaddr_storage *from)
{
    struct tls_proxy_conn *conn = NEW0(struct tls_proxy_conn);
    struct tls_options options = {.credentials = tls_proxy->credentials,
                                  .protocols = protocols,
                                  .protocol_count = ARRAY_SIZE(protocols),
                                  .protocol_optional = true,
                                  .take = TLS_TAKE_MACHINES | TLS_TAKE_CLIENTS,
                                  .timeout_ms = TLS_PROXY_HANDSHAKE_MS};
    const char *why;
    int r;

    conn->tls_proxy = tls_proxy;
    conn->fd = fd;
    conn->pair = -1;
    conn->origin = origin_of((const struct sockaddr *)from);
    conn->progress_ms = now_ms();
    peer_address_text(from, conn->peer.text);
    make_room(tls_proxy, &conn->origin);
    why = refusal(tls_proxy, &conn->origin);
    r = why == NULL
            ? tls_handshake_start(tls_proxy->handshaker, fd, &options, on_handshake, conn, &conn->handshake)
            : 0;
    if (r < 0)
        why = strerror(-r);
    if (why != NULL) {
        tls_proxy_log_refused(conn, why);
        close(fd);
        free(conn);
        return;
    }
    DL_APPEND(tls_proxy->conns, conn);
    tls_proxy->conn_count++;
    atomic_store(&tls_proxy->connections, tls_proxy->conn_count);
    tls_proxy_sweep_start(tls_proxy);
}

static void on_accept(uv_poll_t *poll, int status, int events)
{
    struct tls_proxy_listener *listener = poll->data;

    for (unsigned i = 0; i < ACCEPTS_PER_TURN; i++) {
        struct sockaddr_storage from = {0};
        socklen_t size = sizeof from;
        int fd = accept4(listener->fd, (struct sockaddr *)&from, &size, SOCK_CLOEXEC | SOCK_NONBLOCK);

        if (fd >= 0) {
            take_in(listener->tls_proxy, fd, &from);
        } else if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
            uv_poll_stop(poll); /* The socket would stay readable. */
            listener->paused = true;
            tls_proxy_sweep_start(listener->tls_proxy);
            return;
        } else if (errno == EAGAIN) {
            return;
        }
    }
}

void tls_proxy_listener_resume(struct tls_proxy_listener *listener)
{
    if (listener->paused)
        uv_poll_start(&listener->poll, UV_READABLE, on_accept);
    listener->paused = false;
}

static void on_listener_closed(uv_handle_t *handle)
{
    free(handle->data);
}

void tls_proxy_listener_add(struct tls_proxy *tls_proxy, int fd)
{
    struct tls_proxy_listener *listener = NEW0(struct tls_proxy_listener);

    listener->tls_proxy = tls_proxy;
    listener->fd = fd;
    listener->poll.data = listener;
    if (uv_poll_init(&tls_proxy->thread_loop, &listener->poll, fd) < 0) {
        log_error("The remote API cannot be served on a socket: polling it failed");
        close(fd);
        free(listener);
        return;
    }
    uv_poll_start(&listener->poll, UV_READABLE, on_accept);
    DL_APPEND(tls_proxy->listeners, listener);
}

void tls_proxy_listener_close(struct tls_proxy_listener *listener)
{
    DL_DELETE(listener->tls_proxy->listeners, listener);
    uv_close((uv_handle_t *)&listener->poll, on_listener_closed);
    close(listener->fd);
}
