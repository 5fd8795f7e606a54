/* SPDX-License-Identifier: Apache-2.0 */
/* The guard: a thin layer between libraft and its disk and network. It closes the faults by which libraft
 * loses committed data (docs/design/consensus.md §1).
 *
 *       raft  --- append, set_term, set_vote, send, ... --->  guard  --->  inner io (raft_uv, fixture, ours)
 *             <-- recv, tick, completions ------------------         <---
 *
 * Each fault is visible here: as a message that libraft should not handle or send, or as a failed write that
 * it should not survive. The guard loses the message or stops the server, and Raft allows both at any time.
 * It leaves the decisions about votes, leadership and commits to libraft, but adds steps of the protocol that
 * libraft omits: GUARD_RULE_LEADER_FORGOTTEN, LEADER_GONE, VOTE_LENT, TERM_BEGUN, TERM_TOLD and
 * MEMBERS_RESTORED. Everything runs on libraft's loop thread. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "raftstore/raft/compat.h"
#include "raftstore/raft/guard_members.h"

/* What the guard does about each fault. The code that applies a rule explains it. */
enum guard_rule {
    GUARD_RULE_APPEND_FAILED,   /* Stopped: the log could not be written. */
    GUARD_RULE_METADATA_FAILED, /* Stopped: the term or the vote could not be written. */
    GUARD_RULE_INSTALL_FAILED,  /* Stopped: the leader's snapshot could not be written or restored. */
    GUARD_RULE_UNAVAILABLE,     /* Stopped: libraft had an internal error. */
    /* The barrier of the term could not be submitted, and is tried again. */
    GUARD_RULE_BARRIER_RETRIED,
    /* Dropped: an acknowledgement that came before the barrier was stored. */
    GUARD_RULE_ACK_BEFORE_BARRIER,
    GUARD_RULE_COMMIT_CLIPPED, /* The leader's commit index was cut to what its message proves. */
    /* This server's acknowledgement was cut to what the leader's message proves. */
    GUARD_RULE_ACK_CLIPPED,
    /* Not sent: an acknowledgement to a new leader for the old leader's entries. */
    GUARD_RULE_ACK_OUTDATED,
    GUARD_RULE_ACK_OLD_REQUEST, /* The response to a request of an older term acknowledged nothing. */
    GUARD_RULE_ACK_BEYOND_LOG,  /* Dropped: an acknowledgement of entries that this leader does not have. */
    /* Dropped: a request to campaign, while the log is not on the disk yet, or because this server is the
     * only voter (GUARD_RULE_TERM_BEGUN). */
    GUARD_RULE_TIMEOUT_NOW_HELD,
    GUARD_RULE_VOTE_WHILE_INSTALLING, /* Dropped: a vote request while a snapshot is being installed. */
    GUARD_RULE_SECOND_VOTE,           /* Dropped: a vote request that would get a second vote in the term. */
    GUARD_RULE_ELECTION_HELD,         /* Did not campaign: the log is not on the disk yet. */
    GUARD_RULE_TIMEOUT_NOW_SENT,      /* TimeoutNow was sent with a request of the guard. */
    GUARD_RULE_ENTRY_LENGTH,          /* Refused: entries that libraft could not load again. */
    GUARD_RULE_MALFORMED,             /* Refused: a message that no correct server sends. */
    GUARD_RULE_TERM_JUMP,             /* Refused: a term absurdly far ahead of this server's. */
    GUARD_RULE_TWO_LEADERS,           /* Refused: a second leader in one term. */
    /* Dropped: a vote request of a server that is no voter, while there is a leader. */
    GUARD_RULE_STRANGER_VOTE,
    GUARD_RULE_SNAPSHOT_COLLISION, /* Dropped: InstallSnapshot while a snapshot is written (0.22). */
    GUARD_RULE_SNAPSHOT_TERM,      /* InstallSnapshot got the term of the snapshot that it carries (0.22). */
    GUARD_RULE_SNAPSHOT_UNREAD,    /* Not sent: a snapshot that could not be read. */
    GUARD_RULE_RETIRED,            /* Did not campaign or ask for votes: see guard_retire(). */
    GUARD_RULE_LEADER_FORGOTTEN,   /* This server does not campaign, and forgot a silent leader. */
    GUARD_RULE_LEADER_GONE,        /* This server campaigned early: see guard_server_gone(). */
    GUARD_RULE_LEADER_STUCK,       /* Not sent: AppendEntries of a leader whose disk hangs. */
    GUARD_RULE_VOTE_LENT,          /* This server voted, although it is no voter in its own log. */
    GUARD_RULE_CHANGE_HELD,        /* Not sent yet: a membership change, see hold_change(). */
    /* Removed from a message: a membership change behind other entries (0.22). */
    GUARD_RULE_CHANGE_ALONE,
    GUARD_RULE_TERM_TOLD,  /* The refusal of a pre-vote got this server's term. */
    GUARD_RULE_TERM_BEGUN, /* The only voter began a new term before it led. */
    /* A membership change was removed from the log, and the one before it was restored. */
    GUARD_RULE_MEMBERS_RESTORED,
    /* This server's snapshot was not written, because it had an uncommitted change. */
    GUARD_RULE_SNAPSHOT_UNCOMMITTED,
    GUARD_RULE_SEND_FAILED,  /* A message could not be sent, and was reported as lost. */
    GUARD_RULE_SILENT_CLOSE, /* A write that failed while closing was completed as successful. */
    GUARD_RULE_TICK_LATE,    /* A long turn of this server's loop did not count as silence of the others. */
    GUARD_RULE_COUNT,
};

