/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "net/cluster_port.h"

#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "net/conn_state.h"

/* If the backlog is full, the kernel drops connections of every kind, and their callers retry after a second.
 * The kernel lowers this to net.core.somaxconn. */
#define LISTEN_BACKLOG 4096

/* libuv before 1.45 accepts until the backlog is empty, and later versions accept one connection per turn of
 * the loop. Both pause while a connection is left to them, so the port accepts in batches of its own.
 *
 * A batch may take half as long as the rest of the turn: open connections are served in between, and Raft's
 * new ones get through the backlog of a busy host. The limit is a time, because a count that grows with the
 * turn would lengthen the next turn on a slow processor. */
#define ACCEPTS_PER_TURN_MAX 512u

static void on_handshaker_closed(void *data)
{
    port_unref(data);
}

/* Starts the handshakers' threads when TLS is first needed. They run until the port is closed. */
static void port_start_handshaker(struct port *port)
{
    if (port->handshaker != NULL || port->closing)
        return;
    port->handshaker = tls_handshaker_new(port->loop, TLS_THREAD_NICE);
    port->consensus_handshaker = tls_handshaker_new(port->loop, 0);
    port->refs += 2;
}

struct port *port_new(uv_loop_t *loop, const struct port_identity *identity,
                      const struct port_callbacks *callbacks, void *data)
{
    struct port *port = NEW0(struct port);

    signal(SIGPIPE, SIG_IGN);
    port->loop = loop;
    port->identity = *identity;
    port->callbacks = *callbacks;
    port->data = data;
    port->greeting_ms = PORT_GREETING_MS;
    port->refs = 3;
    uv_prepare_init(loop, &port->flush);
    uv_idle_init(loop, &port->awake);
    uv_idle_init(loop, &port->resume);
    port->flush.data = port->awake.data = port->resume.data = port;
    return port;
}

void port_set_identity(struct port *port, const struct port_identity *identity)
{
    port->identity = *identity;
}

void port_set_level_needed(struct port *port, uint32_t level)
{
    port->identity.level_needed = level;
}

void port_set_credentials(struct port *port, struct tls_credentials *credentials)
{
    struct tls_credentials *before = port->credentials;

    if (credentials != NULL) {
        port_start_handshaker(port);
        tls_credentials_ref(credentials);
    }
    port->credentials = credentials;
    tls_credentials_unref(before);
}

void port_set_greeting_ms(struct port *port, uint64_t ms)
{
    port->greeting_ms = ms;
}

const char *port_listening(const struct port *port)
{
    return port->listening;
}

