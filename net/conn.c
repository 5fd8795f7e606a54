/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "net/conn_state.h"

#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/hostname.h"
#include "base/times.h"

#define USER_TIMEOUT_MS 10000 /* If the peer does not acknowledge sent bytes for this long, it is gone. */
/* That timeout also replaces the number of keepalive probes. Three fit into it, so that one lost packet ends
 * no idle connection. */
#define KEEPALIVE_S          7
#define KEEPALIVE_INTERVAL_S 1
/* For all addresses of a name together. A firewall may drop the packets for one of them, and some callers
 * give up after a second. The second round gives each address the full time. */
#define FIRST_ROUND_MS 500u

static void conn_connect_next(struct conn *conn);

static void on_address_closed(uv_handle_t *handle)
{
    struct conn *conn = handle->data;

    conn->tcp_state = HANDLE_NONE;
    if (conn->state == CONN_CLOSED)
        conn_maybe_finish(conn);
    else
        conn_connect_next(conn);
}

/* Gives up the present address. The next one is tried when the handle is closed. */
static void conn_leave_address(struct conn *conn)
{
    conn_close_tcp(conn, on_address_closed);
}

static void on_connect_timeout(uv_timer_t *timer)
{
    conn_leave_address(timer->data);
}

struct conn *conn_new(struct port *port, bool dialled)
{
    struct conn *conn = NEW0(struct conn);

    conn->port = port;
    conn->dialled = dialled;
    conn->answer_ms = port->greeting_ms;
    conn->state = dialled ? CONN_RESOLVING : port->credentials != NULL ? CONN_ARRIVED : CONN_GREETING;
    if (port->credentials != NULL)
        conn->credentials = tls_credentials_ref(port->credentials);
    conn->reader.limit = HELLO_FRAME_MAX;
    conn->tcp.data = conn->timer.data = conn->resolve.data = conn->connect.data = conn;
    uv_timer_init(port->loop, &conn->timer);
    conn->timer_state = HANDLE_OPEN;
    port->refs++;
    DL_APPEND(port->conns, conn);
    return conn;
}

static int conn_init_tcp(struct conn *conn)
{
    int r = uv_tcp_init(conn->port->loop, &conn->tcp);

    if (r == 0)
        conn->tcp_state = HANDLE_OPEN;
    return r;
}

/* These options are not essential, so their errors are ignored. */
static void conn_set_options(struct conn *conn)
{
    unsigned user_timeout_ms = USER_TIMEOUT_MS;
    int fd, interval_s = KEEPALIVE_INTERVAL_S;

    uv_tcp_nodelay(&conn->tcp, 1);
    uv_tcp_keepalive(&conn->tcp, 1, KEEPALIVE_S);
    if (uv_fileno((uv_handle_t *)&conn->tcp, &fd) < 0)
        return;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof(interval_s));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &user_timeout_ms, sizeof(user_timeout_ms));
}

static void conn_set_peer(struct conn *conn)
{
    struct sockaddr_storage address;
    int size = sizeof(address);

    if (uv_tcp_getpeername(&conn->tcp, (struct sockaddr *)&address, &size) < 0)
        return;
    port_format_peer((struct sockaddr *)&address, conn->peer);
    conn->origin = origin_of((struct sockaddr *)&address);
}

/* Starts TLS on a connected socket, or the greeting if there are no credentials. */
static int conn_begin(struct conn *conn)
{
    conn_set_options(conn);
    if (conn->credentials != NULL)
        return conn_start_handshake(conn);
    conn_start_timer(conn, conn->answer_ms);
    return conn_start_greeting(conn);
}

/* 'r' is the result of attaching the socket. */
static void conn_arrive(struct conn *conn, int r)
{
    if (r == 0) {
        conn_set_peer(conn);
        conn_set_options(conn);
        r = conn_admit(conn);
    }
    if (r < 0)
        conn_shut(conn, uv_strerror(r));
}

void conn_start_accepted(struct conn *conn, uv_stream_t *listener)
{
    int r = conn_init_tcp(conn);

    if (r == 0)
        r = uv_accept(listener, (uv_stream_t *)&conn->tcp);
    conn_arrive(conn, r);
}

