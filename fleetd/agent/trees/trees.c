/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/trees/trees.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <uthash.h>
#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/name_map.h"
#include "base/name_set.h"
#include "base/times.h"
#include "fleetd/agent/trees/tree_disk.h"
#include "protocol/decode.h"
#include "units/files/images.h"

#define PAUSE_MS      3000u
#define CHECK_MS      5000u
#define DOWNLOADS_MAX 8u /* At once, for one tree. */

struct tree_request {
    struct tree *tree;
    void (*wake)(void *data);
    void *data;
    struct tree_request *prev, *next;
};

struct tree {
    struct trees *trees;
    char hash[FILE_HASH_SIZE];
    struct tree_request *requests;
    struct tree_request *restoring; /* One of them, while a tree that has vanished is fetched again. */
    enum tree_status status;
    char *text;
    uint64_t paused_until_ms;
    uint64_t stamped_ms;      /* The loop's time when its stamp was last compared. */
    Fleet__FilesReply *reply; /* NULL: the leader is yet to be asked, or the tree is ready. */
    struct manifest manifest; /* Of the reply. */
    size_t next_large;        /* The host has the large files of all entries before this one. */
    struct strlist fetched;   /* The names of the large files that have arrived for this tree, verified. */
    struct tree *prev, *next; /* Among those that are not ready. */
    UT_hash_handle hh;
};

/* A tree whose bytes this fleetd has written or read. */
struct verified_tree {
    struct manifest manifest;
    uint64_t stamp;
};

/* Of a large file. Other trees that need the file wait for it. */
struct download {
    struct tree *tree;
    const struct manifest_entry *entry;
    char *name;
    int fd;
    void *handle;
    struct download *prev, *next;
};

/* What the thread does: it builds 'tree', or checks 'checked', or else it sweeps. */
struct job {
    uv_work_t work;
    struct tree *tree;
    struct strlist checked, missing; /* Hashes of trees. */
    struct strlist keep;
    struct strlist verified; /* Large files that need not be read again. */
    bool is_repair;          /* The tree exists, so units may use it. */
    uint64_t stamp;
    int result;
    struct err err;
};

struct trees {
    char *directory;
    const struct trees_source *source;
    void *data;
    uv_timer_t timer; /* Runs step(). */
    struct tree *by_hash, *unready;
    struct name_map verified; /* Hash -> struct verified_tree. */
    struct download *downloads;
    char asked[FILE_HASH_SIZE]; /* The manifest whose reply is awaited; "": none. */
    struct strlist kept;        /* The trees that trees_collect() has left on the disk; sorted. */
    uint64_t check_ms;          /* When they are checked next. */
    bool is_working, must_sweep, has_swept;
    bool has_closed_private; /* Only the thread uses it. */
    struct job job;
    void (*closed)(void *data); /* NULL until trees_close(). */
    void *closed_data;
};

static void on_timer(uv_timer_t *timer);

static void step_soon(struct trees *trees)
{
    if (trees->closed != NULL)
        return;
    uv_ref((uv_handle_t *)&trees->timer);
    uv_timer_start(&trees->timer, on_timer, 0, 0);
}

static void __attribute__((format(printf, 3, 4)))
set_status(struct tree *tree, enum tree_status status, const char *format, ...)
{
    _cleanup_(freep) char *before = TAKE_PTR(tree->text);
    const bool is_same_status = tree->status == status;
    va_list ap;

    va_start(ap, format);
    tree->text = xvasprintf(format, ap);
    va_end(ap);
    tree->status = status;
    if (is_same_status && before != NULL && streq(before, tree->text))
        return;
    for (const struct tree_request *request = tree->requests; request != NULL; request = request->next)
        request->wake(request->data);
}

static void pause_tree(struct tree *tree)
{
    tree->paused_until_ms = now_ms() + PAUSE_MS;
}

static void fail(struct tree *tree, const char *why)
{
    if (tree->restoring != NULL && !streq(tree->text, why))
        log_warn("Cannot restore %s/%s: %s", tree->trees->directory, tree->hash, why);
    pause_tree(tree);
    set_status(tree, TREE_FAILED, "%s", why);
}

