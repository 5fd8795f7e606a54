/* SPDX-License-Identifier: Apache-2.0 */
/* Sends and receives libraft's messages over fleet's cluster port. libraft's own transport lacks TCP_NODELAY,
 * knows no host names and trusts everybody (docs/design/consensus.md §5.4). This one replaces raft_io.send,
 * and passes received messages, decoded and checked, to the recv callback of raft_io.start.
 *
 * There is one connection per direction and pair of servers. It is opened for the first message, and again
 * after growing pauses. Requests use the connection that this server has dialled. Results return on the
 * connection of their request, so a new server with an empty configuration can answer a leader whose address
 * it does not know.
 *
 * Raft tolerates lost messages. So a message is dropped if the peer is not connected, if its queue is full,
 * or if the frame is invalid. Messages that are larger than a frame are split: AppendEntries into several
 * messages, a snapshot into pieces. */
#pragma once

#include <stdbool.h>

#include <raft/uv.h>
#include <uv.h>

#include "net/cluster_port.h"
#include "raftstore/raft/compat.h"

struct transport;

struct transport_callbacks {
    /* Copies the address of a server of the current Raft configuration, up to ADDRESS_MAX bytes and a NUL.
     * -ENOENT: it is no member any more, and receives only results. Called for every message. */
    int (*on_resolve)(uint64_t server_id, char *address, void *data);

    /* Copies the address at which a server must be to be heard. -ENOENT: its address is unknown, and it is
     * heard from any address. '*ret_may_move' is preset to false. If it is set, the server is also heard from
     * another address, unless another host answers as this server at 'address'. NULL: on_resolve is used. */
    int (*on_locate)(uint64_t server_id, char *address, bool *ret_may_move, void *data);

    /* The last open connection with this server has ended, and the transport did not close it. May be NULL.
     */
    void (*on_gone)(uint64_t server_id, void *data);
};

struct transport *transport_new(uv_loop_t *loop, struct port *port,
                                const struct transport_callbacks *callbacks, void *data);

/* Replaces send, start and close in 'io'. Call it after raft_uv_init() and before guard_init().
 *
 * A request that cannot be sent fails at once with RAFT_NOCONNECTION. A result never fails at once, because
 * libraft 0.15 would free a rejected AppendEntries twice (recv_append_entries.c, 'reply'). With libraft 0.22
 * no message fails at once (RAFT_COMPAT_SEND_MAY_FAIL).
 *
 * Otherwise the callback comes once, later: 0 if the message is queued, RAFT_NOCONNECTION if a part of it is
 * not, RAFT_CANCELED when closing. For a snapshot it comes when the kernel has the last piece. Without a
 * callback (TimeoutNow), 'req' is not used after the call. */
void transport_install(struct transport *net, struct raft_io *io);

/* Accepts an incoming connection of 'server_id'. The port's owner calls this from on_accept for PURPOSE_RAFT,
 * passes the boot id of the Hello (BOOT_ID_SIZE bytes), and returns the callbacks. When the caller is
 * verified, older connections of the same server are closed. NULL: Raft is not running, so the owner must
 * refuse the connection.
 *
 * Which callers are heard: a server of the configuration only if the host at its configured address confirms
 * to be this server, in the same boot (net/identify.h). Otherwise the caller may run from a copied disk, and
 * two hosts with one server id could vote twice in a term. The exception is the only voter, which may call
 * from a new address if no host answers at the old one. A server outside the configuration is heard if the
 * port's owner accepts it, because the own configuration may be behind (docs/design/consensus.md §5.1 to
 * §5.3). */
const struct conn_callbacks *transport_accept(struct transport *net, uint64_t server_id,
                                              const uint8_t *boot_id, void **ret_data);

/* When the latest message of this server arrived (uv_now()); 0: never. */
uint64_t transport_last_heard_ms(const struct transport *net, uint64_t server_id);
/* How long the connection to this server has been open; 0: it is not. */
uint64_t transport_connected_ms(const struct transport *net, uint64_t server_id);

/* Sets the time for which the other servers still hear this one while its loop computes in one turn. */
void transport_allow_busy(struct transport *net, uint64_t ms);

/* Dials the server, unless there is a connection or the pause after the last one is not over. */
void transport_connect(struct transport *net, uint64_t server_id);

/* Closes the connections to the servers for which 'keep' returns false. */
void transport_hang_up(struct transport *net, bool (*keep)(uint64_t server_id, void *data), void *data);

/* Called after raft_close() has called back, also inside that callback, or if raft_init() was never called.
 * NULL does nothing. The port must outlive raft_close(). */
void transport_free(struct transport *net);

/* A struct raft_uv_transport that neither connects nor accepts, because raft_uv_init() demands one. */
void transport_null_transport(struct raft_uv_transport *transport);
