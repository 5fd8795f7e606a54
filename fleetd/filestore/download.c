/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/download.h"

#include <errno.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/heap.h"
#include "fleetd/filestore/delta.h"
#include "fleetd/filestore/disk.h"
#include "fleetd/filestore/links.h"
#include "fleetd/filestore/serve.h"

#define RUNNING_MAX 6u
#define OWN_COPY    "" /* Among the sources. */

struct download {
    struct downloads *all;
    const struct download_callbacks *callbacks; /* NULL: it has ended, and waits for its jobs. */
    void *data;
    bool running;

    struct strlist sources;
    size_t source;     /* Index of the present one. */
    struct link *link; /* NULL: the source is OWN_COPY, or it has failed. */
    bool has_source;
    bool answered; /* The source has sent a piece. */
    bool resumed;  /* Other sources have sent the first pieces. */
    /* Sources in a row that have sent nothing; those of them without the file; wrong hashes. */
    unsigned failures, absences, mismatches;
    struct err trouble; /* The latest failure of a source. */

    struct delta *delta; /* By the list of the present source. */
    bool awaits_list;
    bool has_reused;   /* Some of the written bytes come from seeds. */
    bool avoids_seeds; /* They have failed once. */

    uint64_t asked, queued, written, reported; /* Offsets. */
    unsigned jobs;

    /* For the jobs. */
    struct file_id id;
    int fd;
    struct sha256_ctx hash;
    uint64_t hashed;

    struct download *prev, *next;
};

struct downloads {
    struct disk_queue *queue;
    struct local_store *store;
    struct links links;
    struct port *port;
    struct download *waiting, *running;
    unsigned running_count;
};

struct piece_job {
    struct disk_job job;
    struct download *download;
    char *own_path; /* The job reads the piece from here; NULL: it has the bytes, or a seed has. */
    struct delta_run run;
    bool unreadable;
    uint64_t offset;
    size_t size;
    uint8_t bytes[];
};

static void start_waiting(struct downloads *all);
static void advance(struct download *d);

/* ---- the end ---- */

static void download_free(struct download *d)
{
    if (d->fd >= 0)
        disk_queue_discard(d->all->queue, d->fd, NULL);
    strlist_done(&d->sources);
    free(d);
}

/* Frees the download, as soon as it has no job. */
static void end(struct download *d)
{
    struct downloads *all = d->all;

    link_give_back(TAKE_PTR(d->link));
    delta_free(TAKE_PTR(d->delta));
    d->callbacks = NULL;
    if (d->running) {
        DL_DELETE(all->running, d);
        all->running_count--;
    } else {
        DL_DELETE(all->waiting, d);
    }
    if (d->jobs == 0)
        download_free(d);
}

static void finish(struct download *d, int r, const struct err *err)
{
    const struct download_callbacks *callbacks = d->callbacks;
    struct downloads *all = d->all;
    const struct err why = *err;
    void *data = d->data;

    end(d);
    callbacks->on_done(r, why.text, data);
    start_waiting(all); /* Behind the jobs that the callback has added. */
}

void download_cancel(struct download *d)
{
    struct downloads *all;

    if (d == NULL)
        return;
    all = d->all;
    end(d);
    start_waiting(all);
}

/* ---- sources ---- */

static bool reads_own_copy(const struct download *d)
{
    return streq(d->sources.items[d->source], OWN_COPY);
}

static void drop_source(struct download *d, const char *why)
{
    if (why != NULL)
        err_set(&d->trouble, -EAGAIN, "cannot fetch it from %s: %s",
                reads_own_copy(d) ? "this host's file store" : d->sources.items[d->source], why);
    link_give_back(TAKE_PTR(d->link));
    d->absences += why == NULL;
    d->failures++;
    d->has_source = false;
    d->source = (d->source + 1) % d->sources.count;
}

static void give_up(struct download *d)
{
    struct err err = {0};

    /* A stored file is on a majority of the voters, so a minority that is down does not matter. */
    if (d->mismatches == 0 && 2 * d->absences >= d->failures && (d->absences > 0 || d->failures == 0))
        finish(d, err_set(&err, -ENOENT, "the file store does not have it"), &err);
    else
        finish(d, -EAGAIN, &d->trouble);
}

/* ---- pieces ---- */

static int write_piece(struct disk_job *base)
{
    struct piece_job *job = (struct piece_job *)base;
    struct download *d = job->download;
    int r = 0;

    if (job->offset == 0) {
        sha256_init(&d->hash);
        d->hashed = 0;
        r = disk_allocate(d->fd, d->id.size, &base->err);
    }
    if (r >= 0 && job->offset != d->hashed) /* An earlier piece has failed. */
        return -ECANCELED;
    if (r >= 0 && job->own_path != NULL) {
        r = disk_read_path(job->own_path, job->offset, job->bytes, job->size, &base->err);
        job->unreadable = r < 0;
    } else if (r >= 0 && job->run.fd >= 0) {
        r = disk_read(job->run.fd, job->run.offset, job->bytes, job->size, &base->err);
        job->unreadable = r < 0;
    }
    if (r >= 0)
        r = disk_write(d->fd, job->offset, job->bytes, job->size, &base->err);
    if (r < 0)
        return r;
    sha256_update(&d->hash, job->size, job->bytes);
    d->hashed += job->size;
    if (d->hashed < d->id.size)
        return 0;
    r = file_check_hash(&d->hash, &d->id, &base->err);
    if (r >= 0)
        r = disk_sync(d->fd, &base->err);
    if (r >= 0) /* Before the download ends: a program cannot be run while it is open for writing. */
        close(TAKE_FD(d->fd));
    return r;
}