/* The name for metrics and messages, like "ack-before-barrier". */
const char *guard_rule_name(enum guard_rule rule);

/* All callbacks run on the loop thread. on_role and on_ready come after libraft has finished its work, so
 * they may call raft_*() functions; on_fatal and on_refused may not. on_refused and on_ready may be NULL. */
struct guard_callbacks {
    /* The process must exit at once. 'what' is a static explanation for people, 'status' a RAFT_* code or 0.
     * Called once. */
    void (*on_fatal)(void *data, const char *what, int status);
    /* The state (RAFT_FOLLOWER, ...) or the term has changed. If a server loses leadership and regains it in
     * another term, this is called once. */
    void (*on_role)(void *data, int old_role, int new_role, raft_term term);
    /* This server leads 'term' and has applied all older entries, so work that only a leader does may
     * start. */
    void (*on_ready)(void *data, raft_term term);
    /* Called in raft_start() with the term and the last index on the disk, before anything is written there.
     * If it does not return 0, raft_start() fails with that code. May be NULL. */
    int (*on_loaded)(void *data, raft_term term, raft_index last_index);
    /* Server 'from' sent a message that no correct server sends; 'why' is static. This is for the journal,
     * and the receiver limits the rate. */
    void (*on_refused)(void *data, raft_id from, enum guard_rule rule, const char *why);
};

/* The index and the term of an entry. */
struct guard_position {
    raft_index index;
    raft_term term;
};

struct guard_append;

/* Private except for tests; it is in the header so that its owner can embed it. It must not move. Invariants:
 * - libraft never learns that the log, the term or the vote could not be written: on_fatal comes first.
 * - After on_fatal nothing from the network or the clock reaches libraft, no message leaves the machine, and
 *   completions wait for raft_close(). The process must still exit at once, because raft_uv continues after a
 *   failed write and would write what follows the gap.
 * - While this server leads, no acknowledgement reaches libraft before the barrier of the term is on this
 *   server's disk. So no entry of an older term is committed by counting copies. */
struct guard {
    struct raft_io io;
    struct raft_io *inner;
    struct raft *raft;
    struct guard_callbacks callbacks;
    void *data;

    raft_io_tick_cb tick;
    raft_io_recv_cb recv;
    raft_io_close_cb closed;
    raft_time tick_ms;    /* Of the latest tick; 0: there was none. */
    raft_time rewound_ms; /* How far that tick rewound the election timer. */

    int role; /* As last reported by on_role. */
    raft_term term;

    struct raft_barrier barrier;
    raft_term barrier_term;   /* The term in which 'barrier' was submitted, or 0. */
    raft_index barrier_index; /* The index of the barrier's entry. */
    bool barrier_in_flight;
    bool barrier_through; /* The barrier is committed and applied. */
    raft_term ready_term; /* As last reported by on_ready. */

    raft_id leader_id; /* The known leader of leader_term, maybe this server. */
    raft_term leader_term;
    raft_time gone_ms; /* When the connections of that leader closed; 0: it was heard since. */
    bool retired;      /* See guard_retire(). */
    /* Of a retired server: it has heard a leader from the first time to the second, without a gap. */
    raft_time recalled_since_ms, recalled_ms;

