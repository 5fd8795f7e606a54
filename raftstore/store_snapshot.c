/* SPDX-License-Identifier: Apache-2.0 */
/* Completes a large snapshot in slices, one in each turn of the loop. libraft asks its io to write a snapshot
 * as soon as it has the buffers. This file holds that request until the buffers are filled, and while the log
 * is truncated. To libraft, the disk is only slow. A snapshot that cannot be read is written again. */
#include <config.h>

#include <assert.h>
#include <stddef.h>

#include "base/log.h"
#include "raftstore/store_state.h"

/* A slice is this part of the log that makes a snapshot due: 2 MiB, or a few milliseconds. */
#define SLICES_IN_LOG    8u
#define REWRITE_PAUSE_MS 20000u

static bool continue_snapshot(struct store *store)
{
    return registry_snapshot_continue(
        store->snapshot, store->closing ? SIZE_MAX : store->snapshot_log_bytes / SLICES_IN_LOG + 1);
}

static void end_hold(struct store *store, int status)
{
    struct raft_io_snapshot_put *request = store->put.request;

    store->put.request = NULL;
    if (status != 0)
        store->put.done(request, status);
}

/* If the files are gone, raft_uv reports success, with an older snapshot or with uninitialised memory. */
static int read_if_present(struct raft_io *io, struct raft_io_snapshot_get *request,
                           raft_io_snapshot_get_cb done)
{
    struct store *store = (struct store *)((char *)io - offsetof(struct store, io));

    return store_has_snapshot_files(store) ? store->read_snapshot(io, request, done) : RAFT_NOTFOUND;
}

static void on_barrier(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                       void *data)
{
}

/* The process must not exit instead: its memory may have the only good copy of the data. */
static void rewrite_if_unreadable(struct store *store)
{
    const uint64_t known = store->failed_reads, now_ms = uv_now(store->loop);

    store->failed_reads = guard_fired(&store->guard, GUARD_RULE_SNAPSHOT_UNREAD);
    if (store->failed_reads == known || now_ms < store->next_rewrite_ms || store->closing)
        return;
    store->next_rewrite_ms = now_ms + REWRITE_PAUSE_MS;
    log_warn("Cannot read the snapshot in %s for another machine: writing a new one. If this repeats, check "
             "the disk",
             store->directory);
    raft_set_snapshot_threshold(&store->raft, 1);
    store_barrier(store, on_barrier, NULL); /* libraft takes a snapshot only after an entry. */
}

void store_snapshot_turn(struct store *store)
{
    struct held_put *put = &store->put;

    rewrite_if_unreadable(store);
    /* 0.15 may lose the request while it truncates the log. */
    if (put->request == NULL || store->snapshot->sealing != NULL || guard_is_truncating(&store->guard))
        return;
    /* libraft closes its segments now. plan_snapshot() counts the entries behind them. */
    store->log_entries = 0;
    end_hold(store, put->write(&store->io, put->trailing, put->request, put->snapshot, put->done));
}

static void on_slice(void *data)
{
    struct store *store = data;

    if (store->put.request == NULL)
        return;
    if (continue_snapshot(store))
        store_snapshot_turn(store);
    else
        defer_call(store->defer, on_slice, store);
}

static int hold_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
                    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb done)
{
    struct store *store = (struct store *)((char *)io - offsetof(struct store, io));
    struct held_put *put = &store->put;

    /* Without trailing entries, it is the leader's snapshot. */
    if (trailing == 0 || (continue_snapshot(store) && !guard_is_truncating(&store->guard)))
        return put->write(io, trailing, request, snapshot, done);
    assert(put->request == NULL);
    put->request = request;
    put->trailing = trailing;
    put->snapshot = snapshot;
    put->done = done;
    defer_call(store->defer, on_slice, store);
    return 0;
}

void store_snapshot_install(struct store *store)
{
    store->put.write = store->io.snapshot_put;
    store->io.snapshot_put = hold_put;
    store->read_snapshot = store->io.snapshot_get;
    store->io.snapshot_get = read_if_present;
}

void store_snapshot_cancel(struct store *store)
{
    if (store->put.request != NULL)
        end_hold(store, RAFT_CANCELED);
}
