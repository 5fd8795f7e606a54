/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "net/address.h"
#include "raftstore/store_state.h"

#define CAUGHT_UP_ENTRIES 256u

#define TEND_MS 1000u

/* How many election timeouts the removal of a server may wait until that server has the log. If the server is
 * silent, the limit is two. */
#define REMOVAL_ELECTIONS 20u

/* Whether the server has nearly the whole log. New entries that are still being sent do not count. */
static bool has_caught_up(const struct store *store, raft_id id)
{
    struct raft *raft = (struct raft *)&store->raft;

    raft_index match = raft_compat_match_index(raft, id);

    return match > 0 && match + CAUGHT_UP_ENTRIES >= raft_compat_commit_index(raft);
}

size_t store_servers(const struct store *store, struct store_server *servers, size_t max)
{
    bool leads = store_leads(store);
    size_t count = 0;

    for (unsigned i = 0; !store->raft_closed && i < store->raft.configuration.n && count < max; i++) {
        const struct raft_server *server = &store->raft.configuration.servers[i];
        bool self = server->id == store->server_id;
        uint64_t heard_ms = transport_last_heard_ms(store->net, server->id);

        servers[count++] = (struct store_server){
            .id = server->id,
            .address = server->address,
            .role = (enum server_role)server->role,
            .caught_up = self || (leads && has_caught_up(store, server->id)),
            .promoting =
                store->change.active && store->change.id == server->id && store->change.role == SERVER_VOTER,
            .silent_ms = self           ? 0
                         : heard_ms > 0 ? uv_now(store->loop) - heard_ms
                                        : UINT64_MAX,
        };
    }
    return count;
}

static void change_end(struct store *store, enum store_outcome outcome, const char *reason)
{
    struct server_change change = store->change;

    store->change = (struct server_change){0};
    change.done(outcome, NULL, reason, change.data);
    free(change.address);
}

static void change_step(void *data);

static void change_next(void *data)
{
    struct store *store = data;
    struct server_change *change = &store->change;

    switch (change->status) {
    case 0:
        change->steps++;
        change_step(store);
        break;
    case RAFT_NOCONNECTION: /* libraft gave up the promotion before it wrote anything. */
        change_end(store, STORE_REFUSED, "the server does not catch up, or cannot be reached");
        break;
    default: change_end(store, STORE_UNKNOWN, store_raft_text(change->status)); break;
    }
}

static void on_changed(struct raft_change *request, int status)
{
    struct store *store = request->data;

    store->change.status = status;
    defer_call(store->defer, change_next, store);
}

/* Whether the removal must wait until the server has the entry that took its vote away. Without that entry
 * the server would campaign for ever (docs/design/consensus.md §5.4), until its session's leader calls
 * store_retire() there. */
static bool removal_must_wait(struct store *store, const struct raft_server *server)
{
    struct server_change *change = &store->change;
    uint64_t now = uv_now(store->loop), heard_ms = transport_last_heard_ms(store->net, server->id);
    uint64_t elections = heard_ms + store->election_ms >= now ? REMOVAL_ELECTIONS : 2;

    if (server->role == RAFT_SPARE)
        return false;
    if (change->wait_index == 0) {
        change->wait_index = raft_compat_commit_index(&store->raft);
        change->wait_from_ms = now;
    }
    return raft_compat_match_index(&store->raft, server->id) < change->wait_index &&
           now - change->wait_from_ms < elections * store->election_ms;
}

/* Submits the next step, which is one entry of the log (dissertation §4.1). -1: the step must wait. */
static int change_submit(struct store *store, const struct raft_server *server)
{
    struct server_change *change = &store->change;

    change->request.data = store;
    if (server == NULL)
        return raft_add(&store->raft, &change->request, change->id, change->address, on_changed);
    if (change->role != SERVER_REMOVED)
        return raft_assign(&store->raft, &change->request, change->id, (int)change->role, on_changed);
    if (server->role == RAFT_VOTER)
        return raft_assign(&store->raft, &change->request, change->id, RAFT_STANDBY, on_changed);
    change->waits = removal_must_wait(store, server);
    if (change->waits)
        return -1;
    return raft_remove(&store->raft, &change->request, change->id, on_changed);
}

