/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/delta.h"

#include <assert.h>
#include <fcntl.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/directory.h"
#include "base/heap.h"
#include "base/times.h"
#include "fleetd/filestore/disk.h"

#define FILE_SIZE_MIN (2 * CHUNK_SPAN)
#define SEEDS_MAX     16u
#define SAMPLES       8u     /* A seed is read in full only if one of these spans has a missing chunk. */
#define SEARCH_MS     20000u /* The sender waits meanwhile. */

#define CMP(a, b) (((a) > (b)) - ((a) < (b)))

struct seed {
    char *path;
    uint64_t size, distance; /* From the file's size, coarsely. */
    time_t modified;
    int fd;
};

struct part {
    struct chunk chunk;
    uint64_t offset, end, seed_offset;
    int fd; /* Of the seed; -1: the chunk is missing. */
};

struct delta {
    struct disk_queue *queue;
    void (*wake)(void *data); /* NULL: it was freed while BUSY. */
    void *data;
    enum delta_state state;

    /* These belong to the job while BUSY. */
    const struct strlist *directories;
    uint64_t size, listed, deadline_ms;
    struct part *parts; /* Sorted by chunk during the search, otherwise by offset. */
    struct seed *seeds;
    size_t part_count, part_capacity, seed_count, seed_capacity;
    size_t seed;     /* The search is at this one. */
    uint64_t offset; /* In that seed. */
    bool is_similar; /* A sample of that seed has matched. */
};

struct step_job {
    struct disk_job job;
    struct delta *delta;
};

/* The likeliest predecessor comes first: the newest file of about the same size. */
static int compare_seeds(const void *left, const void *right)
{
    const struct seed *a = left, *b = right;

    return CMP(a->distance, b->distance) ?: CMP(b->modified, a->modified);
}

static int compare_chunks(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct chunk));
}

/* Parts that overlap are equal. */
static int compare_offsets(const void *left, const void *right)
{
    const struct part *a = left, *b = right;

    return a->end <= b->offset ? -1 : a->offset >= b->end;
}

/* ---- jobs; each returns the next state ---- */

static void add_seeds(struct delta *d, const char *directory)
{
    _cleanup_(closedirp) DIR *dir = opendir(directory);
    struct stat st;

    DIRECTORY_FOREACH (entry, dir) {
        /* ".x" marks a program, and any other suffix a partial file. */
        if (!streq(strrchr(entry->d_name, '.') ?: ".x", ".x") ||
            fstatat(dirfd(dir), entry->d_name, &st, AT_SYMLINK_NOFOLLOW) < 0 || !S_ISREG(st.st_mode) ||
            (uint64_t)st.st_size < d->size / 4)
            continue;
        GROW(d->seeds, d->seed_capacity, d->seed_count + 1);
        d->seeds[d->seed_count++] =
            (struct seed){.path = xasprintf("%s/%s", directory, entry->d_name),
                          .size = (uint64_t)st.st_size,
                          .distance = (uint64_t)llabs(st.st_size - (off_t)d->size) / (d->size / 64),
                          .modified = st.st_mtime,
                          .fd = -1};
    }
}

static int find_seeds(struct disk_job *job)
{
    struct delta *d = ((struct step_job *)job)->delta;

    for (size_t i = 0; i < d->directories->count; i++)
        add_seeds(d, d->directories->items[i]);
    if (d->seed_count == 0)
        return DELTA_READY;
    qsort(d->seeds, d->seed_count, sizeof *d->seeds, compare_seeds);
    while (d->seed_count > MIN(SEEDS_MAX, 1 + d->size / FILE_SIZE_MIN)) /* Sampling has its cost, too. */
        free(d->seeds[--d->seed_count].path);
    return DELTA_WANTS_LIST;
}

/* Returns whether the chunk was missing. A small one never counts: a sender could guess its bytes. */
static bool note_found(struct delta *d, const struct chunk *chunk, int fd, uint64_t offset)
{
    struct part *part = bsearch(chunk, d->parts, d->part_count, sizeof *part, compare_chunks);

    if (part == NULL || part->fd >= 0 || chunk_size(chunk) < CHUNK_SIZE_MIN)
        return false;
    while (part > d->parts && compare_chunks(part - 1, chunk) == 0)
        part--;
    for (; part < d->parts + d->part_count && compare_chunks(part, chunk) == 0; part++) {
        part->fd = fd;
        part->seed_offset = offset;
    }
    return true;
}

