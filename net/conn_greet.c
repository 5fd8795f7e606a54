/* SPDX-License-Identifier: Apache-2.0 */
/* Sends and receives greetings. greeting.c decides whom to accept. */
#include <config.h>

#include <errno.h>

#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "net/conn_state.h"
#include "net/greeting.h"
#include "net/proof.h"
#include "protocol/decode.h"

/* Proves that this host has the authority's key; NULL: it does not have it. The result uses 'proof' and
 * 'own'. The caller frees own->signature. */
static const Fleet__Proof *conn_prove(struct conn *conn, Fleet__Proof *proof, struct port_proof *own)
{
    const struct port *port = conn->port;
    uint8_t text[PROOF_TEXT_SIZE];

    if (conn->tls == NULL || port->callbacks.prove == NULL ||
        proof_text(conn->tls, conn->dialled, text) < 0 ||
        !port->callbacks.prove(text, sizeof(text), own, port->data))
        return NULL;
    fleet__proof__init(proof);
    proof->signature = (ProtobufCBinaryData){.len = own->signature.size, .data = own->signature.data};
    proof->authorities = own->authorities;
    proof->n_authorities = own->authority_count;
    return proof;
}

static void conn_check_proof(struct conn *conn, const Fleet__Proof *proof)
{
    struct err err = {0};

    if (conn->tls == NULL || proof == NULL)
        return;
    conn->peer_proved = proof_check(proof, conn->tls, !conn->dialled, conn->credentials,
                                    conn->pinned ? conn->pin : NULL, wall_ms(), &conn->proved_by, &err) >= 0;
    if (!conn->peer_proved)
        log_debug("%s: %s", conn->peer, err.text);
}

/* The peer believes a claim of a later history only with a proof. */
static bool claims_history(const struct conn *conn)
{
    return conn->port->identity.history.recoveries > 0 && conn->purpose != FLEET__PURPOSE__PURPOSE_JOIN;
}

/* A stream takes no order from its peer, whose key the leader has named. */
static bool welcome_needs_proof(const struct conn *conn)
{
    if (conn->purpose == FLEET__PURPOSE__PURPOSE_STREAM)
        return claims_history(conn);
    return conn->purpose != FLEET__PURPOSE__PURPOSE_IDENTIFY;
}

void conn_send_hello(struct conn *conn)
{
    struct port_proof own = {0};
    Fleet__Proof proof;
    const Fleet__Proof *shown = conn->purpose == FLEET__PURPOSE__PURPOSE_RAFT || claims_history(conn)
                                    ? conn_prove(conn, &proof, &own)
                                    : NULL;
    size_t size;
    _cleanup_(freep) uint8_t *bytes = greeting_pack_hello(&conn->port->identity, conn->purpose,
                                                          conn->to_server_id, conn->stream_id, shown, &size);

    conn_queue_frame(conn, bytes, size);
    pki_blob_done(&own.signature);
}

static void conn_open(struct conn *conn)
{
    conn_move(conn, CONN_OPEN);
    conn_leave_lane(conn);
    uv_timer_stop(&conn->timer);
    conn->reader.limit =
        conn->purpose == FLEET__PURPOSE__PURPOSE_JOIN && !conn->dialled ? JOIN_FRAME_MAX : FRAME_MAX;
}

static void conn_send_welcome(struct conn *conn, bool accepted, const char *reason,
                              const char *leader_address)
{
    /* A peer that is refused because it does not use TLS learns nothing about this host. */
    static const struct port_identity nobody;
    const struct port_identity *identity = conn->handshake_error == 0 ? &conn->port->identity : &nobody;
    struct port_proof own = {0};
    Fleet__Proof proof;
    Fleet__Welcome welcome = FLEET__WELCOME__INIT;
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    welcome.accepted = accepted;
    welcome.reason = (char *)reason;
    welcome.leader_address = (char *)leader_address;
    if ((accepted && welcome_needs_proof(conn)) || conn->other_history)
        welcome.proof = (Fleet__Proof *)conn_prove(conn, &proof, &own);
    if (conn->purpose == FLEET__PURPOSE__PURPOSE_IDENTIFY) {
        welcome.wall_ms = wall_ms();
        welcome.caller_expired = conn->peer_expired;
    }
    bytes = greeting_pack_welcome(identity, conn->is_ours, welcome, &size);
    conn_queue_frame(conn, bytes, size);
    pki_blob_done(&own.signature);
}

