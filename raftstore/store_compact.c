/* SPDX-License-Identifier: Apache-2.0 */
/* Takes old values of credentials off the disks (docs/design/credentials.md). libraft takes a snapshot only
 * after an entry, so the leader proposes entries for that. store_fsm.c reacts to them on every server. */
#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/log.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/store_state.h"

#define SNAPSHOT_PREFIX "snapshot-"

static void on_proposed(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                        void *data)
{
    struct store *store = data;

    store->compaction.in_flight = false;
}

void store_compact_turn(struct store *store)
{
    struct store_compaction *compaction = &store->compaction;
    Fleet__CompactLog body = FLEET__COMPACT_LOG__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    const uint64_t now_ms = uv_now(store->loop);

    if (!store->leads || store->closing || compaction->in_flight || store->snapshot != NULL ||
        registry_compactions_due(store->registry) == 0) {
        compaction->idle_ms = now_ms;
        return;
    }
    if (now_ms - compaction->idle_ms < compaction->pause_ms)
        return;
    compaction->idle_ms = now_ms;
    compaction->in_flight = true;
    command.body_case = FLEET__COMMAND__BODY_COMPACT_LOG;
    command.compact_log = &body;
    store_propose(store, &command, on_proposed, store);
}

/* The index in the name "snapshot-TERM-INDEX-TIME", with or without ".meta"; 0: it is another file. */
static uint64_t snapshot_index(const char *name)
{
    const char *dash =
        str_has_prefix(name, SNAPSHOT_PREFIX) ? strchr(name + strlen(SNAPSHOT_PREFIX), '-') : NULL;

    return dash != NULL ? strtoull(dash + 1, NULL, 10) : 0;
}

bool store_has_snapshot_files(const struct store *store)
{
    _cleanup_(closedirp) DIR *directory = opendir(store->directory);
    unsigned count = 0;

    if (directory == NULL)
        return false;
    DIRECTORY_FOREACH (entry, directory)
        count += snapshot_index(entry->d_name) == raft_compat_snapshot_index(&store->raft);
    return count >= 2;
}

/* libraft finds a snapshot by its metadata file, so those go first. */
static void remove_before(const struct store *store, DIR *directory, uint64_t index, bool metadata)
{
    rewinddir(directory);
    DIRECTORY_FOREACH (entry, directory)
        if (snapshot_index(entry->d_name) > 0 && snapshot_index(entry->d_name) < index &&
            str_has_suffix(entry->d_name, ".meta") == metadata &&
            unlinkat(dirfd(directory), entry->d_name, 0) < 0 && errno != ENOENT)
            log_warn("Cannot remove %s/%s, which may have old credentials: %s", store->directory,
                     entry->d_name, strerror(errno));
}

void store_remove_older_snapshots(const struct store *store)
{
    _cleanup_(closedirp) DIR *directory = opendir(store->directory);
    uint64_t newest = 0;

    if (directory == NULL)
        return;
    DIRECTORY_FOREACH (entry, directory)
        if (str_has_suffix(entry->d_name, ".meta") && snapshot_index(entry->d_name) > newest)
            newest = snapshot_index(entry->d_name);
    remove_before(store, directory, newest, true);
    remove_before(store, directory, newest, false);
}

/* The progress file says whose log it is, so it goes last. */
static int empty_log_directory(DIR *directory)
{
    DIRECTORY_FOREACH (entry, directory)
        if (!streq(entry->d_name, PROGRESS_FILE_NAME) && unlinkat(dirfd(directory), entry->d_name, 0) < 0 &&
            errno != EISDIR)
            return -errno;
    if (fsync(dirfd(directory)) < 0 || unlinkat(dirfd(directory), PROGRESS_FILE_NAME, 0) < 0)
        return -errno;
    return 0;
}

int store_remove_discarded_log(const char *directory, uint64_t server_id, struct err *err)
{
    _cleanup_(freep) char *path = xasprintf("%s/" STORE_LOG_DIRECTORY, directory);
    _cleanup_(closedirp) DIR *log = NULL;
    struct progress_file progress;
    int r;

    /* store_open() reports a damaged file. */
    if (progress_file_read(path, &progress, NULL) < 0 || server_id_next(progress.server_id) != server_id)
        return 0;
    log = opendir(path);
    r = log != NULL ? empty_log_directory(log) : -errno;
    return r < 0 ? err_set(err, r, "cannot remove the discarded log in %s: %s", path, strerror(-r)) : 0;
}
