/* SPDX-License-Identifier: Apache-2.0 */
/* Law 22: a job that has succeeded runs again only if a user asks for it, and a planned time whose run has
 * succeeded, or is still going on, does not run again. A unit does not start before the jobs in its Needs=
 * have succeeded. */
#include <config.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "tests/sim/swarm/swarm.h"

struct run_origin {
    const struct sim_host *host;
    uint64_t began_ms;
};

/* The last successful run of a unit. */
struct success {
    char unit[32], hash[UNIT_HASH_SIZE];
    struct run_origin last, planned; /* Of that run, and of the one for 'planned_wall_ms'. */
    uint64_t ms, version;
    uint64_t generation;      /* For which fleetd has started it. */
    uint64_t planned_wall_ms; /* The newest planned time whose run has succeeded; 0: there is none. */
    uint64_t begun_wall_ms;   /* The newest planned time whose run has begun. */
    bool is_spent;            /* A user has asked for another run since. */
    bool may_be_forgotten;    /* The host's disk was full, or a backup was restored. */
    bool ran_at_restore;      /* The cluster cannot know which jobs have succeeded before its start. */
    struct success *next;
};

static struct success *successes;

void swarm_runs_begin(void)
{
    successes = NULL;
}

void swarm_runs_end(void)
{
    struct success *success, *next;

    LL_FOREACH_SAFE (successes, success, next) {
        free(success);
    }
}

static struct success *success_of(const char *unit)
{
    struct success *success;

    LL_FOREACH (successes, success)
        if (streq(success->unit, unit))
            return success;
    success = NEW0(struct success);
    snprintf(success->unit, sizeof success->unit, "%s", unit);
    LL_PREPEND(successes, success);
    return success;
}

uint64_t swarm_success_ms(const char *unit)
{
    return success_of(unit)->ms;
}

void swarm_runs_succeeded(const struct sim_host *host, const struct sim_unit *unit)
{
    struct success *success = success_of(unit->name);

    if (unit->triggered_for_wall_ms != 0 && unit->triggered_for_wall_ms < success->planned_wall_ms)
        return; /* Another host has run a later planned time. */
    memcpy(success->hash, swarm_revision_of(unit), sizeof success->hash);
    success->last = (struct run_origin){host, unit->began_ms};
    if (unit->triggered_for_wall_ms != 0)
        success->planned = success->last;
    success->ms = sim.now_ms;
    success->version = sim_truth_version();
    success->generation = unit->since_generation;
    success->is_spent = false;
    success->may_be_forgotten = host->disk_full || (sim_is_job(unit->name) && unit->loaded_dropin.job == 0);
    if (unit->triggered_for_wall_ms > success->planned_wall_ms)
        success->planned_wall_ms = unit->triggered_for_wall_ms;
}

void swarm_runs_at_rest(void)
{
    struct success *success;

    LL_FOREACH (successes, success)
        success->is_spent =
            success->is_spent || swarm_is_taken(swarm_app_of(success->unit), success->generation);
}

void swarm_runs_restored(void)
{
    for (struct success *success = successes; success != NULL; success = success->next)
        success->may_be_forgotten = true;
    for (unsigned i = 0; i < swarm.host_count; i++)
        for (const struct sim_unit *unit = sim_systemd_units(&sim.hosts[i]); unit != NULL; unit = unit->next)
            if (unit->running && registry_unit(sim_truth(), unit->name) != NULL)
                success_of(unit->name)->ran_at_restore = true;
}

/* Whether the cluster may not have heard of the success in time: it has given up one of the two hosts. */
static bool may_be_unknown(const struct success *success, const struct run_origin *run,
                           const struct sim_host *host)
{
    const uint64_t since_ms = run->began_ms > SIM_TTL_MS ? run->began_ms - SIM_TTL_MS : 0;

    return success->may_be_forgotten ||
           (!swarm_is_quiet_since(since_ms) &&
            (swarm_was_given_up(run->host, 0, 0) || swarm_was_given_up(host, 0, 0)));
}

static void check_planned(const struct sim_host *host, const struct sim_unit *unit, struct success *success)
{
    const uint64_t planned_ms = unit->triggered_for_wall_ms;

    if (planned_ms > success->begun_wall_ms)
        success->begun_wall_ms = planned_ms;
    if (planned_ms <= success->planned_wall_ms && !may_be_unknown(success, &success->planned, host))
        sim_fail("law 22: %s runs %s for a planned time that has run on %s", host->name, unit->name,
                 success->planned.host->name);
}

static void check_needed_jobs(const struct sim_host *host, const struct sim_unit *unit)
{
    const struct strlist *jobs = &swarm_rules_of(unit)->service.jobs;

    if (jobs->count > 0 && success_of(unit->name)->ran_at_restore &&
        unit->since_generation < REGISTRY_VERSION_LEAP)
        return;
    for (size_t i = 0; i < jobs->count && unit->triggered_for_wall_ms == 0; i++)
        if (swarm_success_ms(jobs->items[i]) == 0)
            sim_fail("law 22: %s starts %s, but its job %s has never succeeded", host->name, unit->name,
                     jobs->items[i]);
}

/* Its machine may have gone down between the trigger and the first process. */
static bool has_interrupted_run(const struct success *success)
{
    const struct registry_unit *job = registry_unit(sim_truth(), success->unit);
    const struct registry_run *last = job != NULL ? registry_last_run(job) : NULL;

    return last != NULL && last->result == RUN_INTERRUPTED &&
           last->planned_wall_ms > success->planned_wall_ms;
}

void swarm_runs_began(const struct sim_host *host, const struct sim_unit *unit)
{
    struct success *success = swarm_rules_of(unit)->job.ends ? success_of(unit->name) : NULL;
    const struct app *app = swarm_app_of(unit->name);

    check_needed_jobs(host, unit);
    if (success != NULL && unit->triggered_for_wall_ms != 0) {
        check_planned(host, unit, success);
        return;
    }
    if (success == NULL || success->ms == 0 || !swarm_rules_of(unit)->job.run_once || success->is_spent ||
        app->expires || swarm_is_taken(app, success->generation) ||
        may_be_unknown(success, &success->last, host) ||
        !sim_same_content(success->hash, unit->running_hash) ||
        swarm_was_rolled(app, success->hash, success->generation))
        return;
    /* The leader repeats a run of a timer that was interrupted. */
    if (success->begun_wall_ms <= success->planned_wall_ms && !has_interrupted_run(success))
        sim_fail("law 22: %s runs %s again, which has succeeded on %s", host->name, unit->name,
                 success->last.host->name);
}
