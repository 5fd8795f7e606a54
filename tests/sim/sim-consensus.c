/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates raftstore/store.h: it gives the guarantees of Raft and no more, over real registries.
 *
 * There is one committed log. A leader of the newest term that reaches a majority of the voters appends to
 * it. If its leadership ends, the outcome of its uncommitted proposals is UNKNOWN, and the next leader may
 * commit the first of them after all. An old leader believes in itself until it hears of a newer term, or
 * has not reached a majority for ELECTION_MS. Only a server with all committed entries on its disk is
 * elected. Followers learn late what is committed, by replay or by snapshot, and a restart begins with the
 * snapshot on the disk. A change of the configuration counts when it is committed.
 *
 * With 'sim.sparing', ticks and heartbeats that change nothing make no events, and do not turn fleetd's
 * loop, which would do nothing. Their faults (frozen hosts, cut links, followers that lag) are simulated
 * as usual. */
#include <config.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "tests/sim/sim-consensus.h"

#define TICK_MS       200u
#define IDLE_TICK_MS  1000u /* For a host that is not in the configuration. */
#define INSTALL_AFTER 8u    /* A follower that is that many entries behind may get a snapshot. */

/* ---- outcomes ---- */

/* The outcome of a proposal, on its way to the caller. */
struct outcome {
    enum store_outcome outcome;
    struct registry_result result;
    const char *reason;
    store_done *done;
    void *data;
};

static void deliver_outcome(void *data)
{
    struct outcome *outcome = data;

    outcome->done(outcome->outcome, outcome->outcome == STORE_APPLIED ? &outcome->result : NULL,
                  outcome->reason, outcome->data);
    free(outcome->result.text);
    free(outcome);
}

void sim_finish(struct store *store, store_done *done, void *data, enum store_outcome outcome,
                const struct registry_result *result, const char *reason)
{
    struct outcome *ended;

    if (done == NULL)
        return;
    sim.unseen = false;
    ended = NEW0(struct outcome);
    *ended = (struct outcome){.outcome = outcome, .reason = reason, .done = done, .data = data};
    if (result != NULL)
        ended->result = *result;
    ended->result.text = xstrdup(result != NULL ? result->text : "");
    sim_defer(store->host, deliver_outcome, ended);
}

void sim_answer_barriers(struct store *store, enum store_outcome outcome, const char *reason)
{
    struct proposal *wait, *next;

    DL_FOREACH_SAFE (store->barriers, wait, next) {
        sim_finish(store, wait->done, wait->data, outcome, NULL, reason);
        DL_DELETE(store->barriers, wait);
        free(wait);
    }
}

/* ---- leadership ---- */

static void set_role(struct store *store, enum store_role role, uint64_t term, const struct server *leader)
{
    uint64_t leader_id = leader != NULL ? leader->server_id : 0;

    if (store->role == role && store->term == term && store->leader_id == leader_id)
        return;
    sim.unseen = false;
    store->role = role;
    store->term = term;
    store->leader_id = leader_id;
    snprintf(store->leader_address, sizeof store->leader_address, "%s",
             leader != NULL ? leader->address : "");
    store->callbacks.on_role(store->data);
}

static void step_down(struct store *store, uint64_t term, const struct server *leader)
{
    struct proposal *proposal, *next;

    sim.unseen = false;
    sim_note(store->host, "raft: leads no more (term %llu)", (unsigned long long)store->term);
    if (raft.newest == store)
        raft.newest = NULL;
    if (store->tail != NULL && store->term > raft.barrier_term)
        sim_free_proposals(&raft.orphans);
    DL_FOREACH_SAFE (store->tail, proposal, next) {
        DL_DELETE(store->tail, proposal);
        sim_finish(store, proposal->done, proposal->data, STORE_UNKNOWN, NULL, "leadership was lost");
        proposal->done = NULL;
        if (proposal->entry.kind == ENTRY_COMMAND && store->term > raft.barrier_term) {
            DL_APPEND(raft.orphans, proposal);
        } else {
            free(proposal->entry.bytes);
            free(proposal->entry.server);
            free(proposal);
        }
    }
    for (unsigned i = 0; i < sim.host_count; i++)
        raft.orphans_at[i] = &sim.hosts[i] == store->host || sim_random(2) == 0;
    sim_answer_barriers(store, STORE_REFUSED, "this host does not lead (any more)");
    if (store->leads) {
        store->leads = false;
        store->callbacks.on_yield(store->data);
    }
    store->heard_ms = sim.now_ms;
    set_role(store, leader != NULL ? STORE_FOLLOWER : STORE_IDLE, term, leader);
}