/* ---- large files ---- */

static char *large_name(const struct manifest_entry *entry)
{
    return xasprintf("%s%s", entry->hash, entry->kind == MANIFEST_PROGRAM ? ".x" : "");
}

static int download_end(struct download *download, bool is_complete, struct err *err)
{
    struct trees *trees = download->tree->trees;
    const int r = tree_disk_end_large(trees->directory, download->name, download->fd, is_complete, err);

    DL_DELETE(trees->downloads, download);
    free(download->name);
    free(download);
    return r;
}

static void cancel_downloads(struct tree *tree)
{
    struct trees *trees = tree->trees;
    struct download *download, *next;

    DL_FOREACH_SAFE (trees->downloads, download, next)
        if (download->tree == tree) {
            trees->source->cancel(download->handle, trees->data);
            download_end(download, false, NULL);
        }
}

static void on_progress(const char *text, void *data)
{
    const struct download *download = data;

    set_status(download->tree, TREE_WAITING, "fetching %s: %s",
               str_has_prefix(download->entry->path, IMAGES_DIRECTORY) ? "a layer of its image"
                                                                       : download->entry->path,
               text);
}

static void on_downloaded(int r, const char *why, void *data)
{
    struct download *download = data;
    struct tree *tree = download->tree;
    const char *path = download->entry->path;
    struct err err = {0};

    if (r < 0)
        err_set(&err, r, "cannot fetch %s: %s", path, why);
    else
        strlist_add(&tree->fetched, download->name);
    if (download_end(download, r >= 0, &err) < 0 || (r < 0 && r != -ENOENT && r != -EAGAIN)) {
        cancel_downloads(tree);
        fail(tree, err.text);
    } else if (r == -EAGAIN) {
        pause_tree(tree);
        set_status(tree, TREE_WAITING, "%s; retrying", err.text);
    } else if (r < 0) {
        pause_tree(tree);
        set_status(tree, TREE_LACKING,
                   "file %s is missing from the file store: apply the unit again to upload it", path);
    }
    step_soon(tree->trees);
}

/* Takes over 'name'. */
static int download_begin(struct tree *tree, const struct manifest_entry *entry, char *name, struct err *err)
{
    struct trees *trees = tree->trees;
    const int fd = tree_disk_begin_large(trees->directory, name, err);
    struct download *download;

    if (fd < 0) {
        free(name);
        return fd;
    }
    download = NEW0(struct download);
    *download = (struct download){.tree = tree, .entry = entry, .name = name, .fd = fd};
    DL_APPEND(trees->downloads, download);
    download->handle =
        trees->source->fetch(entry->hash, entry->size, fd, on_progress, on_downloaded, download, trees->data);
    return 0;
}

static bool is_downloading(const struct trees *trees, const char *name)
{
    for (const struct download *download = trees->downloads; download != NULL; download = download->next)
        if (streq(download->name, name))
            return true;
    return false;
}

/* Begins the next downloads. Returns whether the host has all large files of the tree. */
static bool fetch_large(struct tree *tree)
{
    const struct trees *trees = tree->trees;
    struct err err = {0};
    unsigned lacking = 0;

    for (size_t i = tree->next_large; i < tree->manifest.count && lacking < DOWNLOADS_MAX; i++) {
        const struct manifest_entry *entry = &tree->manifest.entries[i];
        _cleanup_(freep) char *name = large_name(entry);

        if (!entry->is_large || tree_disk_has_large(trees->directory, name)) {
            tree->next_large += lacking == 0;
            continue;
        }
        lacking++;
        if (!is_downloading(trees, name) && download_begin(tree, entry, TAKE_PTR(name), &err) < 0) {
            fail(tree, err.text);
            break;
        }
    }
    return lacking == 0;
}

/* ---- a tree ---- */

static void verified_done(void *verified)
{
    manifest_done(&((struct verified_tree *)verified)->manifest);
}

static void forget_verified(struct trees *trees, const char *hash)
{
    struct verified_tree *verified = name_map_get(&trees->verified, hash);

    if (verified != NULL)
        verified_done(verified);
    name_map_remove(&trees->verified, verified);
}

