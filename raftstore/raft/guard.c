/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/raft/guard.h"

#include <assert.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "raftstore/raft/guard_state.h"

/* After guard_server_gone() the voters campaign one after the other, so that they do not split the votes. The
 * first one waits until the others have noticed the loss. Each has time for two writes of a vote. */
#define FAILOVER_FIRST_MS 20u
#define FAILOVER_NEXT_MS  80u

void guard_retire(struct guard *guard)
{
    guard->retired = true;
    guard->recalled_ms = 0;
}

raft_time guard_stuck_ms(const struct guard *guard)
{
    return guard->appends_in_flight > 0 ? guard->inner->time(guard->inner) - guard->progress_ms : 0;
}

/* A voter forgets a silent leader when it campaigns. A server that is retired or does not vote never
 * campaigns, so the guard makes it forget the leader. Otherwise it would keep naming that leader, and refuse
 * its vote (dissertation §4.2.3), which GUARD_RULE_VOTE_LENT lets it give. */
static void forget_silent_leader(struct guard *guard, raft_time now)
{
    const bool campaigns = !guard->retired && guard_is_voter(&guard->raft->configuration, guard->raft->id);

    if (raft_state(guard->raft) != RAFT_FOLLOWER || !raft_compat_has_leader(guard->raft) || campaigns ||
        guard_is_writing(guard) || !raft_compat_is_leader_silent(guard->raft, now))
        return;
    guard_fire(guard, GUARD_RULE_LEADER_FORGOTTEN);
    raft_compat_forget_leader(guard->raft);
}

/* Begins a new term before libraft makes the only voter a leader. A term has one leader, which alone creates
 * its entries, so equal index and equal term mean equal entries (dissertation §3.4).
 *
 * libraft makes the only voter a leader without an election, in the term that it finds. If the server crashed
 * in that term, other servers may have entries of that term which this server has lost. Or another server
 * made this one the only voter and still leads that term. So this server begins a new term and votes for
 * itself, as in every election. */
static void begin_term(struct guard *guard, raft_time now)
{
    raft_term term = raft_compat_term(guard->raft) + 1;
    int r;

    if (raft_state(guard->raft) != RAFT_FOLLOWER || !raft_compat_is_leader_silent(guard->raft, now) ||
        !guard_is_only_voter(&guard->raft->configuration, guard->raft->id))
        return;
    /* In these states libraft does not become a leader now: 0.22 checks this itself, and on 0.15 the guard
     * has restarted the election timer. */
    if ((RAFT_COMPAT_IS_015 && (guard->retired || guard_is_writing(guard))) ||
        raft_compat_is_installing(guard->raft) ||
        !raft_compat_has_stored(guard->raft, raft_last_index(guard->raft)))
        return;
    guard_fire(guard, GUARD_RULE_TERM_BEGUN);
    r = guard_store_own_term(guard, term);
    if (r != 0)
        guard_fail(guard, GUARD_RULE_METADATA_FAILED, "cannot store the term", r);
    else
        raft_compat_set_own_term(guard->raft, term);
}

/* After a long turn, libuv runs timers before it reads. libraft would take the unread messages for silence,
 * and campaign or step down. So a late tick counts as one interval. The election timer also gets back the
 * time that pass_tick() has rewound, because no response counts as recent after a stall. */
static void excuse_late_tick(struct guard *guard, raft_time now)
{
    const raft_time interval = guard->raft->heartbeat_timeout, passed = now - guard->tick_ms;

    if (guard->tick_ms != 0 && passed > 2 * interval && raft_compat_has_leader(guard->raft)) {
        guard_fire(guard, GUARD_RULE_TICK_LATE);
        raft_compat_extend_election_timer(guard->raft, passed - interval + guard->rewound_ms, now);
    }
    guard->tick_ms = now;
}

/* A leader of 0.22 restarts its election timer at each tick, and stops pipelining to a server that has not
 * answered by the next one. But the tick after a write sends no heartbeat, so every pause ends the pipeline,
 * and the next write waits for a tick. So the timer stays two ticks behind. The leader still steps down
 * one election timeout after it last heard a majority. */