static void commit(struct store *store, struct proposal *proposal)
{
    const struct registry_result *result;

    sim.unseen = false;
    GROW(raft.entries, raft.entry_capacity, raft.entry_count + 1);
    raft.entries[raft.entry_count++] = proposal->entry;
    if (proposal->entry.kind == ENTRY_COMMAND)
        sim_law_committed(proposal->entry.bytes, proposal->entry.size, store->term);
    for (size_t i = 0; i < raft.configured_count; i++)
        if (sim_takes_part(store->host, &raft.configured[i]))
            raft.configured[i].host->disk->persisted = raft.entry_count;
    result = sim_apply_next(store);
    if (proposal->entry.kind == ENTRY_SERVER) {
        sim_set_server(proposal->entry.server);
        free(proposal->entry.server);
        raft.entries[raft.entry_count - 1].server = NULL;
    }
    sim_finish(store, proposal->done, proposal->data, STORE_APPLIED, result, "");
    if (proposal->entry.kind == ENTRY_BARRIER) {
        sim_free_proposals(&raft.orphans); /* Uncommitted entries of older terms are void now. */
        raft.barrier_term = store->term;
        store->leads = true;
        store->host->leads_since_ms = sim.now_ms;
        store->callbacks.on_lead(store->term, store->data);
    }
    free(proposal);
}

static bool has_quorum(const struct store *store)
{
    size_t count = 0;

    for (size_t i = 0; i < raft.configured_count; i++)
        count += raft.configured[i].role == SERVER_VOTER && sim_takes_part(store->host, &raft.configured[i]);
    return 2 * count > sim_voters();
}

static void finish_closing(struct store *store);

static void commit_ready(struct store *store)
{
    uint64_t life = store->life;

    if (raft.newest != store || store->term != raft.newest_term || !has_quorum(store))
        return;
    store->quorum_ms = sim.now_ms;
    while (store->tail != NULL && store->tail->ready_ms <= sim.now_ms && raft.newest == store) {
        struct proposal *proposal = store->tail;

        DL_DELETE(store->tail, proposal);
        commit(store, proposal);
    }
    if (store->life != life || raft.newest != store)
        return;
    sim_answer_barriers(store, STORE_APPLIED, "");
    sim_apply_until(store, store->applied); /* This may take a snapshot. */
    if (store->closing && store->tail == NULL)
        finish_closing(store);
}

void sim_on_ready(void *data, bool lost)
{
    struct sim_host *host = data;

    if (!lost && host->store != NULL && host->store->role == STORE_LEADER)
        commit_ready(host->store);
}

void sim_propose(struct store *store, struct entry entry, store_done *done, void *data)
{
    struct proposal *proposal = NEW0(struct proposal);
    uint64_t ms = 2 + sim_random(10) + store->host->disk_slow_ms;

    *proposal = (struct proposal){.entry = entry, .ready_ms = sim.now_ms + ms, .done = done, .data = data};
    if (store->tail != NULL && store->tail->prev->ready_ms > proposal->ready_ms)
        proposal->ready_ms = store->tail->prev->ready_ms;
    DL_APPEND(store->tail, proposal);
    sim_after(proposal->ready_ms - sim.now_ms, SIM_FLEETD, store->host, sim_on_ready, store->host);
}

/* Proposes the first few entries that the last leader had not committed. */
static void adopt_orphans(struct store *store)
{
    struct proposal *orphan, *next;

    if (!raft.orphans_at[store->host->index])
        return;
    DL_FOREACH_SAFE (raft.orphans, orphan, next) {
        if (sim_random(4) == 0)
            break;
        DL_DELETE(raft.orphans, orphan);
        sim_propose(store, orphan->entry, NULL, NULL);
        free(orphan);
    }
}

