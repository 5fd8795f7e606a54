/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/local_store.h"

#include <errno.h>

#include <uthash.h>

#include "base/alloc.h"
#include "base/log.h"
#include "fleetd/filestore/directory.h"
#include "fleetd/filestore/verify.h"

#define LIST_MS      10000u
#define VERIFY_MS    ((uint64_t)24 * 3600 * 1000)
#define SUSPICION_MS 10000u /* Complaints have a file read again this often at most. */

struct copy {
    struct file_id id;
    struct timespec modified;
    uint64_t verified_ms; /* 0: not since fleetd has started. */
    uint64_t suspected_ms;
    bool suspect, listed;
    UT_hash_handle hh;
};

struct local_store {
    struct disk_queue *queue;
    char *directory;
    struct strlist seed_directories;
    const struct local_store_callbacks *callbacks;
    void *data;
    struct copy *copies;
    bool loaded, listing, stopped;
    bool has_uploads; /* The directory may have partial uploads. */
    uint64_t now_ms, listed_ms;
    struct disk_space disk; /* This and the next one: at the last listing. */
    uint64_t bytes;

    struct verification *verification;
    struct copy *verified; /* Its copy. */
    bool paced;
};

struct file_job {
    struct disk_job job;
    struct local_store *store;
    struct file_id id;
    enum partial_kind kind;
    int fd;
    uint64_t size;
    struct timespec modified;
    void (*on_begun)(int fd, uint64_t size, const struct err *err, void *data);
    void (*on_committed)(int r, const struct err *err, void *data);
    void *data;
};

static void add_file_job(const struct file_job *job)
{
    disk_queue_add(job->store->queue, xmemdup(job, sizeof *job));
}

/* ---- the copies ---- */

static struct copy *find(const struct local_store *store, const struct file_id *id)
{
    struct copy *copy;

    HASH_FIND_STR(store->copies, id->name, copy);
    return copy;
}

static struct copy *add(struct local_store *store, const struct file_id *id, struct timespec modified)
{
    struct copy *copy = NEW0(struct copy);

    copy->id = *id;
    copy->modified = modified;
    HASH_ADD_STR(store->copies, id.name, copy);
    return copy;
}

static void forget(struct local_store *store, struct copy *copy)
{
    if (store->verified == copy) {
        verify_cancel(TAKE_PTR(store->verification));
        store->verified = NULL;
    }
    HASH_DEL(store->copies, copy);
    free(copy);
}

bool local_store_is_loaded(const struct local_store *store)
{
    return store->loaded;
}

size_t local_store_count(const struct local_store *store)
{
    return HASH_COUNT(store->copies);
}

/* The capacity does not change when a copy comes or goes, so the leader cannot count a removal twice. */
struct store_space local_store_space(const struct local_store *store)
{
    const struct disk_space *disk = &store->disk;

    if (disk->size == 0)
        return (struct store_space){.capacity = UINT64_MAX};
    /* The leader cannot tell whether a write of unknown size would fit, so it gets no choice. */
    return (struct store_space){.capacity = disk->free + store->bytes,
                                .headroom = disk->claimed == disk->size ? disk->size : disk_headroom(disk),
                                .claimed = disk->claimed};
}

bool local_store_has(const struct local_store *store, const struct file_id *id)
{
    return find(store, id) != NULL;
}

void local_store_visit(const struct local_store *store, void (*visit)(const struct file_id *id, void *data),
                       void *data)
{
    for (const struct copy *copy = store->copies; copy != NULL; copy = copy->hh.next)
        visit(&copy->id, data);
}

struct strlist *local_store_seed_directories(struct local_store *store)
{
    return &store->seed_directories;
}

char *local_store_path(const struct local_store *store, const struct file_id *id)
{
    return xasprintf("%s/%s", store->directory, id->name);
}

char *local_store_partial_path(const struct local_store *store, const struct file_id *id,
                               enum partial_kind kind)
{
    return xasprintf("%s/%s%s", store->directory, id->name,
                     kind == PARTIAL_UPLOAD ? SUFFIX_UPLOAD : SUFFIX_FETCH);
}

/* ---- removing ---- */

static int unlink_copy(struct disk_job *base)
{
    const struct file_job *job = (struct file_job *)base;
    _cleanup_(freep) char *path = local_store_path(job->store, &job->id);

    return unlink(path) < 0 && errno != ENOENT ? err_set(&base->err, -errno, "cannot remove %s: %m", path)
                                               : 0;
}

