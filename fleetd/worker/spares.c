/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/spares.h"

#include <stdio.h>

#include "base/cleanup.h"
#include "base/str.h"
#include "protocol/decode.h"
#include "protocol/limits.h"
#include "raftstore/registry/feature_level.h"

/* The pause doubles after each handshake that the member has made in vain. */
#define DOUBLINGS_MAX 5u

struct spare {
    struct spares *spares;
    struct spare_peer peer;
    struct conn *conn; /* NULL: there is none. */
    bool is_open;
    unsigned doublings;
    uint64_t due_ms; /* Of the next call; 0: the next tick chooses it. */
};

static void forget_connection(struct spare *spare)
{
    spare->conn = NULL;
    spare->is_open = false;
    spare->due_ms = 0;
}

static void disconnect(void *value)
{
    struct spare *spare = value;

    if (spare->conn == NULL)
        return;
    conn_set_callbacks(spare->conn, NULL, NULL);
    conn_close(spare->conn, "the spare connection is not needed");
    forget_connection(spare);
}

static bool may_lead(const struct conn *conn)
{
    return conn_is_current(conn) && conn_peer_proved(conn) &&
           conn_check_key(conn, conn_peer_server_id(conn), NULL) >= 0;
}

static void on_open(struct conn *conn, const Fleet__Welcome *welcome, void *data)
{
    struct spare *spare = data;

    if (!may_lead(conn)) {
        conn_close(conn, "it does not prove that it has the cluster's data");
        return;
    }
    if (welcome->level < FEATURE_LEVEL_LARGE) { /* An older leader takes the call for a session. */
        conn_close(conn, "its version sends no invitations");
        return;
    }
    spare->is_open = true;
    spare->peer.level = welcome->level;
    snprintf(spare->peer.machine_id, sizeof spare->peer.machine_id, "%s", welcome->machine_id);
}

static void on_message(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
    struct spare *spare = data;
    Fleet__SessionDown *message = decode(&fleet__session_down__descriptor, bytes, size);

    forget_connection(spare); /* An owner that takes it may call spares_done(). */
    if (message == NULL || message->message_case != FLEET__SESSION_DOWN__MESSAGE_INVITATION ||
        !may_lead(conn) ||
        !spare->spares->on_invitation(conn, &spare->peer, message->invitation, spare->spares->data)) {
        spare->conn = conn;
        conn_close(conn, "its invitation is not followed");
    }
    decode_free(message);
}

static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    struct spare *spare = data;

    if (!spare->is_open && conn_peer_name(conn) != NULL && spare->doublings < DOUBLINGS_MAX)
        spare->doublings++;
    forget_connection(spare);
}

static void dial(struct spare *spare)
{
    static const struct conn_callbacks callbacks = {
        .on_open = on_open, .on_message = on_message, .on_close = on_close};

    spare->conn = port_dial(spare->spares->port, spare->peer.address, FLEET__PURPOSE__PURPOSE_SESSION, 0,
                            &callbacks, spare);
    conn_set_rank(spare->conn, CONN_RANK_SPARE);
}

void spares_set_members(struct spares *spares, char *const *addresses, size_t count, const char *leader)
{
    _cleanup_(strlist_done) struct strlist wanted = {0};

    for (size_t i = 0; i < count && i < RAFT_SERVERS_MAX; i++)
        if (!streq(addresses[i], leader))
            strlist_add(&wanted, addresses[i]);
    NAME_MAP_FOREACH (struct spare, spare, &spares->members)
        if (!strlist_has(&wanted, spare->peer.address)) {
            disconnect(spare);
            name_map_remove(&spares->members, spare);
        }
    for (size_t i = 0; i < wanted.count; i++) {
        struct spare *spare = NAME_MAP_ENSURE(&spares->members, wanted.items[i], struct spare);

        spare->spares = spares;
        spare->peer.address = name_map_name(spare);
    }
}

void spares_tick(struct spares *spares, uint64_t spread_ms, uint32_t random)
{
    const uint64_t now = uv_now(spares->loop);

    NAME_MAP_FOREACH (struct spare, spare, &spares->members) {
        if (spread_ms == 0 || (spare->is_open && !may_lead(spare->conn)))
            disconnect(spare);
        if (spare->is_open)
            spare->doublings = 0;
        if (spread_ms == 0 || spare->conn != NULL)
            continue;
        if (spare->due_ms == 0)
            spare->due_ms = now + ((spread_ms + random % spread_ms) << spare->doublings);
        else if (now >= spare->due_ms)
            dial(spare);
    }
}

bool spares_reach(const struct spares *spares, const char *address)
{
    const struct spare *spare = name_map_get(&spares->members, address);

    return spare != NULL && spare->is_open;
}

size_t spares_count(const struct spares *spares)
{
    size_t count = 0;

    NAME_MAP_FOREACH (struct spare, spare, &spares->members)
        count += spare->is_open;
    return count;
}

bool spares_reach_all(const struct spares *spares)
{
    return spares_count(spares) == name_map_count(&spares->members);
}

void spares_done(struct spares *spares)
{
    name_map_done(&spares->members, disconnect);
}
