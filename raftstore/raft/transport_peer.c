/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/raft/transport_state.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"

#define BACKOFF_MIN_MS 100u
#define BACKOFF_MAX_MS 1000u
#define PEERS_MAX      (4 * RAFT_SERVERS_MAX)

void transport_peer_free(struct transport *net, struct transport_peer *peer)
{
    assert(peer->out == NULL && peer->inquiry == NULL && peer->transfer.req == NULL);
    DL_DELETE(net->peers, peer);
    net->peer_count--;
    free(peer->held);
    free(peer);
}

struct transport_peer *transport_peer_find(const struct transport *net, uint64_t server_id)
{
    struct transport_peer *peer;

    DL_FOREACH (net->peers, peer) {
        if (peer->server_id == server_id)
            return peer;
    }
    return NULL;
}

/* Forgets a peer without a connection, because server ids come and go. */
static void peers_make_room(struct transport *net)
{
    struct transport_peer *peer;

    DL_FOREACH (net->peers, peer) {
        if (peer->out == NULL && peer->inquiry == NULL) {
            transport_peer_free(net, peer);
            return;
        }
    }
}

struct transport_peer *transport_peer_get(struct transport *net, uint64_t server_id)
{
    struct transport_peer *peer = transport_peer_find(net, server_id);

    if (peer != NULL)
        return peer;
    if (net->peer_count >= PEERS_MAX)
        peers_make_room(net);
    peer = NEW0(struct transport_peer);
    peer->server_id = server_id;
    DL_APPEND(net->peers, peer);
    net->peer_count++;
    return peer;
}

void transport_peer_lost(struct transport *net, struct transport_peer *peer, const char *reason)
{
    struct link *link = TAKE_PTR(peer->out);
    uint64_t now = net_now(net);

    peer->unanswered_since_ms = 0;
    if (link->open && now - link->opened_ms >= BACKOFF_MAX_MS)
        peer->backoff_ms = 0;
    else if (!peer->logged && !net->closing) {
        log_notice("server %016" PRIx64 " at %s: %s", peer->server_id, link->address, reason);
        peer->logged = true;
    }
    peer->backoff_ms = peer->backoff_ms == 0 ? BACKOFF_MIN_MS : 2 * peer->backoff_ms;
    if (peer->backoff_ms > BACKOFF_MAX_MS)
        peer->backoff_ms = BACKOFF_MAX_MS;
    peer->retry_ms = now + peer->backoff_ms / 2 + uv_hrtime() / 1000 % (peer->backoff_ms / 2 + 1);
    free(peer->held);
    peer->held = NULL;
    transport_transfer_end(net, &peer->transfer, net->closing ? RAFT_CANCELED : RAFT_NOCONNECTION);
}

void transport_peer_redial(struct transport *net, struct transport_peer *peer, const char *reason)
{
    struct link *link = peer->out;

    transport_peer_lost(net, peer, reason);
    link->open = false;
    peer->retry_ms = 0;
    conn_close(link->conn, reason);
}
