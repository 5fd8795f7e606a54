/* SPDX-License-Identifier: Apache-2.0 */
/* TLS on a connection. The handshake runs in the handshaker's thread before the greeting. If only one side
 * uses TLS, each side gets an error in its own protocol. */
#include <config.h>

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "net/conn_state.h"

#define NO_TLS "it does not use TLS: insecure = true must be set on all hosts of a cluster or on none"

#define ALPN_RAFT     "fleet-raft/1"
#define ALPN_SESSION  "fleet-session/1"
#define ALPN_IDENTIFY "fleet-identify/1"
/* A session names its rank as a second protocol, which no server selects. Older versions ignore it. */
#define ALPN_SEEKING "fleet-seeking/1"
#define ALPN_SPARE   "fleet-spare/1"
#define ALPN_URGENT  "fleet-urgent/1"
#define ALPN_VOTER   "fleet-voter/1"

static const struct tls_protocol ranked_sessions[][2] = {
    [CONN_RANK_SEEKING] = {{.name = ALPN_SESSION}, {.name = ALPN_SEEKING}},
    [CONN_RANK_SPARE] = {{.name = ALPN_SESSION}, {.name = ALPN_SPARE}},
    [CONN_RANK_URGENT] = {{.name = ALPN_SESSION}, {.name = ALPN_URGENT}},
    [CONN_RANK_CONSENSUS] = {{.name = ALPN_SESSION}, {.name = ALPN_VOTER}},
};
static const struct tls_protocol protocols[] = {
    {.name = ALPN_RAFT, .demand = TLS_DEMAND_CERTIFICATE},
    {.name = ALPN_SESSION, .demand = TLS_DEMAND_CERTIFICATE},
    /* A wrong clock on either side must not make a living host look dead. The peer gets only a Welcome. */
    {.name = ALPN_IDENTIFY, .demand = TLS_DEMAND_CERTIFICATE, .takes_expired = true},
    {.name = "fleet-join/1", .demand = TLS_DEMAND_NOTHING},
    {.name = "fleet-file-transfer/1", .demand = TLS_DEMAND_CERTIFICATE},
    {.name = "fleet-file-store/1", .demand = TLS_DEMAND_CERTIFICATE},
    {.name = "fleet-stream/1", .demand = TLS_DEMAND_CERTIFICATE},
};
static const Fleet__Purpose purposes[] = {
    FLEET__PURPOSE__PURPOSE_RAFT,   FLEET__PURPOSE__PURPOSE_SESSION,       FLEET__PURPOSE__PURPOSE_IDENTIFY,
    FLEET__PURPOSE__PURPOSE_JOIN,   FLEET__PURPOSE__PURPOSE_FILE_TRANSFER, FLEET__PURPOSE__PURPOSE_FILE_STORE,
    FLEET__PURPOSE__PURPOSE_STREAM,
};

static const struct tls_protocol *protocol_of(Fleet__Purpose purpose)
{
    for (size_t i = 0; i < ARRAY_SIZE(purposes); i++)
        if (purposes[i] == purpose)
            return &protocols[i];
    return NULL;
}

static bool mentions(const uint8_t *bytes, size_t size, const char *name)
{
    return memmem(bytes, size, name, strlen(name)) != NULL;
}

/* A ClientHello has the names of its protocols in plain text. Any peer can claim any rank, so a search is as
 * good as a parser. */
enum conn_rank conn_claimed_rank(const uint8_t *bytes, size_t size)
{
    if (mentions(bytes, size, ALPN_RAFT) || mentions(bytes, size, ALPN_IDENTIFY) ||
        mentions(bytes, size, ALPN_VOTER))
        return CONN_RANK_CONSENSUS;
    if (mentions(bytes, size, ALPN_SEEKING))
        return CONN_RANK_SEEKING;
    if (mentions(bytes, size, ALPN_SPARE))
        return CONN_RANK_SPARE;
    return mentions(bytes, size, ALPN_URGENT) ? CONN_RANK_URGENT : CONN_RANK_ORDINARY;
}

static void conn_handshake_failed(struct conn *conn, const struct tls_result *result)
{
    conn->handshake_error = result->r;
    conn->busy_ms = result->busy_ms;
    if (conn->dialled) {
        conn_shut(conn, result->text);
        return;
    }
    /* A frame's length begins with a zero byte. So the peer is a fleetd with "insecure = true", which expects
     * a Welcome in plain text. */
    if (result->r == -EPROTONOSUPPORT && result->first_byte == 0) {
        port_log_stranger(conn->port, conn->peer, NO_TLS);
        conn_move(conn, CONN_GREETING); /* The refusal ends this state. */
        if (conn_start_reading(conn) < 0)
            conn_shut(conn, NO_TLS);
        else
            conn_refuse(conn,
                        "the server requires TLS, and the client does not use it: insecure = true "
                        "must be set on all hosts of a cluster or on none",
                        "");
        return;
    }
    port_log_stranger(conn->port, conn->peer,
                      result->r == -EPROTONOSUPPORT ? "not a fleet daemon" : result->text);
    conn_shut(conn, result->text);
}

static void on_handshake(struct tls_result *result, void *data)
{
    struct conn *conn = data;
    int r;

    conn->handshake = NULL;
    if (result->r < 0) {
        conn_handshake_failed(conn, result);
        return;
    }
    conn->tls = TAKE_PTR(result->stream);
    if (result->peer != NULL)
        conn->peer_info = *result->peer;
    conn->peer_expired = result->peer_expired;
    if (result->peer != NULL && !conn->dialled)
        port_count_member(conn->port);
    if (!conn->dialled)
        conn->purpose = purposes[result->protocol - protocols];
    conn_move(conn, CONN_GREETING);
    conn_start_timer(conn, conn->answer_ms);
    r = conn_start_greeting(conn);
    if (r < 0)
        conn_shut(conn, uv_strerror(r));
    else
        conn_read_secure(conn, NULL, 0); /* Bytes that arrived together with the end of the handshake. */
}

int conn_start_handshake(struct conn *conn)
{
    const struct port *port = conn->port;
    struct tls_options options = {
        .client = conn->dialled,
        .credentials = conn->credentials,
        .protocols = protocols,
        .protocol_count = ARRAY_SIZE(protocols),
        .take = TLS_TAKE_MACHINES,
        .pinned = conn->pinned,
        .timeout_ms = conn->answer_ms,
    };
    int fd, r;

    if (conn->dialled) {
        options.protocols = protocol_of(conn->purpose);
        options.protocol_count = 1;
        if (options.protocols == NULL)
            return UV_EINVAL;
    }
    if (conn->dialled && conn->purpose == FLEET__PURPOSE__PURPOSE_SESSION &&
        conn->rank != CONN_RANK_ORDINARY) {
        options.protocols = ranked_sessions[conn->rank];
        options.protocol_count = ARRAY_SIZE(ranked_sessions[0]);
    }
    uv_timer_stop(&conn->timer); /* The handshaker has its own timer. */
    memcpy(options.pin, conn->pin, sizeof(options.pin));
    r = uv_fileno((uv_handle_t *)&conn->tcp, &fd);
    if (r < 0)
        return r;
    return tls_handshake_start(conn->rank == CONN_RANK_CONSENSUS ? port->consensus_handshaker
                                                                 : port->handshaker,
                               fd, &options, on_handshake, conn, &conn->handshake);
}
