/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/verify.h"

#include <errno.h>
#include <fcntl.h>

#include "base/alloc.h"
#include "fleetd/filestore/disk.h"

#define PIECES_PER_JOB 16u
#define JOBS_PER_PAUSE 4u

struct verification {
    struct disk_queue *queue;
    verify_done *done; /* NULL: cancelled. */
    void *data;
    bool paced, paused;
    unsigned jobs;

    /* These belong to the job, while there is one. */
    char *path;
    struct file_id id;
    int fd;
    uint64_t offset;
    struct sha256_ctx hash;
    uint8_t piece[FILE_PIECE_SIZE];
};

struct step_job {
    struct disk_job job;
    struct verification *verification;
};

static void verification_free(struct verification *v)
{
    disk_queue_discard(v->queue, v->fd, NULL);
    free(v->path);
    free(v);
}

static int step(struct disk_job *job)
{
    struct verification *v = ((struct step_job *)job)->verification;

    if (v->fd < 0)
        v->fd = open(v->path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (v->fd < 0)
        return err_set(&job->err, -errno, "cannot open the file: %m");
    for (unsigned i = 0; i < PIECES_PER_JOB && v->offset < v->id.size; i++) {
        const size_t size = file_piece_size(&v->id, v->offset);
        const int r = disk_read(v->fd, v->offset, v->piece, size, &job->err);

        if (r < 0)
            return r;
        sha256_update(&v->hash, size, v->piece);
        v->offset += size;
    }
    return v->offset == v->id.size ? file_check_hash(&v->hash, &v->id, &job->err) : 0;
}

static void on_step(struct disk_job *job)
{
    struct verification *v = ((struct step_job *)job)->verification;

    if (v->done != NULL && job->r >= 0 && v->offset < v->id.size) {
        v->paused = true;
        if (!v->paced || ++v->jobs % JOBS_PER_PAUSE != 0)
            verify_continue(v);
        return;
    }
    if (v->done != NULL)
        v->done(job->r, &job->err, v->data);
    verification_free(v);
}

void verify_continue(struct verification *v)
{
    struct step_job *job;

    if (!v->paused)
        return;
    v->paused = false;
    job = NEW0(struct step_job);
    *job = (struct step_job){.job = {.work = step, .done = on_step}, .verification = v};
    disk_queue_add(v->queue, &job->job);
}

struct verification *verify_begin(struct disk_queue *queue, const char *path, const struct file_id *id,
                                  bool paced, verify_done *done, void *data)
{
    struct verification *v = NEW0(struct verification);

    v->queue = queue;
    v->done = done;
    v->data = data;
    v->paced = paced;
    v->paused = true;
    v->path = xstrdup(path);
    v->id = *id;
    v->fd = -1;
    sha256_init(&v->hash);
    verify_continue(v);
    return v;
}

void verify_cancel(struct verification *v)
{
    if (v != NULL && v->paused)
        verification_free(v);
    else if (v != NULL)
        v->done = NULL;
}
