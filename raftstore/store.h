/* SPDX-License-Identifier: Apache-2.0 */
/* The store: the registry, replicated by Raft. It runs libraft with its log and snapshots in a directory,
 * behind the guard (raftstore/raft/guard.h), and sends libraft's messages over the cluster port
 * (raftstore/raft/transport.h).
 *
 * - STORE_APPLIED means that the command is on the disks of a majority and in this host's registry.
 * - STORE_UNKNOWN means that the command may be applied or not. The caller may propose it again with the same
 *   request id, to any leader. It is applied at most once.
 * - If the store cannot write to its disk, the process ends (on_fatal) before it tells anybody a wrong
 *   result. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <uv.h>

#include "base/err.h"
#include "net/cluster_port.h"
#include "protocol/fleet.pb-c.h"
#include "raftstore/registry/registry.h"
#include "raftstore/registry/servers.h"

struct store;

enum store_outcome {
    STORE_APPLIED, /* 'result' has the command's result. */
    /* The command is certainly not applied: this host does not lead, too many commands wait, or the disk is
     * full. */
    STORE_REFUSED,
    STORE_UNKNOWN, /* Leadership was lost before the result was known. */
};

#define STORE_OUTCOMES (STORE_UNKNOWN + 1)

enum store_role {
    STORE_IDLE, /* There is no known leader, or this host is no server of the Raft configuration. */
    STORE_FOLLOWER,
    STORE_CANDIDATE,
    STORE_LEADER,
};

/* 'result' is NULL unless the outcome is STORE_APPLIED, and is borrowed for the call. 'reason' is for
 * people. */
typedef void store_done(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                        void *data);

struct store_callbacks {
    void (*on_change)(void *data); /* A command or a snapshot has changed the registry. */
    /* The role, the term or the known leader has changed; see store_role() and the following functions. */
    void (*on_role)(void *data);
    /* This host leads and has applied the barrier of its term, so a leader's work may start. */
    void (*on_lead)(uint64_t term, void *data);
    /* This host no longer leads, so a leader's work must stop. */
    void (*on_yield)(void *data);
    /* The store can only continue in a new process, if at all. The owner must exit at once; if this returns,
     * the store exits. */
    void (*on_fatal)(const char *why, void *data);
};

/* A person has said that the server with address 'from' in the log is now at 'to'. */
struct store_move {
    const char *from, *to;
};

struct store_config {
    const char *directory; /* Created if it is missing. */
    uint64_t server_id;    /* Never 0, and never used for another log. */
    uint8_t cluster_id[CLUSTER_ID_SIZE];
    const char *address; /* "host:port", for the other servers. */
    /* These concern the servers of the configuration at the start. Each is valid as long as the log has that
     * server at 'from'. */
    const struct store_move *moves;
    size_t move_count;              /* At most RAFT_SERVERS_MAX. */
    struct cluster_history history; /* An existing log must belong to this history. */
    bool has_log;                   /* There must be a log. */
    /* This is the first server of a new cluster. It has no effect if there is a log. If the log was lost,
     * store_open() fails, because the same cluster must not begin twice. */
    bool bootstrap;
    unsigned election_ms;         /* 0: the default. */
    uint64_t snapshot_log_bytes;  /* The store takes a snapshot after this many bytes of log; 0: 16 MiB. */
    unsigned compaction_pause_ms; /* Between the snapshots that remove old credentials; 0: 10 s. */
};

/* Whether the disk has enough room to open the log in this directory and continue it for a while. -ENOSPC
 * with a text: no. Then store_open() would fail, or the process would end at its first writes. */
int store_check_room(const char *directory, struct err *err);

/* Whether there is a log in this directory: a segment or a snapshot. */
bool store_directory_has_log(const char *directory);

/* Deletes the log in this directory if it is that of the server before this one (server_id_next()). After a
 * crash the next call continues. */
int store_remove_discarded_log(const char *directory, uint64_t server_id, struct err *err);

/* Opens the directory and starts Raft. A server that is in no configuration waits until a leader adds it. No
 * callback comes during this call.
 *
 * Each error has a text that says what to do. -EXDEV: the directory belongs to another server or cluster;
 * -ESTALE: it is older than it should be; -EBADMSG: it is damaged; -ENOSPC: the disk is full. After an error
 * the process must end, because libraft may leave handles on the loop. */
