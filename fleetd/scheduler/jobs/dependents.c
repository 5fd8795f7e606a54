/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/jobs/dependents.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "raftstore/registry/job_state.h"
#include "raftstore/registry/replicas.h"

#define REPLICAS_ASKED 8u /* The oldest replicas of a template stand for all. */

static bool is_enabled(const struct scheduler *scheduler)
{
    return registry_level(scheduler->registry) >= FEATURE_LEVEL_NEEDED_JOBS;
}

/* Whether fleet decides when the unit runs, and systemd must not start it for another unit. */
static bool is_own_job(const struct scheduler *scheduler, const char *name)
{
    const struct registry_unit *job = registry_unit(scheduler->registry, name);

    if (job == NULL)
        return registry_job_state(scheduler->registry, name) == JOB_SUCCEEDED;
    return scheduler_is_job(job) && job->desired != UNIT_STATE_LOADED;
}

/* ---- waiting ---- */

/* Whether the job comes after the unit. Cycles are refused only among Needs=. */
static bool is_needed_by(const struct registry_unit *job, const char *unit, const struct requirements *r)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    if (job == NULL)
        return false;
    service_add_names(&r->service, unit, &names);
    for (size_t i = 0; i < names.count; i++)
        if (strlist_has(&job->requirements->service.needs, names.items[i]))
            return true;
    return strlist_has(&job->requirements->service.jobs, unit) ||
           strlist_has(&job->requirements->dependencies.after, unit);
}

/* Whether a job in the unit's Requires= or Wants= holds it back. Even without After= the unit waits for the
 * job's end: a start just after that end would run the job again. */
static bool holds_back(const struct scheduler *scheduler, const char *unit, const struct requirements *r,
                       const char *job)
{
    const enum job_state state = registry_job_state(scheduler->registry, job);
    const bool must_succeed =
        strlist_has(&r->dependencies.required, job) && strlist_has(&r->dependencies.after, job);

    return (state == JOB_PENDING || (must_succeed && state != JOB_SUCCEEDED)) &&
           !is_needed_by(registry_unit(scheduler->registry, job), unit, r);
}

void scheduler_add_unfinished_jobs(const struct scheduler *scheduler, const char *unit,
                                   const struct requirements *requirements, struct strlist *jobs)
{
    const struct strlist *needed = &requirements->service.jobs;
    _cleanup_(strlist_done) struct strlist pulled = {0};

    if (!is_enabled(scheduler))
        return;
    for (size_t i = 0; i < needed->count; i++)
        if (registry_job_state(scheduler->registry, needed->items[i]) != JOB_SUCCEEDED &&
            !strlist_has(jobs, needed->items[i]))
            strlist_add(jobs, needed->items[i]);
    scheduler_add_pulled_jobs(scheduler, requirements, &pulled);
    for (size_t i = 0; i < pulled.count; i++)
        if (holds_back(scheduler, unit, requirements, pulled.items[i]) && !strlist_has(jobs, pulled.items[i]))
            strlist_add(jobs, pulled.items[i]);
}

/* A replica that is added joins the others, whatever has become of their jobs since they started. */
static bool joins_running_replicas(const struct scheduler *scheduler, const struct registry_unit *template,
                                   const struct registry_unit *unit)
{
    const struct registry_unit *other;

    if (unit->requirements->dependencies.vary)
        return false; /* Each replica may have a job of its own. */
    for (size_t i = 0;
         i < REPLICAS_ASKED && (other = registry_rollout_instance(scheduler->registry, template, i)) != NULL;
         i++)
        if (other->has_run && other->content == unit->content)
            return true;
    return false;
}

static bool revision_has_run(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_unit *template = registry_replica_template(scheduler->registry, unit->name),
                               *root = template != NULL ? template : unit;
    const struct registry_revision *rollout = registry_rollout(root), *healthy = registry_last_healthy(root);

    if (unit->requirements->job.run_once)
        return false;
    /* The old revision may always run while the new one waits, and when it is rolled back to. */
    if (rollout != NULL && healthy != NULL && healthy->content == unit->content &&
        (rollout->content != unit->content || rollout->back))
        return true;
    return unit->has_run || (template != NULL && joins_running_replicas(scheduler, template, unit));
}

/* The revision before a deferred one counts as healthy without a proof, so its jobs may never have run. */
static bool lacks_first_success(const struct registry *registry, const struct registry_unit *unit,
                                const char *name)
{
    const struct registry_unit *job = registry_unit(registry, name);

    for (size_t i = 0; job != NULL && i < job->runs.count; i++)
        if (job->runs.items[i].result == RUN_SUCCEEDED)
            return false;
    return !unit->has_run && registry_is_deferred(registry_history_owner(registry, unit));
}

void scheduler_add_awaited_jobs(const struct scheduler *scheduler, const struct registry_unit *unit,
                                struct strlist *jobs)
{
    _cleanup_(strlist_done) struct strlist unfinished = {0};

