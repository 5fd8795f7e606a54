/* SPDX-License-Identifier: Apache-2.0 */
/* The states of a connection, its timer, and how it ends. */
#include <config.h>

#include "net/conn_state.h"

#include <arpa/inet.h>
#include <assert.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "net/pump.h"
#include "protocol/decode.h"

#define STRANGER_LOG_MS 10000u /* At most one message about unknown peers in this time. */
#define RATE_PERIOD_MS  1000u

void port_unref(struct port *port)
{
    void (*done)(void *) = port->done;
    void *data = port->done_data;

    assert(port->refs > 0);
    if (--port->refs > 0)
        return;
    assert(port->closing && port->conns == NULL);
    tls_credentials_unref(port->credentials);
    free(port);
    if (done != NULL)
        done(data);
}

void port_format_peer(const struct sockaddr *address, char peer[PORT_PEER_MAX])
{
    char host[INET6_ADDRSTRLEN] = "?";
    const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)address;
    const struct sockaddr_in *in = (const struct sockaddr_in *)address;

    if (address->sa_family == AF_INET) {
        uv_ip4_name(in, host, sizeof(host));
        snprintf(peer, PORT_PEER_MAX, "%s:%u", host, ntohs(in->sin_port));
    } else if (IN6_IS_ADDR_V4MAPPED(&in6->sin6_addr)) {
        uv_inet_ntop(AF_INET, &in6->sin6_addr.s6_addr[12], host, sizeof(host));
        snprintf(peer, PORT_PEER_MAX, "%s:%u", host, ntohs(in6->sin6_port));
    } else {
        uv_ip6_name(in6, host, sizeof(host));
        snprintf(peer, PORT_PEER_MAX, "[%s]:%u", host, ntohs(in6->sin6_port));
    }
}

void port_log_stranger(struct port *port, const char *peer, const char *what)
{
    uint64_t now = uv_now(port->loop);

    if (port->stranger_log_ms != 0 && now - port->stranger_log_ms < STRANGER_LOG_MS) {
        port->strangers_unlogged++;
        return;
    }
    if (port->strangers_unlogged > 0)
        log_notice("connection from %s: %s (and %u more since the last such message)", peer, what,
                   port->strangers_unlogged);
    else
        log_notice("connection from %s: %s", peer, what);
    port->stranger_log_ms = now > 0 ? now : 1;
    port->strangers_unlogged = 0;
}

unsigned port_members_per_second(struct port *port)
{
    struct port_load *load = &port->load;
    const uint64_t periods = (uv_now(port->loop) - load->period_ms) / RATE_PERIOD_MS;

    if (periods > 0) {
        load->completed_before = periods == 1 ? load->completed : 0;
        load->completed = 0;
        load->period_ms += periods * RATE_PERIOD_MS;
    }
    return load->completed > load->completed_before ? load->completed : load->completed_before;
}

void port_count_member(struct port *port)
{
    (void)port_members_per_second(port); /* Begins a new period if it is due. */
    port->load.completed++;
}

void conn_free_blocks(struct block *block)
{
    struct block *next;

    for (; block != NULL; block = next) {
        next = block->next;
        free(block);
    }
}

void conn_drop_queue(struct conn *conn)
{
    conn_free_blocks(conn->queue); /* libuv owns the blocks that are being written, until on_written(). */
    conn->queue = conn->queue_last = NULL;
    conn->queued = 0;
}

static const bool moves[CONN_STATES][CONN_STATES] = {
    [CONN_RESOLVING] = {[CONN_CONNECTING] = true, [CONN_CLOSED] = true},
    [CONN_CONNECTING] = {[CONN_HANDSHAKING] = true, [CONN_GREETING] = true, [CONN_CLOSED] = true},
    [CONN_ARRIVED] = {[CONN_HANDSHAKING] = true, [CONN_CLOSED] = true},
    [CONN_HANDSHAKING] = {[CONN_GREETING] = true, [CONN_CLOSED] = true},
    [CONN_GREETING] = {[CONN_OPEN] = true, [CONN_LINGERING] = true, [CONN_CLOSED] = true},
    [CONN_OPEN] = {[CONN_LINGERING] = true, [CONN_CLOSED] = true},
    [CONN_LINGERING] = {[CONN_CLOSED] = true},
};

void conn_move(struct conn *conn, enum conn_state to)
{
    assert(moves[conn->state][to]);
    conn->state = to;
    pulse_free(TAKE_PTR(conn->pulse)); /* Only an open connection has one. */
}

void conn_free(struct conn *conn)
{
    struct port *port = conn->port;

    decode_free(conn->refusal);
    frame_reader_done(&conn->reader);
    tls_stream_free(conn->tls);
    tls_credentials_unref(conn->credentials);
    free(conn->reason);
    free(conn);
    port_unref(port);
}

