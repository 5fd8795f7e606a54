/* SPDX-License-Identifier: Apache-2.0 */
/* What the sources of the catalog share. state.c is at the bottom. catalog.c takes the hosts' reports,
 * retention.c decides which files are kept, and replication.c where they belong. */
#pragma once

#include "base/budget.h"
#include "fleetd/filestore/catalog/catalog.h"
#include "raftstore/registry/revision_ranks.h"

/* A set of hosts is a uint64_t, in which bit N stands for catalog.hosts[N]. */
_Static_assert(CATALOG_HOSTS_MAX <= 64, "a set of hosts is one word");

struct catalog_file {
    struct file_id id;
    uint64_t holders, fetchers;
    uint64_t failed;   /* These hosts could not fetch it. They try again at 'retry_ms'. */
    uint64_t retry_ms; /* 0: at once. */
    unsigned failures;
    char *error; /* The latest failure, or NULL. */

    enum revision_rank rank; /* At the last scan of the registry. */
    uint64_t used_wall_ms;
    uint64_t held_until_ms; /* The end of its reservation. */
    uint64_t pinned_until;  /* The number of the review that ends its pin; 0: it has none. */
    uint64_t wanted_ms;     /* When it was first seen, or last known to be in use. */
    bool kept;              /* It belongs on all voters and standbys, except for the following ones. */
    uint64_t crowded;       /* These hosts have no space for it. It is kept only if a majority has. */
    bool is_drop_untold;    /* reach.h */
    UT_hash_handle hh;
};

struct catalog_host {
    uint64_t server_id; /* 0: the place is free. */
    char *name, *address;
    bool listed;
    size_t file_count;
    unsigned fetching; /* Open orders, and their bytes. */
    uint64_t fetching_bytes;
    size_t unwanted_count; /* Its reports of files that were neither reserved nor in use. */
    uint64_t relist_ms;    /* When it is to report the files again that were ignored; 0: none was. */
    struct store_space space;
};

/* What a host without a part in consensus may cause. It outlasts the host's connections. */
struct catalog_budget {
    uint64_t server_id;
    struct budget tokens;
    UT_hash_handle hh;
};

struct catalog {
    struct catalog_file *files;
    struct catalog_host hosts[CATALOG_HOSTS_MAX];
    uint64_t keepers; /* As in struct catalog_roles, when a host was last added, or at the last step. */
    struct catalog_budget *budgets;
    bool changed;
    uint64_t awaited_until_ms; /* Until then, servers that are not connected may be about to report. */

    bool scanned;
    uint64_t scanned_version, scanned_ms;
    uint64_t limit; /* The setting file_store_size at the last decision. */

    char *drop_cause; /* Of the drops that no user was told of; NULL: there is none. */

    uint64_t reviews; /* How many have begun. */
    uint64_t review_ms;
    uint64_t reviewed_hosts; /* These were connected when the latest review began, and still are. */
};

/* The connected hosts by their part in consensus. */
struct catalog_roles {
    uint64_t voters, keepers; /* Keepers are voters and standbys. */
    uint64_t listed;
    uint64_t claiming;    /* The keepers on whose disks a needed write waits. */
    unsigned voter_count; /* Connected or not. */
};

static inline uint64_t host_bit(unsigned place)
{
    return UINT64_C(1) << place;
}

static inline unsigned hosts_count(uint64_t hosts)
{
    return (unsigned)__builtin_popcountll(hosts);
}

static inline bool is_majority(uint64_t hosts, unsigned voter_count)
{
    return hosts_count(hosts) > voter_count / 2;
}

/* A voter that is not connected counts as one with space, so that a reboot costs no history. */
static inline bool majority_has_space(const struct catalog_file *file, uint64_t voters, unsigned voter_count)
{
    const unsigned crowded = hosts_count(file->crowded & voters);

    return crowded == 0 || voter_count - crowded > voter_count / 2;
}

/* Only revisions that are not needed have it. */
static inline bool file_is_old(const struct catalog_file *file)
{
    return file->rank == RANK_HISTORY || file->rank == RANK_WAY_BACK;
}

#define CATALOG_AWAIT_MS 30000u

/* ---- state.c ---- */

int catalog_host_place(const struct catalog *catalog, uint64_t server_id); /* -1: it is not connected. */
struct catalog_roles catalog_roles(const struct catalog *catalog, const struct catalog_view *view);
struct catalog_file *catalog_find(const struct catalog *catalog, const struct file_id *id);
struct catalog_file *catalog_get(struct catalog *catalog, const struct file_id *id, uint64_t now_ms);
void catalog_forget(struct catalog *catalog, struct catalog_file *file);
void catalog_set_holder(struct catalog *catalog, struct catalog_file *file, unsigned place, bool holds);
void catalog_set_fetcher(struct catalog *catalog, struct catalog_file *file, unsigned place, bool fetches);

/* Takes tokens from the budget of a host without a part in consensus. False: it has too few. */
bool catalog_charge(struct catalog *catalog, uint64_t server_id, uint32_t cost, uint64_t now_ms);
void catalog_forget_full_budgets(struct catalog *catalog, uint64_t now_ms);

/* ---- retention.c ---- */

/* Sets 'kept' and 'crowded' of all files. Scans the registry first if it has changed, and the last scan is
 * 'age_ms' old. */
void catalog_decide(struct catalog *catalog, const struct catalog_view *view, uint64_t age_ms);