void conn_refuse(struct conn *conn, const char *text, const char *leader_address)
{
    log_debug("refused %s: %s", conn->peer, text);
    conn_send_welcome(conn, false, text, leader_address);
    conn_close(conn, text);
}

/* The Hello must name the purpose and the machine of the TLS handshake. */
static int conn_check_hello_by_certificate(const struct conn *conn, const Fleet__Hello *hello,
                                           struct err *err)
{
    if (conn->tls != NULL && hello->purpose != conn->purpose)
        return err_set(err, -EPERM, "the greeting is for another purpose than the connection");
    return greeting_check_certificate(conn_peer_name(conn), hello->machine_id, err);
}

int conn_check_key(const struct conn *conn, uint64_t server_id, struct err *err)
{
    const struct port *port = conn->port;

    return port->callbacks.check_key != NULL ? port->callbacks.check_key(conn, server_id, err, port->data)
                                             : 0;
}

/* Whether the peer has the CA's key. The proof is valid only in this TLS session, so it also covers what the
 * greeting says. Without TLS there are no proofs. */
static bool conn_has_proof(const struct conn *conn, const Fleet__Proof *proof)
{
    struct pki_info authority;

    return conn->tls == NULL || proof_check(proof, conn->tls, !conn->dialled, conn->credentials, NULL,
                                            wall_ms(), &authority, NULL) >= 0;
}

/* Reports a peer that has a later history. The owner may end this process for it, so the peer must be
 * identified first. This happens before the peer gets an answer. */
static void conn_check_history(struct conn *conn, uint64_t recoveries, const ProtobufCBinaryData *id,
                               const char *machine_id, uint64_t server_id, const Fleet__Proof *proof)
{
    const struct port *port = conn->port;
    struct history_claim claim = {.machine_id = machine_id};

    if ((conn->tls != NULL && conn_peer_name(conn) == NULL) || conn->peer_expired ||
        greeting_check_certificate(conn_peer_name(conn), machine_id, NULL) < 0 ||
        conn_check_key(conn, server_id, NULL) < 0)
        return;
    if (port->callbacks.on_later_history == NULL ||
        !greeting_shows_later(&port->identity, recoveries, id, &claim.history))
        return;
    claim.proved = conn_has_proof(conn, proof);
    if (!claim.proved && conn->dialled && conn->purpose != FLEET__PURPOSE__PURPOSE_JOIN)
        claim.ask = conn->peer;
    port->callbacks.on_later_history(&claim, port->data);
}

/* The Welcome answers the question who is here. */
static void conn_identify(struct conn *conn, const Fleet__Hello *hello)
{
    const struct port *port = conn->port;

    conn->purpose = hello->purpose;
    conn_send_welcome(conn, true, "", "");
    if (hello->moved && port->callbacks.on_moved != NULL && conn_check_key(conn, hello->server_id, NULL) >= 0)
        port->callbacks.on_moved(hello->machine_id, hello->boot_id.data, port->data);
    conn_close(conn, "identification is complete");
}

