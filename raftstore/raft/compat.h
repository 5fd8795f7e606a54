/* SPDX-License-Identifier: Apache-2.0 */
/* The differences between libraft 0.15 (Debian 12, canonical/raft) and 0.22 (Debian 13, cowsql/raft), so that
 * no other file needs an #if for them. 0.15 has no version macro; 0.22 has RAFT_VERSION_NUMBER. Code that
 * only one version needs asks RAFT_COMPAT_IS_015.
 *
 * Only this file reads or changes fields of `struct raft`. A function that concerns a fault of 0.15 alone
 * returns "no" on 0.22. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include <raft.h>

#ifdef RAFT_VERSION_NUMBER
#define RAFT_COMPAT_IS_015            0
#define RAFT_IO_APPEND_ENTRIES        RAFT_APPEND_ENTRIES
#define RAFT_IO_APPEND_ENTRIES_RESULT RAFT_APPEND_ENTRIES_RESULT
#define RAFT_IO_REQUEST_VOTE          RAFT_REQUEST_VOTE
#define RAFT_IO_REQUEST_VOTE_RESULT   RAFT_REQUEST_VOTE_RESULT
#define RAFT_IO_INSTALL_SNAPSHOT      RAFT_INSTALL_SNAPSHOT
#define RAFT_IO_TIMEOUT_NOW           RAFT_TIMEOUT_NOW
#else
#define RAFT_COMPAT_IS_015 1
#endif

/* Whether send() may fail at once. On 0.22 it must not, for three reasons. libraft stops at the first failure
 * and does not send to the other peers in this turn. recvCb() frees entries twice. raft_apply() returns the
 * error although the entry is in the log, so the caller frees its data, too. A callback with an error status
 * is safe. */
#define RAFT_COMPAT_SEND_MAY_FAIL RAFT_COMPAT_IS_015

/* 0.22: raft_uv_init() must know the version of struct raft_uv_transport. This is a macro because some users
 * of this file do not include <raft/uv.h>. */
#if RAFT_COMPAT_IS_015
#define raft_compat_set_transport_version(transport) ((void)(transport))
#else
#define raft_compat_set_transport_version(transport) ((void)((transport)->version = 1))
#endif

/* NULL: the configuration does not have this server. */
static inline struct raft_server *raft_compat_find_server(const struct raft_configuration *configuration,
                                                          raft_id id)
{
    for (unsigned i = 0; i < configuration->n; i++)
        if (configuration->servers[i].id == id)
            return &configuration->servers[i];
    return NULL;
}

/* Changes a server's address in the configuration in memory. The next membership change and the next snapshot
 * are made from it. Only a server that decides alone may do this, because the logs of other servers have the
 * old address (store_move_self()). */
static inline int raft_compat_set_address(struct raft *raft, raft_id id, const char *address)
{
    struct raft_server *server = raft_compat_find_server(&raft->configuration, id);
    char *copy;

    if (server == NULL)
        return RAFT_NOTFOUND;
    copy = raft_malloc(strlen(address) + 1);
    if (copy == NULL)
        return RAFT_NOMEM;
    strcpy(copy, address);
    raft_free(server->address);
    server->address = copy;
    return 0;
}

/* 0.15: the index of a membership change that libraft would undo if it were removed from the log; 0: none.
 * libraft undoes it wrongly (docs/design/consensus.md §1). If this is set to 0, the guard does it instead. A
 * leader accepts no membership change while there is one. */
static inline raft_index raft_compat_uncommitted_change(const struct raft *raft)
{
#if RAFT_COMPAT_IS_015
    return raft->configuration_uncommitted_index;
#else
    (void)raft;
    return 0;
#endif
}

static inline void raft_compat_set_uncommitted_change(struct raft *raft, raft_index index)
{
#if RAFT_COMPAT_IS_015
    raft->configuration_uncommitted_index = index;
#else
    (void)raft, (void)index;
#endif
}

/* 0.15, on a follower: makes this the current configuration, which comes from the entry at this index. Takes
 * it over. */
static inline void raft_compat_set_configuration(struct raft *raft, struct raft_configuration *configuration,
                                                 raft_index index)
{
#if RAFT_COMPAT_IS_015
    raft_configuration_close(&raft->configuration);
    raft->configuration = *configuration;
    raft->configuration_index = index;
#else
    (void)raft, (void)index;
    raft_configuration_close(configuration);
#endif
}

/* Makes libraft use a term and a vote for itself that are on the disk already. */
static inline void raft_compat_set_own_term(struct raft *raft, raft_term term)
{
    raft->current_term = term;
    raft->voted_for = raft->id;
}