static bool is_verified(const struct trees *trees, const char *hash)
{
    const struct verified_tree *verified = name_map_get(&trees->verified, hash);

    return verified != NULL &&
           verified->stamp == tree_disk_stamp(trees->directory, hash, &verified->manifest);
}

static void make_unready(struct tree *tree, const char *text)
{
    forget_verified(tree->trees, tree->hash);
    tree->status = TREE_WAITING;
    free(tree->text);
    tree->text = xstrdup(text);
    DL_APPEND(tree->trees->unready, tree);
    step_soon(tree->trees);
}

static void forget_reply(struct tree *tree)
{
    decode_free(TAKE_PTR(tree->reply));
    manifest_done(&tree->manifest);
    strlist_done(&tree->fetched);
    tree->next_large = 0;
}

static void tree_free(struct tree *tree)
{
    struct trees *trees = tree->trees;

    cancel_downloads(tree);
    if (tree->status != TREE_READY) {
        DL_DELETE(trees->unready, tree);
        trees->must_sweep = trees->must_sweep || tree->reply != NULL;
        step_soon(trees);
    }
    HASH_DEL(trees->by_hash, tree);
    forget_reply(tree);
    free(tree->text);
    free(tree);
}

/* May free the tree. */
static void end_restoring(struct tree *tree)
{
    if (tree->restoring != NULL)
        tree_request_release(TAKE_PTR(tree->restoring));
}

static bool is_being_built(const struct tree *tree)
{
    return tree->trees->is_working && tree->trees->job.tree == tree;
}

static int check_reply(const Fleet__FilesReply *reply, struct manifest *manifest, struct err *err)
{
    char hash[FILE_HASH_SIZE];
    size_t count = 0;
    int r;

    file_hash(reply->manifest.data, reply->manifest.len, hash);
    if (!streq(hash, reply->manifest_hash))
        return err_set(err, -EBADMSG, "the leader has sent a manifest that does not match its hash");
    r = manifest_parse(reply->manifest.data, reply->manifest.len, manifest, err);
    for (size_t i = 0; i < manifest->count && r == 0; i++) {
        const struct manifest_entry *entry = &manifest->entries[i];

        if (!manifest_entry_is_small(entry))
            continue;
        if (count < reply->n_files)
            file_hash(reply->files[count].data, reply->files[count].len, hash);
        if (count++ >= reply->n_files || !streq(hash, entry->hash))
            r = err_set(err, -EBADMSG, "the leader has sent a file %s that does not match its hash",
                        entry->path);
    }
    return r;
}

/* ---- the thread ---- */

/* Fails with -ESTALE if a large file from an earlier tree was damaged, and is gone now. */
static int build(const char *directory, struct job *job)
{
    const struct tree *tree = job->tree;
    int r = 0;

    for (size_t i = 0; i < tree->manifest.count; i++) {
        const struct manifest_entry *entry = &tree->manifest.entries[i];
        _cleanup_(freep) char *name = large_name(entry);

        if (entry->is_large && !strlist_has(&job->verified, name) &&
            !tree_disk_verify_large(directory, name, entry))
            r = err_set(&job->err, -ESTALE, "this host's copy of %s has changed", entry->path);
    }
    job->is_repair = tree_disk_has(directory, tree->hash);
    if (r == 0)
        r = tree_disk_build(directory, tree->hash, &tree->manifest, tree->reply->files, &job->err);
    job->stamp = tree_disk_stamp(directory, tree->hash, &tree->manifest);
    return r;
}

static void on_work(uv_work_t *work)
{
    struct trees *trees = work->data;
    struct job *job = &trees->job;

    if (!trees->has_closed_private)
        tree_disk_close_private(trees->directory);
    trees->has_closed_private = true;
    if (job->tree != NULL)
        job->result = build(trees->directory, job);
    else if (job->checked.count == 0)
        tree_disk_sweep(trees->directory, &job->keep);
    for (size_t i = 0; i < job->checked.count; i++)
        if (!tree_disk_has(trees->directory, job->checked.items[i]))
            strlist_add(&job->missing, job->checked.items[i]);
}

