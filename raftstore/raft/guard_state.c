/* SPDX-License-Identifier: Apache-2.0 */
/* What all parts of the guard use: failing, leadership and its barrier, and errors of the inner io. */
#include <config.h>

#include "raftstore/raft/guard_state.h"

#include <assert.h>
#include <string.h>

#include "base/cleanup.h"

static const char *const rule_names[GUARD_RULE_COUNT] = {
    [GUARD_RULE_APPEND_FAILED] = "append-failed",
    [GUARD_RULE_METADATA_FAILED] = "metadata-failed",
    [GUARD_RULE_INSTALL_FAILED] = "install-failed",
    [GUARD_RULE_UNAVAILABLE] = "unavailable",
    [GUARD_RULE_BARRIER_RETRIED] = "barrier-retried",
    [GUARD_RULE_ACK_BEFORE_BARRIER] = "ack-before-barrier",
    [GUARD_RULE_COMMIT_CLIPPED] = "commit-clipped",
    [GUARD_RULE_ACK_CLIPPED] = "ack-clipped",
    [GUARD_RULE_ACK_OUTDATED] = "ack-outdated",
    [GUARD_RULE_ACK_OLD_REQUEST] = "ack-old-request",
    [GUARD_RULE_ACK_BEYOND_LOG] = "ack-beyond-log",
    [GUARD_RULE_TIMEOUT_NOW_HELD] = "timeout-now-held",
    [GUARD_RULE_VOTE_WHILE_INSTALLING] = "vote-while-installing",
    [GUARD_RULE_SECOND_VOTE] = "second-vote",
    [GUARD_RULE_ELECTION_HELD] = "election-held",
    [GUARD_RULE_TIMEOUT_NOW_SENT] = "timeout-now-sent",
    [GUARD_RULE_ENTRY_LENGTH] = "entry-length",
    [GUARD_RULE_MALFORMED] = "malformed",
    [GUARD_RULE_TERM_JUMP] = "term-jump",
    [GUARD_RULE_TWO_LEADERS] = "two-leaders",
    [GUARD_RULE_STRANGER_VOTE] = "stranger-vote",
    [GUARD_RULE_SNAPSHOT_COLLISION] = "snapshot-collision",
    [GUARD_RULE_SNAPSHOT_TERM] = "snapshot-term",
    [GUARD_RULE_SNAPSHOT_UNREAD] = "snapshot-unread",
    [GUARD_RULE_RETIRED] = "retired",
    [GUARD_RULE_LEADER_FORGOTTEN] = "leader-forgotten",
    [GUARD_RULE_LEADER_GONE] = "leader-gone",
    [GUARD_RULE_LEADER_STUCK] = "leader-stuck",
    [GUARD_RULE_VOTE_LENT] = "vote-lent",
    [GUARD_RULE_CHANGE_HELD] = "change-held",
    [GUARD_RULE_CHANGE_ALONE] = "change-alone",
    [GUARD_RULE_TERM_TOLD] = "term-told",
    [GUARD_RULE_TERM_BEGUN] = "term-begun",
    [GUARD_RULE_MEMBERS_RESTORED] = "members-restored",
    [GUARD_RULE_SNAPSHOT_UNCOMMITTED] = "snapshot-uncommitted",
    [GUARD_RULE_SEND_FAILED] = "send-failed",
    [GUARD_RULE_SILENT_CLOSE] = "silent-close",
    [GUARD_RULE_TICK_LATE] = "tick-late",
};

const char *guard_rule_name(enum guard_rule rule)
{
    assert((unsigned)rule < GUARD_RULE_COUNT);
    return rule_names[rule];
}

struct guard *guard_of(struct raft_io *inner)
{
    const struct raft *raft = inner->data;

    return CONTAINER_OF(raft->io, struct guard, io);
}

bool guard_fire(struct guard *guard, enum guard_rule rule)
{
    guard->fired[rule]++;
    return true;
}

void guard_fail(struct guard *guard, enum guard_rule rule, const char *what, int status)
{
    guard_fire(guard, rule);
    if (guard->dead || guard->closing)
        return;
    guard->dead = true;
    guard->callbacks.on_fatal(guard->data, what, status);
}

