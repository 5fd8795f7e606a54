/* SPDX-License-Identifier: Apache-2.0 */
/* Checks machines that connect to the leader, and their connections: identity, key and feature level. */
#pragma once

#include "fleetd/leader/leader.h"
#include "raftstore/registry/security.h"

/* Whether this is the removed host itself, in the boot in which it was a member. */
bool admission_is_same_boot(const struct registry_removed *removed, const Fleet__RegisterMachine *machine);
/* Logs a refusal, unless there were too many (audit_allows()): a host can cause any number. */
void admission_log(struct leader *leader, const char *const *fields, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Removes characters that do not belong into a host name, address, version or label, in place. Returns
 * whether anything has changed. A member with an odd name is not refused, since that would stop or move its
 * units. */
bool admission_clean_machine(Fleet__RegisterMachine *machine);
void admission_log_cleaned(struct leader *leader, const Fleet__RegisterMachine *machine);
/* Checks the form and size of a registration, and the feature level. */
int admission_check_machine(const struct leader *leader, const Fleet__RegisterMachine *machine,
                            struct err *err);
/* Checks that the host has the cluster's feature level (raftstore/registry/feature_level.h). */
int admission_check_level(const struct leader *leader, const Fleet__RegisterMachine *machine,
                          struct err *err);
/* Whether the machine was removed, and its server is out of the Raft configuration. Only then it is told so:
 * before, its vote may be needed for the decision to remove it. */
bool admission_is_out(const struct leader *leader, const char *machine_id);
/* Once a second: ends connections that would be refused now, because the machine was removed or its authority
 * is not trusted any more. */
void admission_check_connections(struct leader *leader);
/* Checks a host that opens a Raft connection. */
int admission_check_peer(const struct leader *leader, const struct conn *conn, const Fleet__Hello *hello,
                         struct err *err);
/* Checks that the peer has the key that the registry has for this machine and server id. */
int admission_check_key(const struct leader *leader, const struct conn *conn, const char *machine_id,
                        uint64_t server_id, struct err *err);
/* The same for whatever server id the peer names. Only for a host whose registry is current: another one may
 * not know that the machine has joined with a new key. */
int admission_check_present_key(const struct leader *leader, const struct conn *conn, const char *machine_id,
                                struct err *err);
/* Checks the server id of a member's session or registration: its own, or its next one if a leader can have
 * told it to discard its log and no other server has that id. */
int admission_check_server_id(const struct leader *leader, const struct registry_machine *machine,
                              uint64_t server_id, struct err *err);
/* Checks the key of a removed machine that reports the units that it still has. */
int admission_check_removed_key(const struct registry_removed *removed, const struct conn *conn,
                                struct err *err);
/* For the port's callbacks check_key and check_server. Hosts that this host dials are checked like hosts that
 * call. 'data' is a struct leader. */
int admission_check_peer_key(const struct conn *conn, uint64_t server_id, struct err *err, void *data);
int admission_check_dialled_server(const struct conn *conn, uint64_t server_id, struct err *err, void *data);
/* Checks that no other host with this machine id is connected: -EEXIST and a text. */
int admission_check_alone(struct leader *leader, const struct registry_machine *known, struct err *err);
/* For a removed machine that the scheduler waits for: checks that this is the same host, in the boot in which
 * it was a member. */
int admission_check_leaving(const struct leader *leader, const Fleet__RegisterMachine *machine,
                            struct err *err);
