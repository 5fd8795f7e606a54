/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <stdlib.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/log.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/index.h"
#include "raftstore/store_state.h"

/* A snapshot is taken after THRESHOLD entries, or earlier if they are large (docs/design/consensus.md §4).
 * The trailing entries spare a host that has rebooted the whole snapshot. They are kept in memory. So if
 * entries are large, only those since the last snapshot are kept. */
#define THRESHOLD          4096u
#define TRAILING           8192u
#define LOG_BYTES_DEFAULT  (UINT64_C(16) * 1024 * 1024)
#define RETRY_AFTER_FAILED 1024u

/* The longest turn of the loop in which a server keeps its role. A change of all units takes about half
 * of that. The limit lets the others replace a leader that computes without end. */
#define BUSY_MS           3000u
#define BUSY_UNITS_PER_MS 10u

/* Removed units still count, because their removal is a long turn, too. A busy leader renews no lease, so two
 * thirds of a lease are left for its successor. */
static void allow_busy(struct store *store)
{
    const uint64_t lease_ms = registry_lease_ms(store->registry);
    const bool has_leases =
        lease_ms > 0 && registry_index_count(store->registry, INDEX_LEASED_ACTIVE, "") > 0;

    store->busy_ms = MAX(store->busy_ms, BUSY_MS + registry_unit_count(store->registry) / BUSY_UNITS_PER_MS);
    transport_allow_busy(store->net, has_leases ? MIN(store->busy_ms, lease_ms / 3) : store->busy_ms);
}

static void changed(struct store *store)
{
    allow_busy(store);
    /* raft_start() restores the snapshot, and also applies the log if this is the only voter. */
    if (store->started)
        store->callbacks.on_change(store->data);
    else
        store->changed_early = true;
}

/* Keeps a copy of the result until as many others have been applied as libraft may have in flight. */
static struct registry_result *keep_result(struct store *store, const struct registry_result *result)
{
    struct registry_result *kept = &store->results[store->result_count++ % PROPOSALS_IN_FLIGHT_MAX];

    free(kept->text);
    *kept = *result;
    kept->text = xstrdup(result->text);
    return kept;
}

/* Says when libraft takes the next snapshot, and how many entries it keeps then. 'compacts': the entry that
 * was just applied is a CompactLog command. */
static void plan_snapshot(struct store *store, bool compacts)
{
    struct store_compaction *compaction = &store->compaction;

    if (compacts && compaction->snapshots < CREDENTIAL_COMPACTIONS)
        compaction->snapshots++;
    if (store->snapshot != NULL)
        return;
    if (compaction->snapshots > 0) {
        if (compacts || !compaction->failed || store->log_bytes > store->snapshot_log_bytes)
            raft_set_snapshot_threshold(&store->raft, 1);
        /* All entries of the segment that the last snapshot has closed must go. */
        raft_set_snapshot_trailing(&store->raft, store->log_entries > 1 ? store->log_entries / 2 : 1);
    } else if (store->log_bytes > store->snapshot_log_bytes) {
        raft_set_snapshot_threshold(&store->raft, 1);
        raft_set_snapshot_trailing(&store->raft,
                                   store->log_entries < TRAILING ? store->log_entries : TRAILING);
    } else {
        /* Here and not in fsm_snapshot_finalize(), because 0.22 trims its log after that. */
        raft_set_snapshot_trailing(&store->raft, TRAILING);
    }
}

static int fsm_apply(struct raft_fsm *fsm, const struct raft_buffer *buf, void **result)
{
    struct store *store = fsm->data;
    const unsigned compactions_due = registry_compactions_due(store->registry);

    *result = keep_result(store, registry_apply(store->registry, buf->base, buf->len));
    if (registry_is_behind(store->registry))
        store_fatal(store, "the cluster's log has an entry that this version of fleetd (" PACKAGE_VERSION
                           ") does not understand: upgrade it on this host, too");
    store->log_bytes += buf->len;
    store->log_entries++;
    plan_snapshot(store, registry_compactions_due(store->registry) < compactions_due);
    changed(store);
    return 0;
}

static int fsm_snapshot(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
    struct store *store = fsm->data;

    if (store->snapshot != NULL)
        return RAFT_BUSY;
    store->snapshot = registry_snapshot_begin(store->registry); /* store_snapshot.c completes it. */
    *n_bufs = (unsigned)store->snapshot->count;
    *bufs = raft_malloc(*n_bufs * sizeof **bufs);
    if (*bufs == NULL)
        abort();
    for (unsigned i = 0; i < *n_bufs; i++) {
        (*bufs)[i].base = (void *)store->snapshot->pieces[i].base;
        (*bufs)[i].len = store->snapshot->pieces[i].size;
    }
    store->log_bytes = 0;
    store->log_entries = 0;
    store->compaction.snapshot_index = store->compaction.snapshots > 0 ? raft_last_applied(&store->raft) : 0;
    return 0;
}

/* 'behind': the number of applied entries after the last snapshot on the disk. */
static void end_compaction(struct store *store, unsigned behind)
{
    struct store_compaction *compaction = &store->compaction;

    if (compaction->snapshot_index == 0)
        return;
    compaction->failed = raft_last_applied(&store->raft) - behind < compaction->snapshot_index;
    compaction->snapshots -= !compaction->failed;
    compaction->snapshot_index = 0;
}

/* Called once for each fsm_snapshot(), even if the snapshot could not be written. */
static int fsm_snapshot_finalize(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
    struct store *store = fsm->data;
    unsigned behind = raft_compat_behind_snapshot(&store->raft);

    raft_free(*bufs);
    *bufs = NULL;
    *n_bufs = 0;
    registry_snapshot_free(store->registry, store->snapshot);
    store->snapshot = NULL;
    end_compaction(store, behind);
    /* If a snapshot could not be written, 0.15 would retry at every entry (docs/design/consensus.md §4). */
    raft_set_snapshot_threshold(&store->raft, behind < THRESHOLD ? THRESHOLD : behind + RETRY_AFTER_FAILED);
    return 0;
}

/* libraft never installs a snapshot while it takes one. */
static int fsm_restore(struct raft_fsm *fsm, struct raft_buffer *buf)
{
    struct store *store = fsm->data;
    int r = registry_restore(store->registry, buf->base, buf->len, &store->restore_error);

    store->restore_status = r;
    if (r < 0) {
        log_error("Cannot restore the snapshot: %s", err_text(&store->restore_error, r));
        return RAFT_CORRUPT;
    }
    raft_free(buf->base);
    /* This server may have missed the compactions. libraft has removed its log, but keeps one old snapshot.
     */
    if (store->started && registry_has_credentials(store->registry))
        store_remove_older_snapshots(store);
    store->log_bytes = 0;
    store->log_entries = 0;
    changed(store);
    return 0;
}

void store_fsm_init(struct store *store)
{
    store->registry = registry_new();
    if (store->snapshot_log_bytes == 0)
        store->snapshot_log_bytes = LOG_BYTES_DEFAULT;
    store->fsm = (struct raft_fsm){.version = 2,
                                   .data = store,
                                   .apply = fsm_apply,
                                   .snapshot = fsm_snapshot,
                                   .restore = fsm_restore,
                                   .snapshot_finalize = fsm_snapshot_finalize};
}

void store_fsm_start(struct store *store)
{
    allow_busy(store);
    raft_set_snapshot_threshold(&store->raft, THRESHOLD);
    raft_set_snapshot_trailing(&store->raft, TRAILING);
}