static void complain(struct download *d, const char *why)
{
    if (d->has_source && reads_own_copy(d))
        local_store_suspect(d->all->store, &d->id);
    else if (d->link != NULL)
        link_complain(d->link, &d->id);
    if (d->has_source)
        drop_source(d, why);
}

static void take_result(struct download *d, const struct piece_job *job)
{
    const int r = job->job.r;

    if (job->unreadable ? job->run.fd >= 0 : r == -EBADMSG && d->has_reused) { /* A seed may have changed. */
        link_give_back(TAKE_PTR(d->link));
        d->has_source = d->has_reused = false;
        d->avoids_seeds = true;
        d->written = 0;
    } else if (job->unreadable) {
        complain(d, job->job.err.text);
    } else if (r == -EBADMSG) {
        err_set(&d->trouble, r, "%s", job->job.err.text);
        if (d->resumed) { /* The wrong bytes may be those of another source, so this one begins again. */
            link_give_back(TAKE_PTR(d->link));
            d->has_source = false;
        } else {
            complain(d, "its copy is damaged");
        }
        d->mismatches++;
        d->written = 0;
    } else if (r >= 0) {
        d->written = job->offset + job->size;
        if (job->run.fd >= 0) /* A source closes a link that is idle during a long copy. */
            d->failures = d->absences = 0;
    }
    if (r < 0 && r != -EBADMSG && r != -ECANCELED && !job->unreadable)
        finish(d, r, &job->job.err);
    else if (r >= 0 && d->written == d->id.size)
        finish(d, 0, &job->job.err);
    else
        advance(d);
}

static void on_written(struct disk_job *base)
{
    struct piece_job *job = (struct piece_job *)base;
    struct download *d = job->download;

    free(job->own_path);
    d->jobs--;
    if (d->callbacks != NULL)
        take_result(d, job);
    else if (d->jobs == 0)
        download_free(d);
}

static struct delta_run piece_at(const struct download *d, uint64_t offset)
{
    return delta_run_at(d->delta, offset, file_piece_size(&d->id, offset));
}

/* 'bytes' NULL: the piece comes from a seed, or from this host's copy. */
static void queue_piece(struct download *d, const void *bytes)
{
    const struct delta_run run = piece_at(d, d->queued);
    const size_t size = run.size;
    struct piece_job *job = xmalloc(sizeof *job + size);

    *job = (struct piece_job){
        .job = {.work = write_piece, .done = on_written},
        .download = d,
        .own_path = bytes == NULL && run.fd < 0 ? local_store_path(d->all->store, &d->id) : NULL,
        .run = run,
        .offset = d->queued,
        .size = size};
    if (bytes != NULL)
        memcpy(job->bytes, bytes, size);
    if (size == FILE_PIECE_SIZE)
        heap_keep_blocks();
    d->has_reused |= run.fd >= 0;
    d->queued += size;
    d->jobs++;
    disk_queue_add(d->all->queue, &job->job);
}

static void on_ready(void *data)
{
    advance(data);
}

static void on_piece(const Fleet__Piece *piece, void *data)
{
    struct download *d = data;

    if (piece->absent) {
        drop_source(d, NULL);
    } else if (piece->error[0] != '\0') {
        drop_source(d, piece->error);
    } else if (d->awaits_list) {
        d->awaits_list = false;
        d->answered = true;
        if (!delta_add_list(d->delta, piece->chunks.data, piece->chunks.len)) /* As from an older version. */
            delta_free(TAKE_PTR(d->delta));
    } else if (piece->data.len != piece_at(d, d->queued).size) {
        drop_source(d, "it has sent a piece of the wrong size");
    } else {
        d->answered = true;
        d->failures = d->absences = 0;
        queue_piece(d, piece->data.data);
    }
    advance(d);
}

static void on_failed(const char *why, void *data)
{
    struct download *d = data;

    d->link = NULL;
    drop_source(d, why);
    advance(d);
}