int guard_pass_error(struct guard *guard, int r)
{
    if (r != 0)
        memcpy(guard->io.errmsg, guard->inner->errmsg, sizeof guard->io.errmsg);
    return r;
}

int guard_pass_fatal_error(struct guard *guard, int r)
{
    return RAFT_COMPAT_IS_015 ? guard_pass_error(guard, r) : 0;
}

static void on_barrier(struct raft_barrier *barrier, int status)
{
    struct guard *guard = barrier->data;

    /* 0.15 calls this from deep inside libraft, so it only notes the result. */
    guard->barrier_in_flight = false;
    guard->barrier_through = status == 0;
    if (status != 0)
        guard->barrier_term = 0;
    /* 0.22 calls this in a turn of the loop in which nobody else notices the result before the next tick. */
    if (!RAFT_COMPAT_IS_015 && status == 0 && !raft_compat_is_closing(guard->raft))
        guard_observe(guard);
}

/* Submits an entry of the leader's own term before everything that it will commit (dissertation §3.6.2 and
 * §6.4). 0.15 does not do this (canonical/raft 29bb302). guard_observe() tries again until libraft accepts
 * it. libraft refuses it while a transfer is pending that this server began as an earlier leader. */
static void submit_barrier(struct guard *guard)
{
    raft_term term = raft_compat_term(guard->raft);

    guard->barrier_through = false;
    guard->barrier.data = guard;
    if (raft_barrier(guard->raft, &guard->barrier, on_barrier) != 0) {
        guard_fire(guard, GUARD_RULE_BARRIER_RETRIED);
        return;
    }
    guard->barrier_in_flight = true;
    guard->barrier_term = term;
    guard->barrier_index = guard->barrier.index;
}

static void observe_leader(struct guard *guard)
{
    /* This server is the leader of this term. See is_second_leader(). */
    guard->leader_id = guard->raft->id;
    guard->leader_term = guard->term;

    if (guard->barrier_term != guard->term && !guard->barrier_in_flight)
        submit_barrier(guard);
    if (guard_is_ready(guard) && guard->ready_term != guard->term) {
        guard->ready_term = guard->term;
        if (guard->callbacks.on_ready != NULL)
            guard->callbacks.on_ready(guard->data, guard->term);
    }
}

void guard_observe(struct guard *guard)
{
    int old = guard->role, role = guard->closing ? RAFT_UNAVAILABLE : (int)raft_state(guard->raft);
    raft_term term = raft_compat_term(guard->raft);

    raft_compat_copy_capacity(&guard->io, guard->inner);
    if (role != old || term != guard->term) {
        guard->role = role;
        guard->term = term;
        guard->callbacks.on_role(guard->data, old, role, term);
    }
    if (guard->dead || guard->closing)
        return;
    /* After an internal error libraft does nothing any more while the process lives (docs/design/consensus.md
     * §2). */
    if (role == RAFT_UNAVAILABLE && old != RAFT_UNAVAILABLE)
        guard_fail(guard, GUARD_RULE_UNAVAILABLE, "raft gave up", 0);
    if (role == RAFT_LEADER)
        observe_leader(guard);
}

bool guard_is_ready(const struct guard *guard)
{
    return !guard->dead && !guard->closing && raft_state(guard->raft) == RAFT_LEADER &&
           guard->barrier_through && guard->barrier_term == raft_compat_term(guard->raft);
}

bool guard_is_writing(const struct guard *guard)
{
    return guard->appends_in_flight > 0 || raft_compat_is_installing(guard->raft);
}

bool guard_is_voter(const struct raft_configuration *configuration, raft_id id)
{
    const struct raft_server *server = raft_compat_find_server(configuration, id);

    return server != NULL && server->role == RAFT_VOTER;
}

bool guard_is_only_voter(const struct raft_configuration *configuration, raft_id id)
{
    for (unsigned i = 0; i < configuration->n; i++)
        if (configuration->servers[i].role == RAFT_VOTER && configuration->servers[i].id != id)
            return false;
    return guard_is_voter(configuration, id);
}
