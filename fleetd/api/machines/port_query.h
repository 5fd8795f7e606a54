/* SPDX-License-Identifier: Apache-2.0 */
/* The query by which one machine tries the ports of another (docs/design/problems.md). The addresses always
 * come from the registry, never from a client. */
#pragma once

#include <jansson.h>

#include "fleetd/scheduler/scheduler.h"

/* The ready machine that tries the ports of 'target'; NULL: there is none. That is the leader, whose probes
 * decide whether a machine is lost. For the leader's own ports, 'turn' chooses among the other machines. */
const struct registry_machine *port_query_source(const struct registry *registry,
                                                 const struct scheduler *scheduler, uint64_t leader_id,
                                                 const struct registry_machine *target, uint64_t turn);

/* Borrows 'addresses'. */
Fleet__HostRequest port_query(const struct strlist *addresses);

/* NULL: there is no reply, or it is no JSON. The caller owns the result. */
json_t *port_query_parse(const Fleet__HostReply *reply);

/* The word of protocol/port_check.h for the address at 'index', whatever the machine has sent. Static. */
const char *port_query_result(const json_t *answer, size_t index);
