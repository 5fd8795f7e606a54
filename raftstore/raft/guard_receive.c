/* SPDX-License-Identifier: Apache-2.0 */
/* The guard's rules for incoming messages: which ones reach libraft, and what is changed in them. */
#include <config.h>

#include "raftstore/raft/guard_state.h"

#include <assert.h>

#include "raftstore/raft/guard_message.h"

/* No series of elections can lead to a term this far ahead. */
#define TERM_JUMP_MAX (UINT64_C(1) << 32)

static bool refuse(struct guard *guard, const struct raft_message *message, enum guard_rule rule,
                   const char *why)
{
    if (guard->callbacks.on_refused != NULL)
        guard->callbacks.on_refused(guard->data, message->server_id, rule, why);
    return guard_fire(guard, rule);
}

/* A retired server takes part again when a leader keeps sending to it. One message proves nothing: what was
 * sent before the server's removal arrives, all at once, when its network is back. */
static void hear_leader(struct guard *guard)
{
    const raft_time now = guard->inner->time(guard->inner), timeout = guard->raft->election_timeout;

    if (guard->recalled_ms == 0 || now - guard->recalled_ms >= timeout)
        guard->recalled_since_ms = now;
    guard->recalled_ms = now;
    if (now - guard->recalled_since_ms >= timeout)
        guard->retired = false;
}

/* Whether the message comes from a second leader of a term, which Election Safety forbids (dissertation
 * figure 3.2). 0.15 has only an assertion against it. Without that, a leader that receives AppendEntries of
 * its own term writes into the wrong member of a union. */
static bool is_second_leader(struct guard *guard, const struct raft_message *message)
{
    raft_term term = guard_message_term(message);

    if (message->type != RAFT_IO_APPEND_ENTRIES && message->type != RAFT_IO_INSTALL_SNAPSHOT)
        return false;
    /* libraft refuses the message and tells the sender. */
    if (term < raft_compat_term(guard->raft))
        return false;
    hear_leader(guard);
    guard->gone_ms = 0;
    if (guard->leader_term == term)
        return guard->leader_id != message->server_id;
    guard->leader_id = message->server_id;
    guard->leader_term = term;
    return false;
}

/* Whether no correct server sends this message. */
static bool must_refuse(struct guard *guard, const struct raft_message *message)
{
    const char *fault = guard_message_fault(message);
    raft_term term = guard_message_term(message);

    if (fault != NULL)
        return refuse(guard, message, GUARD_RULE_MALFORMED, fault);
    if (message->server_id == guard->raft->id)
        return refuse(guard, message, GUARD_RULE_MALFORMED, "a message from this server itself");
    /* 0.15 stores such an entry but cannot load it again, so it and all later entries are gone at the next
     * start (canonical/raft cd3bd28). */
    if (guard_message_is_misaligned(message))
        return refuse(guard, message, GUARD_RULE_ENTRY_LENGTH,
                      "an entry whose length is not a multiple of 8");
    /* One such message would use up the terms of the whole cluster (docs/design/consensus.md §1). */
    if (term > raft_compat_term(guard->raft) && term - raft_compat_term(guard->raft) > TERM_JUMP_MAX)
        return refuse(guard, message, GUARD_RULE_TERM_JUMP,
                      "its term is implausibly far ahead of this server's");
    if (is_second_leader(guard, message))
        return refuse(guard, message, GUARD_RULE_TWO_LEADERS, "there is another leader in this term");
    return false;
}

