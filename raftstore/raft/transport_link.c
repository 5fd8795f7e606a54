/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/raft/transport_state.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"

static void on_open(struct conn *conn, const Fleet__Welcome *welcome, void *data)
{
    struct link *link = data;
    struct transport_peer *peer = transport_peer_find(link->net, link->server_id);

    if (peer == NULL || peer->out != link)
        return; /* The link was given up meanwhile, and is being closed. */
    link->open = true;
    link->opened_ms = net_now(link->net);
    if (welcome->boot_id.len == BOOT_ID_SIZE)
        memcpy(link->boot_id, welcome->boot_id.data, BOOT_ID_SIZE);
    if (peer->logged)
        log_info("server %016" PRIx64 " at %s can be reached again", peer->server_id, link->address);
    peer->logged = false;
    if (peer->held != NULL)
        conn_send(conn, peer->held, peer->held_size);
    free(peer->held);
    peer->held = NULL;
}

static bool is_connected(const struct transport *net, uint64_t server_id)
{
    const struct link *link;

    DL_FOREACH (net->links, link) {
        if (link->server_id == server_id && link->open && link->verified)
            return true;
    }
    return false;
}

static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    struct link *link = data;
    struct transport *net = link->net;
    struct transport_peer *peer = transport_peer_find(net, link->server_id);

    if (peer != NULL && peer->out == link)
        transport_peer_lost(net, peer, reason);
    log_debug("connection %s server %016" PRIx64 " has ended: %s", link->dialled ? "to" : "from",
              link->server_id, reason);
    DL_DELETE(net->links, link);
    if (link->open && link->verified && net->callbacks.on_gone != NULL && !is_connected(net, link->server_id))
        net->callbacks.on_gone(link->server_id, net->data);
    assembly_done(&link->assembly);
    transport_drop_waiting(link);
    free(link);
    transport_maybe_closed(net);
}

static void on_drain(struct conn *conn, void *data)
{
    struct link *link = data;
    struct transport_peer *peer = transport_peer_find(link->net, link->server_id);

    if (peer == NULL || peer->out != link || peer->transfer.req == NULL)
        return;
    peer->unanswered_since_ms = 0; /* The peer reads, and requests have waited behind the snapshot. */
    if (peer->transfer.all_queued)
        transport_transfer_end(link->net, &peer->transfer, 0);
    else
        transport_transfer_pump(link->net, peer);
}

/* An incoming connection is open. */
static void on_accepted(struct conn *conn, void *data)
{
    struct link *link = data, *stale;
    struct transport *net = link->net;
    struct transport_peer *peer;

    link->conn = conn;
    snprintf(link->address, sizeof(link->address), "%s", conn_peer(conn));
    link->verified = true; /* transport_check_caller() withdraws this if the server has a known address. */
    link->open = true;
    transport_check_caller(link);
    transport_close_older(link);
    /* The peer is alive now. A connection that was dialled while it was away may never open, so it is dialled
     * again. A very recent one is kept: otherwise two servers that dial each other at the same time would
     * never connect. */
    peer = transport_peer_find(net, link->server_id);
    if (peer != NULL && peer->out != NULL && !peer->out->open &&
        net_now(net) - peer->out->begun_ms >= DIAL_STALE_MS) {
        stale = TAKE_PTR(peer->out);
        peer->retry_ms = 0;
        conn_close(stale->conn, "the peer has connected meanwhile");
    }
}

static void on_message(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
    transport_receive(data, bytes, size);
}

static const struct conn_callbacks link_callbacks = {.on_open = on_open,
                                                     .on_message = on_message,
                                                     .on_close = on_close,
                                                     .on_drain = on_drain,
                                                     .on_accepted = on_accepted};

static struct link *link_new(struct transport *net, uint64_t server_id, bool dialled)
{
    struct link *link = NEW0(struct link);

    link->net = net;
    link->server_id = server_id;
    link->dialled = link->verified = dialled;
    link->begun_ms = net_now(net);
    DL_APPEND(net->links, link);
    return link;
}

const struct conn_callbacks *transport_accept(struct transport *net, uint64_t server_id,
                                              const uint8_t *boot_id, void **ret_data)
{
    struct link *link;

    if (net->recv == NULL)
        return NULL;
    link = link_new(net, server_id, false);
    memcpy(link->boot_id, boot_id, BOOT_ID_SIZE);
    *ret_data = link;
    return &link_callbacks;
}

void transport_peer_dial(struct transport *net, struct transport_peer *peer, const char *address)
{
    struct link *link;

    if (peer->out != NULL || net_now(net) < peer->retry_ms)
        return;
    link = link_new(net, peer->server_id, true);
    snprintf(link->address, sizeof(link->address), "%s", address);
    peer->out = link;
    link->conn =
        port_dial(net->port, address, FLEET__PURPOSE__PURPOSE_RAFT, peer->server_id, &link_callbacks, link);
}
