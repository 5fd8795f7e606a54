/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/conditions.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/problems/subjects.h"
#include "fleetd/scheduler/state.h"

static const enum condition of_outcome[] = {
    [OUTCOME_WAITING] = CONDITION_WAITING,   [OUTCOME_ACTIVE] = CONDITION_ACTIVE,
    [OUTCOME_FINISHED] = CONDITION_FINISHED, [OUTCOME_LOADED] = CONDITION_LOADED,
    [OUTCOME_INACTIVE] = CONDITION_INACTIVE, [OUTCOME_FAILED] = CONDITION_FAILED,
    [OUTCOME_UNPLACED] = CONDITION_UNPLACED, [OUTCOME_GONE] = CONDITION_INACTIVE,
};

/* The worst open problem of the unit on this machine, or on no particular one; NULL: there is none. */
static const struct problem *worst_problem(const struct scheduler *scheduler, const char *unit,
                                           const char *machine_id, enum condition *ret)
{
    static const struct {
        enum problem_kind kind;
        enum condition condition;
    } rows[] = {
        {PROBLEM_UNIT_FAILED, CONDITION_FAILED},     {PROBLEM_RUN_FAILED, CONDITION_FAILED},
        {PROBLEM_UNIT_UNHEALTHY, CONDITION_FAILED},  {PROBLEM_UNIT_FLAPPING, CONDITION_FLAPPING},
        {PROBLEM_UNIT_UNPLACED, CONDITION_UNPLACED}, {PROBLEM_UNIT_WAITING, CONDITION_STUCK},
        {PROBLEM_ROLLOUT_STUCK, CONDITION_STUCK},
    };
    const struct subject *subject = subject_find(scheduler->problems, SUBJECT_UNIT, unit);

    for (size_t i = 0; subject != NULL && i < ARRAY_SIZE(rows); i++) {
        const struct tracked *tracked = tracked_find(subject, rows[i].kind, machine_id);

        if (tracked == NULL)
            tracked = tracked_find(subject, rows[i].kind, "");
        if (tracked != NULL && tracked->is_open) {
            *ret = rows[i].condition;
            return &tracked->problem;
        }
    }
    return NULL;
}

/* 'host' NULL: the unit as a whole. */
static enum unit_outcome outcome_of(const struct scheduler *scheduler, const struct registry_unit *unit,
                                    const struct host *host, char **ret_why)
{
    _cleanup_(scheduler_status_freep) struct scheduler_status *status = NULL;

    if (host != NULL)
        return scheduler_outcome_on(scheduler, unit, host, ret_why, NULL);
    status = scheduler_status_brief(scheduler, unit->name);
    *ret_why = TAKE_PTR(status->reason);
    return status->outcome;
}

enum condition scheduler_condition(const struct scheduler *scheduler, const struct registry_unit *unit,
                                   const char *machine_id, char **ret_reason)
{
    const char *where = machine_id[0] != '\0' ? machine_id : unit->target;
    const struct host *host = host_find(scheduler->hosts, where);
    enum condition condition = CONDITION_COUNT;
    const struct problem *problem = worst_problem(scheduler, unit->name, where, &condition);
    _cleanup_(freep) char *why = NULL;

    if (problem != NULL) {
        *ret_reason = xstrdup(problem->reason);
        return condition;
    }
    condition = of_outcome[outcome_of(scheduler, unit, machine_id[0] != '\0' ? host : NULL, &why)];
    if (host != NULL && host->state != MACHINE_READY && host->state != MACHINE_LOST) {
        *ret_reason = condition == CONDITION_WAITING
                          ? TAKE_PTR(why)
                          : xasprintf("%s does not respond", scheduler_hostname(scheduler, host->id));
        return CONDITION_UNKNOWN;
    }
    if (copy_has_run(host_report(host, unit->name)) && condition >= CONDITION_WAITING)
        condition = CONDITION_RUNNING;
    if (copy_has_finished(host_report(host, unit->name), unit) && condition == CONDITION_ACTIVE)
        condition = CONDITION_FINISHED;
    *ret_reason = condition <= CONDITION_WAITING ? TAKE_PTR(why) : NULL;
    return condition;
}