/* Does the same for a leader that does not know yet that it was deposed. */
static void adopt_tail(struct store *store)
{
    for (unsigned i = 0; i < sim.host_count; i++) {
        const struct store *old = sim.hosts[i].store;
        const struct proposal *proposal;

        if (old == NULL || old == store || old->role != STORE_LEADER || old->term <= raft.barrier_term ||
            sim_random(2) == 0)
            continue;
        DL_FOREACH (old->tail, proposal) {
            struct entry entry = proposal->entry;

            if (entry.kind == ENTRY_SERVER || sim_random(4) == 0)
                break;
            if (entry.kind == ENTRY_BARRIER)
                continue;
            entry.bytes = xmemdup(entry.bytes, entry.size);
            sim_propose(store, entry, NULL, NULL);
        }
        return;
    }
}

static void become_leader(struct store *store)
{
    const struct server *self = sim_find_server(store->server_id);

    raft.newest_term++;
    raft.newest = store;
    sim_note(store->host, "raft: elected (term %llu)", (unsigned long long)raft.newest_term);
    store->quorum_ms = sim.now_ms;
    sim_apply_until(store, raft.entry_count);
    set_role(store, STORE_LEADER, raft.newest_term, self);
    adopt_orphans(store);
    adopt_tail(store);
    sim_propose(store, (struct entry){.kind = ENTRY_BARRIER, .term = raft.newest_term}, NULL, NULL);
}

/* ---- heartbeats ---- */

struct beat {
    struct store *leader;
    uint64_t leader_life, term, index;
    struct server from;
    struct sim_host *to;
};

static void on_beat(void *data, bool lost)
{
    struct beat *beat = data;
    struct store *store = beat->to->store;
    const struct sim_host *from = beat->from.host;
    bool leader_lives = from->lives == beat->leader_life && from->store == beat->leader;

    if (!lost && store != NULL && !store->finished && beat->term >= store->term &&
        (store->role != STORE_LEADER || beat->term > store->term)) {
        if (store->role == STORE_LEADER)
            step_down(store, beat->term, &beat->from);
        store->heard_ms = sim.now_ms;
        if (leader_lives && beat->leader->applied > store->applied + INSTALL_AFTER && sim_random(3) == 0)
            sim_install(store, beat->leader);
        sim_apply_until(store, beat->index);
        set_role(store, STORE_FOLLOWER, beat->term, &beat->from);
    }
    free(beat);
}

static bool changes_nothing(const struct store *leader, const struct sim_host *to, uint64_t index)
{
    const struct store *store = to->store;

    return sim_fleetd_acts(to) && store->role == STORE_FOLLOWER && store->term == leader->term &&
           store->leader_id == leader->server_id && store->applied == index &&
           store->applied - to->disk->snapshot_index < store->snapshot_every;
}

static void send_beats(struct store *store)
{
    const struct server *self = sim_find_server(store->server_id);

    for (size_t i = 0; self != NULL && i < raft.configured_count; i++) {
        struct sim_host *host = raft.configured[i].host;
        struct beat *beat;
        uint64_t index;

        if (&raft.configured[i] == self || !sim_server_is_open(host, raft.configured[i].server_id) ||
            !sim_link_up(store->host->index, host->index))
            continue;
        if (raft.newest == store && sim_takes_part(store->host, &raft.configured[i]))
            host->disk->persisted = raft.entry_count;
        index = host->disk->persisted < store->applied ? host->disk->persisted : store->applied;
        if (sim.sparing && changes_nothing(store, host, index)) {
            host->store->heard_ms = sim.now_ms;
            continue;
        }
        beat = NEW0(struct beat);
        *beat = (struct beat){.leader = store,
                              .leader_life = store->life,
                              .term = store->term,
                              .index = index,
                              .from = *self,
                              .to = host};
        sim_after(1 + sim_random(4), SIM_FLEETD, host, on_beat, beat);
    }
}

/* A newer term that some reachable server knows, or 0. */
static uint64_t newer_term(const struct store *store)
{
    for (size_t i = 0; i < raft.configured_count; i++) {
        const struct sim_host *host = raft.configured[i].host;

        if (sim_takes_part(store->host, &raft.configured[i]) && host->store->term > store->term)
            return host->store->term;
    }
    return 0;
}