static inline raft_term raft_compat_term(struct raft *raft)
{
#if RAFT_COMPAT_IS_015
    return raft->current_term;
#else
    return raft_current_term(raft);
#endif
}

static inline raft_index raft_compat_commit_index(struct raft *raft)
{
#if RAFT_COMPAT_IS_015
    return raft->commit_index;
#else
    return raft_commit_index(raft);
#endif
}

/* The last entry that is committed and on this server's disk. A leader may commit entries that only other
 * servers have on disk. */
static inline raft_index raft_compat_durable_index(struct raft *raft)
{
    return raft->commit_index < raft->last_stored ? raft->commit_index : raft->last_stored;
}

/* Whether raft_close() was called. 0.15 is RAFT_UNAVAILABLE then. 0.22 first completes finished requests and
 * still says that it leads, but it must not be called any more: raft_barrier() and others would return an
 * uninitialised variable. */
static inline bool raft_compat_is_closing(struct raft *raft)
{
#if RAFT_COMPAT_IS_015
    return raft_state(raft) == RAFT_UNAVAILABLE;
#else
    return raft->legacy.closing;
#endif
}

/* The index up to which the leader knows that server 'id' has the same log; 0: unknown, or this server does
 * not lead. */
static inline raft_index raft_compat_match_index(struct raft *raft, raft_id id)
{
    raft_index index = 0;
#if RAFT_COMPAT_IS_015
    const struct raft_server *server = raft_compat_find_server(&raft->configuration, id);

    if (raft_state(raft) == RAFT_LEADER && server != NULL)
        index = raft->leader_state.progress[server - raft->configuration.servers].match_index;
#else
    if (raft_match_index(raft, id, &index) != 0)
        index = 0;
#endif
    return index;
}

/* The last index of the latest snapshot that was written. */
static inline raft_index raft_compat_snapshot_index(const struct raft *raft)
{
#if RAFT_COMPAT_IS_015
    return raft->log.snapshot.last_index;
#else
    return raft->trail.snapshot.index;
#endif
}

/* 0.15: the number of entries that were applied since the last snapshot on the disk. */
static inline unsigned raft_compat_behind_snapshot(struct raft *raft)
{
#if RAFT_COMPAT_IS_015
    return (unsigned)(raft->last_applied - raft->log.snapshot.last_index);
#else
    (void)raft;
    return 0;
#endif
}

/* Whether this server leads or follows a leader. Then libraft refuses its vote, unless the request has the
 * disrupt flag. The state is checked first, because raft_leader() returns 0 during a transfer. */
static inline bool raft_compat_has_leader(struct raft *raft)
{
    const char *address;
    raft_id id;

    if (raft_state(raft) == RAFT_LEADER)
        return true;
    raft_leader(raft, &id, &address);
    return raft_state(raft) == RAFT_FOLLOWER && id != 0;
}

/* On a follower: whether the leader has been silent for as long as makes a voter campaign. */
static inline bool raft_compat_is_leader_silent(struct raft *raft, raft_time now)
{
    return now - raft->election_timer_start >= raft->follower_state.randomized_election_timeout;
}

/* On a follower: makes the leader count as silent for that long. */
static inline void raft_compat_expire_election_timer(struct raft *raft, raft_time now)
{
    raft->election_timer_start = now - raft->follower_state.randomized_election_timeout;
}

/* On a leader, the same timer says when it checks that it hears a majority. */
static inline void raft_compat_extend_election_timer(struct raft *raft, raft_time ms, raft_time now)
{
    raft->election_timer_start =
        raft->election_timer_start + ms < now ? raft->election_timer_start + ms : now;
}

/* When the election timer was started. */
static inline raft_time raft_compat_election_timer(const struct raft *raft)
{
    return raft->election_timer_start;
}

/* Returns how far it was rewound. */
static inline raft_time raft_compat_rewind_election_timer(struct raft *raft, raft_time ms, raft_time earliest)
{
    const raft_time start = raft->election_timer_start;

    raft->election_timer_start = start > earliest + ms ? start - ms : earliest;
    return start - raft->election_timer_start;
}

/* On a follower: forgets the leader of this term. */
static inline void raft_compat_forget_leader(struct raft *raft)
{
    raft->follower_state.current_leader.id = 0;
    raft_free(raft->follower_state.current_leader.address);
    raft->follower_state.current_leader.address = NULL;
}

/* Whether this server's disk has all entries up to 'index'. */
static inline bool raft_compat_has_stored(struct raft *raft, raft_index index)
{
    return raft->last_stored >= index;
}