static void pass_tick(struct guard *guard)
{
    const raft_time interval = guard->raft->heartbeat_timeout;
    const raft_time before = raft_compat_election_timer(guard->raft);

    guard->tick(&guard->io);
    guard->rewound_ms = 0;
    if (!RAFT_COMPAT_IS_015 && guard->role == RAFT_LEADER && raft_state(guard->raft) == RAFT_LEADER)
        guard->rewound_ms = raft_compat_rewind_election_timer(guard->raft, 2 * interval, before);
}

static void on_tick(struct raft_io *inner)
{
    struct guard *guard = guard_of(inner);

    if (guard->dead || guard->closing)
        return;
    excuse_late_tick(guard, inner->time(inner));
    forget_silent_leader(guard, inner->time(inner));
    /* 0.15 campaigns with entries that are not on its disk, or while it installs a snapshot (canonical/raft
     * 634cb11, f65b6e7, 4fbd3c0). */
    if (RAFT_COMPAT_IS_015 && raft_state(guard->raft) == RAFT_FOLLOWER && guard_is_writing(guard)) {
        guard_fire(guard, GUARD_RULE_ELECTION_HELD);
        raft_compat_postpone_election(guard->raft, inner->time(inner));
    }
    /* The timer must expire first, for forget_silent_leader(). */
    if (RAFT_COMPAT_IS_015 && raft_state(guard->raft) == RAFT_FOLLOWER && guard->retired &&
        raft_compat_is_leader_silent(guard->raft, inner->time(inner))) {
        guard_fire(guard, GUARD_RULE_RETIRED);
        raft_compat_postpone_election(guard->raft, inner->time(inner));
    }
    begin_term(guard, inner->time(inner));
    if (guard->dead)
        return;
    raft_compat_copy_capacity(&guard->io, guard->inner);
    pass_tick(guard);
    guard_observe(guard);
}

/* ---- a leader whose connections have closed ---- */

void guard_server_gone(struct guard *guard, raft_id id)
{
    if (guard->leader_id == id && guard->gone_ms == 0)
        guard->gone_ms = guard->inner->time(guard->inner);
}

static raft_time failover_delay_ms(const struct guard *guard)
{
    const struct raft_configuration *configuration = &guard->raft->configuration;
    raft_time delay_ms = FAILOVER_FIRST_MS;

    for (unsigned i = 0; i < configuration->n; i++) {
        const struct raft_server *server = &configuration->servers[i];

        if (server->role == RAFT_VOTER && server->id != guard->leader_id && server->id < guard->raft->id)
            delay_ms += FAILOVER_NEXT_MS;
    }
    return delay_ms;
}

bool guard_step_failover(struct guard *guard)
{
    const raft_time now = guard->inner->time(guard->inner);

    if (guard->gone_ms == 0 || guard->dead || guard->closing)
        return false;
    if (raft_state(guard->raft) != RAFT_FOLLOWER || raft_compat_term(guard->raft) != guard->leader_term ||
        !guard_is_voter(&guard->raft->configuration, guard->raft->id) ||
        now - guard->gone_ms >= guard->raft->election_timeout) {
        guard->gone_ms = 0;
        return false;
    }
    if (guard_is_writing(guard))
        return true;
    if (raft_compat_has_leader(guard->raft))
        raft_compat_forget_leader(guard->raft); /* Otherwise libraft would refuse its vote. */
    if (now - guard->gone_ms < failover_delay_ms(guard))
        return true;
    guard->gone_ms = 0;
    guard_fire(guard, GUARD_RULE_LEADER_GONE);
    raft_compat_expire_election_timer(guard->raft, now);
    on_tick(guard->inner);
    return false;
}

/* ---- outgoing messages ---- */

/* Reports an outgoing message as lost, because it cannot or must not be sent. 0.15 stops for ever if a result
 * fails with another error than RAFT_NOCONNECTION. If a result of AppendEntries fails in any way,
 * recvMessage() frees the entries twice. So that result seems to be sent, and its callback reports the loss.
 * On 0.22 every message is handled like this (RAFT_COMPAT_SEND_MAY_FAIL). */