static void keep_leading(struct store *store)
{
    uint64_t newer = newer_term(store);

    if (newer > 0) {
        step_down(store, newer, NULL);
        return;
    }
    commit_ready(store);
    if (store->finished || store->role != STORE_LEADER)
        return;
    if (sim.now_ms - store->quorum_ms > ELECTION_MS)
        step_down(store, store->term, NULL);
    else
        send_beats(store);
}

/* ---- elections ---- */

void sim_draw_timeout(struct store *store)
{
    store->timeout_ms = ELECTION_MS + sim_random(ELECTION_MS);
}

/* With pre-vote: a server that hears a leader, or has more entries than the candidate, does not vote for
 * it. */
static bool votes_for(const struct server *server, const struct store *candidate)
{
    const struct sim_host *host = server->host;

    if (server->role != SERVER_VOTER || !sim_takes_part(candidate->host, server))
        return false;
    if (host->store == candidate)
        return true;
    return host->store->role != STORE_LEADER && sim.now_ms - host->store->heard_ms > ELECTION_MS &&
           host->disk->persisted <= candidate->host->disk->persisted;
}

static void campaign(struct store *store)
{
    size_t votes = 0;

    sim_draw_timeout(store);
    store->heard_ms = sim.now_ms - ELECTION_MS - 1;
    for (size_t i = 0; i < raft.configured_count; i++)
        votes += votes_for(&raft.configured[i], store);
    if (2 * votes <= sim_voters()) {
        set_role(store, STORE_CANDIDATE, store->term, NULL);
        return;
    }
    if (store->host->disk->persisted != raft.entry_count)
        sim_fail("the model of Raft elects one that has not all");
    become_leader(store);
}

static void follow(struct store *store)
{
    const struct server *self = sim_find_server(store->server_id);
    uint64_t silent_ms = sim.now_ms - store->heard_ms;

    if (self != NULL && self->role == SERVER_VOTER && !store->closing && !store->host->is_copy &&
        !store->host->disk_full && silent_ms > store->timeout_ms)
        campaign(store);
    else if (silent_ms > 2 * ELECTION_MS && store->role == STORE_FOLLOWER)
        set_role(store, STORE_IDLE, store->term, NULL);
}

static uint64_t sleep_ms(const struct store *store)
{
    uint64_t silent_ms = sim.now_ms - store->heard_ms;

    return store->role == STORE_FOLLOWER && silent_ms < store->timeout_ms ? store->timeout_ms - silent_ms : 0;
}

void sim_on_tick(void *data, bool lost)
{
    struct store *store = data;
    uint64_t ms;

    if (lost || store->finished)
        return;
    sim.unseen = sim.sparing;
    if (store->role == STORE_LEADER)
        keep_leading(store);
    else
        follow(store);
    ms = sim_find_server(store->server_id) != NULL ? TICK_MS : IDLE_TICK_MS;
    if (!store->finished)
        sim_after((sim.sparing ? sleep_ms(store) : 0) + ms / 2 + sim_random(ms), SIM_FLEETD, store->host,
                  sim_on_tick, store);
}

/* ---- a leader whose connections close ---- */

static void on_leader_gone(void *data, bool lost)
{
    struct sim_host *host = data;
    struct store *store = host->store;

    if (lost || store == NULL || store->finished || store->role != STORE_IDLE ||
        sim.now_ms - store->heard_ms <= ELECTION_MS)
        return;
    store->timeout_ms = 0;
    follow(store);
}

/* Like guard_server_gone(). */
static void on_hung_up(void *data, bool lost)
{
    struct sim_host *host = data;
    struct store *store = host->store;

    if (lost || store == NULL || store->finished || store->role != STORE_FOLLOWER)
        return;
    store->heard_ms = sim.now_ms - ELECTION_MS - 1;
    set_role(store, STORE_IDLE, store->term, NULL);
    sim_after(20 + sim_random(100), SIM_FLEETD, host, on_leader_gone, host);
}

