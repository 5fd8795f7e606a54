/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/membership/join_client.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/decode.h"
#include "protocol/limits.h"

/* The timeout for one address. It is short, because a dead host does not answer, and others may. */
#define DIAL_MS 3000u
/* The timeout for the answer. The leader writes to the disks of a majority first. */
#define ANSWER_MS      10000u
#define RETRY_MS       500u
#define RETRY_FINAL_MS 5000u
#define REDIRECTS_MAX  3u /* In one attempt. Two hosts may name each other as the leader. */

struct join_client {
    struct port *port;
    struct join_client_callbacks callbacks;
    void *data;
    struct strlist addresses;
    size_t next;
    unsigned redirects;
    char leader[ADDRESS_MAX + 1], dialled[ADDRESS_MAX + 1];
    struct join_token token; /* The token of this attempt, until its secret was sent. */
    struct conn *conn;
    uv_timer_t timer; /* The time of the next attempt, or the timeout of this one. */
    bool refused;     /* The leader has refused the request, and on_trouble() was told so. */
    bool closing;
    void (*closed)(void *data);
    void *closed_data;
};

static void try_next(uv_timer_t *timer);

static void set_timer(struct join_client *join_client, uint64_t ms)
{
    uv_timer_start(&join_client->timer, try_next, ms, 0);
}

static void forget_token(struct join_client *join_client)
{
    explicit_bzero(join_client->token.secret, sizeof join_client->token.secret);
}

/* Ends an attempt. Must be its last action: the callback may close the client. */
static void fail(struct join_client *join_client, bool final, const char *why)
{
    _cleanup_(freep) char *text =
        join_client->dialled[0] != '\0' ? xasprintf("%s: %s", join_client->dialled, why) : xstrdup(why);

    join_client->redirects = 0;
    set_timer(join_client, final ? RETRY_FINAL_MS : RETRY_MS);
    join_client->callbacks.on_trouble(text, final, join_client->data);
}

/* ---- the connection ---- */

static void on_timeout(uv_timer_t *timer)
{
    struct join_client *join_client = timer->data;

    conn_close(join_client->conn, "no response in time");
}

/* The peer has proved to be a machine of the token's cluster. It gets the secret only if it also proves that
 * it may lead. */
static void on_open(struct conn *conn, const Fleet__Welcome *welcome, void *data)
{
    struct join_client *join_client = data;
    Fleet__JoinRequest request = FLEET__JOIN_REQUEST__INIT;
    uint8_t *bytes;
    size_t size;

    if (join_client->callbacks.token != NULL && !conn_peer_proved(conn)) {
        conn_close(conn, "it says that it leads, and does not prove that it has the cluster's data");
        return;
    }
    request.machine = (Fleet__RegisterMachine *)join_client->callbacks.machine(join_client->data);
    if (join_client->callbacks.token != NULL) {
        const struct pki_blob *wanted = join_client->callbacks.request(join_client->data);

        request.secret =
            (ProtobufCBinaryData){.len = sizeof join_client->token.secret, .data = join_client->token.secret};
        request.certificate_request = (ProtobufCBinaryData){.len = wanted->size, .data = wanted->data};
    }
    size = fleet__join_request__get_packed_size(&request);
    bytes = xmalloc(size);
    fleet__join_request__pack(&request, bytes);
    forget_token(join_client);
    uv_timer_start(&join_client->timer, on_timeout, ANSWER_MS, 0);
    conn_send(conn, bytes, size);
    explicit_bzero(bytes, size);
    free(bytes);
}

static void on_reply(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
    struct join_client *join_client = data;
    Fleet__JoinReply *reply = decode(&fleet__join_reply__descriptor, bytes, size);
    struct err err = {0};
    int r;

    if (reply == NULL || (reply->accepted && reply->cluster_id.len != PKI_CLUSTER_ID_SIZE)) {
        conn_close(conn, "its response is invalid");
    } else if (reply->accepted) {
        r = join_client->callbacks.on_admitted(reply, &err, join_client->data);
        if (r < 0) {
            join_client->refused = true;
            conn_close(conn, err_text(&err, r));
        }
    } else {
        join_client->refused = !reply->retry;
        conn_close(conn, reply->reason);
    }
    decode_free(reply);
}

