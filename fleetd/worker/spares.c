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
/* A host that needs a lease retries without backoff after this many failed calls. Calls fail while a member
 * starts or awaits its certificate. */
#define HURRIED_DOUBLINGS_MAX 2u

struct spare {
    struct spares *spares;
    struct spare_peer peer;
    struct conn *conn; /* The open connection; NULL: there is none. */
    struct conn *call; /* The one that replaces it when it opens; NULL: there is none. */
    unsigned doublings;
    uint64_t due_ms; /* Of the next call; 0: the next tick chooses it. */
};

static void hang_up(struct conn *conn, const char *why)
{
    if (conn == NULL)
        return;
    conn_set_callbacks(conn, NULL, NULL);
    conn_close(conn, why);
}

static void disconnect(void *value)
{
    struct spare *spare = value;

    hang_up(TAKE_PTR(spare->conn), "the spare connection is not needed");
    hang_up(TAKE_PTR(spare->call), "the spare connection is not needed");
}

static void end_call(struct spare *spare)
{
    if (conn_peer_name(spare->call) != NULL && spare->doublings < DOUBLINGS_MAX)
        spare->doublings++; /* Until a tick finds the connection current. */
    spare->call = NULL;
}

static bool may_lead(const struct conn *conn)
{
    return conn_age(conn) != CONN_AGE_UNTRUSTED && conn_peer_proved(conn) &&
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
    end_call(spare);
    hang_up(spare->conn, "there is a newer spare connection");
    spare->conn = conn;
    spare->peer.level = welcome->level;
    snprintf(spare->peer.machine_id, sizeof spare->peer.machine_id, "%s", welcome->machine_id);
}

static void on_message(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
    struct spare *spare = data;
    Fleet__SessionDown *message = decode(&fleet__session_down__descriptor, bytes, size);

    spare->conn = NULL; /* An owner that takes it may call spares_done(). */
    if (message == NULL || message->message_case != FLEET__SESSION_DOWN__MESSAGE_INVITATION ||
        !may_lead(conn) ||
        !spare->spares->on_invitation(conn, &spare->peer, message->invitation, spare->spares->data))
        hang_up(conn, "its invitation is not followed");
    decode_free(message);
}

static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    struct spare *spare = data;

    if (conn == spare->call)
        end_call(spare);
    else
        spare->conn = NULL;
}

static void dial(struct spare *spare)
{
    static const struct conn_callbacks callbacks = {
        .on_open = on_open, .on_message = on_message, .on_close = on_close};

    spare->due_ms = 0;
    spare->call = port_dial(spare->spares->port, spare->peer.address, FLEET__PURPOSE__PURPOSE_SESSION, 0,
                            &callbacks, spare);
    conn_set_rank(spare->call, CONN_RANK_SPARE);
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

void spares_tick(struct spares *spares, uint64_t spread_ms, bool needs_lease, uint32_t random)
{
    const uint64_t now = uv_now(spares->loop);

    NAME_MAP_FOREACH (struct spare, spare, &spares->members) {
        if (spread_ms == 0 || (spare->conn != NULL && !may_lead(spare->conn)))
            disconnect(spare);
        if (spread_ms == 0 || spare->call != NULL)
            continue;
        if (spare->conn != NULL && conn_age(spare->conn) == CONN_AGE_CURRENT) {
            spare->doublings = 0;
            continue;
        }
        if (spare->due_ms == 0)
            spare->due_ms = now + ((spread_ms + random % spread_ms) << spare->doublings);
        if (now >= spare->due_ms || (needs_lease && spare->doublings <= HURRIED_DOUBLINGS_MAX))
            dial(spare);
    }
}

bool spares_reach(const struct spares *spares, const char *address)
{
    const struct spare *spare = name_map_get(&spares->members, address);

    return spare != NULL && spare->conn != NULL;
}

size_t spares_count(const struct spares *spares)
{
    size_t count = 0;

    NAME_MAP_FOREACH (struct spare, spare, &spares->members)
        count += spare->conn != NULL;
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