static bool must_drop_vote(struct guard *guard, const struct raft_request_vote *vote)
{
    /* The vote would depend on a log that is only in memory (canonical/raft #343, 2a38d3d, 05746af). */
    if (raft_compat_is_installing(guard->raft))
        return guard_fire(guard, GUARD_RULE_VOTE_WHILE_INSTALLING);
    /* A server has one vote per term (dissertation §3.4). 0.15 gives the target of a leadership transfer a
     * second one (cowsql ad19f79a). */
    if (raft_compat_would_vote_twice(guard->raft, vote))
        return guard_fire(guard, GUARD_RULE_SECOND_VOTE);
    /* A removed server must not disturb the cluster (dissertation §4.2.3), but libraft accepts the disrupt
     * flag from everybody. This server's configuration may be behind. That does no harm, because there is a
     * leader. Without a leader this server votes for any candidate. */
    if (guard->raft->configuration.n > 0 && raft_compat_has_leader(guard->raft) &&
        !guard_is_voter(&guard->raft->configuration, vote->candidate_id))
        return guard_fire(guard, GUARD_RULE_STRANGER_VOTE);
    return false;
}

static bool must_drop_result(struct guard *guard, const struct raft_append_entries_result *result)
{
    if (raft_state(guard->raft) != RAFT_LEADER)
        return false;
    /* A leader may count copies only for entries of its own term (figure 8 of the Raft paper, dissertation
     * §3.6.2). 0.15 counts them for all entries (canonical/raft #220, 524f735), but only up to the highest
     * index on its own disk. So the count is right once the barrier of the term is on the disk. */
    if (RAFT_COMPAT_IS_015 && (guard->barrier_term != raft_compat_term(guard->raft) ||
                               !raft_compat_has_stored(guard->raft, guard->barrier_index)))
        return guard_fire(guard, GUARD_RULE_ACK_BEFORE_BARRIER);
    /* Versions of fleet without acknowledge_nothing() of guard.c send such an index. libraft would take it
     * for an acknowledgement of its whole log. */
    if (result->term == raft_compat_term(guard->raft) && result->rejected == 0 &&
        result->last_log_index > raft_last_index(guard->raft))
        return guard_fire(guard, GUARD_RULE_ACK_BEYOND_LOG);
    return false;
}

/* Whether the message is correct, but would trigger a fault of libraft at this moment. */
static bool must_drop(struct guard *guard, const struct raft_message *message)
{
    switch (message->type) {
    case RAFT_IO_APPEND_ENTRIES_RESULT: return must_drop_result(guard, &message->append_entries_result);
    case RAFT_IO_REQUEST_VOTE: return must_drop_vote(guard, &message->request_vote);
    case RAFT_IO_TIMEOUT_NOW:
        /* A candidate's log must be on its disk (canonical/raft a54636b, 634cb11). */
        if (RAFT_COMPAT_IS_015 && guard_is_writing(guard))
            return guard_fire(guard, GUARD_RULE_TIMEOUT_NOW_HELD);
        /* See begin_term() in guard.c. */
        if (guard_is_only_voter(&guard->raft->configuration, guard->raft->id))
            return guard_fire(guard, GUARD_RULE_TIMEOUT_NOW_HELD);
        return false;
    case RAFT_IO_INSTALL_SNAPSHOT:
        /* 0.22.1 dereferences NULL in takeSnapshotCb() (docs/design/consensus.md §1). While it installs a
         * snapshot, it ignores another one, and never frees it. */
        if (raft_compat_is_taking_snapshot(guard->raft) ||
            (!RAFT_COMPAT_IS_015 && raft_compat_is_installing(guard->raft)))
            return guard_fire(guard, GUARD_RULE_SNAPSHOT_COLLISION);
        return false;
    default: return false;
    }
}

/* Dissertation figure 3.1, AppendEntries: "set commitIndex = min(leaderCommit, index of last new entry)".
 * 0.15 uses its own last entry instead, which the leader may not have (cowsql 000eacf2). */
static void limit_commit_index(struct guard *guard, struct raft_append_entries *append)
{
    guard->proven_index = append->prev_log_index + append->n_entries;
    guard->handling_append = true;
    if (append->leader_commit > guard->proven_index) {
        guard_fire(guard, GUARD_RULE_COMMIT_CLIPPED);
        append->leader_commit = guard->proven_index;
    }
}

