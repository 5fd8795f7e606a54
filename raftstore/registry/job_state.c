/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/job_state.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/numbering.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/state.h"

/* ---- questions ---- */

/* The job of a timer is never finished: its last run counts. */
static enum job_state state_of_last_run(const struct registry_unit *job)
{
    for (size_t i = job->runs.count; i-- > 0;) {
        const struct registry_run *run = &job->runs.items[i];

        if (run->result == RUN_INTERRUPTED || run->generation < job->runs.launch ||
            !streq(run->hash, job->content->hash))
            continue;
        return run->result == RUN_SUCCEEDED ? JOB_SUCCEEDED : JOB_FAILED;
    }
    return JOB_IDLE;
}

static enum job_state state_of_instance(const struct registry_unit *job)
{
    if (job->desired == UNIT_STATE_LAUNCHED)
        return JOB_PENDING;
    if (job->runs.finished == RUN_NONE)
        return state_of_last_run(job);
    return job->runs.finished == RUN_SUCCEEDED ? JOB_SUCCEEDED : JOB_FAILED;
}

enum job_state registry_job_state(const struct registry *registry, const char *name)
{
    const struct registry_unit *job = registry_unit(registry, name), *instance;
    enum job_state state = JOB_IDLE;

    if (job == NULL)
        return strlist_has(&registry->destroyed_jobs, name) ? JOB_SUCCEEDED : JOB_MISSING;
    if (!job->requirements->job.run_once || job->requirements->global)
        return JOB_NOT_A_JOB;
    if (registry_replicas_missing(job) > 0 && registry_is_growing(registry))
        return JOB_PENDING;
    for (size_t i = 0; (instance = registry_rollout_instance(registry, job, i)) != NULL; i++) {
        const enum job_state own = state_of_instance(instance);

        if (own == JOB_FAILED)
            return own;
        if (i == 0 || state == JOB_SUCCEEDED)
            state = own;
    }
    return state;
}

const struct strlist *registry_destroyed_jobs(const struct registry *registry)
{
    return &registry->destroyed_jobs;
}

const struct registry_run *registry_last_success(const struct registry_unit *job)
{
    for (size_t i = job->runs.count; i-- > 0;)
        if (job->runs.items[i].result == RUN_SUCCEEDED)
            return &job->runs.items[i];
    return NULL;
}

/* ---- the successes of destroyed jobs ---- */

void registry_keep_success(struct registry *registry, const char *name)
{
    if (registry->level < FEATURE_LEVEL_NEEDED_JOBS)
        return;
    strlist_remove(&registry->destroyed_jobs, name);
    if (registry_job_state(registry, name) == JOB_SUCCEEDED)
        strlist_add(&registry->destroyed_jobs, name);
}

static void add_named(const struct requirements *r, struct numbering *named)
{
    const struct strlist *lists[] = {&r->service.jobs, &r->dependencies.required, &r->dependencies.wanted,
                                     &r->machine_of};

    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        for (size_t j = 0; j < lists[i]->count; j++)
            numbering_intern(named, lists[i]->items[j]);
}

/* Adds the names in the revision that the unit's instances are about to get. */
static void add_named_by_rollout(const struct registry *registry, const struct registry_unit *unit,
                                 struct numbering *named)
{
    const struct registry_content *content = registry_wanted_content(unit);
    const struct registry_unit *instance;
    bool vary = true;

    for (size_t i = 0; vary && (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++) {
        _cleanup_(requirements_freep) struct requirements *r =
            registry_content_requirements(content, instance->name);

        add_named(r, named);
        vary = r->dependencies.vary;
    }
}

/* Whether a stored unit names the job. */
static bool is_named(const struct registry *registry, const char *job)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_NAMING, job) {
        _cleanup_(numbering_done) struct numbering named = {0};
        uint32_t count;

        add_named(unit->requirements, &named);
        count = named.count;
        if (numbering_intern(&named, job) <= count)
            return true;
    }
    return false;
}

void registry_forget_unused_successes(struct registry *registry)
{
    _cleanup_(numbering_done) struct numbering named = {0};
    struct strlist *jobs = &registry->destroyed_jobs, kept = {0};
    uint32_t count;

    if (jobs->count == 0)
        return;
    registry_index_changes(registry);
    if (registry_is_growing(registry)) /* The replicas that are yet to come may name any of them. */
        return;
    for (const struct registry_unit *unit = registry_first_rollout(registry); unit != NULL;
         unit = registry_next_rollout(unit))
        add_named_by_rollout(registry, unit, &named);
    count = named.count;
    for (size_t i = 0; i < jobs->count; i++)
        if ((numbering_intern(&named, jobs->items[i]) <= count || is_named(registry, jobs->items[i])) &&
            registry_unit(registry, jobs->items[i]) == NULL)
            strlist_add(&kept, jobs->items[i]);
    strlist_done(jobs);
    for (size_t i = kept.count > DESTROYED_JOBS_MAX ? kept.count - DESTROYED_JOBS_MAX : 0; i < kept.count;
         i++)
        strlist_add(jobs, kept.items[i]);
    strlist_done(&kept);
}