static int report_lost(struct guard *guard, struct raft_io_send *request, const struct raft_message *message,
                       raft_io_send_cb cb)
{
    if (RAFT_COMPAT_SEND_MAY_FAIL &&
        (!guard->handling_append || message->type != RAFT_IO_APPEND_ENTRIES_RESULT))
        return RAFT_NOCONNECTION;
    cb(request, RAFT_NOCONNECTION); /* This frees the request, and libraft does not use it any more. */
    return 0;
}

static void on_timeout_now_sent(struct raft_io_send *request, int status)
{
    free(request);
}

/* 0.15 passes a request that belongs to the user's raft_transfer. That may end before the message is sent,
 * and then the request is freed memory (canonical/raft #396, c6cfe58). So the guard uses a request of its
 * own. */
static int send_timeout_now(struct guard *guard, const struct raft_message *message)
{
    struct raft_io_send *request = NEW0(struct raft_io_send);
    int r = guard->inner->send(guard->inner, request, message, on_timeout_now_sent);

    guard_fire(guard, GUARD_RULE_TIMEOUT_NOW_SENT);
    if (r != 0)
        free(request);
    return r;
}

/* An acknowledgement means that this server's log equals the leader's log up to an index. That is proven only
 * for the entries of the leader's message. The disk may have further entries that no other server has, and
 * 0.15 acknowledges those, too (cowsql 66ed6afd, 446f8d21). */
static void limit_acknowledgement(struct guard *guard, struct raft_append_entries_result *result)
{
    if (!guard->handling_append || result->rejected != 0 || result->last_log_index <= guard->proven_index)
        return;
    guard_fire(guard, GUARD_RULE_ACK_CLIPPED);
    result->last_log_index = guard->proven_index;
}

/* The response to a request of an older term only tells the sender the present term. But the sender may lead
 * that term by now, and then takes the response for one to its present requests. So it must acknowledge
 * nothing.
 *
 * libraft reports success if the request begins at the first entry, and 0.22 also for InstallSnapshot. 0.22
 * then sends an uninitialised index (cowsql e0928710). The leader counts entries as copied that this server
 * does not have, commits them, and never sends them. */
static void acknowledge_nothing(struct guard *guard, struct raft_append_entries_result *result)
{
    guard_fire(guard, GUARD_RULE_ACK_OLD_REQUEST);
    result->rejected = 0;
    result->last_log_index = 0;
}

/* 0.22 notes the index and the term of its latest snapshot, and then reads the snapshot. If a newer one is on
 * the disk by then, it corrects only the index. The receiver would store the snapshot with a wrong term, and
 * could never append the next entry. */
static void correct_snapshot_term(struct guard *guard, struct raft_install_snapshot *snapshot)
{
    if (snapshot->last_index != guard->read.index || snapshot->last_term == guard->read.term)
        return;
    guard_fire(guard, GUARD_RULE_SNAPSHOT_TERM);
    snapshot->last_term = guard->read.term;
}

/* Holds back an uncommitted membership change until it is on this leader's disk, and then sends it only to
 * voters.
 *
 * Suppose that one server received the change, and the leader is lost. That server has the longest log, so it
 * votes for nobody else. If it is no voter according to the change, libraft does not let it campaign (against
 * dissertation §4.2.2). Then nobody can be elected.
 *
 * The leader can commit the change without the other servers. Entries before the change are sent as usual.
 * libraft believes that it sent all entries, and sends the rest after two heartbeats. */
static void hold_change(struct guard *guard, raft_id to, struct raft_append_entries *append)
{
    bool votes = guard_is_voter(&guard->raft->configuration, to);

    for (unsigned i = 0; i < append->n_entries; i++) {
        raft_index index = append->prev_log_index + 1 + i;

        if (append->entries[i].type != RAFT_CHANGE ||
            (raft_compat_has_stored(guard->raft, index) &&
             (votes || index <= raft_compat_commit_index(guard->raft))))
            continue;
        guard_fire(guard, GUARD_RULE_CHANGE_HELD);
        append->n_entries = i;
    }
}

