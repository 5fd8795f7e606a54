/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "raftstore/offline.h"
#include "raftstore/store_state.h"

#define TURN_MS    1000u
#define IDLE_TURNS 10u
/* A server whose disk is nearly full may win the next election, and refuses all writes until it hands over
 * again. So the first pause is short. It doubles, because the disks of all voters may be nearly full. */
#define HANDOVER_PAUSE_MIN_MS 1000u
#define HANDOVER_PAUSE_MAX_MS 60000u
/* It is outside of libraft's directory, so it survives the loss of that directory. */
#define FOUNDED_NAME "founded"

/* When libraft opens a log, it allocates three segments of 8 MiB and some more. */
#define ROOM_TO_OPEN_BYTES (32 * DISK_WATCH_MIB)
#define SEGMENT_BYTES      (8 * DISK_WATCH_MIB)

/* ---- while the store runs ---- */

void store_disk_hand_over(struct store *store)
{
    struct store_disk *disk = &store->disk;

    if (disk->level == DISK_LEVEL_OK || !store->leads || store->closing ||
        uv_now(store->loop) < disk->next_handover_ms)
        return;
    disk->handover_pause_ms =
        disk->handover_pause_ms == 0 ? HANDOVER_PAUSE_MIN_MS : 2 * disk->handover_pause_ms;
    if (disk->handover_pause_ms > HANDOVER_PAUSE_MAX_MS)
        disk->handover_pause_ms = HANDOVER_PAUSE_MAX_MS;
    disk->next_handover_ms = uv_now(store->loop) + disk->handover_pause_ms;
    store_handover_begin(store);
}

static void set_level(struct store *store, uint64_t free_bytes)
{
    struct store_disk *disk = &store->disk;
    enum disk_level old = disk->level;

    disk->level = disk_level_next(old, free_bytes);
    (void)disk_level_reason(disk->level, free_bytes, store->directory, &disk->reason);
    if (disk->level == old)
        return;
    /* The disk had enough room in the meantime. */
    if (old == DISK_LEVEL_OK)
        disk->next_handover_ms = disk->handover_pause_ms = 0;
    if (disk->level == DISK_LEVEL_OK)
        log_notice("The disk of %s has free space again", store->directory);
    else
        log_error("%s: writes are refused here until the disk has free space", disk->reason.text);
}

static void log_once(struct store_disk_job *job)
{
    if (job->status < 0 && !job->logged)
        log_warn("Cannot monitor the disk: %s", job->error.text);
    job->logged = job->status < 0;
}

static void measure_space(uv_work_t *work)
{
    struct store *store = work->data;
    struct store_disk *disk = &store->disk;

    disk->space.status = disk_watch_free(store->directory, &disk->free_bytes, &disk->space.error);
}

/* Ends the process if the log cannot grow. 0.15 fails when there is no room for the next segment. 0.22
 * retries every few seconds without telling anybody, so this server would be a voter that never acknowledges
 * an entry. */
static void stop_if_full(struct store *store)
{
    _cleanup_(freep) char *why = NULL;

    if (store->disk.free_bytes >= SEGMENT_BYTES || guard_stuck_ms(&store->guard) < GUARD_STUCK_MS)
        return;
    why = xasprintf("cannot write to the log in %s: %s", store->directory, store_raft_text(RAFT_NOSPACE));
    store_fatal(store, why);
}

static void close_when_idle(struct store *store);

static void on_space_measured(uv_work_t *work, int status)
{
    struct store *store = work->data;
    struct store_disk *disk = &store->disk;

    disk->space.busy = false;
    log_once(&disk->space);
    if (store->raft_closed) {
        close_when_idle(store);
        return;
    }
    if (disk->space.status >= 0) {
        set_level(store, disk->free_bytes);
        stop_if_full(store);
    }
    store_disk_hand_over(store);
}

static void write_progress(uv_work_t *work)
{
    struct store *store = work->data;
    struct store_disk *disk = &store->disk;

    disk->progress.status = progress_file_write(store->directory, &disk->writing, &disk->progress.error);
}

static void on_progress_written(uv_work_t *work, int status)
{
    struct store *store = work->data;
    struct store_disk *disk = &store->disk;

    disk->progress.busy = false;
    log_once(&disk->progress);
    if (disk->progress.status >= 0)
        disk->written = disk->writing;
    if (store->raft_closed)
        close_when_idle(store);
}

static void begin(struct store *store, struct store_disk_job *job, uv_work_cb work, uv_after_work_cb done)
{
    job->busy = true;
    job->work.data = store;
    uv_queue_work(store->loop, &job->work, work, done);
}

/* Records the progress of the log, if there is any. Returns whether a write has begun. Only committed entries
 * count, because they are never removed again. An uncommitted entry may disappear in a power cut or be
 * replaced by a new leader. That must not keep this host from starting. */
