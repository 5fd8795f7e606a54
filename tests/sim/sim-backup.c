/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates "fleetctl backup --with-credentials" and "fleetd --restore" (docs/guide/recovery.md). The
 * snapshot and the renewal of the registry are the real ones. */
#include <config.h>

#include <stdio.h>

#include "base/alloc.h"
#include "base/times.h"
#include "tests/sim/sim-consensus.h"
#include "tests/sim/sim-laws.h"

/* NOLINTBEGIN(bugprone-reserved-identifier): the linker's --wrap chooses this name. */
void __wrap_registry_credentials_drop_values(struct registry *registry);

/* Simulated clusters are insecure, and keep their credentials all the same. */
void __wrap_registry_credentials_drop_values(struct registry *registry)
{
}
/* NOLINTEND(bugprone-reserved-identifier) */

static void take_bytes(struct registry_snapshot *snapshot, struct strbuf *ret)
{
    for (size_t i = 0; i < snapshot->count; i++)
        strbuf_add_bytes(ret, snapshot->pieces[i].base, snapshot->pieces[i].size);
    registry_snapshot_free(laws.truth, snapshot);
}

void sim_backup_make(struct strbuf *ret)
{
    sim_note(NULL, "--- backup of version %llu", (unsigned long long)sim_truth_version());
    take_bytes(registry_snapshot_for_backup_with_credentials(laws.truth), ret);
}

/* The new log begins with a snapshot. Terms go on, because the laws compare them. */
static void begin_log(struct sim_host *host)
{
    struct server server = {.server_id = host->member.server_id, .host = host, .role = SERVER_VOTER};
    const uint64_t term = raft.newest_term;
    struct strbuf bytes = {0};

    sim_consensus_end();
    sim_consensus_begin();
    raft.newest_term = raft.barrier_term = term;
    take_bytes(registry_snapshot_new(laws.truth), &bytes);
    GROW(raft.entries, raft.entry_capacity, 1);
    raft.entries[raft.entry_count++] = (struct entry){
        .kind = ENTRY_SNAPSHOT, .term = term, .bytes = xmemdup(bytes.text, bytes.size), .size = bytes.size};
    snprintf(server.address, sizeof server.address, "%s", host->address);
    sim_set_server(&server);
    *host->disk = (struct disk){
        .persisted = 1, .snapshot_index = 1, .snapshot = (uint8_t *)bytes.text, .snapshot_size = bytes.size};
}

void sim_backup_restore(struct sim_host *host, const struct strbuf *backup)
{
    struct registry *registry = registry_new();
    struct member *member = &host->member;
    struct err err = {0};

    sim_note(host, "--- restores the backup");
    for (unsigned i = 0; i < sim.host_count; i++)
        if (!sim.hosts[i].is_copy) {
            sim_forget(&sim.hosts[i]);
            sim_runs_free(&sim.hosts[i]);
        }
    if (registry_restore(registry, backup->text, backup->size, &err) < 0)
        sim_fail("the backup cannot be restored: %s", err.text);
    *member = (struct member){.server_id = UINT64_C(1) << 40, .has_log = true};
    memset(member->cluster_id, 'R', sizeof member->cluster_id);
    memcpy(member->machine_id, host->machine_id, sizeof member->machine_id);
    host->has_member = true;
    registry_renew(registry, &(struct registry_renewal){.machine_id = host->machine_id,
                                                        .server_id = member->server_id,
                                                        .cluster_id = member->cluster_id,
                                                        .wall_ms = wall_ms()});
    sim_law_restored(registry);
    begin_log(host);
}
