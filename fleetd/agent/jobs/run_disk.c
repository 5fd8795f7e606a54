/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/run_disk.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/agent/jobs/run_files.h"

enum deed { DEED_WRITE, DEED_SYNC, DEED_REMOVE };

struct run_work {
    uv_work_t work;
    struct agent *agent;
    const char *directory; /* The agent's, which waits for the thread before it closes. */
    struct run_deed {
        enum deed deed;
        struct agent_run run; /* DEED_WRITE: the whole run; otherwise only its invocation. */
    } * deeds;
    size_t count, capacity;
};

static void on_work(uv_work_t *request)
{
    const struct run_work *work = request->data;

    for (size_t i = 0; i < work->count; i++) {
        const struct run_deed *deed = &work->deeds[i];
        struct err err = {0};
        int r = 0;

        if (deed->deed == DEED_WRITE)
            r = run_files_write(work->directory, &deed->run, &err);
        else if (deed->deed == DEED_SYNC)
            r = run_files_sync(work->directory, deed->run.invocation, &err);
        else
            run_files_remove(work->directory, deed->run.invocation);
        if (r < 0)
            log_warn("%s: if this host reboots before it reaches the leader, a job may run once more",
                     err_text(&err, r));
    }
    run_files_remove_links(work->directory);
}

static void work_start(struct agent *agent);

static void on_work_done(uv_work_t *request, int status)
{
    struct run_work *work = request->data;
    struct agent *agent = work->agent;

    free(work->deeds);
    free(work);
    agent->runs.works = false;
    if (agent->runs.waiting != NULL)
        work_start(agent);
    else if (agent->closing)
        agent_part_closed(agent);
}

static void work_start(struct agent *agent)
{
    struct run_work *work = TAKE_PTR(agent->runs.waiting);

    work->work.data = work;
    agent->runs.works = true;
    if (uv_queue_work(agent->loop, &work->work, on_work, on_work_done) < 0)
        abort(); /* Fails only without a callback. */
}

/* Has the thread do this after all that it was given before. */
static void add(struct agent *agent, enum deed deed, const struct agent_run *run)
{
    struct run_work *work = agent->runs.waiting;

    if (agent->runs.directory == NULL)
        return;
    if (work == NULL) {
        work = agent->runs.waiting = NEW0(struct run_work);
        work->agent = agent;
        work->directory = agent->runs.directory;
    }
    GROW(work->deeds, work->capacity, work->count + 1);
    work->deeds[work->count++] = (struct run_deed){.deed = deed, .run = *run};
    if (!agent->runs.works)
        work_start(agent);
}

void run_disk_write(struct agent *agent, const struct agent_run *run)
{
    add(agent, DEED_WRITE, run);
}

static void add_for(struct agent *agent, enum deed deed, const char *invocation)
{
    struct agent_run run = {0};

    snprintf(run.invocation, sizeof run.invocation, "%s", invocation);
    add(agent, deed, &run);
}

void run_disk_sync(struct agent *agent, const char *invocation)
{
    add_for(agent, DEED_SYNC, invocation);
}

void run_disk_remove(struct agent *agent, const char *invocation)
{
    add_for(agent, DEED_REMOVE, invocation);
}

bool run_disk_is_busy(const struct agent *agent)
{
    return agent->runs.works;
}