static void on_timer_closed(uv_handle_t *handle)
{
    struct join_client *join_client = handle->data;
    void (*closed)(void *) = join_client->closed;
    void *closed_data = join_client->closed_data;

    strlist_done(&join_client->addresses);
    forget_token(join_client);
    free(join_client);
    closed(closed_data);
}

/* Whether another attempt would fail in the same way: the peer is not of the token's cluster, or speaks no
 * version that this host knows. */
static bool is_final(int handshake_error)
{
    return handshake_error == -EKEYREJECTED || handshake_error == -EKEYEXPIRED ||
           handshake_error == -EACCES || handshake_error == -EPROTONOSUPPORT ||
           handshake_error == -ECONNABORTED;
}

static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    struct join_client *join_client = data;
    _cleanup_(freep) char *why = NULL;

    join_client->conn = NULL;
    forget_token(join_client);
    if (join_client->closing) {
        uv_close((uv_handle_t *)&join_client->timer, on_timer_closed);
        return;
    }
    join_client->leader[0] = '\0';
    /* A host that names itself as the leader is elected, and not ready yet. */
    if (refusal != NULL && refusal->leader_address[0] != '\0' &&
        !streq(refusal->leader_address, join_client->dialled) && join_client->redirects++ < REDIRECTS_MAX) {
        snprintf(join_client->leader, sizeof join_client->leader, "%s", refusal->leader_address);
        set_timer(join_client, 0);
        return;
    }
    if (conn_handshake_error(conn) == -EKEYREJECTED)
        why = xasprintf("it does not prove that it belongs to the token's cluster (%s)", reason);
    fail(join_client, join_client->refused || is_final(conn_handshake_error(conn)),
         why != NULL ? why : reason);
}

static const struct conn_callbacks conn_callbacks = {
    .on_open = on_open, .on_message = on_reply, .on_close = on_close};

static void try_next(uv_timer_t *timer)
{
    struct join_client *join_client = timer->data;
    const char *address = join_client->leader;
    struct err err = {0};
    int r;

    join_client->refused = false;
    join_client->dialled[0] = '\0';
    if (join_client->callbacks.token != NULL) {
        r = join_client->callbacks.token(&join_client->token, &err, join_client->data);
        if (r < 0) {
            fail(join_client, false, err_text(&err, r));
            return;
        }
    }
    if (address[0] == '\0')
        address = join_client->addresses.items[join_client->next++ % join_client->addresses.count];
    snprintf(join_client->dialled, sizeof join_client->dialled, "%s", address);
    join_client->conn = join_client->callbacks.token != NULL
                            ? port_dial_join(join_client->port, join_client->dialled, join_client->token.pin,
                                             &conn_callbacks, join_client)
                            : port_dial(join_client->port, join_client->dialled, FLEET__PURPOSE__PURPOSE_JOIN,
                                        0, &conn_callbacks, join_client);
    uv_timer_start(&join_client->timer, on_timeout, DIAL_MS, 0);
}

/* ---- life ---- */

struct join_client *join_client_new(uv_loop_t *loop, struct port *port, const struct strlist *addresses,
                                    const struct join_client_callbacks *callbacks, void *data)
{
    struct join_client *join_client = NEW0(struct join_client);

    assert(addresses->count > 0);
    join_client->port = port;
    join_client->callbacks = *callbacks;
    join_client->data = data;
    strlist_copy(&join_client->addresses, addresses);
    uv_timer_init(loop, &join_client->timer);
    join_client->timer.data = join_client;
    set_timer(join_client, 0);
    return join_client;
}

void join_client_close(struct join_client *join_client, void (*done)(void *data), void *data)
{
    join_client->closing = true;
    join_client->closed = done;
    join_client->closed_data = data;
    uv_timer_stop(&join_client->timer);
    if (join_client->conn != NULL)
        conn_close(join_client->conn, "done");
    else
        uv_close((uv_handle_t *)&join_client->timer, on_timer_closed);
}