static void end_build(struct trees *trees, struct tree *tree)
{
    if (tree->requests == NULL) {
        /* No unit was told of a new tree, so none uses it. */
        if (trees->job.result == 0 && !trees->job.is_repair)
            tree_disk_discard(trees->directory, tree->hash);
        tree_free(tree);
    } else if (trees->job.result == -ESTALE) {
        tree->next_large = 0;
        set_status(tree, TREE_WAITING, "%s: fetching it again", trees->job.err.text);
    } else if (trees->job.result < 0) {
        tree->next_large = 0;
        fail(tree, trees->job.err.text);
    } else {
        *NAME_MAP_ENSURE(&trees->verified, tree->hash, struct verified_tree) =
            (struct verified_tree){tree->manifest, trees->job.stamp};
        tree->manifest = (struct manifest){0};
        forget_reply(tree);
        DL_DELETE(trees->unready, tree);
        set_status(tree, TREE_READY, "ready");
        end_restoring(tree);
    }
}

static void on_timer_closed(uv_handle_t *handle)
{
    struct trees *trees = handle->data;
    void (*closed)(void *data) = trees->closed;
    void *data = trees->closed_data;

    assert(trees->by_hash == NULL);
    name_map_done(&trees->verified, verified_done);
    strlist_done(&trees->kept);
    free(trees->directory);
    free(trees);
    closed(data);
}

static void on_work_done(uv_work_t *work, int status)
{
    struct trees *trees = work->data;

    trees->is_working = false;
    strlist_done(&trees->job.keep);
    strlist_done(&trees->job.verified);
    for (size_t i = 0; i < trees->job.missing.count && trees->closed == NULL; i++)
        if (strlist_sorted_has(&trees->kept, trees->job.missing.items[i]))
            trees_restore(trees, trees->job.missing.items[i]);
    strlist_done(&trees->job.checked);
    strlist_done(&trees->job.missing);
    if (trees->job.tree != NULL)
        end_build(trees, trees->job.tree);
    if (trees->closed != NULL)
        uv_close((uv_handle_t *)&trees->timer, on_timer_closed);
    step_soon(trees);
}

static void queue_job(struct trees *trees)
{
    trees->is_working = true;
    if (uv_queue_work(trees->timer.loop, &trees->job.work, on_work, on_work_done) < 0)
        abort(); /* Fails only without a callback. */
}

static void begin_check(struct trees *trees)
{
    trees->job = (struct job){.work.data = trees};
    strlist_copy(&trees->job.checked, &trees->kept);
    trees->check_ms = now_ms() + CHECK_MS;
    queue_job(trees);
}

/* Podman verifies the layers that it reads, and skips those that it has. So a release need not read the
 * layers that it shares with an unchanged tree. */
static void list_shared_layers(const struct trees *trees, const struct tree *tree, struct strlist *ret)
{
    _cleanup_(name_set_done) struct name_set layers = {0};

    for (size_t i = 0; i < tree->manifest.count; i++) {
        const struct manifest_entry *entry = &tree->manifest.entries[i];

        if (entry->is_large && str_has_prefix(entry->path, IMAGES_DIRECTORY))
            name_set_add(&layers, entry->hash);
    }
    if (name_set_count(&layers) == 0)
        return;
    NAME_MAP_FOREACH (struct verified_tree, other, &trees->verified) {
        bool is_checked = false;

        for (size_t i = 0; i < other->manifest.count; i++) {
            const struct manifest_entry *entry = &other->manifest.entries[i];

            if (!entry->is_large || !name_set_has(&layers, entry->hash))
                continue;
            if (!is_checked && !is_verified(trees, name_map_name(other)))
                break;
            is_checked = true;
            name_set_remove(&layers, entry->hash);
            strlist_take(ret, large_name(entry));
        }
    }
}

/* 'tree' NULL: sweeps, and keeps the large files of the trees that are not built yet. */
static void begin_job(struct trees *trees, struct tree *tree)
{
    trees->job = (struct job){.work.data = trees, .tree = tree};
    if (tree != NULL) {
        strlist_copy(&trees->job.verified, &tree->fetched);
        list_shared_layers(trees, tree, &trees->job.verified);
    }
    for (const struct tree *t = trees->unready; t != NULL && tree == NULL; t = t->next)
        for (size_t i = 0; i < t->manifest.count; i++)
            if (t->manifest.entries[i].is_large)
                strlist_take(&trees->job.keep, large_name(&t->manifest.entries[i]));
    queue_job(trees);
}

