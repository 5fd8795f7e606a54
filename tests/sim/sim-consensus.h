/* SPDX-License-Identifier: Apache-2.0 */
/* The insides of the simulated consensus, shared by its files only: the log, the configuration and the disks
 * (sim-log.c), leaders and elections (sim-consensus.c), and the interface to fleetd (sim-store.c). */
#pragma once

#include "tests/sim/sim.h"

#define ELECTION_MS 1000u

enum entry_kind { ENTRY_COMMAND, ENTRY_BARRIER, ENTRY_SERVER, ENTRY_SNAPSHOT };

struct entry {
    enum entry_kind kind;
    uint64_t term;
    uint8_t *bytes;
    size_t size;
    struct server *server; /* ENTRY_SERVER: copied into the configuration when it is committed. */
};

struct server {
    uint64_t server_id;
    struct sim_host *host; /* The host at its address. */
    char address[ADDRESS_MAX + 1];
    enum server_role role;
    uint64_t heard_ms; /* When the leader last heard it. */
};

/* An entry that its leader has not committed yet. */
struct proposal {
    struct entry entry;
    uint64_t ready_ms; /* When the entry is on the disks of a majority, if the leader reaches one. */
    store_done *done;  /* NULL: nobody waits for the outcome. */
    void *data;
    struct proposal *prev, *next;
};

struct disk {
    uint64_t persisted; /* The number of entries on the disk. */
    uint64_t snapshot_index;
    uint8_t *snapshot;
    size_t snapshot_size;
};

struct store {
    struct sim_host *host;
    uint64_t life;
    struct store_callbacks callbacks;
    void *data;
    uint64_t server_id;
    struct registry *registry;
    uint64_t applied, snapshot_every;

    enum store_role role;
    uint64_t term, leader_id;
    char leader_address[ADDRESS_MAX + 1];
    uint64_t heard_ms, timeout_ms;

    bool leads;            /* Its first barrier is committed. */
    uint64_t quorum_ms;    /* When this leader last reached a majority. */
    struct proposal *tail; /* Uncommitted proposals, in order. */
    struct proposal *barriers;

    uint64_t heirs[RAFT_SERVERS_MAX]; /* The servers that may take over, by the last store_hand_over(). */
    size_t heir_count;

    bool closing, finished;
    void (*closed)(void *data);
    void *closed_data;
};

/* The state of the whole cluster. */
struct raft_model {
    struct entry *entries; /* All committed ones. */
    size_t entry_count, entry_capacity;
    struct server configured[SIM_HOSTS_MAX + 1];
    size_t configured_count;
    uint64_t newest_term;
    struct store *newest;  /* The leader of that term; NULL: it has stepped down. */
    uint64_t barrier_term; /* The newest term whose barrier is committed: uncommitted entries of older terms
                              are void. */
    struct proposal *orphans;       /* What the last leader had not committed. */
    bool orphans_at[SIM_HOSTS_MAX]; /* The hosts that may have the orphans in their logs. */
};

extern struct raft_model raft;

/* ---- sim-log.c ---- */

void sim_free_proposals(struct proposal **list);
struct server *sim_find_server(uint64_t server_id);
void sim_set_server(const struct server *server); /* Adds, changes or removes it. */
bool sim_server_is_open(const struct sim_host *host, uint64_t server_id);
/* Whether the server takes part in consensus, seen from the host 'from'. */
bool sim_takes_part(const struct sim_host *from, const struct server *server);
const struct registry_result *sim_apply_next(struct store *store);
void sim_apply_until(struct store *store, uint64_t index); /* May take a snapshot. */
void sim_restore(struct store *store);                     /* From the snapshot on its disk. */
/* Installs the leader's snapshot: the leader has compacted the entries that the follower lacks. */
void sim_install(struct store *store, struct store *leader);

/* ---- sim-consensus.c ---- */

/* Ends a proposal: tells the outcome at the end of the turn. */
void sim_finish(struct store *store, store_done *done, void *data, enum store_outcome outcome,
                const struct registry_result *result, const char *reason);
void sim_answer_barriers(struct store *store, enum store_outcome outcome, const char *reason);
void sim_propose(struct store *store, struct entry entry, store_done *done, void *data);
void sim_draw_timeout(struct store *store);
/* Commits the leader's proposals that are ready. 'data': its host. */
void sim_on_ready(void *data, bool lost);
void sim_on_tick(void *data, bool lost); /* 'data': the store. */