static void accept_batch(struct port_listener *listener)
{
    struct port *port = listener->port;
    const uint64_t now_ns = uv_hrtime(), end_ns = now_ns + (now_ns - listener->waiting_since_ns) / 2;
    /* Without TLS, callers stay in LANE_ARRIVED until the loop has read from them. */
    const unsigned limit = port->credentials != NULL ? ACCEPTS_PER_TURN_MAX : ARRIVALS_MAX;
    int listen_fd = -1;

    listener->paused = false;
    conn_start_accepted(conn_new(port, false), (uv_stream_t *)&listener->tcp);
    uv_fileno((uv_handle_t *)&listener->tcp, &listen_fd);
    for (unsigned n = 1; n < limit && uv_hrtime() < end_ns; n++) {
        const int fd = accept4(listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

        if (fd < 0)
            return; /* libuv reports a lasting error in the next turn. */
        conn_start_accepted_fd(conn_new(port, false), fd);
    }
}

static void on_resume(uv_idle_t *idle)
{
    struct port *port = idle->data;
    struct port_listener *listener;
    bool again = false;

    LL_FOREACH (port->listeners, listener) {
        if (!listener->paused) {
            listener->waiting_since_ns = 0;
            continue;
        }
        accept_batch(listener);
        listener->waiting_since_ns = uv_hrtime();
        again = true; /* The next turn shows whether more callers wait, and must not sleep. */
    }
    if (!again)
        uv_idle_stop(idle);
}

static void on_connection(uv_stream_t *stream, int status)
{
    struct port_listener *listener = stream->data;
    struct port *port = listener->port;

    if (status < 0) {
        port_log_stranger(port, "the network", uv_strerror(status));
        return;
    }
    if (port->closing)
        return;
    listener->paused = true;
    if (listener->waiting_since_ns == 0)
        listener->waiting_since_ns = uv_hrtime();
    uv_idle_start(&port->resume, on_resume);
}

static void on_listener_closed(uv_handle_t *handle)
{
    struct port_listener *listener = handle->data;
    struct port *port = listener->port;

    LL_DELETE(port->listeners, listener);
    free(listener);
    port_unref(port);
}

static int listener_open(struct port_listener *listener, const struct sockaddr *address)
{
    int r = uv_tcp_bind(&listener->tcp, address, 0); /* Without flags, [::] also accepts IPv4. */

    if (r < 0)
        return r;
    return uv_listen((uv_stream_t *)&listener->tcp, LISTEN_BACKLOG, on_connection);
}

static int listen_on(struct port *port, const struct sockaddr *address)
{
    struct port_listener *listener = NEW0(struct port_listener);
    struct sockaddr_storage bound;
    int r, size = sizeof(bound);

    listener->port = port;
    listener->tcp.data = listener;
    r = uv_tcp_init(port->loop, &listener->tcp);
    if (r < 0) {
        free(listener);
        return r;
    }
    port->refs++;
    LL_PREPEND(port->listeners, listener);
    r = listener_open(listener, address);
    if (r < 0)
        uv_close((uv_handle_t *)&listener->tcp, on_listener_closed);
    else if (port->listening[0] == '\0' &&
             uv_tcp_getsockname(&listener->tcp, (struct sockaddr *)&bound, &size) == 0)
        port_format_peer((struct sockaddr *)&bound, port->listening);
    return r;
}

int port_listen(struct port *port, const char *text, struct err *err)
{
    struct address address;
    struct sockaddr_storage sockaddr;
    const char *host;
    int r;

    assert(!port->closing);
    r = address_parse(text, &address, err);
    if (r < 0)
        return err_prefix(err, r, "cannot listen");
    host = address.host[0] != '\0' ? address.host : "::";
    if (uv_ip4_addr(host, address.port, (struct sockaddr_in *)&sockaddr) < 0 &&
        uv_ip6_addr(host, address.port, (struct sockaddr_in6 *)&sockaddr) < 0)
        return err_set(err, -EINVAL, "cannot listen on \"%s\": not an IP address", text);

    r = listen_on(port, (struct sockaddr *)&sockaddr);
    if ((r == UV_EAFNOSUPPORT || r == UV_EADDRNOTAVAIL) && streq(host, "::")) {
        uv_ip4_addr("0.0.0.0", address.port, (struct sockaddr_in *)&sockaddr); /* The kernel has no IPv6. */
        r = listen_on(port, (struct sockaddr *)&sockaddr);
    }
    if (r < 0)
        return err_set(err, r, "cannot listen on %s: %s", text, uv_strerror(r));
    return 0;
}

struct conn *port_dial(struct port *port, const char *address, Fleet__Purpose purpose, uint64_t to_server_id,
                       const struct conn_callbacks *callbacks, void *data)
{
    struct conn *conn = conn_new(port, true);

    conn->callbacks = callbacks;
    conn->data = data;
    conn->purpose = purpose;
    conn->to_server_id = to_server_id;
    if (purpose == FLEET__PURPOSE__PURPOSE_RAFT || purpose == FLEET__PURPOSE__PURPOSE_IDENTIFY)
        conn->rank = CONN_RANK_CONSENSUS;
    if (port->closing)
        conn_shut(conn, "shutting down");
    else if (!port->identity.has_cluster && purpose != FLEET__PURPOSE__PURPOSE_JOIN)
        conn_shut(conn, "this host is in no cluster yet");
    else
        conn_start_dial(conn, address);
    return conn;
}

struct conn *port_dial_join(struct port *port, const char *address, const uint8_t pin[PKI_PIN_SIZE],
                            const struct conn_callbacks *callbacks, void *data)
{
    struct conn *conn = conn_new(port, true);

    conn->callbacks = callbacks;
    conn->data = data;
    conn->purpose = FLEET__PURPOSE__PURPOSE_JOIN;
    tls_credentials_unref(conn->credentials);
    conn->credentials = tls_credentials_new_nobody();
    conn->pinned = true;
    memcpy(conn->pin, pin, PKI_PIN_SIZE);
    port_start_handshaker(port);
    if (port->closing)
        conn_shut(conn, "shutting down");
    else
        conn_start_dial(conn, address);
    return conn;
}

static void on_handle_closed(uv_handle_t *handle)
{
    port_unref(handle->data);
}

void port_end(struct port *port, const char *(*unwanted)(const struct conn *conn, void *data), void *data)
{
    struct conn *conn, *next;

    DL_FOREACH_SAFE (port->conns, conn, next) {
        const char *why = conn->state == CONN_OPEN ? unwanted(conn, data) : NULL;

        if (why != NULL)
            conn_close(conn, why);
    }
}

void port_close(struct port *port, void (*done)(void *data), void *data)
{
    struct conn *conn;
    struct port_listener *listener;

    assert(!port->closing);
    port->closing = true;
    port->done = done;
    port->done_data = data;
    DL_FOREACH (port->conns, conn) {
        conn_shut(conn, "shutting down");
    }
    LL_FOREACH (port->listeners, listener) {
        if (!uv_is_closing((uv_handle_t *)&listener->tcp))
            uv_close((uv_handle_t *)&listener->tcp, on_listener_closed);
    }
    if (port->handshaker != NULL) {
        tls_handshaker_close(port->handshaker, on_handshaker_closed, port);
        tls_handshaker_close(port->consensus_handshaker, on_handshaker_closed, port);
    }
    uv_close((uv_handle_t *)&port->flush, on_handle_closed);
    uv_close((uv_handle_t *)&port->awake, on_handle_closed);
    uv_close((uv_handle_t *)&port->resume, on_handle_closed);
    pulser_close(TAKE_PTR(port->pulser));
}
