/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/sessions/port_checks.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/api/machines/port_query.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/problems/cluster_ports.h"
#include "protocol/port_check.h"

struct port_check {
    struct leader *leader;
    char target[MACHINE_ID_SIZE];
    char *attempt; /* "a connection from node1 to 192.0.2.2:7390" */
};

static void port_check_free(struct port_check *check)
{
    free(check->attempt);
    free(check);
}

static void on_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct port_check *check = data;
    _cleanup_(http_json_decrefp) json_t *answer = port_query_parse(reply);
    const char *result = port_query_result(answer, 0);
    _cleanup_(freep) char *failure =
        streq(result, PORT_OPEN) ? NULL : xasprintf("%s has failed (%s)", check->attempt, result);

    if (!streq(result, PORT_UNKNOWN))
        scheduler_port_checked(check->leader->scheduler, check->target, failure, now_ms());
    port_check_free(check);
}

void leader_check_ports(struct leader *leader)
{
    const struct registry *registry = store_registry(leader->store);
    const struct registry_machine *target = scheduler_take_port_check(leader->scheduler, now_ms()), *source;
    _cleanup_(strlist_done) struct strlist addresses = {0};
    struct port_check *check;
    Fleet__HostRequest query;

    if (target == NULL)
        return;
    source = port_query_source(registry, leader->scheduler, store_leader_id(leader->store), target,
                               leader->port_check_turn);
    leader->port_check_turn += target->server_id == store_leader_id(leader->store);
    if (source == NULL) { /* No other machine needs the port. */
        scheduler_port_checked(leader->scheduler, target->id, NULL, now_ms());
        return;
    }
    check = NEW0(struct port_check);
    check->leader = leader;
    memcpy(check->target, target->id, sizeof check->target);
    check->attempt = xasprintf("a new connection from %s to %s", source->hostname, target->cluster_address);
    strlist_add(&addresses, target->cluster_address);
    query = port_query(&addresses);
    if (downlink_ask(leader->downlink, source->id, &query, PORT_CHECK_REPLY_MS, on_reply, check, NULL) == 0)
        port_check_free(check);
}
