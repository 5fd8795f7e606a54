/* SPDX-License-Identifier: Apache-2.0 */
/* Law 39: when the faults have ended and the cluster has settled, a unit that is not as wanted has a problem,
 * and nothing else has one. What is as wanted is read from the hosts' systemd, not from their reports. */
#include <config.h>

#include <stdio.h>

#include "fleetd/scheduler/problems/problems.h"
#include "raftstore/registry/restore_points/points.h"
#include "tests/sim/sim-laws.h"

static char verdict[512];

#define UNLIKE(...) (snprintf(verdict, sizeof verdict, "law 39: " __VA_ARGS__), verdict)

enum condition {
    AS_WANTED,
    UNCLEAR, /* It may have a problem or not. */
    NOT_AS_WANTED,
};

static enum condition condition_on(const struct registry_unit *unit, const struct sim_host *host)
{
    const struct sim_unit *there = sim_systemd_unit(host, unit->name);

    if (there == NULL || there->text == NULL)
        return NOT_AS_WANTED;
    if (sim_cannot_prepare(unit->requirements, host) ||
        sim_awaits_preparation(unit)) /* An older revision runs. */
        return UNCLEAR;
    /* Its runs decide. But those of a launched service are from an earlier unit file, or from a timer. */
    if (unit->requirements->job.ends || (unit->runs.count > 0 && unit->desired == UNIT_STATE_LOADED))
        return there->state == SIM_FAILED ? UNCLEAR : AS_WANTED;
    if (unit->desired == UNIT_STATE_LOADED)
        return there->state == SIM_FAILED && unit->runs.launch == 0 ? NOT_AS_WANTED : AS_WANTED;
    return there->running ? AS_WANTED : NOT_AS_WANTED;
}

static enum condition condition_of_copies(const struct registry_unit *unit)
{
    enum condition worst = AS_WANTED;
    size_t count = 0;

    if (unit->desired == UNIT_STATE_INACTIVE)
        return AS_WANTED;
    for (unsigned i = 0; i < sim.host_count; i++) {
        const struct sim_host *host = &sim.hosts[i];

        if (host->is_copy || !(unit->requirements->global ? sim_global_applies(unit, host)
                                                          : streq(unit->target, host->machine_id)))
            continue;
        count++;
        if (condition_on(unit, host) > worst)
            worst = condition_on(unit, host);
    }
    if (unit->requirements->global && registry_rollout(unit) != NULL)
        return UNCLEAR; /* The older revision may apply to other machines. */
    return count > 0 ? worst : NOT_AS_WANTED;
}

/* Its copies may run, and still not serve their URL. Law 50 judges that. */
static bool has_failed_its_trial(const struct registry_unit *unit)
{
    const struct registry_revision *newest = registry_newest_revision(unit);
    const struct registry_point *point = registry_kept_point(laws.truth, unit->set, 0);

    return point != NULL && point->outcome == POINT_FAILED && newest != NULL && revision_has_failed(newest);
}

static enum condition condition_of(const struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(unit);
    const bool is_paused = rollout != NULL && rollout->state == ROLLOUT_PAUSED;
    const struct registry_run *run = registry_last_run(unit);
    const enum condition copies = condition_of_copies(unit);

    if (unit->runs.finished == RUN_FAILED || unit->runs.finished == RUN_EXPIRED ||
        (is_paused && rollout->failed.count > 0))
        return NOT_AS_WANTED;
    if (run != NULL && run->result == RUN_FAILED && unit->desired == UNIT_STATE_LOADED &&
        unit->runs.launch == 0)
        return NOT_AS_WANTED;
    if (copies == AS_WANTED &&
        (is_paused || has_failed_its_trial(unit) || (run != NULL && run->result != RUN_SUCCEEDED)))
        return UNCLEAR;
    return copies;
}

/* A unit that runs as wanted may have a value that a restore has lost, or a file that the cluster would now
 * refuse. Law 45 covers mirrors, and law 48 sites. */
static const struct problem *problem_of(const struct scheduler *scheduler, const char *unit)
{
    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
        for (const struct problem *problem = scheduler_problems(scheduler, kind); problem != NULL;
             problem = problem->next)
            if (streq(problem->unit, unit) && kind != PROBLEM_SITE_DOWN && kind != PROBLEM_MIRROR_BEHIND &&
                kind != PROBLEM_FAILOVER_BLOCKED && kind != PROBLEM_OLD_DATA_KEPT &&
                kind != PROBLEM_CLUSTER_UNFIT &&
                (kind != PROBLEM_CREDENTIAL_MISSING || laws.restored_version == 0))
                return problem;
    return NULL;
}

/* A unit that waits has five minutes. Until then the cluster is not settled. */
static const char *check_unit(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    _cleanup_(scheduler_status_freep) struct scheduler_status *status =
        scheduler_status_new(scheduler, unit->name);
    const struct problem *problem = problem_of(scheduler, unit->name);
    const enum condition condition = condition_of(unit);

    if (status->outcome == OUTCOME_WAITING && (problem != NULL || !scheduler_is_settled(scheduler)))
        return NULL;
    if (condition == NOT_AS_WANTED && problem == NULL)
        return UNLIKE("%s is not as wanted, and has no problem", unit->name);
    if (problem != NULL && problem->kind == PROBLEM_UNIT_CONFLICT && unit->desired == UNIT_STATE_INACTIVE &&
        strstr(problem->reason, "forms a cycle") != NULL)
        return NULL; /* A later replica may close a cycle with a file that is only stored. */
    if (condition == AS_WANTED && problem != NULL)
        return UNLIKE("%s is as wanted, and has the problem %s: %s", unit->name,
                      problem_kind_row(problem->kind)->name, problem->reason);
    return NULL;
}

static bool clocks_differ(void)
{
    for (unsigned i = 1; i < sim.host_count; i++)
        if (sim.hosts[i].wall_offset_ms != sim.hosts[0].wall_offset_ms)
            return true;
    return false;
}

/* Each problem is about a unit that exists, spare room or clocks that differ, and the registry has exactly
 * these. */
static const char *check_list(const struct scheduler *scheduler)
{
    size_t stored = 0, listed = 0;

    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
        for (const struct problem *problem = scheduler_problems(scheduler, kind); problem != NULL;
             problem = problem->next) {
            const char *name = problem_kind_row(kind)->name;

            if ((registry_unit(laws.truth, problem->unit) == NULL && kind != PROBLEM_NO_SPARE_ROOM &&
                 !(kind == PROBLEM_CLOCK_WRONG && clocks_differ())) ||
                problem->reason[0] == '\0')
                return UNLIKE("there is the problem %s (%s%.8s): %s", name, problem->unit,
                              problem->machine_id, problem->reason);
            listed += registry_problem(laws.truth, name, problem->unit, problem->machine_id) != NULL;
        }
    for (const struct registry_problem *problem = registry_first_problem(laws.truth); problem != NULL;
         problem = registry_next_problem(problem))
        stored++;
    return stored != listed ? UNLIKE("the registry has %zu problems that have ended", stored - listed) : NULL;
}

const char *sim_law_problems(const struct sim_host *leader)
{
    const char *fault = check_list(leader->scheduler);
    size_t count;
    const struct registry_unit *const *units = registry_units(laws.truth, &count);

    for (size_t i = 0; i < count && fault == NULL; i++)
        fault = check_unit(leader->scheduler, units[i]);
    return fault;
}
