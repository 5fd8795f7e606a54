/* SPDX-License-Identifier: Apache-2.0 */
/* Reads from the store which machines keep the cluster's data, and where they are. */
#include <config.h>

#include "base/cleanup.h"
#include "fleetd/machine/known_members.h"
#include "fleetd/machine/state.h"
#include "protocol/limits.h"
#include "raftstore/registry/peers.h"
#include "raftstore/store.h"

/* Whether known_members_learn() has saved these servers already, from the same version of the registry. */
static bool are_learnt(const struct local_machine *machine, uint64_t version,
                       const struct store_server *servers, size_t count)
{
    const struct learnt_servers *learnt = &machine->learnt;

    if (count == 0 || learnt->count != count || machine->member.peers.count != count ||
        machine->member.keepers.count == 0 || learnt->version != version)
        return false;
    for (size_t i = 0; i < count; i++)
        if (learnt->ids[i] != servers[i].id || !strlist_has(&machine->member.peers, servers[i].address))
            return false;
    return true;
}

static void learn_keepers(struct local_machine *machine, const struct registry *registry,
                          const struct store_server *servers, size_t count)
{
    const struct strlist *known = &machine->member.keepers;
    _cleanup_(strlist_done) struct strlist keepers = {0}, keys = {0};

    for (size_t i = 0; i < count; i++) {
        const struct registry_machine *keeper = peers_machine_of_server(registry, servers[i].id);

        if (keeper != NULL)
            strlist_add(&keepers, keeper->id);
        if (keeper != NULL && registry_has_key(keeper))
            strlist_take(&keys, known_members_format_key(keeper->id, keeper->key));
    }
    /* Some servers may belong to machines that the registry does not have yet, as long as entries of the log
     * are not applied: keep the old list's machines, too. */
    for (size_t i = 0; i < known->count && keepers.count < count; i++) {
        const char *key = known_members_find_key(machine, known->items[i]);

        if (strlist_has(&keepers, known->items[i]))
            continue;
        strlist_add(&keepers, known->items[i]);
        if (key != NULL)
            strlist_add(&keys, key);
    }
    known_members_set_keepers(machine, &keepers, &keys);
}

bool known_members_learn(struct local_machine *machine, const struct store *store)
{
    const struct registry *registry = store_registry(store);
    struct store_server servers[RAFT_SERVERS_MAX];
    size_t count = store_servers(store, servers, RAFT_SERVERS_MAX);
    struct strlist addresses = {0};
    bool changed;

    /* A server outside the Raft configuration has a stale list of servers: keep what was saved. */
    if (store_role(store) != STORE_LEADER && store_role(store) != STORE_FOLLOWER)
        return false;
    if (are_learnt(machine, registry_version(registry), servers, count))
        return false;
    machine->learnt.version = registry_version(registry);
    machine->learnt.count = count;
    for (size_t i = 0; i < count; i++) {
        machine->learnt.ids[i] = servers[i].id;
        strlist_add(&addresses, servers[i].address);
    }
    changed = known_members_set(machine, &addresses);
    strlist_done(&addresses);
    learn_keepers(machine, registry, servers, count);
    return changed;
}