int store_open(uv_loop_t *loop, struct port *port, const struct store_config *config,
               const struct store_callbacks *callbacks, void *data, struct store **ret, struct err *err);

/* Whether the log has any entry. Once true, this stays true. */
bool store_has_log(const struct store *store);

const struct registry *store_registry(const struct store *store);
void store_changes_take(struct store *store, struct registry_changes *ret);

/* Proposes a command. This host must lead. 'done' is called exactly once, after this call. Commands are
 * applied in the order of these calls. */
void store_propose(struct store *store, const Fleet__Command *command, store_done *done, void *data);

/* Makes a read current. 'done' gets STORE_APPLIED without a result if this host was still the leader after
 * this call. Then this host's registry has everything that any host had acknowledged before the call.
 * Concurrent calls share one barrier. */
void store_barrier(struct store *store, store_done *done, void *data);
/* Whether proposals wait for their place in the log. A barrier may overtake those. */
bool store_has_queued(const struct store *store);

enum store_role store_role(const struct store *store);
/* Whether this host leads and has applied the barrier of its term. */
bool store_leads(const struct store *store);
uint64_t store_term(const struct store *store);
uint64_t store_leader_id(const struct store *store);         /* 0: unknown. */
const char *store_leader_address(const struct store *store); /* "": unknown. */
/* The time since the last message of the known leader. 0: this host leads. UINT64_MAX: no leader is known. */
uint64_t store_leader_silent_ms(const struct store *store);
/* The servers of the current configuration. Returns their number. */
size_t store_servers(const struct store *store, struct store_server *servers, size_t max);

/* The outcomes of this host's proposals, and the latencies of those that were applied. */
#define STORE_LATENCY_BUCKETS 12

struct store_stats {
    uint64_t outcomes[STORE_OUTCOMES];
    const unsigned *latency_limits_us; /* The upper limit of each bucket, inclusive. */
    /* The number of proposals in each bucket; the last one has no limit. */
    uint64_t latency[STORE_LATENCY_BUCKETS + 1];
    uint64_t latency_sum_us;
};

void store_stats(const struct store *store, struct store_stats *ret);

/* Accepts an incoming connection of PURPOSE_RAFT, for port_callbacks.on_accept. */
const struct conn_callbacks *store_accept(struct store *store, const Fleet__Hello *hello, void **ret_data);

/* Changes the role of one server; SERVER_REMOVED removes it. This host must lead, and cannot change itself.
 * There is one change at a time (dissertation §4.1). A new server is added before it gets a role, and a voter
 * becomes a standby before it is removed.
 *
 * 'done' is called once. STORE_REFUSED: the server did not get the role, but a new server may have been
 * added. */
void store_change_server(struct store *store, uint64_t id, const char *address, enum server_role role,
                         store_done *done, void *data);

/* This server's address in the current configuration, "" if it is in none. Borrowed until the loop's next
 * turn. */
const char *store_own_address(const struct store *store);

/* Replaces store_config.address: this host has moved. The log follows as it does after a start. */
void store_set_address(struct store *store, const char *address);

/* The new address of a server that the log has at 'address', according to store_config.moves; NULL: it was
 * not moved. */
const char *store_moved_to(const struct store *store, uint64_t server_id, const char *address);

/* Puts this server's present address into the configuration, in place of its old one. Only for the only
 * voter, because no other server could remove it and add it again. Until this is done, the server sends
 * nothing to other servers. 'done' is that of store_change_server(). */
void store_move_self(struct store *store, store_done *done, void *data);

/* Stops this server from asking for votes until it hears a leader. The leader has said that this server has
 * no part in consensus. */
void store_retire(struct store *store);

/* Hands leadership over to one of these voters, given by their server ids (at most RAFT_SERVERS_MAX).
 * Meanwhile new proposals are refused. If none of them can take over, this host continues to lead. */
void store_hand_over(struct store *store, const uint64_t *heirs, size_t count);

/* Hands leadership over if possible, then closes the store and frees it. 'done' is called last. */
void store_close(struct store *store, void (*done)(void *data), void *data);
