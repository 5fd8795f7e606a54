/* SPDX-License-Identifier: Apache-2.0 */
/* Gives the scheduler and the registry what hosts send in their sessions (downlink.h). */
#pragma once

#include "fleetd/leader/leader.h"

struct downlink *leader_downlink_new(struct leader *leader);

/* A host connects to join the cluster. -EAGAIN, with a text: too many hosts do at this moment. */
int leader_accept_join(struct leader *leader, struct conn *conn, const struct conn_callbacks **ret,
                       void **ret_data, struct err *err);

/* A host connects to open its session: a member, or a removed machine that still stops units. A negative
 * errno with a text refuses it. 'ret' and 'ret_data' are for the port. */
int leader_accept_session(struct leader *leader, struct conn *conn, const Fleet__Hello *hello,
                          const struct conn_callbacks **ret, void **ret_data, struct err *err);