/* Puts this server's term into the refusal of a pre-vote. According to dissertation figure 3.1, RequestVote,
 * the result has the "currentTerm, for candidate to update itself". libraft returns the requested term
 * instead.
 *
 * Without this, a cluster can stay without a leader for ever. One server is two terms behind and has the
 * longer log. It is refused for its term and never learns the new one, and it refuses the other server for
 * its shorter log. */
static void tell_own_term(struct guard *guard, struct raft_request_vote_result *result)
{
    raft_term term = raft_compat_term(guard->raft);

    if (raft_compat_get_pre_vote(result) != RAFT_COMPAT_PRE_VOTE_TRUE || result->vote_granted ||
        result->term >= term)
        return;
    guard_fire(guard, GUARD_RULE_TERM_TOLD);
    result->term = term;
}

/* Whether this leader's disk hangs, while a majority of the voters has written entries that it has not.
 * libraft commits only what the leader has written, and the leader's heartbeats keep the others from electing
 * a successor. So such a leader falls silent. If the others are no better off, it stays. */
static bool is_in_the_way(struct guard *guard)
{
    const struct raft_configuration *members = &guard->raft->configuration;
    unsigned voters = 0, ahead = 0;

    if (guard_stuck_ms(guard) < GUARD_STUCK_MS)
        return false;
    for (unsigned i = 0; i < members->n; i++) {
        const struct raft_server *server = &members->servers[i];

        if (server->role != RAFT_VOTER)
            continue;
        voters++;
        ahead += server->id != guard->raft->id &&
                 !raft_compat_has_stored(guard->raft, raft_compat_match_index(guard->raft, server->id));
    }
    return 2 * ahead > voters;
}

static int guard_send(struct raft_io *io, struct raft_io_send *request, const struct raft_message *message,
                      raft_io_send_cb cb)
{
    struct guard *guard = io->impl;
    struct raft_message copy = *message;
    int r;

    if (guard->dead || guard->closing)
        return report_lost(guard, request, message, cb);
    if (message->server_id == 0 || message->server_address == NULL) { /* The leader's address is unknown. */
        guard_fire(guard, GUARD_RULE_SEND_FAILED);
        return report_lost(guard, request, message, cb);
    }
    if (message->type == RAFT_IO_REQUEST_VOTE && guard->retired) {
        guard_fire(guard, GUARD_RULE_RETIRED);
        return report_lost(guard, request, message, cb);
    }
    if (message->type == RAFT_IO_APPEND_ENTRIES && is_in_the_way(guard)) {
        guard_fire(guard, GUARD_RULE_LEADER_STUCK);
        return report_lost(guard, request, message, cb);
    }
    if (message->type == RAFT_IO_APPEND_ENTRIES)
        hold_change(guard, message->server_id, &copy.append_entries);
    if (message->type == RAFT_IO_APPEND_ENTRIES_RESULT) {
        /* The term changed while the disk was writing. 0.15 sends the new leader an acknowledgement for the
         * old leader's entries (canonical/raft 35479fc). The new leader's next message gets an answer of its
         * own. */
        if (RAFT_COMPAT_IS_015 && guard->completing_old_append) {
            guard_fire(guard, GUARD_RULE_ACK_OUTDATED);
            return report_lost(guard, request, message, cb);
        }
        if (guard->handling_old_request)
            acknowledge_nothing(guard, &copy.append_entries_result);
        limit_acknowledgement(guard, &copy.append_entries_result);
    }
    if (message->type == RAFT_IO_INSTALL_SNAPSHOT && message->install_snapshot.data.base == NULL)
        return report_lost(guard, request, message, cb); /* See fail_read() in guard_disk.c. */
    if (message->type == RAFT_IO_INSTALL_SNAPSHOT)
        correct_snapshot_term(guard, &copy.install_snapshot);
    if (message->type == RAFT_IO_REQUEST_VOTE_RESULT)
        tell_own_term(guard, &copy.request_vote_result);
    if (message->type == RAFT_IO_TIMEOUT_NOW && cb == NULL)
        r = send_timeout_now(guard, &copy);
    else
        r = guard->inner->send(guard->inner, request, &copy, cb);
    if (r == 0)
        return 0;
    guard_fire(guard, GUARD_RULE_SEND_FAILED);
    return report_lost(guard, request, message, cb);
}

