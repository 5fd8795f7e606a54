/* SPDX-License-Identifier: Apache-2.0 */
/* A voter or standby holds one spare connection of each machine (fleetd/worker/spares.h). When it leads, it
 * invites all machines there, which is cheap and extends their leases. Then it tells them to open their
 * sessions, as fast as it serves them.
 *
 * Before its invitation, a connection grants nothing, and any message ends it. The machine is checked when it
 * connects, once a second, and again at the invitation. */
#pragma once

#include "base/name_map.h"
#include "base/name_set.h"
#include "net/cluster_port.h"

struct leader;

/* {0} has no connections. The port closes them before invitations_done(). */
struct invitations {
    struct name_map spares;    /* By machine id. */
    struct name_set waiting;   /* The machines that are yet to get Proceed, in that order. */
    uint64_t next_ms;          /* The earliest time for further invitations. */
    uint64_t next_handover_ms; /* The earliest time to give leadership away for lack of connections. */
};

/* A host connects with CONN_RANK_SPARE. Like leader_accept_session(). */
int invitations_accept(struct leader *leader, struct conn *conn, const Fleet__Hello *hello,
                       const struct conn_callbacks **ret, void **ret_data, struct err *err);
void invitations_check(struct leader *leader); /* Once a second. */
/* Counts the connections that depend only on the CA of this host's certificate. */
size_t invitations_spare_count(const struct leader *leader);

/* This host leads now, and expects that many machines. It may hand leadership over. */
void invitations_begin(struct leader *leader, size_t machine_count);
void invitations_step(struct leader *leader);                  /* In each turn of the loop. */
uint64_t invitations_deadline_ms(const struct leader *leader); /* UINT64_MAX: no machine waits. */

void invitations_done(struct invitations *invitations);