void conn_start_accepted_fd(struct conn *conn, int fd)
{
    int r = conn_init_tcp(conn);

    if (r == 0)
        r = uv_tcp_open(&conn->tcp, fd);
    if (r < 0)
        close(fd);
    conn_arrive(conn, r);
}

static void on_connected(uv_connect_t *request, int status)
{
    struct conn *conn = request->data;
    int r;

    if (conn->state == CONN_CLOSED || conn->tcp_state != HANDLE_OPEN)
        return;
    if (status < 0) {
        free(conn->reason);
        conn->reason = xstrdup(uv_strerror(status)); /* If all addresses fail, the last error is reported. */
        conn_leave_address(conn);
        return;
    }
    free(conn->reason);
    conn->reason = NULL;
    conn->has_connected = true;
    conn_set_peer(conn);
    conn_move(conn, conn->credentials != NULL ? CONN_HANDSHAKING : CONN_GREETING);
    r = conn_begin(conn);
    if (r < 0)
        conn_shut(conn, uv_strerror(r));
}

static size_t count_addresses(const struct conn *conn)
{
    size_t count = 0;

    for (const struct addrinfo *address = conn->addresses; address != NULL; address = address->ai_next)
        count++;
    return count;
}

/* Tries the next address, with a new handle, because a handle can connect only once. */
static void conn_connect_next(struct conn *conn)
{
    struct addrinfo *address = conn->address;
    int r;

    if (address == NULL && conn->is_hasty) {
        conn->is_hasty = false;
        address = conn->addresses;
    }
    if (address == NULL) {
        conn_shut(conn, "no address responded");
        return;
    }
    conn->address = address->ai_next;
    port_format_peer(address->ai_addr, conn->peer);
    uv_timer_start(&conn->timer, on_connect_timeout,
                   conn->is_hasty ? FIRST_ROUND_MS / count_addresses(conn) : conn->port->greeting_ms, 0);
    r = conn_init_tcp(conn);
    if (r == 0)
        r = uv_tcp_connect(&conn->connect, &conn->tcp, address->ai_addr, on_connected);
    if (r == 0)
        return;
    free(conn->reason);
    conn->reason = xstrdup(uv_strerror(r));
    if (conn->tcp_state == HANDLE_OPEN)
        conn_leave_address(conn);
    else
        conn_shut(conn, uv_strerror(r));
}

static void on_resolved(uv_getaddrinfo_t *request, int status, struct addrinfo *addresses)
{
    struct conn *conn = request->data;

    conn->resolving = false;
    if (conn->state == CONN_CLOSED) {
        uv_freeaddrinfo(addresses);
        if (conn->finished)
            conn_free(conn);
        return;
    }
    if (status < 0) {
        conn_shut(conn, uv_strerror(status));
        return;
    }
    conn->addresses = conn->address = addresses;
    conn->is_hasty = addresses->ai_next != NULL;
    conn_move(conn, CONN_CONNECTING);
    conn_connect_next(conn);
}

static void conn_resolve(struct conn *conn, const struct address *address)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    char service[8];
    int r;

    snprintf(service, sizeof(service), "%d", address->port);
    conn_start_timer(conn, conn->port->greeting_ms);
    r = uv_getaddrinfo(conn->port->loop, &conn->resolve, on_resolved, address->host, service, &hints);
    if (r < 0)
        conn_shut(conn, uv_strerror(r));
    else
        conn->resolving = true;
}

/* Parses an IP address. It needs no resolver, which would use the thread pool that also writes to the
 * disk. */
static bool parse_literal(const struct address *address, struct sockaddr_storage *ret)
{
    return uv_ip4_addr(address->host, address->port, (struct sockaddr_in *)ret) == 0 ||
           uv_ip6_addr(address->host, address->port, (struct sockaddr_in6 *)ret) == 0;
}

