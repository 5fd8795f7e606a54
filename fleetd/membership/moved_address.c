/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/membership/moved_address.h"

#include <stdio.h>

#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/membership/state.h"
#include "fleetd/worker/members.h"
#include "protocol/limits.h"

#define APART_MS     10000u /* After this time without a session it is more than an election. */
#define COMPLAINT_MS 60000u

/* Returns this host's old address if the log still has it, and "cluster_moved" does not name the new one;
 * otherwise "". */
static const char *old_place(const struct membership *membership, const struct store *store)
{
    const char *place = store != NULL ? store_own_address(store) : "";

    if (*place == '\0' || streq(place, local_machine_address(membership->machine)) ||
        store_moved_to(store, local_machine_member(membership->machine)->server_id, place) != NULL)
        return "";
    return place;
}

/* Counts the voters. 'names' gets their addresses, as the log has them; NULL: not needed. */
static size_t count_voters(const struct store *store, struct strbuf *names)
{
    struct store_server servers[RAFT_SERVERS_MAX];
    size_t count = store_servers(store, servers, RAFT_SERVERS_MAX), voters = 0;

    for (size_t i = 0; i < count; i++) {
        if (servers[i].role != SERVER_VOTER)
            continue;
        if (names != NULL)
            strbuf_addf(names, "%s%s", voters > 0 ? ", " : "", servers[i].address);
        voters++;
    }
    return voters;
}

void moved_address_start(const struct membership *membership, const struct store *store)
{
    const char *place = old_place(membership, store);

    if (*place == '\0')
        return;
    if (count_voters(store, NULL) > 1)
        log_notice("This host is at %s now, and its log has it at %s: the leader will remove it from "
                   "consensus and add it again",
                   local_machine_address(membership->machine), place);
    else
        log_notice("This host is at %s now, and its log has it at %s",
                   local_machine_address(membership->machine), place);
}

static void log_hint(struct membership *membership, const struct store *store)
{
    const char *place = old_place(membership, store);
    struct strbuf names = {0};
    uint64_t now = now_ms();

    if (*place == '\0' || (membership->complaint_ms != 0 && now - membership->complaint_ms < COMPLAINT_MS))
        return;
    if (count_voters(store, &names) > 1) {
        membership->complaint_ms = now;
        log_error(
            "There is no leader, and this host is at %s, where no other voter looks for it: its log has "
            "it at %s. If more than half of the voters (%s) have moved at once, they cannot find each other. "
            "In that case set cluster_moved = %s=%s,... in fleet.conf, the same on all "
            "hosts, and restart fleetd on them (fleet.conf(5))",
            local_machine_address(membership->machine), place, names.text, place,
            local_machine_address(membership->machine));
    }
    strbuf_done(&names);
}

void moved_address_tick(struct membership *membership, const struct store *store)
{
    const struct uplink *uplink = worker_uplink(membership->worker);
    bool apart = uplink != NULL && !uplink_is_open(uplink);
    uint64_t now = now_ms();

    if (!apart)
        membership->apart_ms = 0;
    else if (membership->apart_ms == 0)
        membership->apart_ms = now;
    apart = apart && now - membership->apart_ms >= APART_MS;
    worker_ask_configured(membership->worker, apart);
    if (apart)
        log_hint(membership, store);
}

const char *moved_address_trouble(const struct membership *membership, const struct store *store)
{
    return *old_place(membership, store) != '\0'
               ? "; it is not where the other voters look for it: see the journal"
               : "";
}
