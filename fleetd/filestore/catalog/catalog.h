/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's view of the file store: which host has which file, and which files are kept. It decides what
 * hosts fetch and remove. docs/design/files.md has the rules. Pure.
 *
 * Nothing of it is replicated. A new leader begins with an empty catalog, and fills it from the registry's
 * manifests and the hosts' reports. A host is known by its server id, for as long as it is connected. */
#pragma once

#include "base/err.h"
#include "base/name_set.h"
#include "base/str.h"
#include "fleetd/filestore/catalog/file_id.h"
#include "fleetd/filestore/catalog/store_space.h"
#include "raftstore/registry/registry.h"

#define CATALOG_HOSTS_MAX 64u
#define CATALOG_FILES_MAX 65536u /* Files that are kept. */
#define CATALOG_HOLD_MS   30000u /* A reservation lasts this long, unless its client repeats it. */
#define CATALOG_UNUSED_MS 60000u /* A file that nothing uses is removed after this time. */
/* Of one connection of a host that is no voter or standby: the files that are noted although they are neither
 * reserved nor in use. */
#define CATALOG_UNWANTED_MAX 4096u

#define CATALOG_NOT_INFORMED "too few voters have reported their files to the leader so far; retry later"

struct catalog;

/* The cluster at the time of a call. */
struct catalog_view {
    const struct registry *registry;
    const struct store_server *servers;
    size_t server_count;
    uint64_t now_ms;
};

/* Receives the decisions. It must not call the catalog. */
struct catalog_orders {
    void (*fetch)(uint64_t server_id, const struct file_id *id, const struct strlist *sources, void *data);
    void (*remove)(uint64_t server_id, const struct file_id *id, void *data);
    void *data;
};

struct catalog *catalog_new(void);
void catalog_free(struct catalog *catalog);
void catalog_reset(struct catalog *catalog); /* This host no longer leads. */

/* ---- what hosts report ---- */

/* A host has connected. Its earlier reports are forgotten. False: too many hosts are connected, or this one
 * connects too often. */
bool catalog_add_host(struct catalog *catalog, const struct catalog_view *view, uint64_t server_id,
                      const char *name, const char *address);
void catalog_remove_host(struct catalog *catalog, uint64_t server_id, uint64_t now_ms);
/* False: the host names more files than a store can have. */
bool catalog_host_has(struct catalog *catalog, uint64_t server_id, const struct file_id *id, uint64_t now_ms);
void catalog_host_listed(struct catalog *catalog, uint64_t server_id); /* It has named all its files. */
void catalog_host_lost(struct catalog *catalog, uint64_t server_id, const struct file_id *id);
void catalog_host_failed(struct catalog *catalog, uint64_t server_id, const struct file_id *id,
                         const char *reason, uint64_t now_ms);
/* Only the word of voters and standbys counts. */
void catalog_host_measured(struct catalog *catalog, uint64_t server_id, struct store_space space);

/* ---- questions ---- */

/* Whether reports of the host were ignored, and it is time that it connects again and repeats them. */
bool catalog_host_must_relist(const struct catalog *catalog, uint64_t server_id, uint64_t now_ms);

enum catalog_state {
    CATALOG_MISSING, /* No connected host has the file, or only one from which the voters cannot fetch it. */
    CATALOG_COPYING,
    CATALOG_STORED, /* A majority of the voters has it. */
};

struct catalog_status {
    enum catalog_state state;
    unsigned copies; /* On voters. */
    /* Why too few voters can get a copy at the moment, or NULL. Borrowed until the next change. */
    const char *error;
};

unsigned catalog_voters(const struct catalog_view *view);
/* Whether a majority of the voters has named its files. Until then, a stored file may seem to be missing. */
bool catalog_is_informed(const struct catalog *catalog, const struct catalog_view *view);
struct catalog_status catalog_status(const struct catalog *catalog, const struct catalog_view *view,
                                     const struct file_id *id);
/* Adds the hashes of the needed files that no voter or standby has. False: the catalog cannot tell yet. */
bool catalog_find_missing(const struct catalog *catalog, const struct catalog_view *view,
                          struct name_set *ret);
/* Whether this server must stay: without it, a file that it may have is on no majority of the voters. */
bool catalog_needs_server(struct catalog *catalog, const struct catalog_view *view, uint64_t server_id);
/* Whether this standby is still getting files. One that cannot get them does not count as catching up. */
bool catalog_is_catching_up(struct catalog *catalog, const struct catalog_view *view, uint64_t server_id);
/* Calls 'visit' for each file that is kept. */
void catalog_visit(struct catalog *catalog, const struct catalog_view *view,
                   void (*visit)(const struct file_id *id, bool needed, void *data), void *data);

/* ---- what clients want ---- */

/* Reserves space for files that a client is about to upload, or only checks that they fit. -ENOSPC with a
 * text: they do not. */
int catalog_reserve(struct catalog *catalog, const struct catalog_view *view, const struct file_id *ids,
                    size_t count, bool dry_run, struct err *err);
bool catalog_is_reserved(const struct catalog *catalog, const struct file_id *id, uint64_t now_ms);
/* A command that names this file is proposed in this turn of the loop. The file stays until the registry
 * shows the outcome. Ends its reservation. */
void catalog_pin(struct catalog *catalog, const struct file_id *id);

/* ---- decisions ---- */

bool catalog_has_changed(const struct catalog *catalog); /* Since the last catalog_step(). */

/* Orders the copies that are missing. Call it after a change, and once a second. Returns whether a review is
 * due. */
bool catalog_step(struct catalog *catalog, const struct catalog_view *view,
                  const struct catalog_orders *orders);

/* Only a review removes files. Between its two calls lies a Raft barrier, behind all earlier proposals. So
 * this host still leads, and its registry shows the outcome of every command from before the review. */
void catalog_review_begin(struct catalog *catalog, uint64_t now_ms);
/* Returns how many files of old revisions it has dropped. reach.h tells users of them. */
size_t catalog_review_end(struct catalog *catalog, const struct catalog_view *view,
                          const struct catalog_orders *orders);
