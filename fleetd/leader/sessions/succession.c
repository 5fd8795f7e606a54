/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/sessions/succession.h"

#include "base/log.h"
#include "base/times.h"
#include "fleetd/leader/state.h"
#include "protocol/limits.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/peers.h"

/* Even a busy leader completes agent_ttl / TTL_MS_PER_HANDSHAKE TLS handshakes before a lease expires. */
#define TTL_MS_PER_HANDSHAKE 20u

struct spare_count {
    size_t count;
    bool is_stopping;
};

size_t succession_machine_count(const struct leader *leader)
{
    size_t count, living = 0;
    const struct registry_machine *const *machines = registry_machines(store_registry(leader->store), &count);

    for (size_t i = 0; i < count; i++)
        living += machines[i]->registered && !machines[i]->lost;
    return living;
}

bool succession_endangers_leases(const struct leader *leader, size_t machine_count, size_t spare_count)
{
    const struct registry *registry = store_registry(leader->store);

    return machine_count > spare_count + UNSPARED_MACHINES_MAX &&
           machine_count > spare_count + leader->config->agent_ttl_ms / TTL_MS_PER_HANDSHAKE &&
           registry_index_count(registry, INDEX_LEASED_ACTIVE, "") > 0 &&
           registry_level(registry) >= FEATURE_LEVEL_LARGE && !leader->config->insecure;
}

void succession_note(struct leader *leader, const char *machine_id, size_t spare_count)
{
    if (spare_count > 0)
        NAME_MAP_ENSURE(&leader->spare_counts, machine_id, struct spare_count)->count = spare_count;
    else
        name_map_remove(&leader->spare_counts, name_map_get(&leader->spare_counts, machine_id));
}

/* Any voter may win the election, except one that has long been silent. NULL: all are prepared. */
static const struct registry_machine *find_unprepared(const struct leader *leader)
{
    struct store_server servers[RAFT_SERVERS_MAX];
    const size_t count = store_servers(leader->store, servers, RAFT_SERVERS_MAX);
    const size_t machine_count = succession_machine_count(leader);
    /* These have no session, and so no lease to keep. After a restore, they cannot even connect. */
    const size_t missing = scheduler_count_missing(leader->scheduler, NULL);

    for (size_t i = 0; i < count; i++) {
        const struct registry_machine *voter =
            peers_machine_of_server(store_registry(leader->store), servers[i].id);
        const struct spare_count *spares;

        if (voter == NULL || servers[i].role != SERVER_VOTER ||
            servers[i].id == store_leader_id(leader->store) ||
            servers[i].silent_ms > leader->config->agent_ttl_ms)
            continue;
        spares = name_map_get(&leader->spare_counts, voter->id);
        if (succession_endangers_leases(leader, machine_count,
                                        missing +
                                            (spares != NULL && !spares->is_stopping ? spares->count : 0)))
            return voter;
    }
    return NULL;
}

bool succession_grant_stop(struct leader *leader, const char *machine_id)
{
    struct spare_count *spares = NAME_MAP_ENSURE(&leader->spare_counts, machine_id, struct spare_count);

    if (!leader->stopping && find_unprepared(leader) == NULL)
        spares->is_stopping = true;
    return spares->is_stopping;
}

void succession_review(const struct leader *leader, uint64_t *since_ms)
{
    if (*since_ms == 0)
        return;
    if (find_unprepared(leader) == NULL)
        *since_ms = 0;
    else if (now_ms() - *since_ms > SUCCESSION_WAIT_MS_MAX)
        *since_ms = now_ms() - SUCCESSION_WAIT_MS_MAX; /* It has timed out, but never counts as abandoned. */
}

static bool waits_for(const char *voter, const char *what, uint64_t *since_ms)
{
    if (*since_ms == 0) {
        *since_ms = now_ms();
        log_notice(
            "Postponing %s for up to %u s, until the hosts are connected to %s, so that no lease expires",
            what, SUCCESSION_WAIT_MS_MAX / 1000, voter);
    }
    if (now_ms() - *since_ms < SUCCESSION_WAIT_MS_MAX)
        return true;
    log_warn("No longer postponing %s, and leases may expire: many hosts have no connection to %s. "
             "Check the load and the firewall there",
             what, voter);
    return false;
}

bool succession_postpones(const struct leader *leader, const char *what, uint64_t *since_ms)
{
    const struct registry_machine *voter =
        leader->store != NULL && store_leads(leader->store) ? find_unprepared(leader) : NULL;

    /* The caller has abandoned a wait that is that old. */
    if (voter == NULL || now_ms() - *since_ms > 2ull * SUCCESSION_WAIT_MS_MAX)
        *since_ms = 0;
    return voter != NULL && waits_for(voter->hostname, what, since_ms);
}

/* Whether leases could depend on this follower's spare connections. */
static bool has_needed_spares(const struct leader *leader)
{
    const size_t machine_count = succession_machine_count(leader);

    return succession_endangers_leases(leader, machine_count, 0) &&
           !succession_endangers_leases(leader, machine_count, name_map_count(&leader->invitations.spares));
}

bool succession_postpones_stop(const struct leader *leader, bool is_allowed, uint64_t *since_ms)
{
    static const char what[] = "the stop of fleetd";

    if (leader->store == NULL || store_leads(leader->store))
        return succession_postpones(leader, what, since_ms);
    return !is_allowed && has_needed_spares(leader) && waits_for("the other voters", what, since_ms);
}
