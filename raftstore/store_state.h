/* SPDX-License-Identifier: Apache-2.0 */
/* What the store's sources share, from the bottom to the top:
 *
 *      store_state.c      leadership, servers, fatal errors
 *      store_compact.c    takes old values of credentials off the disk
 *      store_fsm.c        the registry as libraft's state machine; when a snapshot is due
 *      store_snapshot.c   completes a large snapshot in slices, before libraft writes it
 *      store_propose.c    proposals and barriers
 *      store_members.c    changes of the Raft configuration
 *      store_handover.c   handing leadership over
 *      store_addresses.c  the servers' addresses, and servers that have moved
 *      store_disk.c       the progress file, the free space, checks before the start
 *      store.c            opening, closing, reporting changes
 *
 * libraft runs its callbacks from deep inside itself. So a callback only notes what happened. Everything else
 * follows through store->defer, in order, when libraft is not running. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <raft.h>
#include <raft/uv.h>
#include <uv.h>

#include "base/err.h"
#include "net/defer.h"
#include "protocol/limits.h"
#include "raftstore/disk_watch.h"
#include "raftstore/progress_file.h"
#include "raftstore/raft/guard.h"
#include "raftstore/raft/transport.h"
#include "raftstore/store.h"
#include "raftstore/store_text.h"

#define HANDOVER_TRIES_MAX 3u

struct proposal;
struct barrier_wait;

/* A change of the Raft configuration, in one or more steps. */
struct server_change {
    struct raft_change request;
    uint64_t id;
    char *address;
    enum server_role role;
    store_done *done;
    void *data;
    bool active;
    unsigned steps; /* The number of committed steps. */
    int status;     /* The result of the latest step. */
    /* Before a server is removed, it should have the log up to wait_index. The removal waits for this until a
     * deadline. */
    bool waits;
    raft_index wait_index;
    uint64_t wait_from_ms;
};

/* Handing leadership over. No proposal is accepted meanwhile. */
struct handover {
    bool wanted, in_flight;
    /* libraft 0.15 may use the request after its callback (canonical/raft #396), so it lives as long as the
     * store. */
    struct raft_transfer request;
    /* The new leader must first write its log. This has lasted since wait_from_ms. */
    bool waits;
    uint64_t wait_from_ms;
    raft_id tried[HANDOVER_TRIES_MAX];
    unsigned tries;
    raft_id heirs[RAFT_SERVERS_MAX]; /* The possible new leaders; none: any voter. */
    size_t heir_count;
    void (*closed)(struct store *store); /* Called at the end if the store is closing. */
};

/* A server that has moved, according to store_config.moves. */
struct moved_server {
    uint64_t id;
    char *from, *to;
};

/* A blocking job in a thread. While it is busy, the thread owns the other fields. */
struct store_disk_job {
    uv_work_t work;
    bool busy;
    int status;
    struct err error;
    bool logged;
};

#define STORE_LOG_DIRECTORY "raft" /* In the data directory. */

struct store_disk {
    enum disk_level level;
    struct err reason; /* Why writes are refused; empty at DISK_LEVEL_OK. */
    /* Leadership is not handed over before this time because of the disk. */
    uint64_t next_handover_ms;
    uint64_t handover_pause_ms; /* The pause after the latest attempt; 0: there was none. */
    bool had_metadata, had_log;
    bool hangs; /* As it was logged last. */
    unsigned turn;

    /* There are two jobs, because fsync() may take very long on a faulty disk, and the free space is most
     * important then. */
    struct store_disk_job space;
    uint64_t free_bytes;
    struct store_disk_job progress;
    struct progress_file writing, written;
    bool last_written;
    void (*closed)(struct store *store);
};

struct store_compaction {
    uint64_t pause_ms; /* Before each CompactLog command. */
    uint64_t idle_ms;  /* When the leader last had no reason or no chance to propose one. */
    bool in_flight;
    unsigned snapshots;        /* How many of the next snapshots keep hardly any entries. */
    raft_index snapshot_index; /* Of the one that is being written; 0: none. */
    bool failed;               /* The last one was not written. */
};

/* libraft's request to write a snapshot that is not complete yet. */
struct held_put {
    struct raft_io_snapshot_put *request; /* NULL: there is none. */
    unsigned trailing;
    const struct raft_snapshot *snapshot;
    raft_io_snapshot_put_cb done;
    /* The function of raft_uv. */
    int (*write)(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
                 const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb done);
};

struct store {
    uv_loop_t *loop;
    struct store_callbacks callbacks;
    void *data;
    struct raft raft;
    struct raft_io io; /* The io of raft_uv, which writes to the disk. */
    struct raft_uv_transport transport;
    struct raft_fsm fsm;
    struct guard guard;
    struct transport *net;
    struct defer *defer;
    uv_check_t check;
    uv_timer_t timer;    /* The timer of store_disk.c; while closing, the limit for closing. */
    uv_timer_t failover; /* Runs guard_step_failover(). */
    char *directory;     /* libraft's directory. */
    uint64_t server_id;
    char *address; /* This server's address for the other servers. */
    unsigned election_ms;
    struct moved_server moved[RAFT_SERVERS_MAX];
    size_t moved_count;