static void on_unlinked(struct disk_job *base)
{
    const struct file_job *job = (struct file_job *)base;
    struct copy *copy = find(job->store, &job->id);

    if (base->r < 0)
        log_warn("File store: %s", base->err.text);
    if (copy == NULL)
        return;
    forget(job->store, copy); /* A commit was ahead of this job in the queue. */
    job->store->callbacks->on_lost(&job->id, job->store->data);
}

void local_store_remove(struct local_store *store, const struct file_id *id)
{
    struct copy *copy = find(store, id);

    if (copy == NULL)
        return;
    add_file_job(
        &(struct file_job){.job = {.work = unlink_copy, .done = on_unlinked}, .store = store, .id = *id});
    forget(store, copy);
}

static void lose(struct local_store *store, const struct copy *copy, const char *why)
{
    const struct file_id id = copy->id;

    log_warn("File store: dropping the damaged copy %s/%s: %s. It is fetched again if another host has it",
             store->directory, id.name, why);
    local_store_remove(store, &id);
    store->callbacks->on_lost(&id, store->data);
}

/* ---- verifying ---- */

static void verify_next(struct local_store *store, bool only_suspects);

static void on_verified(int r, const struct err *err, void *data)
{
    struct local_store *store = data;
    struct copy *copy = TAKE_PTR(store->verified);

    store->verification = NULL;
    copy->verified_ms = store->now_ms + 1;
    if (r == -EBADMSG || r == -EIO || r == -ENOENT)
        lose(store, copy, err->text);
    else if (r < 0) /* That says nothing about the file. */
        log_warn("File store: cannot verify %s/%s: %s", store->directory, copy->id.name, err->text);
    verify_next(store, true);
}

/* A suspect copy is read at full speed, and interrupts the routine. */
static void verify_next(struct local_store *store, bool only_suspects)
{
    _cleanup_(freep) char *path = NULL;
    struct copy *next = NULL;

    if (store->stopped || (store->verification != NULL && !store->paced))
        return;
    for (struct copy *copy = store->copies; copy != NULL && (next == NULL || !next->suspect);
         copy = copy->hh.next)
        if (copy->suspect || (next == NULL && !only_suspects && store->verification == NULL &&
                              (copy->verified_ms == 0 || store->now_ms >= copy->verified_ms + VERIFY_MS)))
            next = copy;
    if (next == NULL)
        return;
    verify_cancel(store->verification);
    path = local_store_path(store, &next->id);
    store->paced = !next->suspect;
    next->suspect = false;
    store->verified = next;
    store->verification = verify_begin(store->queue, path, &next->id, store->paced, on_verified, store);
}

void local_store_suspect(struct local_store *store, const struct file_id *id)
{
    struct copy *copy = find(store, id);

    if (copy == NULL || (copy->suspected_ms != 0 && store->now_ms < copy->suspected_ms + SUSPICION_MS))
        return;
    copy->suspected_ms = store->now_ms + 1;
    copy->suspect = true;
    verify_next(store, true);
}

/* ---- reading the directory ---- */

struct list_job {
    struct disk_job job;
    struct local_store *store;
    bool is_first;
    struct listing listing;
};

static int list(struct disk_job *base)
{
    struct list_job *job = (struct list_job *)base;

    return directory_list(job->store->directory, job->is_first, &job->listing, &base->err);
}

/* Only the first listing adds copies: a later one may name a file whose removal waits in the queue. */
static void compare(struct local_store *store, const struct listed_file *file)
{
    struct copy *copy = store->loaded ? find(store, &file->id) : add(store, &file->id, file->modified);

    if (copy == NULL)
        return;
    copy->listed = true;
    if (file->modified.tv_sec != copy->modified.tv_sec || file->modified.tv_nsec != copy->modified.tv_nsec)
        copy->suspect = true;
    copy->modified = file->modified;
    if (file->disk_size != copy->id.size)
        lose(store, copy, "it has the wrong size");
}

static void on_listed(struct disk_job *base)
{
    struct list_job *job = (struct list_job *)base;
    struct local_store *store = job->store;
    struct copy *copy, *next;

    if (base->r < 0)
        log_warn("File store: %s", base->err.text);
    for (size_t i = 0; i < job->listing.count; i++)
        compare(store, &job->listing.files[i]);
    HASH_ITER (hh, store->copies, copy, next) {
        if (!copy->listed && base->r >= 0)
            lose(store, copy, "it was deleted");
        else
            copy->listed = false;
    }
    free(job->listing.files);
    store->has_uploads = job->listing.has_uploads;
    store->loaded = true;
    store->listing = false;
    store->disk = job->listing.disk;
    store->bytes = job->listing.bytes;
    if (store->callbacks->on_measured != NULL)
        store->callbacks->on_measured(store->data);
    verify_next(store, true);
}