void conn_start_dial(struct conn *conn, const char *text)
{
    struct address address;
    struct err err = {0};
    int r;

    snprintf(conn->peer, sizeof(conn->peer), "%s", text);
    r = address_parse(text, &address, &err);
    if (r < 0 || address.host[0] == '\0' || address.port == 0) {
        conn_shut(conn, r < 0 ? err.text : "the address names no host or no port");
    } else if (parse_literal(&address, &conn->literal_address)) {
        conn->literal.ai_addr = (struct sockaddr *)&conn->literal_address;
        conn->address = &conn->literal;
        conn_move(conn, CONN_CONNECTING);
        conn_connect_next(conn);
    } else {
        conn_resolve(conn, &address);
    }
}

int conn_handshake_error(const struct conn *conn)
{
    return conn->handshake_error;
}

uint64_t conn_busy_ms(const struct conn *conn)
{
    return conn->busy_ms;
}

void conn_set_rank(struct conn *conn, enum conn_rank rank)
{
    conn->rank = rank;
}

enum conn_rank conn_rank(const struct conn *conn)
{
    return conn->rank;
}

void conn_set_callbacks(struct conn *conn, const struct conn_callbacks *callbacks, void *data)
{
    conn->callbacks = callbacks;
    conn->data = data;
}

enum conn_age conn_age(const struct conn *conn)
{
    const struct pki_info *shown, *own;

    if (conn_peer_info(conn) == NULL || !conn_peer_trusted(conn) || wall_ms() >= conn->peer_info.not_after_ms)
        return CONN_AGE_UNTRUSTED;
    shown = tls_credentials_own(conn->credentials);
    own = tls_credentials_own(conn->port->credentials);
    if (memcmp(shown->issuer, own->issuer, PKI_KEY_ID_SIZE) != 0 ||
        memcmp(conn->peer_info.issuer, own->issuer, PKI_KEY_ID_SIZE) != 0)
        return CONN_AGE_OTHER_CA;
    return memcmp(shown->fingerprint, own->fingerprint, PKI_FINGERPRINT_SIZE) == 0 ? CONN_AGE_CURRENT
                                                                                   : CONN_AGE_RENEWED;
}

void conn_set_patience(struct conn *conn, uint64_t ms)
{
    conn->answer_ms = ms;
}

bool conn_is_connected(const struct conn *conn)
{
    return conn->state != CONN_RESOLVING && conn->state != CONN_CONNECTING && conn->state != CONN_CLOSED;
}

bool conn_has_connected(const struct conn *conn)
{
    return conn->has_connected;
}

char *conn_own_ip(const struct conn *conn)
{
    struct sockaddr_storage own;
    int size = sizeof(own);
    char text[PORT_PEER_MAX];

    if (uv_tcp_getsockname(&conn->tcp, (struct sockaddr *)&own, &size) < 0)
        return NULL;
    port_format_peer((struct sockaddr *)&own, text);
    return hostname_of_address(text);
}

const char *conn_peer(const struct conn *conn)
{
    return conn->peer;
}

const struct origin *conn_origin(const struct conn *conn)
{
    return &conn->origin;
}

uint64_t conn_peer_server_id(const struct conn *conn)
{
    return conn->peer_server_id;
}

const struct pki_info *conn_peer_info(const struct conn *conn)
{
    return conn->peer_info.name.kind != PKI_NOBODY ? &conn->peer_info : NULL;
}

/* Whether the port trusts this authority now. 'conn->credentials' have the authorities that it trusted at the
 * beginning. A host that joins trusts its pin. */
static bool conn_vouches(const struct conn *conn, const struct pki_info *verified)
{
    return conn->pinned || conn->port->credentials == NULL ||
           tls_credentials_vouch(conn->port->credentials, verified);
}

bool conn_peer_trusted(const struct conn *conn)
{
    return conn->peer_info.name.kind == PKI_NOBODY || conn_vouches(conn, &conn->peer_info);
}

bool conn_peer_proved(const struct conn *conn)
{
    return conn->peer_proved && conn_vouches(conn, &conn->proved_by);
}

bool conn_peer_proof_ended(const struct conn *conn)
{
    return conn->peer_proved && !conn_peer_proved(conn);
}

Fleet__Purpose conn_purpose(const struct conn *conn)
{
    return conn->purpose;
}

bool conn_is_dialled(const struct conn *conn)
{
    return conn->dialled;
}
