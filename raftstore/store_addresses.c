/* SPDX-License-Identifier: Apache-2.0 */
/* The addresses of the servers, and servers that have moved. Normally the leader removes a server that has
 * moved and adds it again. There is no leader if the only voter has moved, or a majority at once
 * (docs/design/consensus.md §5.2). The only voter changes its own address. For a majority, a person must say
 * that these are the servers and not copies of their disks. */
#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/log.h"
#include "base/str.h"
#include "raftstore/store_state.h"

/* libraft writes the configuration to the log only when a server is added or removed. So store_move_self()
 * adds a server with this address, and removes it again. The name never resolves (RFC 6761 §6.4). */
#define NOWHERE "moved.invalid:1"

/* ---- moves that a person has declared ---- */

static void add_moved(struct store *store, const struct raft_server *server, const struct store_move *move)
{
    store->moved[store->moved_count++] =
        (struct moved_server){.id = server->id, .from = xstrdup(move->from), .to = xstrdup(move->to)};
    log_notice("Server %016llx has moved from %s to %s, according to cluster_moved", server->id, move->from,
               move->to);
}

void store_addresses_start(struct store *store, const struct store_config *config)
{
    const struct raft_configuration *configuration = &store->raft.configuration;

    for (size_t i = 0; i < config->move_count; i++)
        for (unsigned j = 0; j < configuration->n; j++)
            if (streq(configuration->servers[j].address, config->moves[i].from) &&
                store->moved_count < RAFT_SERVERS_MAX)
                add_moved(store, &configuration->servers[j], &config->moves[i]);
    if (config->move_count > 0 && configuration->n > 0 && store->moved_count == 0)
        log_notice("This host's log has none of the old addresses in cluster_moved. Remove the key from "
                   "fleet.conf when all voters say so");
}

void store_addresses_done(struct store *store)
{
    for (size_t i = 0; i < store->moved_count; i++) {
        free(store->moved[i].from);
        free(store->moved[i].to);
    }
}

const char *store_moved_to(const struct store *store, uint64_t server_id, const char *address)
{
    for (size_t i = 0; i < store->moved_count; i++)
        if (store->moved[i].id == server_id && streq(store->moved[i].from, address))
            return store->moved[i].to;
    return NULL;
}

/* ---- the only voter ---- */

/* Whether this server is the only voter of the configuration. */
static bool is_only_voter(const struct store *store, uint64_t server_id)
{
    const struct raft_server *server = store_find_server(store, server_id);

    if (server == NULL || server->role != RAFT_VOTER)
        return false;
    for (unsigned i = 0; i < store->raft.configuration.n; i++)
        if (store->raft.configuration.servers[i].role == RAFT_VOTER &&
            store->raft.configuration.servers[i].id != server_id)
            return false;
    return true;
}

const char *store_own_address(const struct store *store)
{
    const struct raft_server *self = store_find_server(store, store->server_id);

    return self != NULL ? self->address : "";
}

void store_set_address(struct store *store, const char *address)
{
    free(store->address);
    store->address = xstrdup(address);
}

/* Whether this server, the only voter, has another address than in its log, and has not taken the new one
 * yet. */
static bool has_old_address(const struct store *store)
{
    return is_only_voter(store, store->server_id) && !streq(store_own_address(store), store->address);
}

/* ---- the transport's callbacks ---- */

static int find_address(const struct store *store, uint64_t server_id, char *address)
{
    const struct raft_server *server = store_find_server(store, server_id);
    const char *moved;

    if (server == NULL || strlen(server->address) > ADDRESS_MAX)
        return -ENOENT;
    moved = store_moved_to(store, server_id, server->address);
    strcpy(address, moved != NULL ? moved : server->address);
    return 0;
}

int store_resolve(uint64_t server_id, char *address, void *data)
{
    const struct store *store = data;

    return has_old_address(store) ? -ENOENT : find_address(store, server_id, address);
}

/* If the configuration does not have this server, it is outdated: the server was not added yet, or was
 * removed. The present leader may have had another address then, so it is heard from any address. That is
 * safe, because this server has no vote. */
int store_locate(uint64_t server_id, char *address, bool *ret_may_move, void *data)
{
    const struct store *store = data;

    if (store_find_server(store, store->server_id) == NULL)
        return -ENOENT;
    *ret_may_move = server_id != store->server_id && is_only_voter(store, server_id);
    return find_address(store, server_id, address);
}

/* ---- changing the own address ---- */

struct moving {
    struct store *store;
    store_done *done;
    void *data;
    uint64_t helper_id;
    char *from;
};

static void end(struct moving *moving, enum store_outcome outcome, const char *reason)
{
    moving->done(outcome, NULL, reason, moving->data);
    free(moving->from);
    free(moving);
}

static void set_own_address(struct store *store, const char *address)
{
    if (store->raft_closed) /* libraft has freed the configuration. */
        return;
    if (raft_compat_set_address(&store->raft, store->server_id, address) == RAFT_NOMEM)
        abort();
}

static void on_removed(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                       void *data)
{
    end(data, outcome, reason);
}

static void on_added(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                     void *data)
{
    struct moving *moving = data;

    if (outcome == STORE_APPLIED) {
        store_change_server(moving->store, moving->helper_id, NOWHERE, SERVER_REMOVED, on_removed, moving);
        return;
    }
    /* The old address is in effect again, and the owner will retry. */
    if (outcome == STORE_REFUSED && moving->from != NULL)
        set_own_address(moving->store, moving->from);
    end(moving, outcome, reason);
}

/* Finds an id that no server of the configuration has. */
static uint64_t helper_id(const struct store *store)
{
    uint64_t id = store->server_id;

    do
        id = id % INT64_MAX + 1;
    while (store_find_server(store, id) != NULL);
    return id;
}

/* libraft also refuses two servers at one address, but then leaks its copy of them. */
static bool is_occupied(const struct store *store)
{
    const struct raft_configuration *configuration = &store->raft.configuration;

    for (unsigned i = 0; !store->raft_closed && i < configuration->n; i++)
        if (configuration->servers[i].id != store->server_id &&
            streq(configuration->servers[i].address, store->address))
            return true;
    return false;
}

/* The new address gets into the log with an entry of its own, so followers and the next start find it. If a
 * crash leaves the helper server behind, the leader removes it, because no machine has its id. */
void store_move_self(struct store *store, store_done *done, void *data)
{
    struct moving *moving;

    if (is_occupied(store)) {
        store_refuse_change(store, done, data, store_raft_text(RAFT_DUPLICATEADDRESS));
        return;
    }
    moving = NEW0(struct moving);
    *moving = (struct moving){.store = store, .done = done, .data = data, .helper_id = helper_id(store)};
    if (!store->change.active && !store->closing && store_leads(store) && has_old_address(store)) {
        moving->from = xstrdup(store_own_address(store));
        set_own_address(store, store->address);
    }
    store_change_server(store, moving->helper_id, NOWHERE, SERVER_SPARE, on_added, moving);
}
