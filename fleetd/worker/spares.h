/* SPDX-License-Identifier: Apache-2.0 */
/* In a large cluster, a host keeps an idle *spare connection* to each voter and standby that does not lead. A
 * new leader invites the host there (fleetd/leader/sessions/invitations.h), so the next session needs no
 * handshake and no search (docs/design/liveness.md).
 *
 * A spare connection counts only while this host trusts the peer's certificate and proof. After a new
 * certificate, it stays until its replacement is open. */
#pragma once

#include "base/name_map.h"
#include "net/cluster_port.h"

/* The other side of a spare connection. */
struct spare_peer {
    const char *address;
    char machine_id[33];
    unsigned level;
};

/* The owner sets the first four fields, and zeroes the last one. */
struct spares {
    uv_loop_t *loop;
    struct port *port;
    /* Returns whether the owner has taken the connection (conn_set_callbacks()). Otherwise it is closed. */
    bool (*on_invitation)(struct conn *conn, const struct spare_peer *peer,
                          const Fleet__Invitation *invitation, void *data);
    void *data;
    struct name_map members; /* By address. */
};

/* Names the voters and standbys, and closes the connections to all other hosts, and to 'leader'. */
void spares_set_members(struct spares *spares, char *const *addresses, size_t count, const char *leader);
/* With each heartbeat: replaces missing and outdated connections, after a random pause of at least
 * 'spread_ms'. 0 closes all connections. A host that needs a lease pauses only after useless handshakes. */
void spares_tick(struct spares *spares, uint64_t spread_ms, bool needs_lease, uint32_t random);
bool spares_reach(const struct spares *spares, const char *address);
bool spares_reach_all(const struct spares *spares);
size_t spares_count(const struct spares *spares); /* Of open connections. */
void spares_done(struct spares *spares);