/* Returns false if there is no source left. */
static bool take_source(struct download *d)
{
    static const struct link_callbacks callbacks = {
        .on_open = on_ready, .on_piece = on_piece, .on_failed = on_failed};

    delta_free(TAKE_PTR(d->delta));
    while (d->failures < d->sources.count && d->mismatches < d->sources.count) {
        if (reads_own_copy(d) && !local_store_has(d->all->store, &d->id)) {
            drop_source(d, NULL);
        } else if (!reads_own_copy(d) && d->all->port == NULL) {
            drop_source(d, "this host is not connected to its cluster");
        } else {
            if (!reads_own_copy(d))
                d->link = link_take(&d->all->links, d->all->port, d->sources.items[d->source], &callbacks, d);
            if (d->link != NULL && !d->avoids_seeds)
                d->delta = delta_new(d->all->queue, d->all->store, &d->id, on_ready, d);
            d->has_source = true;
            d->answered = d->awaits_list = false;
            d->resumed = d->written > 0;
            d->asked = d->queued = d->written;
            return true;
        }
    }
    return false;
}

/* Another source begins only when the pieces of the previous one are written. */
static void advance(struct download *d)
{
    if (!d->has_source && d->jobs > 0)
        return;
    if (!d->has_source && !take_source(d)) {
        give_up(d);
        return;
    }
    if (d->link != NULL && !link_is_open(d->link))
        return;
    if (delta_state(d->delta) == DELTA_WANTS_LIST && !d->awaits_list) {
        d->awaits_list = true;
        link_ask(d->link, &d->id, delta_listed(d->delta), 0);
    }
    /* The first request goes alone, so that the link stays usable if the host lacks the file. */
    while (delta_state(d->delta) == DELTA_READY && d->asked < d->id.size &&
           d->asked - d->written < (d->answered || d->link == NULL ? TRANSFER_WINDOW : 1) * FILE_PIECE_SIZE) {
        const struct delta_run run = piece_at(d, d->asked);

        if (d->link != NULL && run.fd < 0)
            link_ask(d->link, &d->id, d->asked, run.size);
        else if (d->queued == d->asked) /* Pieces are written in order. */
            queue_piece(d, NULL);
        else
            return;
        d->asked += run.size;
    }
}

/* ---- the queue ---- */

struct start_job {
    struct disk_job job;
    struct download *download;
};

static int do_nothing(struct disk_job *job)
{
    return 0;
}

/* The turn through the disk queue keeps callbacks out of download_begin(). It also lets the store commit a
 * copy that has just arrived, which then is the first source. */
static void on_started(struct disk_job *job)
{
    struct download *d = ((struct start_job *)job)->download;
    struct strlist sources = {0};

    d->jobs--;
    if (d->callbacks == NULL) {
        download_free(d);
    } else if (d->id.size == 0) { /* It needs no source. */
        strlist_done(&d->sources);
        queue_piece(d, "");
    } else {
        if (local_store_has(d->all->store, &d->id))
            strlist_add(&sources, OWN_COPY);
        for (size_t i = 0; i < d->sources.count; i++)
            strlist_add(&sources, d->sources.items[i]);
        strlist_done(&d->sources);
        d->sources = sources;
        advance(d);
    }
}

static bool is_running(const struct downloads *all, const struct file_id *id)
{
    for (const struct download *d = all->running; d != NULL; d = d->next)
        if (d->id.size == id->size && streq(d->id.name, id->name))
            return true;
    return false;
}

/* A file is fetched once at a time: a voter that needs it for a unit, too, then reads its own copy. */
static struct download *next_waiting(const struct downloads *all)
{
    struct download *best = NULL;

    for (struct download *d = all->waiting; d != NULL; d = d->next)
        if ((best == NULL || d->id.size < best->id.size) && !is_running(all, &d->id))
            best = d;
    return best;
}

static void start_waiting(struct downloads *all)
{
    struct download *d;

    while (all->running_count < RUNNING_MAX && (d = next_waiting(all)) != NULL) {
        struct start_job *job = NEW0(struct start_job);

        DL_DELETE(all->waiting, d);
        DL_APPEND(all->running, d);
        all->running_count++;
        d->running = true;
        d->jobs++;
        *job = (struct start_job){.job = {.work = do_nothing, .done = on_started}, .download = d};
        disk_queue_add(all->queue, &job->job);
    }
}

struct download *download_begin(struct downloads *all, const struct file_id *id, int fd,
                                const struct strlist *sources, const struct download_callbacks *callbacks,
                                void *data)
{
    struct download *d = NEW0(struct download);

    d->all = all;
    d->callbacks = callbacks;
    d->data = data;
    d->id = *id;
    d->fd = fd;
    strlist_copy(&d->sources, sources);
    DL_APPEND(all->waiting, d);
    start_waiting(all);
    return d;
}

/* ---- life ---- */

struct downloads *downloads_new(struct disk_queue *queue, struct local_store *store)
{
    struct downloads *all = NEW0(struct downloads);

    all->queue = queue;
    all->store = store;
    return all;
}

void downloads_set_port(struct downloads *all, struct port *port)
{
    all->port = port;
}

void downloads_tick(struct downloads *all)
{
    links_tick(&all->links);
    for (struct download *d = all->running; d != NULL; d = d->next)
        if (d->written != d->reported && d->callbacks->on_progress != NULL) {
            d->reported = d->written;
            d->callbacks->on_progress(d->written, d->data);
        }
}

void downloads_free(struct downloads *all)
{
    free(all);
}
