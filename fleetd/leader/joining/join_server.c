/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/joining/join_server.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/origin.h"
#include "base/times.h"
#include "protocol/decode.h"

#define REQUEST_MS 10000u /* The time in which a visitor must have sent its request. */

struct join_server {
    struct join_server_callbacks callbacks;
    void *data;
    struct visitor *visitors;
    unsigned visitor_count;
};

struct visitor {
    struct join_server *join_server;
    struct conn *conn; /* NULL: the connection has ended. */
    uint64_t since_ms;
    bool busy;      /* Its registration is under way. */
    bool dismissed; /* The connection is being closed, and does not count towards the limit. */
    struct join_server_pass pass;
    struct visitor *prev, *next;
};

static void send_reply(struct visitor *visitor, const Fleet__JoinReply *reply)
{
    size_t size = fleet__join_reply__get_packed_size(reply);
    _cleanup_(freep) uint8_t *bytes = xmalloc(size);

    fleet__join_reply__pack(reply, bytes);
    conn_send(visitor->conn, bytes, size);
}

static void dismiss(struct visitor *visitor, const char *why)
{
    visitor->join_server->visitor_count -= !visitor->dismissed;
    visitor->dismissed = true;
    if (visitor->conn != NULL)
        conn_close(visitor->conn, why);
}

static void refuse(struct visitor *visitor, bool again, const char *why)
{
    Fleet__JoinReply reply = FLEET__JOIN_REPLY__INIT;

    reply.reason = (char *)why;
    reply.retry = again;
    send_reply(visitor, &reply);
    dismiss(visitor, "may not join"); /* Each connection gets one answer. */
}

static void let_in(struct visitor *visitor)
{
    Fleet__JoinReply reply = FLEET__JOIN_REPLY__INIT;

    reply.accepted = true;
    visitor->join_server->callbacks.fill(&reply, visitor->join_server->data);
    if (reply.n_chain > 0)
        reply.chain[0] = (ProtobufCBinaryData){.len = visitor->pass.certificate.size,
                                               .data = visitor->pass.certificate.data};
    send_reply(visitor, &reply);
}

static void visitor_release(struct visitor *visitor)
{
    if (visitor->busy || visitor->conn != NULL)
        return;
    dismiss(visitor, NULL);
    DL_DELETE(visitor->join_server->visitors, visitor);
    pki_blob_done(&visitor->pass.certificate);
    free(visitor);
}

static void on_admit_done(bool admitted, bool again, const char *why, void *data)
{
    struct visitor *visitor = data;

    visitor->busy = false;
    if (visitor->conn != NULL && admitted)
        let_in(visitor);
    else if (visitor->conn != NULL)
        refuse(visitor, again, why);
    visitor_release(visitor);
}

static void on_request(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
    struct visitor *visitor = data;
    struct join_server *join_server = visitor->join_server;
    Fleet__JoinRequest *request = decode(&fleet__join_request__descriptor, bytes, size);
    struct join_server_pass pass = {0};
    struct err err = {0};
    int r;

    if (request == NULL || request->machine == NULL || visitor->busy) {
        conn_close(conn, "its join request is invalid");
    } else if ((r = join_server->callbacks.check(request, conn_peer(conn), &pass, &err, join_server->data)) <
               0) {
        refuse(visitor, r == -EAGAIN || r == -EEXIST, err_text(&err, r));
    } else {
        pki_blob_done(&visitor->pass.certificate);
        visitor->pass = pass;
        visitor->busy = true;
        join_server->callbacks.admit(request->machine, &visitor->pass, on_admit_done, visitor,
                                     join_server->data);
    }
    decode_free(request);
}

static void on_visitor_gone(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    struct visitor *visitor = data;

    visitor->conn = NULL;
    visitor_release(visitor);
}

static const struct conn_callbacks visitor_callbacks = {.on_message = on_request,
                                                        .on_close = on_visitor_gone};

struct join_server *join_server_new(const struct join_server_callbacks *callbacks, void *data)
{
    struct join_server *join_server = NEW0(struct join_server);

    join_server->callbacks = *callbacks;
    join_server->data = data;
    return join_server;
}

/* Ends a connection from the address that has most of them, so that one network cannot keep others out. */
static void make_room(struct join_server *join_server)
{
    struct visitor *idle[JOIN_SERVER_VISITORS_MAX], *visitor;
    struct origin origins[JOIN_SERVER_VISITORS_MAX];
    size_t count = 0;

    DL_FOREACH (join_server->visitors, visitor) {
        if (visitor->conn == NULL || visitor->busy || visitor->dismissed)
            continue;
        origins[count] = *conn_origin(visitor->conn);
        idle[count++] = visitor;
    }
    if (count > 0)
        dismiss(idle[origin_of_crowd(origins, count)], "too many hosts are joining at the moment");
}

const struct conn_callbacks *join_server_accept(struct join_server *join_server, struct conn *conn,
                                                void **ret_data)
{
    struct visitor *visitor;

    if (join_server->visitor_count >= JOIN_SERVER_VISITORS_MAX)
        make_room(join_server);
    if (join_server->visitor_count >= JOIN_SERVER_VISITORS_MAX)
        return NULL;
    join_server->visitor_count++;
    visitor = NEW0(struct visitor);
    visitor->join_server = join_server;
    visitor->conn = conn;
    visitor->since_ms = now_ms();
    DL_APPEND(join_server->visitors, visitor);
    *ret_data = visitor;
    return &visitor_callbacks;
}

void join_server_tick(struct join_server *join_server)
{
    struct visitor *visitor;

    DL_FOREACH (join_server->visitors, visitor)
        if (visitor->conn != NULL && !visitor->busy && now_ms() - visitor->since_ms > REQUEST_MS)
            dismiss(visitor, "it sent no join request in time");
}

void join_server_free(struct join_server *join_server)
{
    assert(join_server->visitors == NULL);
    free(join_server);
}
