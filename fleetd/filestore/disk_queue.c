/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/disk_queue.h"

#include <assert.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"

struct disk_queue {
    uv_loop_t *loop;
    struct disk_job *waiting, *running;
    uv_work_t work;
};

static void run_next(struct disk_queue *queue);

static void on_work(uv_work_t *work)
{
    struct disk_job *job = work->data;

    job->r = job->work(job);
}

static void on_work_done(uv_work_t *work, int status)
{
    struct disk_queue *queue = CONTAINER_OF(work, struct disk_queue, work);
    struct disk_job *job = TAKE_PTR(queue->running);

    run_next(queue); /* The disk works while the loop handles the result. */
    if (job->done != NULL)
        job->done(job);
    free(job);
}

static void run_next(struct disk_queue *queue)
{
    struct disk_job *job = queue->waiting;
    int r;

    if (queue->running != NULL || job == NULL)
        return;
    DL_DELETE(queue->waiting, job);
    queue->work.data = queue->running = job;
    r = uv_queue_work(queue->loop, &queue->work, on_work, on_work_done);
    assert(r == 0);
}

void disk_queue_add(struct disk_queue *queue, struct disk_job *job)
{
    DL_APPEND(queue->waiting, job);
    run_next(queue);
}

struct discard_job {
    struct disk_job job;
    int fd;
    char path[];
};

static int discard(struct disk_job *base)
{
    struct discard_job *job = (struct discard_job *)base;

    closep(&job->fd);
    if (job->path[0] != '\0')
        (void)unlink(job->path);
    return 0;
}

void disk_queue_discard(struct disk_queue *queue, int fd, const char *path)
{
    const size_t size = path != NULL ? strlen(path) : 0;
    struct discard_job *job = xcalloc(1, sizeof *job + size + 1);

    job->job.work = discard;
    job->fd = fd;
    if (path != NULL)
        memcpy(job->path, path, size + 1);
    disk_queue_add(queue, &job->job);
}

struct disk_queue *disk_queue_new(uv_loop_t *loop)
{
    struct disk_queue *queue = NEW0(struct disk_queue);

    queue->loop = loop;
    return queue;
}

void disk_queue_free(struct disk_queue *queue)
{
    assert(queue->running == NULL);
    free(queue);
}
