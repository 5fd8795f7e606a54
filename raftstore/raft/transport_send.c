/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/raft/transport_state.h"

#include <errno.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/cleanup.h"
#include "base/str.h"
#include "raftstore/raft/codec.h"

/* A peer that leaves a request unanswered for this long is dialled again. Raft answers every request. After a
 * power cut, TCP would retry on the dead connection for seconds, with growing pauses, although the peer is
 * back. A slow disk delays a healthy peer less than this. If not, only a connection is lost. */
#define SILENCE_MS 1500u

/* Whether the peer has left a request unanswered for too long. A peer that receives a snapshot answers only
 * at the end. After a long turn of this loop, the answer may not have been read yet. On a slow link, the
 * request may not have arrived yet. */
static bool peer_is_silent(const struct transport *net, const struct transport_peer *peer)
{
    return peer->unanswered_since_ms != 0 && peer->transfer.req == NULL &&
           net_now(net) - peer->unanswered_since_ms >= SILENCE_MS &&
           !conn_has_unread_bytes(peer->out->conn) && !conn_is_delivering(peer->out->conn, SILENCE_MS);
}

/* Returns the open connection to the peer, or NULL. Dials if there is none and the pause is over. */
static struct conn *connection_to(struct transport *net, struct transport_peer *peer, const char *address)
{
    if (peer->out != NULL && !streq(peer->out->address, address))
        transport_peer_redial(net, peer, "has moved to another address");
    else if (peer->out != NULL && peer->out->open && peer_is_silent(net, peer))
        transport_peer_redial(net, peer, "does not respond");
    transport_peer_dial(net, peer, address);
    return peer->out != NULL && peer->out->open ? peer->out->conn : NULL;
}

static int send_frame(struct conn *conn, const struct raft_message *message)
{
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;
    int r;

    r = codec_encode(message, 0, &bytes, &size);
    return r < 0 ? r : conn_send(conn, bytes, size);
}

/* Raft tolerates repeated messages. So the pulse is the latest heartbeat or acknowledgement, which servers of
 * all versions understand. */
static void set_pulse(const struct transport *net, struct conn *conn, struct raft_message message)
{
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    if (message.type == RAFT_IO_APPEND_ENTRIES)
        message.append_entries.n_entries = 0;
    else if (message.type != RAFT_IO_APPEND_ENTRIES_RESULT || message.append_entries_result.rejected != 0)
        return;
    if (codec_encode(&message, 0, &bytes, &size) >= 0)
        conn_set_pulse(conn, bytes, size, net->pulse_ms);
}

void transport_send_result(struct transport *net, struct raft_io_send *req,
                           const struct raft_message *message, raft_io_send_cb cb)
{
    struct link *link, *found = NULL;
    int r = -ENOTCONN;

    DL_FOREACH (net->links, link) {
        if (link->server_id == message->server_id && link->open && link->verified &&
            (found == NULL || found->dialled))
            found = link;
    }
    if (found != NULL && conn_queued(found->conn) < QUEUE_LIMIT)
        r = send_frame(found->conn, message);
    if (r >= 0)
        set_pulse(net, found->conn, *message);
    transport_complete(net, req, cb, r < 0 ? RAFT_NOCONNECTION : 0);
}

/* Sends as many entries as the queue has room for, in several frames. If entries are left, the callback
 * reports a failure, and libraft returns to the last entry that the follower is known to have. */
static int send_append_entries(struct conn *conn, const struct raft_message *message)
{
    size_t first = 0, size;
    int n, r;

    do {
        _cleanup_(freep) uint8_t *bytes = NULL;

        if (conn_queued(conn) >= QUEUE_LIMIT)
            return -ENOBUFS;
        n = codec_encode(message, first, &bytes, &size);
        if (n < 0)
            return n;
        r = conn_send(conn, bytes, size);
        if (r < 0)
            return r;
        first += n;
    } while (first < message->append_entries.n_entries);
    return 0;
}

/* Keeps the latest message of an election until the connection is open. */
static int hold(struct transport_peer *peer, const struct raft_message *message)
{
    if (peer->out == NULL || (message->type != RAFT_IO_REQUEST_VOTE && message->type != RAFT_IO_TIMEOUT_NOW))
        return RAFT_NOCONNECTION;
    free(TAKE_PTR(peer->held));
    return codec_encode(message, 0, &peer->held, &peer->held_size) < 0 ? RAFT_NOCONNECTION : 0;
}

int transport_send_request(struct transport *net, struct raft_io_send *req,
                           const struct raft_message *message, raft_io_send_cb cb)
{
    char address[ADDRESS_MAX + 1] = "";
    struct transport_peer *peer;
    struct conn *conn;
    int r;

    if (message->server_id == 0 || net->callbacks.on_resolve(message->server_id, address, net->data) < 0)
        return RAFT_NOCONNECTION;
    peer = transport_peer_get(net, message->server_id);
    conn = connection_to(net, peer, address);
    if (conn == NULL) {
        r = hold(peer, message);
        if (r == 0)
            transport_complete(net, req, cb, 0);
        return r;
    }
    if (conn_queued(conn) >= QUEUE_LIMIT)
        return RAFT_NOCONNECTION;
    if (peer->unanswered_since_ms == 0)
        peer->unanswered_since_ms = net_now(net);
    if (message->type == RAFT_IO_INSTALL_SNAPSHOT) {
        transport_transfer_start(net, peer, req, &message->install_snapshot, cb);
        return 0;
    }
    r = message->type == RAFT_IO_APPEND_ENTRIES ? send_append_entries(conn, message)
                                                : send_frame(conn, message);
    set_pulse(net, conn, *message);
    transport_complete(net, req, cb, r < 0 ? RAFT_NOCONNECTION : 0);
    return 0;
}
