/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/raft/transport_state.h"

#include <assert.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/alloc.h"

static int net_send(struct raft_io *io, struct raft_io_send *req, const struct raft_message *message,
                    raft_io_send_cb cb)
{
    struct transport *net = transport_of(io);
    int r;

    req->cb = cb;
    if (message->type == RAFT_IO_APPEND_ENTRIES_RESULT || message->type == RAFT_IO_REQUEST_VOTE_RESULT) {
        transport_send_result(net, req, message, cb);
        return 0;
    }
    r = net->closing ? RAFT_CANCELED : transport_send_request(net, req, message, cb);
    if (r != 0 && !RAFT_COMPAT_SEND_MAY_FAIL) {
        transport_complete(net, req, cb, r);
        return 0;
    }
    return r;
}

static int net_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
    struct transport *net = transport_of(io);
    int r = net->io_start(io, msecs, tick, recv);

    if (r == 0)
        net->recv = recv;
    return r;
}

static void net_close(struct raft_io *io, raft_io_close_cb cb)
{
    struct transport *net = transport_of(io);
    struct link *link;
    struct inquiry *inquiry;
    struct transport_peer *peer;

    assert(!net->closing);
    net->closing = true;
    net->recv = NULL;
    net->close_cb = cb;
    DL_FOREACH (net->peers, peer) {
        transport_transfer_end(net, &peer->transfer, RAFT_CANCELED);
    }
    DL_FOREACH (net->links, link) {
        link->open = false;
        if (link->conn != NULL)
            conn_close(link->conn, "Raft is closing");
    }
    DL_FOREACH (net->inquiries, inquiry) {
        identify_cancel(inquiry->identify);
    }
    net->io_close(io, transport_io_closed);
}

struct transport *transport_new(uv_loop_t *loop, struct port *port,
                                const struct transport_callbacks *callbacks, void *data)
{
    struct transport *net = NEW0(struct transport);

    net->loop = loop;
    net->port = port;
    net->callbacks = *callbacks;
    net->data = data;
    net->completions_end = &net->completions;
    uv_idle_init(loop, &net->idle);
    net->idle.data = net;
    return net;
}

void transport_install(struct transport *net, struct raft_io *io)
{
    assert(net->io == NULL);
    net->io = io;
    net->io_start = io->start;
    net->io_close = io->close;
    io->send = net_send;
    io->start = net_start;
    io->close = net_close;
    transport_register(net);
}

uint64_t transport_last_heard_ms(const struct transport *net, uint64_t server_id)
{
    const struct transport_peer *peer = transport_peer_find(net, server_id);

    return peer != NULL ? peer->last_heard_ms : 0;
}

uint64_t transport_connected_ms(const struct transport *net, uint64_t server_id)
{
    const struct transport_peer *peer = transport_peer_find(net, server_id);

    return peer != NULL && peer->out != NULL && peer->out->open ? net_now(net) - peer->out->opened_ms : 0;
}

void transport_allow_busy(struct transport *net, uint64_t ms)
{
    net->pulse_ms = ms;
}

void transport_connect(struct transport *net, uint64_t server_id)
{
    char address[ADDRESS_MAX + 1] = "";

    if (!net->closing && net->callbacks.on_resolve(server_id, address, net->data) >= 0)
        transport_peer_dial(net, transport_peer_get(net, server_id), address);
}

void transport_hang_up(struct transport *net, bool (*keep)(uint64_t server_id, void *data), void *data)
{
    struct transport_peer *peer;

    DL_FOREACH (net->peers, peer) {
        if (!net->closing && peer->out != NULL && peer->out->open && !keep(peer->server_id, data))
            transport_peer_redial(net, peer, "the connection is no longer needed");
    }
}

static void on_unused_closed(uv_handle_t *handle)
{
    free(handle->data);
}

void transport_free(struct transport *net)
{
    struct transport_peer *peer, *next;

    if (net == NULL)
        return;
    assert(net->links == NULL && net->inquiries == NULL && net->completions == NULL);
    DL_FOREACH_SAFE (net->peers, peer, next) {
        transport_peer_free(net, peer);
    }
    if (net->idle_closed) {
        free(net);
        return;
    }
    if (net->io != NULL)
        transport_unregister(net);
    uv_close((uv_handle_t *)&net->idle, on_unused_closed);
}