/* ---- the step ---- */

static void advance(struct trees *trees, struct tree *tree)
{
    if (tree->reply == NULL) {
        /* One at a time, so that the replies cannot fill the session's queue. */
        if (trees->asked[0] == '\0' && trees->source->ask(tree->hash, trees->data))
            memcpy(trees->asked, tree->hash, sizeof trees->asked);
    } else if (!trees->is_working && fetch_large(tree)) {
        begin_job(trees, tree);
    }
}

/* Sweeping comes first, because it frees space. */
static void on_timer(uv_timer_t *timer)
{
    struct trees *trees = timer->data;
    const uint64_t now = now_ms();
    uint64_t next_ms = UINT64_MAX;

    if (trees->must_sweep && !trees->is_working) {
        trees->must_sweep = false;
        begin_job(trees, NULL);
    }
    for (struct tree *tree = trees->unready; tree != NULL; tree = tree->next) {
        if (tree->paused_until_ms <= now)
            advance(trees, tree);
        if (tree->paused_until_ms > now && tree->paused_until_ms < next_ms)
            next_ms = tree->paused_until_ms;
    }
    if (next_ms == UINT64_MAX) /* The checks alone do not keep the loop running. */
        uv_unref((uv_handle_t *)timer);
    if (trees->kept.count > 0 && !trees->is_working) {
        if (trees->check_ms <= now)
            begin_check(trees);
        next_ms = trees->check_ms < next_ms ? trees->check_ms : next_ms;
    }
    if (next_ms != UINT64_MAX)
        uv_timer_start(timer, on_timer, next_ms - now, 0);
}

/* ---- interface ---- */

struct trees *trees_new(uv_loop_t *loop, const char *directory, const struct trees_source *source, void *data)
{
    struct trees *trees = NEW0(struct trees);

    trees->directory = xstrdup(directory);
    trees->source = source;
    trees->data = data;
    uv_timer_init(loop, &trees->timer);
    trees->timer.data = trees;
    return trees;
}

void trees_close(struct trees *trees, void (*done)(void *data), void *data)
{
    struct tree *tree, *next;

    trees->closed = done;
    trees->closed_data = data;
    HASH_ITER (hh, trees->by_hash, tree, next)
        end_restoring(tree);
    uv_timer_stop(&trees->timer);
    if (!trees->is_working)
        uv_close((uv_handle_t *)&trees->timer, on_timer_closed);
}

char *trees_path(const struct trees *trees, const char *hash)
{
    return xasprintf("%s/%s", trees->directory, hash);
}

static struct tree *find(const struct trees *trees, const char *hash)
{
    struct tree *tree;

    HASH_FIND_STR(trees->by_hash, hash, tree);
    return tree;
}

struct tree_request *trees_request(struct trees *trees, const char *hash, void (*wake)(void *data),
                                   void *data)
{
    struct tree_request *request = NEW0(struct tree_request);
    struct tree *tree = find(trees, hash);

    assert(file_hash_is_valid(hash));
    if (tree == NULL) {
        tree = NEW0(struct tree);
        *tree = (struct tree){.trees = trees, .status = TREE_READY};
        memcpy(tree->hash, hash, sizeof tree->hash);
        HASH_ADD_STR(trees->by_hash, hash, tree);
    }
    if (tree->status == TREE_READY && !tree_disk_has(trees->directory, hash))
        make_unready(tree, "fetching its files");
    *request = (struct tree_request){.tree = tree, .wake = wake, .data = data};
    DL_APPEND(tree->requests, request);
    return request;
}

/* Replicas that start together share one comparison. */
void tree_request_verify(struct tree_request *request)
{
    struct tree *tree = request->tree;
    const uint64_t now = uv_now(tree->trees->timer.loop);

    if (tree->status == TREE_READY && tree->stamped_ms != now && !is_verified(tree->trees, tree->hash))
        make_unready(tree, "verifying its files");
    tree->stamped_ms = now;
}