static bool record_progress(struct store *store)
{
    struct store_disk *disk = &store->disk;
    raft_index committed = raft_compat_durable_index(&store->raft);
    raft_term term = raft_compat_term(&store->raft);

    if (disk->progress.busy || (term == disk->written.term && committed <= disk->written.committed))
        return false;
    disk->writing = disk->written;
    disk->writing.term = term;
    if (committed > disk->written.committed)
        disk->writing.committed = committed;
    begin(store, &disk->progress, write_progress, on_progress_written);
    return true;
}

static void log_hanging(struct store *store)
{
    const bool hangs = guard_stuck_ms(&store->guard) >= GUARD_STUCK_MS;

    if (hangs && !store->disk.hangs)
        log_error(
            "The disk of %s has not finished a write for %u s: another voter leads if it can. Check the disk",
            store->directory, GUARD_STUCK_MS / 1000);
    else if (!hangs && store->disk.hangs)
        log_notice("The disk of %s writes again", store->directory);
    store->disk.hangs = hangs;
}

/* Measures the free space every second while the log grows or the disk is nearly full, otherwise every ten
 * seconds. */
static void on_timer(uv_timer_t *timer)
{
    struct store *store = timer->data;
    struct store_disk *disk = &store->disk;
    bool is_new = record_progress(store) || disk->progress.busy;

    if ((++disk->turn % IDLE_TURNS == 0 || is_new || disk->level != DISK_LEVEL_OK) && !disk->space.busy)
        begin(store, &disk->space, measure_space, on_space_measured);
    log_hanging(store);
    store_compact_turn(store);
}

void store_disk_start(struct store *store)
{
    set_level(store, store->disk.free_bytes);
    uv_timer_start(&store->timer, on_timer, TURN_MS, TURN_MS);
}

/* Each job that ends calls this again. */
static void close_when_idle(struct store *store)
{
    struct store_disk *disk = &store->disk;

    if (disk->space.busy || disk->progress.busy)
        return;
    if (!disk->last_written) {
        disk->last_written = true;
        if (record_progress(store))
            return;
    }
    disk->closed(store);
}

void store_disk_close(struct store *store, void (*closed)(struct store *store))
{
    store->disk.closed = closed;
    close_when_idle(store);
}

/* ---- before the store runs ---- */

/* Creates a directory and syncs its parent, so that the directory survives a power cut. */
static int make_directory(const char *parent, const char *path, struct err *err)
{
    _cleanup_(closep) int fd = -1;

    if (mkdir(path, 0700) < 0)
        return errno == EEXIST ? 0 : err_set(err, -errno, "cannot create %s: %s", path, strerror(errno));
    fd = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 || fsync(fd) < 0)
        return err_set(err, -errno, "cannot sync %s: %s", parent, strerror(errno));
    return 0;
}

static char *parent_of(const char *path)
{
    const char *slash = strrchr(path, '/');

    if (slash == NULL)
        return xstrdup(".");
    return slash == path ? xstrdup("/") : xstrndup(path, (size_t)(slash - path));
}

static int make_directories(struct store *store, const struct store_config *config, struct err *err)
{
    _cleanup_(freep) char *parent = parent_of(config->directory);
    int r = make_directory(parent, config->directory, err);

    return r < 0 ? r : make_directory(config->directory, store->directory, err);
}

/* A host that has founded a cluster and lost its log must not found it again. Two histories would have the
 * same ids. */
static int check_founder(struct store *store, const struct store_config *config, struct err *err)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", config->directory, FOUNDED_NAME);

    if (!config->bootstrap || store->disk.had_log || access(path, F_OK) < 0)
        return 0;
    return err_set(err, -ESTALE,
                   "this host has founded its cluster already, but the log in %s is gone; wipe %s and let "
                   "this host join again as a new server",
                   store->directory, config->directory);
}