bool guard_is_truncating(const struct guard *guard)
{
    return guard->truncating;
}

struct guard_position guard_stored(const struct guard *guard)
{
    return guard->stored;
}

/* ---- operations without a rule ---- */

static int guard_io_init(struct raft_io *io, raft_id id, const char *address)
{
    struct guard *guard = io->impl;

    return guard_pass_error(guard, guard->inner->init(guard->inner, id, address));
}

static int guard_start(struct raft_io *io, unsigned tick_ms, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
    struct guard *guard = io->impl;

    guard->tick = tick;
    guard->recv = recv;
    return guard_pass_error(guard, guard->inner->start(guard->inner, tick_ms, on_tick, guard_receive));
}

static int guard_bootstrap(struct raft_io *io, const struct raft_configuration *configuration)
{
    struct guard *guard = io->impl;

    return guard_pass_error(guard, guard->inner->bootstrap(guard->inner, configuration));
}

static int guard_recover(struct raft_io *io, const struct raft_configuration *configuration)
{
    struct guard *guard = io->impl;

    return guard_pass_error(guard, guard->inner->recover(guard->inner, configuration));
}

static raft_time guard_time(struct raft_io *io)
{
    struct guard *guard = io->impl;

    return guard->inner->time(guard->inner);
}

static int guard_random(struct raft_io *io, int min, int max)
{
    struct guard *guard = io->impl;

    return guard->inner->random(guard->inner, min, max);
}

static void on_closed(struct raft_io *inner)
{
    struct guard *guard = guard_of(inner);

    if (guard->closed != NULL)
        guard->closed(&guard->io);
}

static void guard_close(struct raft_io *io, raft_io_close_cb cb)
{
    struct guard *guard = io->impl;

    guard->closing = true;
    guard->closed = cb;
    /* libraft does nothing any more, so a leader must learn that it has lost leadership. */
    guard_observe(guard);
    guard_disk_cancel(guard);
    guard->inner->close(guard->inner, on_closed);
}

/* ---- creating and freeing ---- */

void guard_init(struct guard *guard, struct raft *raft, struct raft_io *inner,
                const struct guard_callbacks *callbacks, void *data)
{
    assert(callbacks->on_fatal != NULL && callbacks->on_role != NULL);

    *guard = (struct guard){
        .inner = inner,
        .raft = raft,
        .callbacks = *callbacks,
        .data = data,
        .role = RAFT_UNAVAILABLE,
        .io =
            {
                /* Version 2 has async_work, which only raft_fsm.snapshot_async uses, and fleet does not use
                 * that (docs/design/consensus.md §4). */
                .version = 1,
                .data = raft,
                .init = guard_io_init,
                .close = guard_close,
                .load = guard_disk_load,
                .start = guard_start,
                .bootstrap = guard_bootstrap,
                .recover = guard_recover,
                .set_term = guard_disk_set_term,
                .set_vote = guard_disk_set_vote,
                .send = guard_send,
                .append = guard_disk_append,
                .truncate = guard_disk_truncate,
                .snapshot_put = guard_disk_snapshot_put,
                .snapshot_get = guard_disk_snapshot_get,
                .time = guard_time,
                .random = guard_random,
            },
    };
    guard->io.impl = guard;
    inner->data = raft;
}

void guard_done(struct guard *guard)
{
    if (guard == NULL || guard->inner == NULL)
        return;
    assert(guard->appends_in_flight == 0 && guard->held == NULL);
    guard_members_done(&guard->members);
    guard->inner->data = NULL;
    *guard = (struct guard){0};
}

struct raft_io *guard_io(struct guard *guard)
{
    return &guard->io;
}

uint64_t guard_fired(const struct guard *guard, enum guard_rule rule)
{
    assert((unsigned)rule < GUARD_RULE_COUNT);
    return guard->fired[rule];
}
