/* SPDX-License-Identifier: Apache-2.0 */
/* Creates and checks Hello and Welcome: who may connect to whom. Pure. */
#pragma once

#include "base/err.h"
#include "net/cluster_port.h"
#include "protocol/fleet.pb-c.h"

/* Both functions return the message for the frame; the caller frees it. 'proof' may be NULL. */
uint8_t *greeting_pack_hello(const struct port_identity *identity, Fleet__Purpose purpose,
                             uint64_t to_server_id, const char *stream_id, const Fleet__Proof *proof,
                             size_t *ret_size);
/* Adds the identity to 'welcome'. 'ours': the peer is a member of this cluster. */
uint8_t *greeting_pack_welcome(const struct port_identity *identity, bool ours, Fleet__Welcome welcome,
                               size_t *ret_size);

bool greeting_is_of_cluster(const struct port_identity *identity, const Fleet__Hello *hello);

/* Whether a member of this cluster has a later history than this host, or a different one with the same
 * number. */
bool greeting_shows_later(const struct port_identity *identity, uint64_t recoveries,
                          const ProtobufCBinaryData *id, struct cluster_history *ret);

/* The reverse: whether the caller will take this host's history for a later one. */
bool greeting_is_behind(const struct port_identity *identity, const Fleet__Hello *hello);

/* Whether to accept a Hello. -EBADMSG: the peer is no fleetd and gets no answer; -EPROTO: its version does
 * not fit; -EPERM: it belongs to another cluster, or expects another server. */
int greeting_check_hello(const struct port_identity *identity, const Fleet__Hello *hello, struct err *err);

/* Whether the certificate belongs to the machine in the greeting. 'name' is NULL if there is no certificate
 * to check. */
int greeting_check_certificate(const struct pki_name *name, const char *machine_id, struct err *err);

/* Whether the expected server has answered; 'to_server_id' 0: any server. */
int greeting_check_welcome(const Fleet__Welcome *welcome, uint64_t to_server_id, struct err *err);

/* Whether a host with this feature level may connect for this purpose. A server that does not understand
 * every command must not vote. -EPROTO. */
int greeting_check_level(const struct port_identity *identity, Fleet__Purpose purpose, uint32_t level,
                         const char *version, struct err *err);
