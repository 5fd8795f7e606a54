/* SPDX-License-Identifier: Apache-2.0 */
/* What the transport's sources share, from the bottom to the top:
 *
 *      transport_state.c     callbacks that are due later, closing
 *      transport_snapshot.c  sends a snapshot in pieces
 *      transport_peer.c      the table of servers; pauses between connections
 *      transport_receive.c   incoming messages, and whether their sender is heard
 *      transport_link.c      one connection in either direction
 *      transport_send.c      outgoing messages
 *      transport.c           connects all this to raft_io
 *      transport_null.c      the transport that raft_uv_init() gets
 *
 * All run on one thread. A link lives until its connection has called on_close, even if it was given up. A
 * peer points to the link that it has dialled. A link finds its peer by the server id, and the peer may have
 * a newer link by then. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <raft.h>
#include <raft/uv.h>
#include <uv.h>

#include "net/identify.h"
#include "protocol/limits.h"
#include "raftstore/raft/snapshot_assembly.h"
#include "raftstore/raft/transport.h"

/* If more bytes than this wait for a peer, requests to it are dropped. */
#define QUEUE_LIMIT (4u * 1024 * 1024)

/* A connection that has been opening for this long probably began while the peer was away. */
#define DIAL_STALE_MS 500u

/* A message that waits until its sender is verified. */
struct waiting {
    struct waiting *prev, *next;
    size_t size;
    uint8_t bytes[];
};

/* One connection, in either direction. */
struct link {
    struct link *prev, *next; /* In net->links. */
    struct transport *net;
    struct conn *conn;
    uint64_t server_id;
    uint64_t begun_ms, opened_ms;
    bool dialled, open;
    /* The peer is known to be the server. Always true if this server has dialled. */
    bool verified;
    /* The peer also counts as verified if no host answers at the server's old address. */
    bool may_move;
    uint8_t boot_id[BOOT_ID_SIZE]; /* The peer's boot id. */
    struct waiting *waiting;       /* Messages of a caller that is not verified yet. */
    size_t waiting_size;
    char address[ADDRESS_MAX + 1]; /* The server's address, which libraft gets, too. */
    struct assembly assembly;
};

/* A snapshot that is being sent. 'args' points into libraft's memory, which is valid until the callback. */
struct transfer {
    struct raft_io_send *req; /* NULL: no snapshot is being sent. */
    raft_io_send_cb cb;
    struct raft_install_snapshot args;
    size_t sent;
    bool all_queued;
};

/* Another server. */
struct transport_peer {
    struct transport_peer *prev, *next;
    uint64_t server_id;
    uint64_t last_heard_ms;
    struct link *out; /* The dialled connection, which may not be open yet. */
    uint64_t backoff_ms, retry_ms;
    /* Since when the server has not answered a request on 'out'; 0: it has answered all. */
    uint64_t unanswered_since_ms;
    bool logged;
    /* A small message that waits for 'out' to open, so that an election need not wait for its next round. */
    uint8_t *held;
    size_t held_size;
    struct transfer transfer;
    struct inquiry *inquiry; /* NULL: none is running. */
};

/* Asks who answers at a server's address. */
struct inquiry {
    struct inquiry *prev, *next; /* In net->inquiries. */
    struct transport *net;
    struct identify *identify;
    uint64_t server_id, begun_ms;
    uint8_t boot_id[BOOT_ID_SIZE]; /* Of the caller for which it was begun. */
    char address[ADDRESS_MAX + 1];
};

/* A send request whose callback is due in the next turn of the loop. */
struct completion {
    struct completion *next;
    struct raft_io_send *req;
    raft_io_send_cb cb;
    int status;
};

struct transport {
    struct transport *next; /* In the list of transport_register(). */
    uv_loop_t *loop;
    struct port *port;
    struct transport_callbacks callbacks;
    void *data;

    struct raft_io *io;
    int (*io_start)(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv);
    void (*io_close)(struct raft_io *io, raft_io_close_cb cb);
    raft_io_recv_cb recv; /* NULL: Raft has not started, or is closing. */

