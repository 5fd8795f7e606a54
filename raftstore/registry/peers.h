/* SPDX-License-Identifier: Apache-2.0 */
/* Which machine may be at the other end of a connection, according to this host's registry. This host may be
 * far behind: a machine may have joined, or joined again, without this host knowing it. So a peer is refused
 * only for a contradiction that later commands cannot resolve. Pure. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "raftstore/registry/security.h"
#include "raftstore/registry/servers.h"

/* Whether the machine proved its membership with its own key: the registry has this machine with this server
 * id and this key. Somebody who has stolen the authority's key can sign a certificate for any machine, but
 * not for a member's key. */
bool peers_is_member(const struct registry *registry, const char *machine_id, uint64_t server_id,
                     const uint8_t key[FINGERPRINT_SIZE]);

/* The machine that has this server id. NULL: none has, or several have. A registry below
 * FEATURE_LEVEL_IDENTITY may have several, and then nothing says which of them is the server. */
const struct registry_machine *peers_machine_of_server(const struct registry *registry, uint64_t server_id);

/* Whether a registration may give the machine this server id. -EINVAL with a text.
 *
 * The id must not belong to another machine, to a removed machine, or to one of 'servers', the Raft
 * configuration. Unless it is the machine's next id, it must also be far from their next and former ids. */
int peers_check_new_server(const struct registry *registry, const struct store_server *servers, size_t count,
                           const char *machine_id, uint64_t server_id, struct err *err);

/* Whether this is the machine's server id, or the one that it has after discarding its log. */
bool peers_is_server_of(const struct registry *registry, const struct registry_machine *machine,
                        uint64_t server_id);

/* Whether this machine may take part in consensus as this server. -EACCES with a text.
 *
 * A server id belongs to one machine for ever, also after the machine was removed. 'is_out': the machine was
 * removed and has left the consensus. 'leader_id': the server that this host follows, or its own id if it
 * leads; 0: none.
 *
 * A removed machine with a different server id may have joined again. If this host has no leader, that
 * machine may be the only one that can tell it so, and is accepted. If this host has a leader, the machine is
 * refused. */
int peers_check_server(const struct registry *registry, const char *machine_id, uint64_t server_id,
                       bool is_out, uint64_t leader_id, struct err *err);

/* Whether this machine still has this server id. After joining again it has a new one, and the old server has
 * no part in consensus any more, even if the Raft configuration still names it. -EACCES with a text.
 *
 * Only for a host that leads, because it knows every decision. Another host may not know the machine's new
 * server id yet. */
int peers_check_present(const struct registry *registry, const char *machine_id, uint64_t server_id,
                        struct err *err);

/* The pod that has this container, or the unit itself if it is a pod with containers. Otherwise NULL. */
const struct registry_unit *registry_pod_of(const struct registry *registry,
                                            const struct registry_unit *unit);
