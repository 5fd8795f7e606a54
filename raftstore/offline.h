/* SPDX-License-Identifier: Apache-2.0 */
/* Works on a store's data directory while no fleetd uses it: reads everything in the log, or writes a new log
 * that begins a new history with this host as the only server (docs/design/consensus.md §10).
 *
 * The new log replaces the old one in four steps. After a power cut, everything is valid again:
 *
 *      1. raft.new is written and synced                       until here the old log is valid
 *      2. the member file gets the new log's server id         from here the new log is valid
 *      3. raft, if it exists, is renamed to raft.oldN          offline_finish() does steps 3 and 4,
 *      4. raft.new is renamed to raft                          also when a store is opened
 *
 * All functions block. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "protocol/limits.h"
#include "raftstore/registry/registry.h"
#include "raftstore/registry/servers.h"

#define OFFLINE_NEW_LOG "raft.new" /* In the data directory. */

/* Follows the path in each message about a log that was moved aside. */
#define OFFLINE_OLD_LOG_ADVICE                                                                               \
    "That directory keeps the cluster's credentials and the CA's private key, even after you replace them. " \
    "Delete it when the cluster works and you have a new backup"

/* Everything in a log. Entries that may not be committed are included, because no other server can be
 * asked. */
struct offline_log {
    uint64_t term; /* The latest term that this server knew. */
    uint64_t last_index,
        /* The last entry. The log with the greater last term, and then the greater last index, has more. */
        last_term;
    uint64_t newest_wall_ms; /* The time of the newest command, by the leader's clock; 0: unknown. */
    struct registry *registry;
    struct store_server servers[RAFT_SERVERS_MAX]; /* The configuration; the addresses are owned. */
    size_t server_count;
};

/* Whether step 2 was done and step 4 was not, so the valid log is in raft.new. */
bool offline_is_unfinished(const char *data_dir, const uint8_t cluster_id[CLUSTER_ID_SIZE],
                           uint64_t server_id);

/* Reads the valid log of this server in this cluster, without changing it. -ENOENT: there is no log. Other
 * errors, with their texts, are those of store_open(). */
int offline_read(const char *data_dir, const uint8_t cluster_id[CLUSTER_ID_SIZE], uint64_t server_id,
                 struct offline_log *ret, struct err *err);
void offline_log_done(struct offline_log *log);

struct offline_seed {
    uint8_t cluster_id[CLUSTER_ID_SIZE];
    uint64_t server_id;
    const char *address;  /* "host:port", for the other servers. */
    uint64_t index, term; /* The index and term of the snapshot with which the log begins; at least 1. */
    struct registry *registry;
};

/* Step 1. Replaces an existing raft.new, because nothing refers to it yet. */
int offline_write(const char *data_dir, const struct offline_seed *seed, struct err *err);

/* Steps 3 and 4. Returns 1 if a raft.new of this server was put in place. '*ret_aside' is then the new path
 * of the old log, or NULL if there was none; the caller frees it. Returns 0 if there is nothing to do. */
int offline_finish(const char *data_dir, const uint8_t cluster_id[CLUSTER_ID_SIZE], uint64_t server_id,
                   char **ret_aside, struct err *err);