void conn_maybe_finish(struct conn *conn)
{
    if (conn->tcp_state != HANDLE_NONE || conn->timer_state != HANDLE_NONE || conn->finished)
        return;
    conn->finished = true;
    if (conn->callbacks != NULL)
        conn->callbacks->on_close(conn, conn->reason, conn->refusal, conn->data);
    DL_DELETE(conn->port->conns, conn);
    if (!conn->resolving)
        conn_free(conn);
}

static void on_tcp_closed(uv_handle_t *handle)
{
    struct conn *conn = handle->data;

    conn->tcp_state = HANDLE_NONE;
    conn_maybe_finish(conn);
}

static void on_timer_closed(uv_handle_t *handle)
{
    struct conn *conn = handle->data;

    conn->timer_state = HANDLE_NONE;
    conn_maybe_finish(conn);
}

void conn_close_tcp(struct conn *conn, uv_close_cb on_closed)
{
    if (conn->tcp_state != HANDLE_OPEN)
        return;
    conn->tcp_state = HANDLE_CLOSING;
    uv_close((uv_handle_t *)&conn->tcp, on_closed);
}

void conn_leave_lane(struct conn *conn)
{
    if (conn->lane == NULL)
        return;
    DL_DELETE2(conn->lane->conns, conn, lane_prev, lane_next);
    conn->lane->count--;
    conn->lane = NULL;
}

void conn_shut(struct conn *conn, const char *reason)
{
    if (conn->state == CONN_CLOSED)
        return;
    conn_move(conn, CONN_CLOSED);
    if (conn->reason == NULL) /* A lingering connection already has a reason. */
        conn->reason = xstrdup(reason);
    conn_leave_lane(conn);
    if (conn->resolving)
        uv_cancel((uv_req_t *)&conn->resolve);
    pump_stop(TAKE_PTR(conn->pump));
    if (conn->is_spliced)
        close(conn->spliced_fd);
    conn_close_tcp(conn, on_tcp_closed);
    conn->timer_state = HANDLE_CLOSING;
    uv_close((uv_handle_t *)&conn->timer, on_timer_closed);
    if (conn->handshake != NULL)
        tls_handshake_cancel(conn->handshake);
    conn->handshake = NULL;
    conn_drop_queue(conn);
    if (conn->dirty)
        DL_DELETE2(conn->port->dirty, conn, prev_dirty, next_dirty);
    conn->dirty = false;
    if (conn->addresses != NULL)
        uv_freeaddrinfo(conn->addresses);
    conn->addresses = conn->address = NULL;
}

bool conn_has_unread_bytes(const struct conn *conn)
{
    int fd, count;

    return uv_fileno((const uv_handle_t *)&conn->tcp, &fd) == 0 && ioctl(fd, FIONREAD, &count) == 0 &&
           count > 0;
}

bool conn_is_delivering(const struct conn *conn, unsigned within_ms)
{
    struct tcp_info info = {0};
    int fd, count;

    return uv_fileno((const uv_handle_t *)&conn->tcp, &fd) == 0 && ioctl(fd, TIOCOUTQ, &count) == 0 &&
           count > 0 && getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) == 0 &&
           info.tcpi_last_ack_recv < within_ms;
}

static void on_timeout(uv_timer_t *timer)
{
    struct conn *conn = timer->data;

    /* libuv runs timers before it reads. If this process stood still, the caller is not the slow one. */
    if (!conn->dialled && conn->state != CONN_LINGERING && conn_has_unread_bytes(conn)) {
        conn_start_timer(conn, conn->answer_ms);
        return;
    }
    switch (conn->state) {
    case CONN_RESOLVING: conn_shut(conn, "the name was not resolved in time"); break;
    case CONN_ARRIVED:
    case CONN_GREETING:
        if (!conn->dialled)
            port_log_stranger(conn->port, conn->peer, "timed out without sending anything");
        conn_shut(conn, conn->dialled ? "no response in time" : "no greeting in time");
        break;
    case CONN_LINGERING: conn_shut(conn, "lingered"); break;
    case CONN_CONNECTING:
    case CONN_HANDSHAKING:
    case CONN_OPEN:
    case CONN_CLOSED:
    case CONN_STATES: assert(false); break;
    }
}

void conn_start_timer(struct conn *conn, uint64_t ms)
{
    uv_timer_start(&conn->timer, on_timeout, ms, 0);
}

const struct pki_name *conn_peer_name(const struct conn *conn)
{
    return conn->peer_info.name.kind != PKI_NOBODY ? &conn->peer_info.name : NULL;
}