    unsigned appends_in_flight;
    raft_time progress_ms;      /* When the latest append ended or the first one began. */
    struct guard_append *held;  /* Completions that wait for raft_close(), newest first. */
    bool handling_append;       /* libraft is handling an AppendEntries message. */
    raft_index proven_index;    /* The highest index that this message proves. */
    bool handling_old_request;  /* libraft is handling a message of an older term. */
    bool completing_old_append; /* An append of an older term is being completed. */
    bool dead;                  /* on_fatal was called. */
    bool closing;

    raft_index next_index;        /* The index of the next append. */
    unsigned truncations;         /* How often the log was truncated since the start. */
    bool truncating;              /* See guard_is_truncating(). */
    struct guard_members members; /* The membership according to the log. */
    struct guard_position stored; /* See guard_stored(). */
    struct guard_position read;   /* Of the snapshot that was last read to be sent. */

    uint64_t fired[GUARD_RULE_COUNT];
};

/* Puts the guard between 'raft' and 'inner'. Both are borrowed until guard_done(); 'raft' may still be
 * uninitialised. The order of calls:
 *
 *     raft_uv_init(&inner), raft_uv_set_...(&inner)    guard_init(&guard, &raft, &inner, ...)
 *     raft_init(&raft, guard_io(&guard), ...)          raft_start(&raft), guard_observe(&guard)
 *     ...  raft_close(&raft, cb); in cb: raft_uv_close(&inner), guard_done(&guard)
 *
 * libraft's test fixture calls raft_init() itself. There, set raft->io = guard_io(&guard) before
 * raft_fixture_start().
 *
 * inner->data becomes the struct raft, because 0.22's raft_uv completes requests through it. inner->impl
 * stays as it is, so raft_uv_*() functions are called on the inner io.
 *
 * Do not set a snapshot trailing of 0: by that value the guard recognises a snapshot of the leader. */
void guard_init(struct guard *guard, struct raft *raft, struct raft_io *inner,
                const struct guard_callbacks *callbacks, void *data);
/* Called after raft_close() has called back, or if raft_start() was never called. NULL does nothing. */
void guard_done(struct guard *guard);

/* The io to pass to raft_init() instead of the inner one. */
struct raft_io *guard_io(struct guard *guard);

/* Notices changes that raft_*() calls have caused outside of messages, ticks and completions. Call it after
 * raft_start(), because a single voter leads at once, and wherever waiting for the next tick would be too
 * slow. */
void guard_observe(struct guard *guard);

/* Whether this server leads and has applied everything that was ever committed, because the barrier of its
 * term is applied. Only then may it do a leader's work, which must still name the term. */
bool guard_is_ready(const struct guard *guard);

/* Keeps this server from campaigning until it hears a leader for an election timeout. Its owner has learned
 * that the server was removed while it was away. Otherwise it would campaign for ever
 * (docs/design/consensus.md §5). Raft allows a server not to campaign, so a mistake can only delay an
 * election that this server would have won. */
void guard_retire(struct guard *guard);

/* All connections with this server have closed, as when its process ends. If this voter follows it, the voter
 * does not wait for the election timeout (docs/design/consensus.md §3). The signal may be wrong: Raft allows
 * a server to campaign and to vote at any time, and a pre-vote fails while a majority hears the leader.
 *
 * Afterwards, call guard_step_failover() every GUARD_FAILOVER_STEP_MS, until it returns false. */
#define GUARD_FAILOVER_STEP_MS 5u
void guard_server_gone(struct guard *guard, raft_id id);
bool guard_step_failover(struct guard *guard);

/* Whether log entries are being written. Then this server would refuse leadership. */
bool guard_is_writing(const struct guard *guard);

/* Whether the log was truncated, and no later write has reached the disk yet. */
bool guard_is_truncating(const struct guard *guard);

/* For how long no entry has reached the disk although some are being written; 0: none are being written. */
raft_time guard_stuck_ms(const struct guard *guard);
#define GUARD_STUCK_MS 5000u /* From then on the disk hangs. */

/* The last entry of the log on the disk, for raftstore/progress_file.h. It is never ahead of the disk.
 * Compare the term before the index, because a new leader may replace entries of an older term, and then the
 * index falls. Between the truncation and the next write the term is 0. */
struct guard_position guard_stored(const struct guard *guard);

/* How often a rule was applied. */
uint64_t guard_fired(const struct guard *guard, enum guard_rule rule);
