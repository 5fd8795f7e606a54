/* SPDX-License-Identifier: Apache-2.0 */
/* A Raft cluster in virtual time for tests, on libraft's own fixture, with or without the guard. A test reads
 * like the transcript of a protocol run: cluster_elect(&c, 0); cluster_cut(&c, 0, 1); cluster_apply(&c, 0,
 * 'X').
 *
 * Servers are counted from 0; their Raft ids are one higher. A command is a letter, and the applied commands
 * of a server are a string. Only the server that was elected last may campaign, so nothing depends on chance.
 * A message takes 15 ms and a write 10 ms. Heartbeats come every 100 ms, and the election timeout is 1000
 * ms. */
#pragma once

#include <stdbool.h>

#include <raft/fixture.h>

#include "raftstore/raft/guard.h"

#define CLUSTER_SERVERS_MAX 5
#define CLUSTER_LETTERS_MAX 255

/* A write that was kept from the disk: see cluster_catch_writes(). */
struct cluster_write {
    struct raft_io_append *append;
    raft_io_append_cb append_cb;
    struct raft_io_snapshot_put *put;
    raft_io_snapshot_put_cb put_cb;
    struct raft_buffer *put_buffers;
};

struct cluster_operation;

/* A state machine of the test, in place of the string of letters. */
struct cluster_machine {
    void *(*make)(void);
    void (*free)(void *machine);
    void (*apply)(void *machine, const void *bytes, size_t size);
    /* The caller frees *ret with raft_free(). */
    void (*snapshot)(void *machine, void **ret, size_t *ret_size);
    bool (*restore)(void *machine, const void *bytes, size_t size);
};

struct cluster_server {
    struct raft_fsm fsm;
    void *machine;      /* As made by cluster.kind. */
    struct raft_io *io; /* The fixture's io. */
    struct guard guard;
    raft_io_recv_cb recv; /* The receiver of the fixture's io: libraft or the guard. */
    char applied[CLUSTER_LETTERS_MAX + 1];
    bool fails_restore;

    struct cluster_operation *disk; /* The disk's operations in their order; the first one is running. */
    size_t disk_entries;            /* The number of entries on the disk. */
    bool loses_writes;              /* Running writes are lost: see cluster_crash(). */

    unsigned snapshots;                      /* The number of snapshots that it has begun to write. */
    int snapshot_roles[CLUSTER_SERVERS_MAX]; /* The roles in the latest snapshot. */

    struct raft_transfer transfer;

    bool refuses_append; /* The next append fails at once. */
    bool catches_writes;
    struct cluster_write caught[8];
    unsigned caught_count;

    struct raft_io_send *sent_request; /* The latest request to the network. */
    /* The latest message. Its memory is valid only for results and TimeoutNow. */
    struct raft_message sent;
    struct raft_append_entries_result ack; /* The latest acknowledgement. */
    struct raft_request_vote_result vote;  /* The latest vote. */

    char acknowledged[CLUSTER_LETTERS_MAX + 1]; /* The letters whose callbacks had status 0. */
    unsigned applies_done;                      /* The number of callbacks of cluster_apply(). */
    int apply_status;                           /* The status of the latest one. */

    bool is_gone;    /* on_fatal was called. A real process would be gone, so nothing more is written. */
    unsigned fatals; /* The number of calls of on_fatal. */
    const char *fatal;
    int fatal_status;
    unsigned refusals;
    raft_term ready_term;
    unsigned readies;
    int role;
    raft_term role_term;
    unsigned role_changes;
};

struct cluster {
    struct raft_fixture fixture;
    struct cluster_server servers[CLUSTER_SERVERS_MAX];
    unsigned count;
    bool guarded;
    const struct cluster_machine *kind; /* NULL: the string of letters. */
    unsigned favourite;                 /* The server that may campaign. */
    bool anybody;                       /* All servers may campaign. */
    bool asks_first;                    /* Servers that start from now on use pre-vote. */
};

/* Starts a cluster in which all servers vote and none leads. */
void raft_cluster_init(struct cluster *c, unsigned count, bool guarded);
/* The same, but only the first 'voters' servers vote, and the others are standbys. */
void cluster_init_voters(struct cluster *c, unsigned count, unsigned voters, bool guarded);
/* With the guard and another state machine. */
void cluster_init_with(struct cluster *c, unsigned count, const struct cluster_machine *kind);
void raft_cluster_done(struct cluster *c);