    struct transport_peer *peers;
    unsigned peer_count;
    struct link *links;
    struct inquiry *inquiries;
    struct completion *completions, **completions_end;
    uv_idle_t idle; /* Active while there are completions. */
    uint64_t bad_log_ms;
    uint64_t pulse_ms; /* See transport_allow_busy(). */

    bool closing, io_closed, idle_closed;
    raft_io_close_cb close_cb;
};

/* Like uv_now(), but never 0, which means "never" in the fields above. */
static inline uint64_t net_now(const struct transport *net)
{
    uint64_t now = uv_now(net->loop);

    return now > 0 ? now : 1;
}

/* ---- transport_state.c ---- */

/* libraft passes only the raft_io to its hooks. transport_of() finds the transport that was installed
 * there. */
void transport_register(struct transport *net);
void transport_unregister(struct transport *net);
struct transport *transport_of(struct raft_io *io);

/* Calls 'cb' with libraft's 'status' in the next turn of the loop. 'cb' may be NULL. */
void transport_complete(struct transport *net, struct raft_io_send *req, raft_io_send_cb cb, int status);
/* The close callback of raft_uv. It may come when the thread pool has finished, and again when the handles of
 * the last segment close at the end of that turn. So closing continues only in the next turn. */
void transport_io_closed(struct raft_io *io);
/* Called last by everything that has ended. When nothing is left, closing continues. */
void transport_maybe_closed(struct transport *net);

/* ---- transport_snapshot.c ---- */

/* Starts sending 'args', which belongs to libraft until 'cb'. peer->out must be open.
 *
 * libraft repeats a snapshot if sending takes longer than its timeout. If it is the same snapshot, the
 * transfer continues with the new request's memory, and the old request succeeds. A failure would make
 * libraft abort the new one. */
void transport_transfer_start(struct transport *net, struct transport_peer *peer, struct raft_io_send *req,
                              const struct raft_install_snapshot *args, raft_io_send_cb cb);
/* Queues the next pieces, but few enough that heartbeats do not wait long behind them. peer->out must be
 * open. */
void transport_transfer_pump(struct transport *net, struct transport_peer *peer);
/* Calls back with 'status' if a snapshot is being sent. */
void transport_transfer_end(struct transport *net, struct transfer *transfer, int status);

/* ---- transport_peer.c ---- */

/* NULL: the server is unknown. */
struct transport_peer *transport_peer_find(const struct transport *net, uint64_t server_id);
/* Finds the server, or adds it. The result is valid until the next call, which may forget a server without a
 * connection. */
struct transport_peer *transport_peer_get(struct transport *net, uint64_t server_id);
void transport_peer_free(struct transport *net,
                         struct transport_peer *peer); /* Nothing may be running for it. */
/* A dialled connection is closed: fails what waited for it, and starts the pause before the next one. */
void transport_peer_lost(struct transport *net, struct transport_peer *peer, const char *reason);
/* Gives up a dialled connection. The next message dials again without a pause. */
void transport_peer_redial(struct transport *net, struct transport_peer *peer, const char *reason);

/* ---- transport_receive.c ---- */

/* Passes a received message to libraft if its sender is verified, and keeps it otherwise. This may close the
 * link. */
void transport_receive(struct link *link, const uint8_t *bytes, size_t size);
/* Compares the caller with its server's address, which may have changed. If the caller is not verified, asks
 * who answers at that address. A server outside the configuration has no address to compare (transport.h). */
void transport_check_caller(struct link *link);
/* Closes older incoming connections of the same server. An unverified caller closes only its own. */
void transport_close_older(struct link *link);
void transport_drop_waiting(struct link *link);

/* ---- transport_link.c ---- */

/* Dials the peer, unless there is a connection already or the pause is not over. */
void transport_peer_dial(struct transport *net, struct transport_peer *peer, const char *address);

/* ---- transport_send.c ---- */

/* Sends a result on the connection of its request, or else on the dialled one. Never fails at once
 * (transport.h). */
void transport_send_result(struct transport *net, struct raft_io_send *req,
                           const struct raft_message *message, raft_io_send_cb cb);
/* 0: 'cb' is called later, once. RAFT_NOCONNECTION: it is not called. */
int transport_send_request(struct transport *net, struct raft_io_send *req,
                           const struct raft_message *message, raft_io_send_cb cb);