    if (unit->desired != UNIT_STATE_LAUNCHED)
        return;
    scheduler_add_unfinished_jobs(scheduler, unit->name, unit->requirements, &unfinished);
    for (size_t i = 0; i < unfinished.count; i++)
        if ((!revision_has_run(scheduler, unit) ||
             lacks_first_success(scheduler->registry, unit, unfinished.items[i])) &&
            !strlist_has(jobs, unfinished.items[i]))
            strlist_add(jobs, unfinished.items[i]);
}

bool scheduler_awaits_job(const struct scheduler *scheduler, const struct registry_unit *unit,
                          const char *job)
{
    _cleanup_(strlist_done) struct strlist jobs = {0};

    if (unit != NULL && unit->desired == UNIT_STATE_LAUNCHED)
        scheduler_add_unfinished_jobs(scheduler, unit->name, unit->requirements, &jobs);
    return strlist_has(&jobs, job);
}

static char *job_state_text(const struct scheduler *scheduler, const char *name)
{
    const struct registry_unit *job = registry_unit(scheduler->registry, name);
    const struct registry_run *last = job != NULL ? registry_last_run(job) : NULL;

    switch (registry_job_state(scheduler->registry, name)) {
    case JOB_MISSING: return xstrdup("no such unit exists");
    case JOB_NOT_A_JOB: return xstrdup("the unit has no RunOnce=yes");
    case JOB_IDLE: return xasprintf("it is not started (fleetctl start %s)", name);
    case JOB_FAILED:
        return last != NULL && last->reason[0] != '\0' ? xasprintf("it has failed (%s)", last->reason)
                                                       : xstrdup("it has failed");
    default: return xstrdup("it has not finished");
    }
}

char *scheduler_awaited_job_text(const struct scheduler *scheduler, const char *job)
{
    _cleanup_(freep) char *state = job_state_text(scheduler, job);

    return xasprintf("waiting for job %s: %s", job, state);
}

/* ---- Requires= and Wants= ---- */

void scheduler_add_pulled_jobs(const struct scheduler *scheduler, const struct requirements *requirements,
                               struct strlist *jobs)
{
    const struct strlist *lists[] = {&requirements->dependencies.required,
                                     &requirements->dependencies.wanted};

    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        for (size_t j = 0; j < lists[i]->count; j++)
            if (is_own_job(scheduler, lists[i]->items[j]) && !strlist_has(jobs, lists[i]->items[j]))
                strlist_add(jobs, lists[i]->items[j]);
}

bool scheduler_depends_on_jobs(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    _cleanup_(strlist_done) struct strlist pulled = {0};

    scheduler_add_pulled_jobs(scheduler, unit->requirements, &pulled);
    return pulled.count + unit->requirements->service.jobs.count > 0;
}

/* ---- MachineOf= ---- */

bool scheduler_job_has_ended(const struct scheduler *scheduler, const char *name)
{
    const struct registry_unit *job = registry_unit(scheduler->registry, name);

    return is_enabled(scheduler) && is_own_job(scheduler, name) &&
           (job == NULL || job->runs.finished != RUN_NONE || registry_last_success(job) != NULL);
}

const char *scheduler_machine_of_ended_job(const struct scheduler *scheduler,
                                           const struct registry_unit *unit)
{
    const struct strlist *peers = &unit->requirements->machine_of;

    for (size_t i = 0; i < peers->count; i++) {
        const struct registry_unit *job = registry_unit(scheduler->registry, peers->items[i]);
        const struct registry_run *run = job != NULL ? registry_last_success(job) : NULL;

        if (run != NULL && scheduler_job_has_ended(scheduler, job->name))
            return job->target[0] != '\0' ? job->target : run->machine_id;
    }
    return NULL;
}

const char *scheduler_queued_peer(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct strlist *peers = &unit->requirements->machine_of;

    for (size_t i = 0; i < peers->count && is_enabled(scheduler); i++) {
        const struct registry_unit *job = registry_unit(scheduler->registry, peers->items[i]);

        if (job != NULL && scheduler_is_job(job) && job->desired == UNIT_STATE_LAUNCHED &&
            job->target[0] == '\0' && !scheduler_job_has_ended(scheduler, job->name))
            return job->name;
    }
    return NULL;
}

/* ---- changes ---- */

static void mark_dependents_of(struct scheduler *scheduler, const char *job)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, scheduler->registry, INDEX_NAMING, job) {
        const struct requirements *r = unit->requirements;

        if (strlist_has(&r->dependencies.required, job) || strlist_has(&r->dependencies.wanted, job))
            scheduler_mark(scheduler, unit->name)->environment = true;
        else if (strlist_has(&r->service.jobs, job) || strlist_has(&r->machine_of, job))
            scheduler_mark(scheduler, unit->name);
    }
}

void scheduler_mark_dependents(struct scheduler *scheduler, struct effects *out)
{
    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next) {
        const struct registry_unit *template;

        /* A unit that does not exist may have been a job. */
        if (mark->found != NULL && !scheduler_is_job(mark->found))
            continue;
        template = registry_replica_template(scheduler->registry, mark->unit);
        if (template != NULL)
            scheduler_mark(scheduler, template->name);
        mark_dependents_of(scheduler, mark->unit);
    }
}
