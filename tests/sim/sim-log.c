/* SPDX-License-Identifier: Apache-2.0 */
/* The committed log, the configuration and the disks of the simulated consensus (sim-consensus.c). */
#include <config.h>

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "tests/sim/sim-consensus.h"

struct raft_model raft;

/* ---- beginning and end ---- */

void sim_free_proposals(struct proposal **list)
{
    struct proposal *proposal, *next;

    DL_FOREACH_SAFE (*list, proposal, next) {
        free(proposal->entry.bytes);
        free(proposal->entry.server);
        free(proposal);
    }
    *list = NULL;
}

void sim_consensus_begin(void)
{
    raft = (struct raft_model){0};
    for (unsigned i = 0; i < sim.host_count; i++)
        sim.hosts[i].disk = NEW0(struct disk);
}

void sim_consensus_end(void)
{
    for (unsigned i = 0; i < sim.host_count; i++) {
        free(sim.hosts[i].disk->snapshot);
        free(sim.hosts[i].disk);
    }
    for (size_t i = 0; i < raft.entry_count; i++)
        free(raft.entries[i].bytes);
    free(raft.entries);
    raft.entries = NULL;
    raft.entry_count = raft.entry_capacity = 0;
    sim_free_proposals(&raft.orphans);
}

void sim_consensus_forget(struct sim_host *host)
{
    free(host->disk->snapshot);
    *host->disk = (struct disk){0};
}

/* A copied log is no part of a majority (docs/design/consensus.md: never use one). */
void sim_consensus_copy(struct sim_host *host, const struct sim_host *original)
{
    struct disk *from = original->disk, *to = host->disk;

    free(to->snapshot);
    *to = *from;
    to->snapshot = from->snapshot != NULL ? xmemdup(from->snapshot, from->snapshot_size) : NULL;
}

/* ---- the configuration ---- */

struct server *sim_find_server(uint64_t server_id)
{
    for (size_t i = 0; i < raft.configured_count; i++)
        if (raft.configured[i].server_id == server_id)
            return &raft.configured[i];
    return NULL;
}

void sim_set_server(const struct server *server)
{
    struct server *old = sim_find_server(server->server_id);

    if (server->role == SERVER_REMOVED) {
        if (old != NULL)
            memmove(old, old + 1, (size_t)(raft.configured + --raft.configured_count - old) * sizeof *old);
    } else if (old != NULL) {
        *old = *server;
    } else {
        assert(raft.configured_count < SIM_HOSTS_MAX);
        raft.configured[raft.configured_count++] = *server;
    }
}

size_t sim_voters(void)
{
    size_t count = 0;

    for (size_t i = 0; i < raft.configured_count; i++)
        count += raft.configured[i].role == SERVER_VOTER;
    return count;
}

bool sim_server_is_open(const struct sim_host *host, uint64_t server_id)
{
    return host->store != NULL && host->store->server_id == server_id && !host->store->finished;
}

bool sim_takes_part(const struct sim_host *from, const struct server *server)
{
    const struct sim_host *host = server->host;

    if (!sim_server_is_open(host, server->server_id) || host->disk_full || host->is_copy)
        return false;
    return host == from ? sim_fleetd_acts(host) : sim_reach(from, host);
}

bool sim_is_server(const struct sim_host *host)
{
    for (size_t i = 0; i < raft.configured_count; i++)
        if (raft.configured[i].host == host)
            return true;
    return false;
}

bool sim_votes(const struct sim_host *host)
{
    for (size_t i = 0; i < raft.configured_count; i++)
        if (raft.configured[i].host == host && raft.configured[i].role == SERVER_VOTER)
            return true;
    return false;
}

/* ---- applying ---- */

static void save_snapshot(struct store *store)
{
    struct disk *disk = store->host->disk;
    struct registry_snapshot *snapshot = registry_snapshot_new(store->registry);
    size_t size = 0;

    for (size_t i = 0; i < snapshot->count; i++)
        size += snapshot->pieces[i].size;
    free(disk->snapshot);
    disk->snapshot = xmalloc(size + 1);
    disk->snapshot_size = size;
    size = 0;
    for (size_t i = 0; i < snapshot->count; i++) {
        memcpy(disk->snapshot + size, snapshot->pieces[i].base, snapshot->pieces[i].size);
        size += snapshot->pieces[i].size;
    }
    disk->snapshot_index = store->applied;
    registry_snapshot_free(store->registry, snapshot);
}

const struct registry_result *sim_apply_next(struct store *store)
{
    const struct entry *entry = &raft.entries[store->applied++];
    const struct registry_result *result = NULL;

    sim.unseen = false;
    if (entry->kind == ENTRY_SNAPSHOT) {
        if (registry_restore(store->registry, entry->bytes, entry->size, NULL) < 0)
            sim_fail("the snapshot of a restored cluster cannot be read");
        store->callbacks.on_change(store->data);
    }
    if (entry->kind == ENTRY_COMMAND) {
        result = registry_apply(store->registry, entry->bytes, entry->size);
        sim_law_applied(store->host, store->registry);
        store->callbacks.on_change(store->data);
    }
    return result;
}

void sim_apply_until(struct store *store, uint64_t index)
{
    struct disk *disk = store->host->disk;

    while (store->applied < index)
        sim_apply_next(store);
    if (store->applied - disk->snapshot_index >= store->snapshot_every && !store->host->disk_full &&
        !store->host->dead)
        save_snapshot(store);
}

void sim_restore(struct store *store)
{
    struct disk *disk = store->host->disk;
    struct err err = {0};

    if (disk->snapshot == NULL)
        return;
    sim.unseen = false;
    if (registry_restore(store->registry, disk->snapshot, disk->snapshot_size, &err) < 0)
        sim_fail("the registry's own snapshot cannot be restored: %s", err.text);
    store->applied = disk->snapshot_index;
    sim_law_applied(store->host, store->registry);
    store->callbacks.on_change(store->data);
}

void sim_install(struct store *store, struct store *leader)
{
    struct disk *from = leader->host->disk, *to = store->host->disk;

    save_snapshot(leader);
    free(to->snapshot);
    to->snapshot = xmemdup(from->snapshot, from->snapshot_size);
    to->snapshot_size = from->snapshot_size;
    to->snapshot_index = from->snapshot_index;
    sim_note(store->host, "installs the leader's snapshot of entry %llu",
             (unsigned long long)to->snapshot_index);
    sim_restore(store);
}