static int remember_founding(const struct store_config *config, struct err *err)
{
    _cleanup_(closep) int fd = -1, directory = open(config->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (directory >= 0)
        fd = openat(directory, FOUNDED_NAME, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0 || fsync(directory) < 0)
        return err_set(err, -errno, "cannot write %s/%s: %s", config->directory, FOUNDED_NAME,
                       strerror(errno));
    return 0;
}

/* The progress file notices a lost log only if the file itself still exists. */
static int check_log(const struct store *store, const struct store_config *config, struct err *err)
{
    if (!config->has_log || store->disk.had_log)
        return 0;
    return err_set(
        err, -ESTALE,
        "the log in %s is gone, although this host had one: it might vote twice; move %s away and let "
        "this host join again as a new server",
        store->directory, config->directory);
}

bool store_directory_has_log(const char *directory)
{
    _cleanup_(freep) char *log = xasprintf("%s/" STORE_LOG_DIRECTORY, directory);
    struct progress_file_state state = {0};

    return progress_file_inspect(log, &state, NULL) >= 0 && state.has_log;
}

int store_check_room(const char *directory, struct err *err)
{
    _cleanup_(freep) char *log = xasprintf("%s/" STORE_LOG_DIRECTORY, directory);
    uint64_t free_bytes;

    /* store_open() reports any other problem. */
    if (access(log, F_OK) < 0 || disk_watch_free(log, &free_bytes, NULL) < 0 ||
        free_bytes >= ROOM_TO_OPEN_BYTES)
        return 0;
    return err_set(err, -ENOSPC, "only %" PRIu64 " MiB are free in %s: free at least %" PRIu64 " MiB",
                   free_bytes / DISK_WATCH_MIB, log, DISK_WATCH_LOW_BYTES / DISK_WATCH_MIB);
}

/* Completes a recovery that a power cut has interrupted. */
static int finish_recovery(const struct store_config *config, struct err *err)
{
    _cleanup_(freep) char *aside = NULL;
    int r = offline_finish(config->directory, config->cluster_id, config->server_id, &aside, err);

    if (r > 0)
        log_notice("The new log in %s is now in use", config->directory);
    if (aside != NULL)
        log_warn("The old log is in %s. " OFFLINE_OLD_LOG_ADVICE, aside);
    return r;
}

int store_disk_prepare(struct store *store, const struct store_config *config, struct err *err)
{
    struct progress_file_state state = {.server_id = config->server_id};
    struct progress_file file;
    int r = finish_recovery(config, err);

    if (r >= 0)
        r = make_directories(store, config, err);
    memcpy(state.cluster_id, config->cluster_id, sizeof state.cluster_id);
    if (r >= 0)
        r = progress_file_inspect(store->directory, &state, err);
    if (r < 0)
        return r;
    store->disk.had_metadata = state.has_metadata;
    store->disk.had_log = state.has_log;

    /* Check the owner of the directory before changing anything in it. */
    r = progress_file_read(store->directory, &file, err);
    if (r >= 0)
        r = progress_file_check_owner(&file, &state, store->directory, err);
    else if (r == -ENOENT)
        r = 0;
    if (r >= 0)
        r = check_founder(store, config, err);
    if (r >= 0)
        r = check_log(store, config, err);
    if (r < 0)
        return r;

    r = disk_watch_keep_ballast(store->directory, err);
    if (r < 0 && r != -ENOSPC)
        return r;
    return disk_watch_free(store->directory, &store->disk.free_bytes, err);
}

int store_disk_check(struct store *store, const struct store_config *config, raft_term term,
                     raft_index last_index, struct err *err)
{
    struct progress_file_state state = {.server_id = config->server_id,
                                        .term = term,
                                        .last_index = last_index,
                                        .has_metadata = store->disk.had_metadata,
                                        .has_log = store->disk.had_log};
    struct progress_file file = {.server_id = config->server_id};
    int r = progress_file_read(store->directory, &file, err);
    bool found = r >= 0;

    memcpy(state.cluster_id, config->cluster_id, sizeof state.cluster_id);
    memcpy(file.cluster_id, config->cluster_id, sizeof file.cluster_id);
    if (r >= 0 || r == -ENOENT)
        r = progress_file_check(found ? &file : NULL, &state, store->directory, err);
    if (r < 0)
        return r;
    store->disk.written = file;
    return config->bootstrap ? remember_founding(config, err) : 0;
}

int store_disk_error(struct store *store, int status, struct err *err)
{
    const char *detail = raft_errmsg(&store->raft), *directory = store->directory;

    if (store->restore_error.text[0] != '\0')
        detail = store->restore_error.text;
    else if (detail[0] == '\0')
        detail = store->io.errmsg[0] != '\0' ? store->io.errmsg : store_raft_text(status);
    if (guard_fired(&store->guard, GUARD_RULE_METADATA_FAILED) > 0)
        return err_set(err, -EIO,
                       "cannot write the term of the log in %s: %s: is the disk read-only or full?",
                       directory, detail);
    if (store->restore_status == -EPROTONOSUPPORT)
        return err_set(err, -EPROTONOSUPPORT, "cannot read the log in %s: %s", directory, detail);
    switch (status) {
    case RAFT_NOSPACE:
        return err_set(err, -ENOSPC,
                       "no space is left on the disk of %s (%s): free at least %" PRIu64
                       " MiB; removing %s/%s gives %" PRIu64 " MiB",
                       directory, detail, DISK_WATCH_LOW_BYTES / DISK_WATCH_MIB, directory,
                       DISK_WATCH_BALLAST_NAME, DISK_WATCH_BALLAST_BYTES / DISK_WATCH_MIB);
    case RAFT_TOOMANY:
        return err_set(err, -EAGAIN, "cannot use %s: %s; raise the sysctl fs.aio-max-nr", directory, detail);
    case RAFT_CORRUPT:
    case RAFT_MALFORMED:
        return err_set(err, -EBADMSG,
                       "the log in %s is damaged: %s; if the cluster has other voters, wipe it and let this "
                       "host join again as a new server",
                       directory, detail);
    default:
        return err_set(err, -EIO,
                       "cannot load the log in %s: %s; if the disk has lost data, wipe it and let this host "
                       "join again as a new server",
                       directory, detail);
    }
}