bool trees_has_large(const struct trees *trees, const char *hash)
{
    const struct verified_tree *verified = name_map_get(&trees->verified, hash);

    for (size_t i = 0; verified != NULL && i < verified->manifest.count; i++)
        if (verified->manifest.entries[i].is_large)
            return true;
    return false;
}

void tree_request_release(struct tree_request *request)
{
    struct tree *tree = request->tree;

    DL_DELETE(tree->requests, request);
    free(request);
    if (tree->requests == NULL && !is_being_built(tree))
        tree_free(tree);
}

enum tree_status tree_request_status(const struct tree_request *request, const char **ret_text)
{
    *ret_text = request->tree->text;
    return request->tree->status;
}

static void ignore_wake(void *data)
{
}

bool trees_restore(struct trees *trees, const char *hash)
{
    const struct tree *known = find(trees, hash);
    const bool has_vanished = !tree_disk_has(trees->directory, hash);
    struct tree_request *request;

    if (known != NULL && known->status != TREE_READY)
        return has_vanished;
    if (has_vanished)
        log_warn("%s/%s has vanished, with the files of a unit: fetching them again", trees->directory, hash);
    request = trees_request(trees, hash, ignore_wake, NULL);
    tree_request_verify(request);
    if (request->tree->status == TREE_READY)
        tree_request_release(request);
    else
        request->tree->restoring = request;
    return has_vanished;
}

static bool is_wanted(const struct trees *trees, const struct strlist *used, const char *hash)
{
    return find(trees, hash) != NULL || strlist_sorted_has(used, hash);
}

/* The names go at once, so that no later request finds a tree that the thread is about to delete. */
void trees_collect(struct trees *trees, const struct strlist *used)
{
    _cleanup_(strlist_done) struct strlist hashes = {0}, before = trees->kept;
    struct tree *tree, *next;

    HASH_ITER (hh, trees->by_hash, tree, next)
        if (!strlist_sorted_has(used, tree->hash))
            end_restoring(tree);
    trees->kept = (struct strlist){0};
    tree_disk_list(trees->directory, &hashes);
    strlist_sort(&hashes);
    for (size_t i = 0; i < before.count; i++) /* A tree may have vanished since the last check. */
        if (!strlist_sorted_has(&hashes, before.items[i]) && is_wanted(trees, used, before.items[i]))
            strlist_add(&trees->kept, before.items[i]);
    for (size_t i = 0; i < hashes.count; i++) {
        if (is_wanted(trees, used, hashes.items[i])) {
            strlist_add(&trees->kept, hashes.items[i]);
            continue;
        }
        forget_verified(trees, hashes.items[i]);
        tree_disk_discard(trees->directory, hashes.items[i]);
        trees->must_sweep = true;
    }
    strlist_sort(&trees->kept);
    /* An earlier fleetd may have left something behind. */
    trees->must_sweep = trees->must_sweep || !trees->has_swept;
    trees->has_swept = true;
    if (trees->must_sweep || trees->kept.count > 0)
        step_soon(trees);
}

void trees_receive(struct trees *trees, const Fleet__FilesReply *reply)
{
    struct tree *tree = find(trees, reply->manifest_hash);
    struct err err = {0};

    if (!streq(trees->asked, reply->manifest_hash))
        return;
    trees->asked[0] = '\0';
    step_soon(trees);
    if (tree == NULL || tree->status == TREE_READY || tree->reply != NULL)
        return;
    if (reply->refused) { /* A new leader may be about to request the revision again. */
        pause_tree(tree);
        set_status(tree, TREE_WAITING, "the leader has not assigned these files to this machine; retrying");
    } else if (reply->manifest.len == 0) {
        fail(tree, "the cluster no longer has the files of this revision");
    } else if (check_reply(reply, &tree->manifest, &err) < 0) {
        forget_reply(tree);
        fail(tree, err.text);
    } else {
        tree->reply = decode_copy(reply);
    }
}

void trees_session_opened(struct trees *trees)
{
    trees->asked[0] = '\0';
    if (trees->unready != NULL)
        step_soon(trees);
}