void sim_consensus_hang_up(const struct sim_host *from, unsigned to)
{
    for (size_t i = 0; from->store != NULL && i < raft.configured_count; i++) {
        struct sim_host *host = raft.configured[i].host;

        if (host->index == to && host != from && raft.configured[i].role == SERVER_VOTER &&
            host->store != NULL && host->store->leader_id == from->store->server_id)
            sim_after(1 + sim_random(4), SIM_FLEETD, host, on_hung_up, host);
    }
}

/* ---- handing over ---- */

static void on_hand_over(void *data, bool lost)
{
    struct sim_host *host = data;

    if (!lost && host->store != NULL && raft.newest == NULL && host->store->role != STORE_LEADER)
        campaign(host->store);
}

/* Whether the server may take over leadership. Like store_members.c: the caller may name the servers that
 * may. */
static bool may_inherit(const struct store *store, uint64_t server_id)
{
    for (size_t i = 0; i < store->heir_count; i++)
        if (store->heirs[i] == server_id)
            return true;
    return store->heir_count == 0;
}

/* Returns NULL if no server can take over. */
static struct sim_host *find_heir(const struct store *store)
{
    for (size_t i = 0; i < raft.configured_count; i++)
        if (raft.configured[i].role == SERVER_VOTER && raft.configured[i].host != store->host &&
            may_inherit(store, raft.configured[i].server_id) &&
            sim_takes_part(store->host, &raft.configured[i]))
            return raft.configured[i].host;
    return NULL;
}

/* Like TimeoutNow: the other servers do not insist on the old leader. */
static void hand_over(struct sim_host *heir)
{
    for (size_t i = 0; i < raft.configured_count; i++)
        if (raft.configured[i].host->store != NULL)
            raft.configured[i].host->store->heard_ms = sim.now_ms - ELECTION_MS - 1;
    sim_after(2, SIM_FLEETD, heir, on_hand_over, heir);
}

static void on_give_leadership(void *data)
{
    struct sim_host *host = data;
    struct store *store = host->store;
    struct sim_host *heir;

    if (store == NULL || store->role != STORE_LEADER || store->closing)
        return;
    heir = find_heir(store);
    if (heir == NULL)
        return; /* The leader goes on. */
    step_down(store, store->term, NULL);
    hand_over(heir);
}

/* The handover begins only after this function has returned, because its caller has messages to send
 * first. */
void store_hand_over(struct store *store, const uint64_t *heirs, size_t count)
{
    memcpy(store->heirs, heirs, count * sizeof *heirs);
    store->heir_count = count;
    sim_defer(store->host, on_give_leadership, store->host);
}

/* ---- closing ---- */

static void on_closed(void *data)
{
    struct store *store = data;
    void (*closed)(void *) = store->closed;
    void *closed_data = store->closed_data;

    store->host->store = NULL;
    registry_free(store->registry);
    free(store);
    closed(closed_data);
}

static void finish_closing(struct store *store)
{
    if (store->finished)
        return;
    sim.unseen = false;
    store->finished = true;
    if (store->role == STORE_LEADER) {
        struct sim_host *heir;

        store->heir_count = 0; /* Any server may take over. */
        heir = store->host->dead ? NULL : find_heir(store);
        step_down(store, store->term, NULL);
        if (heir != NULL)
            hand_over(heir);
    }
    sim_answer_barriers(store, STORE_REFUSED, "fleetd is stopping");
    sim_defer(store->host, on_closed, store);
}

void store_close(struct store *store, void (*done)(void *data), void *data)
{
    store->closing = true;
    store->closed = done;
    store->closed_data = data;
    if (store->role != STORE_LEADER || store->tail == NULL || store->host->dead)
        finish_closing(store);
}

void sim_consensus_died(struct sim_host *host)
{
    if (host->store != NULL && host->store->closing)
        finish_closing(host->store);
}

/* ---- questions ---- */

struct sim_host *sim_leader(void)
{
    return raft.newest != NULL && raft.newest->leads ? raft.newest->host : NULL;
}

uint64_t sim_leader_term(void)
{
    return raft.newest_term;
}

bool sim_is_leading(const struct sim_host *host)
{
    return host->store != NULL && host->store->leads;
}