/* Returns false at the end of the seed, or if it cannot be read. */
static bool search_span(struct delta *d, struct seed *seed)
{
    struct chunk_list list;
    bool found = false;

    if (seed->fd < 0)
        seed->fd = open(seed->path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (seed->fd < 0 || disk_read_chunks(seed->fd, d->offset, seed->size, &list, NULL) < 0)
        return false;
    for (size_t i = 0; i < list.count; i++) {
        found |= note_found(d, &list.items[i], seed->fd, d->offset);
        d->offset += chunk_size(&list.items[i]);
    }
    if (!d->is_similar)
        d->offset = found ? 0 : d->offset + seed->size / SAMPLES;
    d->is_similar |= found;
    return d->offset < seed->size;
}

static int search(struct disk_job *job)
{
    struct delta *d = ((struct step_job *)job)->delta;

    if (!search_span(d, &d->seeds[d->seed])) {
        d->seed++;
        d->offset = 0;
        d->is_similar = false;
    }
    if (d->seed < d->seed_count && now_ms() < d->deadline_ms)
        return DELTA_BUSY;
    qsort(d->parts, d->part_count, sizeof *d->parts, compare_offsets);
    return DELTA_READY;
}

/* ---- on the loop ---- */

static void on_step(struct disk_job *job);

static void add_step(struct delta *d, int (*work)(struct disk_job *job))
{
    const struct step_job job = {.job = {.work = work, .done = on_step}, .delta = d};

    d->state = DELTA_BUSY;
    heap_keep_blocks();
    disk_queue_add(d->queue, xmemdup(&job, sizeof job));
}

static void on_step(struct disk_job *job)
{
    struct delta *d = ((struct step_job *)job)->delta;

    d->state = d->wake != NULL ? (enum delta_state)job->r : DELTA_READY;
    if (d->wake == NULL)
        delta_free(d);
    else if (d->state == DELTA_BUSY)
        add_step(d, search);
    else
        d->wake(d->data);
}

struct delta *delta_new(struct disk_queue *queue, struct local_store *store, const struct file_id *id,
                        void (*wake)(void *data), void *data)
{
    struct delta *d;

    if (id->size < FILE_SIZE_MIN)
        return NULL;
    d = NEW0(struct delta);
    *d = (struct delta){.queue = queue, .wake = wake, .data = data, .size = id->size};
    d->directories = local_store_seed_directories(store);
    add_step(d, find_seeds);
    return d;
}

void delta_free(struct delta *d)
{
    if (d == NULL)
        return;
    d->wake = NULL;
    if (d->state == DELTA_BUSY)
        return;
    for (size_t i = 0; i < d->seed_count; i++) {
        disk_queue_discard(d->queue, d->seeds[i].fd, NULL);
        free(d->seeds[i].path);
    }
    free(d->seeds);
    free(d->parts);
    free(d);
}

enum delta_state delta_state(const struct delta *d)
{
    return d != NULL ? d->state : DELTA_READY;
}

uint64_t delta_listed(const struct delta *d)
{
    return d->listed;
}

bool delta_add_list(struct delta *d, const void *bytes, size_t size)
{
    const struct chunk *chunks = bytes;

    assert(d->state == DELTA_WANTS_LIST);
    if (!chunks_are_valid(bytes, size, d->size - d->listed))
        return false;
    for (size_t i = 0; i < size / sizeof *chunks; i++) {
        GROW(d->parts, d->part_capacity, d->part_count + 1);
        d->parts[d->part_count] = (struct part){.chunk = chunks[i], .offset = d->listed, .fd = -1};
        d->listed += chunk_size(&chunks[i]);
        d->parts[d->part_count++].end = d->listed;
    }
    if (d->listed == d->size) {
        d->deadline_ms = now_ms() + SEARCH_MS;
        qsort(d->parts, d->part_count, sizeof *d->parts, compare_chunks);
        add_step(d, search);
    }
    return true;
}

struct delta_run delta_run_at(const struct delta *d, uint64_t offset, size_t limit)
{
    const struct part byte = {.offset = offset, .end = offset + 1}, *part;
    struct delta_run run;

    assert(delta_state(d) == DELTA_READY);
    if (d == NULL || d->part_count == 0)
        return (struct delta_run){.fd = -1, .size = limit};
    part = bsearch(&byte, d->parts, d->part_count, sizeof *part, compare_offsets);
    assert(part != NULL && offset + limit <= d->size);
    run = (struct delta_run){.fd = part->fd, .offset = part->seed_offset + (offset - part->offset)};
    do {
        run.size = MIN(limit, part->end - offset);
        part++;
    } while (run.size < limit && part->fd == run.fd &&
             (run.fd < 0 || part->seed_offset == run.offset + run.size));
    return run;
}