static void change_step(void *data)
{
    struct store *store = data;
    struct server_change *change = &store->change;
    const struct raft_server *server = store_find_server(store, change->id);
    enum store_outcome no = change->steps > 0 ? STORE_UNKNOWN : STORE_REFUSED;
    int r;

    change->waits = false;
    if (!store_leads(store) || store->closing)
        change_end(store, no, store_raft_text(RAFT_NOTLEADER));
    else if (server == NULL ? change->role == SERVER_REMOVED : (int)change->role == server->role)
        change_end(store, STORE_APPLIED, "");
    /* The change might reach only this server's log. After a crash it could not campaign, and would vote for
     * nobody else, so there would be no leader (docs/design/consensus.md §5.4). */
    else if (change->id == store->server_id)
        change_end(store, STORE_REFUSED,
                   "a leader cannot remove its own vote: it must hand over leadership first");
    else if (server == NULL && store->raft.configuration.n >= RAFT_SERVERS_MAX)
        change_end(store, STORE_REFUSED, "the limit of 64 Raft servers is reached");
    else if ((r = change_submit(store, server)) > 0)
        change_end(store, no, store_raft_text(r));
}

/* Whether this server has something to send to that server. Only a voter sends messages on its own, and only
 * to servers that take part. Other connections are closed to save resources. */
static bool keeps_connection(uint64_t server_id, void *data)
{
    struct store *store = data;
    const struct raft_server *self = store_find_server(store, store->server_id),
                             *server = store_find_server(store, server_id);

    return self != NULL && self->role == RAFT_VOTER && !store->guard.retired && server != NULL &&
           server->role != RAFT_SPARE;
}

/* Followers send each other nothing. But they stay connected, so that an election needs no TLS handshake at
 * the moment when all hosts of the cluster call them. */
static void connect_voters(struct store *store)
{
    const struct raft_configuration *configuration = &store->raft.configuration;

    for (unsigned i = 0; i < configuration->n; i++) {
        const struct raft_server *server = &configuration->servers[i];

        if (server->role == RAFT_VOTER && server->id != store->server_id &&
            keeps_connection(server->id, store))
            transport_connect(store->net, server->id);
    }
}

void store_tend_connections(struct store *store)
{
    uint64_t now = uv_now(store->loop);

    if (store->raft_closed || now - store->tended_ms < TEND_MS)
        return;
    store->tended_ms = now;
    transport_hang_up(store->net, keeps_connection, store);
    if (store->role == STORE_FOLLOWER && !store->closing)
        connect_voters(store);
}

void store_members_turn(struct store *store)
{
    if (store->change.waits)
        change_step(store);
}

struct refusal {
    store_done *done;
    void *data;
    char *reason;
};

static void refuse_now(void *data)
{
    struct refusal *refusal = data;

    refusal->done(STORE_REFUSED, NULL, refusal->reason, refusal->data);
    free(refusal->reason);
    free(refusal);
}

void store_refuse_change(struct store *store, store_done *done, void *data, const char *reason)
{
    struct refusal *refusal = NEW0(struct refusal);

    *refusal = (struct refusal){.done = done, .data = data, .reason = xstrdup(reason)};
    defer_call(store->defer, refuse_now, refusal);
}

void store_change_server(struct store *store, uint64_t id, const char *address, enum server_role role,
                         store_done *done, void *data)
{
    struct err err = {0};
    struct address parsed;

    if (store->change.active) {
        store_refuse_change(store, done, data, store_raft_text(RAFT_CANTCHANGE));
        return;
    }
    /* An invalid address must not get into the log. No server could dial it, and loading the log would
     * fail. */
    if (role != SERVER_REMOVED && (id == 0 || strlen(address) > ADDRESS_MAX ||
                                   address_parse(address, &parsed, &err) < 0 || parsed.host[0] == '\0')) {
        store_refuse_change(store, done, data,
                            err.text[0] != '\0' ? err.text : "invalid server id or address");
        return;
    }
    store->change = (struct server_change){
        .id = id, .address = xstrdup(address), .role = role, .done = done, .data = data, .active = true};
    defer_call(store->defer, change_step, store);
}

void store_retire(struct store *store)
{
    if (!store->raft_closed && raft_state(&store->raft) != RAFT_LEADER)
        guard_retire(&store->guard);
}
