/* SPDX-License-Identifier: Apache-2.0 */
/* Hands leadership over to another voter: because this host closes, because its disk is nearly full, or
 * because another host should lead. */
#include <config.h>

#include <assert.h>

#include "base/log.h"
#include "protocol/limits.h"
#include "raftstore/store_state.h"

#define WARM_UP_MS 60000u

static bool was_tried(const struct handover *handover, raft_id id)
{
    for (unsigned i = 0; i < handover->tries; i++)
        if (handover->tried[i] == id)
            return true;
    return false;
}

static bool is_heir(const struct handover *handover, raft_id id)
{
    for (size_t i = 0; i < handover->heir_count; i++)
        if (handover->heirs[i] == id)
            return true;
    return handover->heir_count == 0;
}

/* In a large cluster, a voter that has just started lacks spare connections (docs/design/liveness.md). */
static uint64_t warmth_ms(const struct store *store, raft_id id)
{
    const uint64_t connected_ms = transport_connected_ms(store->net, id);
    size_t machines;

    registry_machines(store->registry, &machines);
    return machines > UNSPARED_MACHINES_MAX && connected_ms < WARM_UP_MS ? connected_ms : WARM_UP_MS;
}

/* Of the warmest voters, the one with the latest message; 0: none. libraft itself would also choose a dead
 * server if its log is complete. */
static raft_id choose_heir(const struct store *store)
{
    uint64_t now = uv_now(store->loop), best = 0;
    raft_id heir = 0;

    for (unsigned i = 0; i < store->raft.configuration.n; i++) {
        const struct raft_server *server = &store->raft.configuration.servers[i];
        uint64_t heard = transport_last_heard_ms(store->net, server->id),
                 score = heard + warmth_ms(store, server->id);

        if (server->id == store->server_id || server->role != RAFT_VOTER ||
            !is_heir(&store->handover, server->id) || was_tried(&store->handover, server->id) ||
            heard + store->election_ms < now || heard == 0 || score <= best)
            continue;
        best = score;
        heir = server->id;
    }
    return heir;
}

static void on_transferred(struct raft_transfer *transfer)
{
    struct store *store = transfer->data;

    store->handover.in_flight = false;
    defer_call(store->defer, store_handover_step, store);
}

/* Whether the new leader must first write entries that it has received. libraft treats sent entries as
 * written ones, and would offer leadership to a server that must refuse it (canonical/raft 64b0b8b). Nothing
 * new is proposed meanwhile, so this takes only a moment. */
static bool handover_must_wait(struct store *store, raft_id heir)
{
    struct handover *handover = &store->handover;
    uint64_t now = uv_now(store->loop);

    if (raft_compat_match_index(&store->raft, heir) >= raft_last_index(&store->raft))
        return false;
    if (handover->wait_from_ms == 0)
        handover->wait_from_ms = now;
    return now - handover->wait_from_ms < store->election_ms;
}

static bool handover_submit(struct store *store)
{
    struct handover *handover = &store->handover;

    while (handover->tries < HANDOVER_TRIES_MAX) {
        raft_id heir = choose_heir(store);

        if (heir == 0)
            return false;
        handover->waits = handover_must_wait(store, heir);
        if (handover->waits)
            return true;
        handover->wait_from_ms = 0;
        handover->tried[handover->tries++] = heir;
        handover->request.data = store;
        handover->in_flight = true;
        if (raft_transfer(&store->raft, &handover->request, heir, on_transferred) == 0)
            return true;
        handover->in_flight = false;
    }
    return false;
}

/* Whether a closing store can ignore the result of a transfer, because it no longer leads. 0.22 reports the
 * result only when there is a new leader, which never happens without a majority. 0.15 reports it after an
 * election timeout. */
static bool can_ignore_transfer(const struct store *store)
{
    return store->closing && store->handover.in_flight &&
           raft_state((struct raft *)&store->raft) != RAFT_LEADER;
}

/* Continues the handover when no proposal is in flight, so that all outcomes are known. Without a majority,
 * libraft steps down after one election timeout, and that ends the proposals. */
void store_handover_step(void *data)
{
    struct store *store = data;
    struct handover *handover = &store->handover;

    handover->waits = false;
    if (!handover->wanted || (handover->in_flight && !can_ignore_transfer(store)))
        return;
    if (raft_state(&store->raft) == RAFT_LEADER) {
        if (!store_is_idle(store))
            return;
        if (handover_submit(store))
            return;
        if (!store->closing)
            log_warn("No voter has taken over leadership (%u attempts): this machine remains the leader",
                     handover->tries);
    }
    handover->wanted = false;
    handover->wait_from_ms = 0;
    handover->tries = 0;
    handover->heir_count = 0;
    if (store->closing)
        store->handover.closed(store);
}

void store_hand_over(struct store *store, const uint64_t *heirs, size_t count)
{
    assert(count > 0 && count <= RAFT_SERVERS_MAX);
    if (store->handover.wanted || store->closing)
        return;
    for (size_t i = 0; i < count; i++)
        store->handover.heirs[i] = heirs[i];
    store->handover.heir_count = count;
    store->handover.wanted = true;
    defer_call(store->defer, store_handover_step, store);
    store_refuse_queued(store);
}

void store_handover_begin(struct store *store)
{
    store->handover.heir_count = 0;
    if (!store->handover.wanted) {
        store->handover.wanted = true;
        defer_call(store->defer, store_handover_step, store);
    }
    store_refuse_queued(store);
}

void store_handover_close(struct store *store, void (*closed)(struct store *store))
{
    store->handover.closed = closed;
    store_handover_begin(store);
}

void store_handover_turn(struct store *store)
{
    if (store->handover.waits || can_ignore_transfer(store))
        store_handover_step(store);
}