static void begin_listing(struct local_store *store)
{
    struct list_job *job = NEW0(struct list_job);

    *job = (struct list_job){
        .job = {.work = list, .done = on_listed}, .store = store, .is_first = !store->loaded};
    store->listing = true;
    store->listed_ms = store->now_ms;
    disk_queue_add(store->queue, &job->job);
}

/* ---- adding ---- */

static int open_partial(struct disk_job *base)
{
    struct file_job *job = (struct file_job *)base;
    _cleanup_(freep) char *path = local_store_partial_path(job->store, &job->id, job->kind);

    return directory_open_partial(job->store->directory, path, job->id.size, &job->size, &base->err);
}

static void on_opened(struct disk_job *base)
{
    const struct file_job *job = (struct file_job *)base;

    job->store->has_uploads = job->store->has_uploads || job->kind == PARTIAL_UPLOAD;
    job->on_begun(base->r, job->size, &base->err, job->data);
}

void local_store_begin(struct local_store *store, const struct file_id *id, enum partial_kind kind,
                       void (*done)(int fd, uint64_t size, const struct err *err, void *data), void *data)
{
    add_file_job(&(struct file_job){.job = {.work = open_partial, .done = on_opened},
                                    .store = store,
                                    .id = *id,
                                    .kind = kind,
                                    .on_begun = done,
                                    .data = data});
}

static int commit(struct disk_job *base)
{
    struct file_job *job = (struct file_job *)base;
    _cleanup_(freep) char *partial = local_store_partial_path(job->store, &job->id, job->kind);
    _cleanup_(freep) char *path = local_store_path(job->store, &job->id);
    _cleanup_(closep) int fd = job->fd;

    return directory_commit(job->store->directory, fd, partial, path, &job->modified, &base->err);
}

static void on_committed(struct disk_job *base)
{
    const struct file_job *job = (struct file_job *)base;
    struct local_store *store = job->store;
    struct copy *replaced = find(store, &job->id);

    if (base->r >= 0) {
        if (replaced != NULL)
            forget(store, replaced);
        add(store, &job->id, job->modified)->verified_ms = store->now_ms + 1;
        store->callbacks->on_added(&job->id, store->data);
    }
    job->on_committed(base->r, &base->err, job->data);
}

void local_store_commit(struct local_store *store, const struct file_id *id, enum partial_kind kind, int fd,
                        void (*done)(int r, const struct err *err, void *data), void *data)
{
    add_file_job(&(struct file_job){.job = {.work = commit, .done = on_committed},
                                    .store = store,
                                    .id = *id,
                                    .kind = kind,
                                    .fd = fd,
                                    .on_committed = done,
                                    .data = data});
}

void local_store_abort(struct local_store *store, const struct file_id *id, enum partial_kind kind, int fd)
{
    _cleanup_(freep) char *path = local_store_partial_path(store, id, kind);

    disk_queue_discard(store->queue, fd, path);
}

/* ---- life ---- */

struct local_store *local_store_new(struct disk_queue *queue, const char *data_dir,
                                    const struct local_store_callbacks *callbacks, void *data)
{
    struct local_store *store = NEW0(struct local_store);

    store->queue = queue;
    store->directory = xasprintf("%s/" LOCAL_STORE_DIRECTORY, data_dir);
    store->callbacks = callbacks;
    store->data = data;
    strlist_add(&store->seed_directories, store->directory);
    begin_listing(store);
    return store;
}

void local_store_tick(struct local_store *store, uint64_t now_ms)
{
    store->now_ms = now_ms;
    if (!store->listing && (store->copies != NULL || store->has_uploads) &&
        (now_ms - store->listed_ms >= LIST_MS || disk_claimed(&store->disk) != store->disk.claimed))
        begin_listing(store);
    if (store->verification != NULL)
        verify_continue(store->verification);
    verify_next(store, false);
}

void local_store_stop(struct local_store *store)
{
    store->stopped = true;
    store->verified = NULL;
    verify_cancel(TAKE_PTR(store->verification));
}

void local_store_free(struct local_store *store)
{
    while (store->copies != NULL)
        forget(store, store->copies);
    strlist_done(&store->seed_directories);
    free(store->directory);
    free(store);
}
