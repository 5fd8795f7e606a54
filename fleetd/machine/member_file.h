/* SPDX-License-Identifier: Apache-2.0 */
/* The member file in the data directory says which cluster this host belongs to. It is written when the host
 * founds a cluster or joins one. Without it the host belongs to none. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/hex.h"
#include "base/str.h"
#include "raftstore/registry/registry.h"

struct member {
    uint8_t cluster_id[CLUSTER_ID_SIZE];
    /* Random; made with the data directory, and never used twice (docs/design/consensus.md §5). */
    uint64_t server_id;
    char machine_id[MACHINE_ID_SIZE]; /* The host that the directory was made on. */
    bool removed; /* The host was removed from its cluster, and must stop the cluster's units. */
    bool founder; /* The host founds the cluster: its log begins with itself. */
    struct cluster_history history; /* The history of the data that the host follows. */
    bool has_log;                   /* The host keeps a log. If it is empty, it was lost. */
    struct strlist peers;           /* Addresses to ask for the leader, as a leader has sent them last. */
    struct strlist keepers;     /* The machines that keep the cluster's data, if this host is one of them. */
    struct strlist keeper_keys; /* "MACHINE-ID:KEY" in hex, for each of them whose key is known. */
};

/* Fails with -ENOENT if this host belongs to no cluster; with a text, with -EBADMSG if the file is damaged,
 * and with -EPROTONOSUPPORT if a later version has written it in an unknown format. */
int member_load(const char *data_dir, struct member *ret, struct err *err);

/* Replaces the file as a whole, and syncs it. Makes the directory if it is missing. */
int member_save(const char *data_dir, const struct member *member, struct err *err);

/* Removes the log, its snapshots and all files beside them, and the member file last. */
int member_forget(const char *data_dir, struct err *err);
/* Whether the data here must not be used, because the cluster continues with data of a later history. *ret
 * gets the reason, which the caller owns. It is in a file of its own, so that a person who knows better can
 * remove it. Without a member file, it says that the cluster continues without this host. */
bool member_is_superseded(const char *data_dir, char **ret);
/* This host belongs to another cluster now: the reason does not apply any more. */
void member_clear_superseded(const char *data_dir);
int member_supersede(const char *data_dir, const char *why, struct err *err);

void member_draw_server_id(struct member *member);
void member_draw_cluster_id(struct member *member);
void member_done(struct member *member);