/* Whether the state machine has restored the leader's snapshot up to 'index', which was just written. Neither
 * version reports a failure: 0.15 leaves last_stored unchanged, and 0.22 continues with the old state
 * machine. */
static inline bool raft_compat_has_restored(struct raft *raft, raft_index index)
{
#if RAFT_COMPAT_IS_015
    (void)index;
    return raft->last_stored >= 1;
#else
    return raft_last_applied(raft) >= index;
#endif
}

/* Whether a snapshot of the leader is being written. The log in memory already begins after the snapshot, but
 * the disk and the state machine are not there yet. For 0.15 this is the test of the library's
 * replicationInstallSnapshotBusy(). */
static inline bool raft_compat_is_installing(struct raft *raft)
{
#if RAFT_COMPAT_IS_015
    return raft->last_stored == 0 && raft->snapshot.put.data != NULL;
#else
    return raft->snapshot.installing;
#endif
}

/* 0.22: whether this server is taking a snapshot. */
static inline bool raft_compat_is_taking_snapshot(struct raft *raft)
{
#if RAFT_COMPAT_IS_015
    (void)raft;
    return false;
#else
    return raft->legacy.snapshot_taking;
#endif
}

/* 0.15: whether 'candidate' would get this server's vote although another server has it, because leadership
 * is being transferred to the candidate. */
static inline bool raft_compat_would_vote_twice(struct raft *raft, const struct raft_request_vote *vote)
{
#if RAFT_COMPAT_IS_015
    return !vote->pre_vote && raft->transfer != NULL && raft->transfer->id == vote->candidate_id &&
           vote->term == raft->current_term && raft->voted_for != 0 && raft->voted_for != vote->candidate_id;
#else
    (void)raft, (void)vote;
    return false;
#endif
}

/* 0.15, on a follower: restarts the election timer. */
static inline void raft_compat_postpone_election(struct raft *raft, raft_time now)
{
#if RAFT_COMPAT_IS_015
    raft->election_timer_start = now;
#else
    (void)raft, (void)now;
#endif
}

/* The status for completing an append after raft_close(). By then, 0.15 has released its requests, and a
 * failure would make logTruncate() access entries that may be gone (canonical/raft #450, #466; fixed by
 * 857e17e). With 0 it only frees the memory. */
static inline int raft_compat_append_status_at_close(int status)
{
#if RAFT_COMPAT_IS_015
    (void)status;
    return 0;
#else
    return status;
#endif
}

/* 0.22: libraft reads from its io how much disk space is reserved for the log, so the guard's io must have
 * the same value as the inner io. */
static inline void raft_compat_copy_capacity(struct raft_io *to, const struct raft_io *from)
{
#if RAFT_COMPAT_IS_015
    (void)to, (void)from;
#else
    to->capacity = from->capacity;
#endif
}

/* 0.22: if less space than this is reserved (in KiB), a leader accepts no entries and returns
 * RAFT_NOSPACE. */
static inline void raft_compat_set_capacity_threshold(struct raft *raft, unsigned short kib)
{
#if RAFT_COMPAT_IS_015
    (void)raft, (void)kib;
#else
    raft_set_capacity_threshold(raft, kib);
#endif
}

/* Whether a RequestVoteResult answers a pre-vote (RequestVoteResult.pre_vote of protocol/fleet.proto). The
 * numbers are those of 0.15's raft_tribool. */
enum raft_compat_pre_vote {
    RAFT_COMPAT_PRE_VOTE_UNKNOWN, /* The sender's version did not say. Neither 0.15 nor 0.22 sends this. */
    RAFT_COMPAT_PRE_VOTE_TRUE,
    RAFT_COMPAT_PRE_VOTE_FALSE,
};

static inline enum raft_compat_pre_vote
raft_compat_get_pre_vote(const struct raft_request_vote_result *result)
{
#if RAFT_COMPAT_IS_015
    return (enum raft_compat_pre_vote)result->pre_vote;
#else
    return result->pre_vote ? RAFT_COMPAT_PRE_VOTE_TRUE : RAFT_COMPAT_PRE_VOTE_FALSE;
#endif
}

/* 0.22 reads pre_vote only from version 2 on. In an older version it would count a late pre-vote as a
 * vote. */
static inline void raft_compat_set_pre_vote(struct raft_request_vote_result *result,
                                            enum raft_compat_pre_vote pre_vote)
{
#if RAFT_COMPAT_IS_015
    result->pre_vote = (raft_tribool)pre_vote;
#else
    result->pre_vote = pre_vote == RAFT_COMPAT_PRE_VOTE_TRUE;
    result->version = pre_vote == RAFT_COMPAT_PRE_VOTE_UNKNOWN ? 0 : 2;
#endif
}
