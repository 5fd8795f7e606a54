/* SPDX-License-Identifier: Apache-2.0 */
/* Proofs that a host keeps the cluster's data: only such hosts may take part in consensus, and lead
 * (net/proof.h, docs/design/security.md). 'data' is a struct leader. */
#pragma once

#include "fleetd/leader/leader.h"

bool leader_proof_sign(const void *text, size_t size, struct port_proof *ret, void *data);
/* For the port's callback: checks that the peer may act as this server of the consensus. */
int leader_proof_check_server(const struct conn *conn, uint64_t server_id, struct err *err, void *data);