    struct registry *registry;
    struct registry_snapshot *snapshot; /* The snapshot that libraft is writing. */
    uint64_t snapshot_log_bytes;        /* A snapshot is due when log_bytes exceeds this. */
    uint64_t log_bytes;                 /* The size of the log since the last snapshot. */
    unsigned log_entries;               /* The number of commands since the last snapshot. */
    uint64_t busy_ms;                   /* The longest turn that the registry's size has allowed so far. */
    struct held_put put;
    /* The function of raft_uv. */
    int (*read_snapshot)(struct raft_io *io, struct raft_io_snapshot_get *request,
                         raft_io_snapshot_get_cb done);
    uint64_t failed_reads;    /* Of snapshots, as far as the store has noticed them. */
    uint64_t next_rewrite_ms; /* Before this time, a failed read causes no further snapshot. */
    struct store_compaction compaction;
    struct err restore_error;
    int restore_status;
    /* Only set in store_open(), for the check of the directory when libraft has loaded it. */
    const struct store_config *opening;
    /* The result of that check: a negative errno with load_error, or 0. */
    int load_status;
    struct err load_error;
    bool changed_early; /* The registry changed before store_open() returned. */

    /* The results of the latest commands. 0.22 applies several commands before it calls back for the first
     * one. */
    struct registry_result results[PROPOSALS_IN_FLIGHT_MAX];
    unsigned result_count;

    struct proposal *queued; /* Proposals that wait until libraft has fewer in flight. */
    unsigned queued_count, in_flight;
    struct store_stats stats;
    bool pumping;
    /* store_handover_step(), which waits until nothing is in flight. */
    defer_fn *on_idle;

    struct raft_barrier barrier;
    bool barrier_in_flight;
    struct barrier_wait *barrier_now, *barrier_next;
    int barrier_status;

    struct server_change change;
    struct handover handover;
    uint64_t tended_ms; /* When store_tend_connections() last did its work. */
    struct store_disk disk;

    /* These values were last reported to the owner. */
    enum store_role role;
    uint64_t term, leader_id;
    char leader_address[ADDRESS_MAX + 1];
    bool leads;
    uint64_t refused_logged_ms; /* When a refused message was last logged. */
    unsigned refused_unlogged;  /* The number of refused messages since then. */

    bool started, closing, raft_closed;
    unsigned handles;
    void (*closed)(void *data);
    void *closed_data;
};

/* ---- store_state.c ---- */

/* Ends the process, even if the owner's callback returns. Nothing that is half done may be reported or
 * completed. */
void store_fatal(struct store *store, const char *why) __attribute__((noreturn));
/* NULL: there is no such server, or raft is closed. */
const struct raft_server *store_find_server(const struct store *store, uint64_t id);

/* ---- store_compact.c ---- */

/* Called every second: proposes a CompactLog command if one is due. */
void store_compact_turn(struct store *store);
/* Leaves only the newest snapshot. */
void store_remove_older_snapshots(const struct store *store);
/* Whether the metadata file and the data file of the latest snapshot exist. */
bool store_has_snapshot_files(const struct store *store);

/* ---- store_fsm.c ---- */

void store_fsm_init(struct store *store);
/* After raft_init(). */
void store_fsm_start(struct store *store);

/* ---- store_snapshot.c ---- */

/* After raft_uv_init(). */
void store_snapshot_install(struct store *store);
/* Called in each turn of the loop: lets libraft write a held snapshot that is complete. */
void store_snapshot_turn(struct store *store);
/* Before raft_close(). The log still has all that the snapshot would have had. */
void store_snapshot_cancel(struct store *store);

/* ---- store_propose.c ---- */

/* Refuses all proposals that libraft does not have yet. Their requests may be sent to another leader. Nothing
 * may be proposed at this moment. */
void store_refuse_queued(struct store *store);
/* Whether libraft has no proposal and no barrier in flight. */
bool store_is_idle(const struct store *store);

/* ---- store_addresses.c ---- */

/* After raft_start(): applies store_config.moves to the servers of the configuration. */
void store_addresses_start(struct store *store, const struct store_config *config);
void store_addresses_done(struct store *store);
/* transport_callbacks.on_resolve. */
int store_resolve(uint64_t server_id, char *address, void *data);
/* transport_callbacks.on_locate. */
int store_locate(uint64_t server_id, char *address, bool *ret_may_move, void *data);

/* ---- store_members.c ---- */

/* Calls 'done' with STORE_REFUSED, in a later turn of the loop. */
void store_refuse_change(struct store *store, store_done *done, void *data, const char *reason);
/* Continues a waiting change. Called in every turn of the loop. */
void store_members_turn(struct store *store);
/* Closes unneeded connections and opens those for the next election, at most once a second. */
void store_tend_connections(struct store *store);

/* ---- store_handover.c ---- */

/* Hands leadership over to a voter that answers, if this host leads and there is one. */
void store_handover_begin(struct store *store);
/* The same for a closing store. 'closed' is called in any case. */
void store_handover_close(struct store *store, void (*closed)(struct store *store));
/* A defer_fn, to be deferred when the store has become idle. */
void store_handover_step(void *data);
/* Continues a waiting handover. Called in every turn of the loop. */
void store_handover_turn(struct store *store);

/* ---- store_disk.c ---- */

/* Creates and checks the directory before libraft uses it. */
int store_disk_prepare(struct store *store, const struct store_config *config, struct err *err);
/* Called when libraft has loaded the log: checks that the log is not older than the progress file says. */
int store_disk_check(struct store *store, const struct store_config *config, raft_term term,
                     raft_index last_index, struct err *err);
/* Translates an error of raft_init() or raft_start() into a negative errno and a text for people. */
int store_disk_error(struct store *store, int status, struct err *err);
void store_disk_start(struct store *store);
/* Hands leadership over if the disk is nearly full. */
void store_disk_hand_over(struct store *store);
/* After raft is closed: waits for the threads, writes the progress file a last time, then calls 'closed'. */
void store_disk_close(struct store *store, void (*closed)(struct store *store));