/* Lets this server answer a vote request although it is no voter in its own log. The candidate counts the
 * votes by its own configuration, and this server's log may be behind (dissertation §4.1).
 *
 * libraft refuses such a vote (electionVote()). Then a cluster that grows from one voter to two can stay
 * without a leader for ever: the first server has the promotion on its disk, and needs the vote of the second
 * server, which has not received the promotion yet.
 *
 * So libraft sees this server as a voter while it handles the request. It still checks the term, the log and
 * the earlier vote. A server that is not even named in its own log gets no vote requests, because nobody is
 * promoted before it has the entry that added it. */
static void receive_vote_request(struct guard *guard, struct raft_message *message)
{
    struct raft_server *self = raft_compat_find_server(&guard->raft->configuration, guard->raft->id);
    bool lent = self != NULL && self->role != RAFT_VOTER && raft_state(guard->raft) == RAFT_FOLLOWER;
    int role = lent ? self->role : 0;

    if (lent) {
        guard_fire(guard, GUARD_RULE_VOTE_LENT);
        self->role = RAFT_VOTER;
    }
    guard->recv(&guard->io, message);
    if (lent) {
        assert(self == raft_compat_find_server(&guard->raft->configuration, guard->raft->id));
        self->role = role;
    }
}

/* When a new leader removes a membership change from the log, libraft returns to the last committed one, and
 * makes three mistakes. After a restart it believes that the change was committed, and keeps it. If the
 * earlier change is in a snapshot, it dereferences NULL. It skips an earlier change that is not known to be
 * committed.
 *
 * So the guard hides the uncommitted change from libraft, and guard_disk_truncate() restores the earlier one
 * (GUARD_RULE_MEMBERS_RESTORED). */
static void receive_append(struct guard *guard, struct raft_message *message)
{
    raft_index change = raft_compat_uncommitted_change(guard->raft);
    const struct guard_configuration *last;

    limit_commit_index(guard, &message->append_entries);
    raft_compat_set_uncommitted_change(guard->raft, 0);
    guard->recv(&guard->io, message);
    last = guard_members_last(&guard->members);
    if (last != NULL && change == last->index && change > raft_last_applied(guard->raft))
        raft_compat_set_uncommitted_change(guard->raft, change);
}

/* 0.22 notes a membership change at the index of the message's first new entry. If that is a different entry,
 * the change never counts as committed. The server then writes old members into its snapshots, returns to
 * them when the log is truncated, and accepts no change as a leader. So the guard removes the change and the
 * entries behind it from the message. The leader sends them again, with the change as the first entry. */
static void remove_change_behind_entries(struct guard *guard, struct raft_append_entries *append)
{
    for (unsigned i = 1; i < append->n_entries; i++) {
        if (append->entries[i].type != RAFT_CHANGE)
            continue;
        guard_fire(guard, GUARD_RULE_CHANGE_ALONE);
        append->n_entries = i;
    }
}

void guard_receive(struct raft_io *inner, struct raft_message *message)
{
    struct guard *guard = guard_of(inner);

    if (guard->dead || guard->closing || must_refuse(guard, message) || must_drop(guard, message)) {
        guard_message_drop(message);
        return;
    }
    raft_compat_copy_capacity(&guard->io, guard->inner);
    guard->handling_old_request = guard_message_term(message) < raft_compat_term(guard->raft);
    if (!RAFT_COMPAT_IS_015 && message->type == RAFT_IO_APPEND_ENTRIES)
        remove_change_behind_entries(guard, &message->append_entries);
    if (RAFT_COMPAT_IS_015 && message->type == RAFT_IO_APPEND_ENTRIES)
        receive_append(guard, message);
    else if (message->type == RAFT_IO_REQUEST_VOTE)
        receive_vote_request(guard, message);
    else
        guard->recv(&guard->io, message);
    guard->handling_append = false;
    guard->handling_old_request = false;
    guard_observe(guard);
}