/* Answers a Hello. */
void conn_receive_hello(struct conn *conn, const uint8_t *bytes, size_t size)
{
    struct port *port = conn->port;
    const struct conn_callbacks *callbacks = NULL;
    char leader_address[ADDRESS_MAX + 1] = "";
    Fleet__Hello *hello = decode(&fleet__hello__descriptor, bytes, size);
    struct err err = {0};
    void *data = NULL;
    int r;

    r = hello == NULL ? -EBADMSG : greeting_check_hello(&port->identity, hello, &err);
    conn->is_ours = r != -EBADMSG && greeting_is_of_cluster(&port->identity, hello);
    if (conn->is_ours) {
        conn->other_history =
            conn_peer_name(conn) != NULL && !conn->peer_expired && greeting_is_behind(&port->identity, hello);
        conn_check_history(conn, hello->recoveries, &hello->history, hello->machine_id, hello->server_id,
                           hello->proof);
    }
    if (r == 0)
        r = conn_check_hello_by_certificate(conn, hello, &err);
    if (r == -EBADMSG) {
        port_log_stranger(port, conn->peer, "not a fleet daemon");
        conn_shut(conn, "not a fleet greeting");
    } else if (r < 0) {
        port_log_stranger(port, conn->peer, err_text(&err, r));
        conn_refuse(conn, err_text(&err, r), "");
    } else if (hello->purpose == FLEET__PURPOSE__PURPOSE_IDENTIFY) {
        conn_identify(conn, hello);
    } else {
        conn->purpose = hello->purpose;
        conn->peer_server_id = hello->server_id;
        if (conn->purpose == FLEET__PURPOSE__PURPOSE_RAFT)
            conn_check_proof(conn, hello->proof);
        r = port->callbacks.on_accept(conn, hello, &callbacks, &data, leader_address, &err, port->data);
        leader_address[ADDRESS_MAX] = '\0';
        if (r == 0 && callbacks == NULL)
            r = err_set(&err, -EAGAIN, "not ready, try again");
        if (r == 0) { /* The owner may have closed the connection in on_accept. Then on_close follows. */
            conn->callbacks = callbacks;
            conn->data = data;
        }
        if (r == 0 && conn->state == CONN_GREETING) {
            conn_send_welcome(conn, true, "", "");
            conn_open(conn);
            if (callbacks->on_accepted != NULL)
                callbacks->on_accepted(conn, data);
        } else if (conn->state == CONN_GREETING) {
            conn_refuse(conn, err_text(&err, r), leader_address);
        }
    }
    decode_free(hello);
}

static int conn_check_server(struct conn *conn, const Fleet__Welcome *welcome, struct err *err)
{
    const struct port *port = conn->port;
    int r = 0;

    conn_check_proof(conn, welcome->proof);
    /* For PURPOSE_IDENTIFY, another key is a valid answer, and identify.c checks it. */
    if (conn->purpose == FLEET__PURPOSE__PURPOSE_RAFT || conn->purpose == FLEET__PURPOSE__PURPOSE_SESSION)
        r = conn_check_key(conn, welcome->server_id, err);
    if (r < 0)
        port_log_stranger(conn->port, conn->peer, err_text(err, r));
    if (r < 0 || conn->purpose != FLEET__PURPOSE__PURPOSE_RAFT || port->callbacks.check_server == NULL)
        return r;
    return port->callbacks.check_server(conn, welcome->server_id, err, port->data);
}

void conn_receive_welcome(struct conn *conn, const uint8_t *bytes, size_t size)
{
    Fleet__Welcome *welcome = decode(&fleet__welcome__descriptor, bytes, size);
    struct err err = {0};

    if (welcome == NULL) {
        conn_shut(conn, "the other side is not a fleet daemon");
        return;
    }
    conn_check_history(conn, welcome->recoveries, &welcome->history, welcome->machine_id, welcome->server_id,
                       welcome->proof);
    if (greeting_check_certificate(conn_peer_name(conn), welcome->machine_id, &err) < 0) {
        conn_shut(conn, err.text);
    } else if (greeting_check_welcome(welcome, conn->to_server_id, &err) < 0) {
        if (!welcome->accepted)
            conn->refusal = TAKE_PTR(welcome);
        conn_shut(conn, err.text);
    } else if (greeting_check_level(&conn->port->identity, conn->purpose, welcome->level, welcome->version,
                                    &err) < 0) {
        port_log_stranger(conn->port, conn->peer, err.text);
        conn_shut(conn, err.text);
    } else if (conn_check_server(conn, welcome, &err) < 0) {
        conn_shut(conn, err.text);
    } else {
        conn->peer_server_id = welcome->server_id;
        conn_open(conn);
        if (conn->callbacks->on_open != NULL)
            conn->callbacks->on_open(conn, welcome, conn->data);
    }
    decode_free(welcome);
}
