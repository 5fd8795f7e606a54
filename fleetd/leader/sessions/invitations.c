/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/sessions/invitations.h"

#include <assert.h>
#include <errno.h>

#include "base/log.h"
#include "base/times.h"
#include "fleetd/leader/joining/admission.h"
#include "fleetd/leader/sessions/succession.h"
#include "fleetd/leader/state.h"

#define INVITATIONS_AT_ONCE 512u  /* In THROTTLE_SLICE_MS. */
#define OPENINGS_AT_ONCE    64u   /* The same, less the sessions that still wait to open. */
#define CLOSED_AT_ONCE      1000u /* In one check. A forced CA rotation ends all connections. */

#define HANDOVER_PAUSE_MS 60000u /* If no voter has connections, each tries one handover. */

struct held_spare {
    struct invitations *invitations;
    struct conn *conn;
};

static struct conn *take_connection(struct held_spare *spare)
{
    struct conn *conn = spare->conn;

    conn_set_callbacks(conn, NULL, NULL);
    name_map_remove(&spare->invitations->spares, spare);
    return conn;
}

static void on_message(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
    conn_close(take_connection(data), "it has sent a message without an invitation");
}

static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    take_connection(data);
}

/* Stricter than leader_accept_session(). A machine in any special case calls the leader itself. */
static bool is_admitted(const struct leader *leader, const struct conn *conn, const char *machine_id)
{
    const struct registry *registry = store_registry(leader->store);
    const struct registry_machine *machine = registry_machine(registry, machine_id);

    return conn_age(conn) != CONN_AGE_UNTRUSTED && machine != NULL && machine->registered &&
           machine->server_id == conn_peer_server_id(conn) &&
           registry_removed(registry, machine_id) == NULL &&
           admission_check_present_key(leader, conn, machine_id, NULL) >= 0;
}

/* Returns whether the connection stays. */
static bool check_spare(const struct leader *leader, struct held_spare *spare)
{
    if (is_admitted(leader, spare->conn, name_map_name(spare)))
        return true;
    conn_close(take_connection(spare), "it is no longer admitted");
    return false;
}

int invitations_accept(struct leader *leader, struct conn *conn, const Fleet__Hello *hello,
                       const struct conn_callbacks **ret, void **ret_data, struct err *err)
{
    static const struct conn_callbacks callbacks = {.on_message = on_message, .on_close = on_close};
    struct held_spare *spare = name_map_get(&leader->invitations.spares, hello->machine_id);

    if (!is_admitted(leader, conn, hello->machine_id))
        return err_set(err, -EACCES, "this host does not know machine %s as a member with that key",
                       hello->machine_id);
    if (spare != NULL)
        conn_close(take_connection(spare), "the machine has a newer spare connection");
    spare = NAME_MAP_ENSURE(&leader->invitations.spares, hello->machine_id, struct held_spare);
    *spare = (struct held_spare){.invitations = &leader->invitations, .conn = conn};
    *ret = &callbacks;
    *ret_data = spare;
    return 0;
}

void invitations_check(struct leader *leader)
{
    unsigned closed = 0;

    NAME_MAP_FOREACH (struct held_spare, spare, &leader->invitations.spares)
        if (!check_spare(leader, spare) && ++closed == CLOSED_AT_ONCE)
            break;
}

size_t invitations_spare_count(const struct leader *leader)
{
    size_t count = 0;

    NAME_MAP_FOREACH (struct held_spare, spare, &leader->invitations.spares)
        count += conn_age(spare->conn) < CONN_AGE_OTHER_CA;
    return count;
}

/* This host has just started, or was the previous leader. Another voter can probably renew the leases in
 * time. */
static void hand_over(struct leader *leader)
{
    struct store_server servers[RAFT_SERVERS_MAX];
    const size_t count = store_servers(leader->store, servers, RAFT_SERVERS_MAX);
    uint64_t ids[RAFT_SERVERS_MAX];

    if (count < 2 || now_ms() < leader->invitations.next_handover_ms)
        return;
    leader->invitations.next_handover_ms = now_ms() + HANDOVER_PAUSE_MS;
    log_notice("Handing leadership over: most hosts have no spare connection to this host");
    for (size_t i = 0; i < count; i++)
        ids[i] = servers[i].id;
    store_hand_over(leader->store, ids, count);
}

void invitations_begin(struct leader *leader, size_t machine_count)
{
    const size_t spare_count = name_map_count(&leader->invitations.spares);
    const struct registry_unit *unit;

    /* Hosts with leases go first: no unit with a lease starts anywhere before they have reported. */
    name_set_done(&leader->invitations.waiting);
    REGISTRY_FOREACH (unit, store_registry(leader->store), INDEX_LEASED_ACTIVE, "")
        if (name_map_get(&leader->invitations.spares, unit->target) != NULL)
            name_set_add(&leader->invitations.waiting, unit->target);
    if (machine_count > 2 * spare_count && succession_endangers_leases(leader, machine_count, spare_count))
        hand_over(leader);
}

static void invite(struct leader *leader, struct held_spare *spare)
{
    Fleet__Invitation invitation = FLEET__INVITATION__INIT;

    invitation.term = store_term(leader->store);
    invitation.recoveries = local_machine_member(leader->machine)->history.recoveries;
    downlink_invite(leader->downlink, spare->conn, name_map_name(spare), &invitation);
    name_set_add(&leader->invitations.waiting, name_map_name(spare));
    name_map_remove(&leader->invitations.spares, spare);
}

static void request_openings(struct leader *leader)
{
    struct name_set *waiting = &leader->invitations.waiting;
    unsigned count = throttle_waiting_openings(&leader->throttle);
    Fleet__Proceed proceed = FLEET__PROCEED__INIT;

    while (count < OPENINGS_AT_ONCE && waiting->first != NULL) {
        count += downlink_send_invited(leader->downlink, waiting->first->name, UINT64_MAX,
                                       SESSION_DOWN(PROCEED, .proceed = &proceed));
        name_set_remove(waiting, waiting->first->name);
    }
}

uint64_t invitations_deadline_ms(const struct leader *leader)
{
    if ((name_map_count(&leader->invitations.spares) == 0 && leader->invitations.waiting.first == NULL) ||
        leader->stopping || !scheduler_leads(leader->scheduler))
        return UINT64_MAX;
    return leader->invitations.next_ms;
}

void invitations_step(struct leader *leader)
{
    struct held_spare *spare;

    if (invitations_deadline_ms(leader) > now_ms())
        return;
    leader->invitations.next_ms = now_ms() + THROTTLE_SLICE_MS;
    for (unsigned count = 0;
         count < INVITATIONS_AT_ONCE && (spare = name_map_first(&leader->invitations.spares)) != NULL;
         count++)
        if (check_spare(leader, spare))
            invite(leader, spare);
    if (name_map_count(&leader->invitations.spares) == 0 && !leader->throttle.paused)
        request_openings(leader);
}

void invitations_done(struct invitations *invitations)
{
    assert(name_map_count(&invitations->spares) == 0);
    name_set_done(&invitations->waiting);
}