struct raft *cluster_raft(struct cluster *c, unsigned i);
raft_term cluster_term(struct cluster *c, unsigned i);
bool cluster_leads(struct cluster *c, unsigned i);
/* The role of 'j' in the configuration of 'i'; -1: it is not there. */
int cluster_role(struct cluster *c, unsigned i, unsigned j);
const char *cluster_applied(struct cluster *c, unsigned i);
uint64_t cluster_fired(struct cluster *c, unsigned i, enum guard_rule rule);
/* Whether a rule was applied that only 0.15 needs; always true on 0.22. */
bool cluster_has_held(struct cluster *c, unsigned i, enum guard_rule rule);

/* Cuts or heals the network between two servers, in both directions. */
void cluster_cut(struct cluster *c, unsigned i, unsigned j);
void cluster_heal(struct cluster *c, unsigned i, unsigned j);
void cluster_isolate(struct cluster *c, unsigned i);

/* A killed server keeps its memory. After cluster_revive(), its links stay cut until they are healed. */
void cluster_kill(struct cluster *c, unsigned i);
void cluster_revive(struct cluster *c, unsigned i);
/* Stops a server and starts it from its disk. Running writes still arrive, but are lost with
 * cluster_crash(). */
void cluster_restart(struct cluster *c, unsigned i);
void cluster_crash(struct cluster *c, unsigned i);

void cluster_run(struct cluster *c, unsigned ms);
/* Run until 'i' has this state or has applied 'letters'. They return false after 20 s. */
bool cluster_run_until_state(struct cluster *c, unsigned i, int state);
bool cluster_run_until_applied(struct cluster *c, unsigned i, const char *letters);
bool cluster_run_until_follows(struct cluster *c, unsigned i, unsigned leader);
bool cluster_run_until_term(struct cluster *c, unsigned i, raft_term term);

/* Makes all servers forget their leader, and lets 'i' campaign until it leads. Returns false if it cannot
 * win. */
bool cluster_elect(struct cluster *c, unsigned i);
/* Asks leader 'i' to change the role of server 'j'. Returns the result of raft_assign(). */
int cluster_assign(struct cluster *c, unsigned i, unsigned j, int role);
/* Asks leader 'i' to remove server 'j'. Returns the result of raft_remove(). */
int cluster_remove(struct cluster *c, unsigned i, unsigned j);
/* Asks leader 'i' to hand over to 'j'. Returns the result of raft_transfer(). */
int cluster_transfer(struct cluster *c, unsigned i, unsigned j);
/* Submits a letter to the leader. Returns the result of raft_apply(). */
int cluster_apply(struct cluster *c, unsigned i, char letter);
/* The same with a command of the test, whose size is a multiple of 8 bytes. The letter stands for it in
 * 'acknowledged'. */
int cluster_apply_command(struct cluster *c, unsigned i, char letter, const void *bytes, size_t size);

/* Lets 'to' receive a message from 'from' at once. Takes over the message's memory. */
void cluster_receive(struct cluster *c, unsigned from, unsigned to, struct raft_message *message);
/* AppendEntries with one entry of 'size' bytes. */
struct raft_message cluster_append_message(raft_term term, raft_index prev_index, raft_term prev_term,
                                           raft_index commit, size_t size);

/* InstallSnapshot of a state machine that has applied 'letters'. */
struct raft_message cluster_snapshot_message(struct cluster *c, raft_term term, raft_index last_index,
                                             raft_term last_term, const char *letters);
struct raft_message cluster_vote_message(raft_term term, unsigned candidate, raft_index last_index,
                                         raft_term last_term, bool disrupt);

/* Keeps the writes of 'i' from its disk, until cluster_answer_writes() completes them in order with 'status'
 * and lets later ones pass. Closing the server cancels them. */
void cluster_catch_writes(struct cluster *c, unsigned i);
void cluster_answer_writes(struct cluster *c, unsigned i, int status);

/* Defines two cmocka tests of one scenario: guarded_NAME and bare_NAME. If a bare test fails with a new
 * version of libraft, the fault is gone, and so can be the guard's rule.
 *
 * With TWINS_015 the fault is gone in 0.22, so bare_NAME does not run there. */
#define TWINS(scenario)                                            \
    {"guarded: " #scenario, guarded_##scenario, NULL, NULL, NULL}, \
    {                                                              \
        "bare: " #scenario, bare_##scenario, NULL, NULL, NULL      \
    }

#define TWINS_015(scenario)                                        \
    {"guarded: " #scenario, guarded_##scenario, NULL, NULL, NULL}, \
        CLUSTER_ON_015("bare: " #scenario, bare_##scenario)

/* A test only for 0.15. */
#define CLUSTER_ON_015(name, function)                                             \
    {                                                                              \
        name, RAFT_COMPAT_IS_015 ? function : cluster_not_on_022, NULL, NULL, NULL \
    }
void cluster_not_on_022(void **state); /* Skips the test. */
