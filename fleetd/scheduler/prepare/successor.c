/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/prepare/successor.h"

#include "fleetd/scheduler/drains/failure_limit.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/placement/planned_ties.h"
#include "fleetd/scheduler/prepare/old_copy.h"
#include "raftstore/registry/move/moves.h"

struct group {
    const struct registry_unit *units[TIED_MAX];
    size_t count;
};

/* The unit, and all that MachineOf= and timers tie to it. */
static void find_group(const struct scheduler *scheduler, const struct registry_unit *unit, struct group *ret)
{
    const struct tie_walk walk = {scheduler->registry, TIES_PREPARATION,
                                  .source = planned_ties(scheduler_plan(scheduler))};
    _cleanup_(name_set_done) struct name_set tied = {0};

    name_set_add(&tied, unit->name);
    ties_walk(&walk, &tied);
    ret->count = 0;
    NAME_SET_FOREACH (entry, &tied)
        ret->units[ret->count++] = registry_unit(scheduler->registry, entry->name);
}

const struct prepare_request *scheduler_successor_request(const struct scheduler *scheduler,
                                                          const struct registry_unit *unit)
{
    const struct prepare_request *request = prepare_request_find(scheduler, unit->name, "");
    const struct host *target = request != NULL ? host_find(scheduler->hosts, unit->target) : NULL;

    return target != NULL && request->since == 0 &&
                   prepare_request_is_for(request, target, unit->content->hash)
               ? request
               : NULL;
}

static const struct registry_unit *find_unprepared(const struct scheduler *scheduler, const struct host *host,
                                                   const struct registry_unit *unit)
{
    struct group group;

    if (!scheduler_has_old_copy(scheduler, host, unit))
        return NULL;
    find_group(scheduler, unit, &group);
    for (size_t i = 0; i < group.count; i++) {
        const struct registry_unit *member = group.units[i];
        const struct prepare_request *request;

        if (!member->requirements->prepare.needed || !scheduler_has_old_copy(scheduler, host, member))
            continue;
        request = scheduler_successor_request(scheduler, member);
        if (request == NULL || request->state != REQUEST_DONE)
            return member;
    }
    return NULL;
}

const struct registry_unit *scheduler_awaited_successor(const struct scheduler *scheduler,
                                                        const struct host *host,
                                                        const struct registry_unit *unit)
{
    return registry_in_handover(unit) ? NULL : find_unprepared(scheduler, host, unit);
}

/* A handover waits, too, while a co-located unit holds back its assignment. */
const struct registry_unit *scheduler_awaited_by_old_copy(const struct scheduler *scheduler,
                                                          const struct registry_unit *unit,
                                                          const struct host **ret_host)
{
    for (const struct registry_copy *copy = registry_first_previous(unit); copy != NULL;
         copy = registry_next_copy(copy)) {
        const struct registry_unit *awaited;

        *ret_host = host_find(scheduler->hosts, copy->machine_id);
        awaited = find_unprepared(scheduler, *ret_host, unit);
        if (awaited != NULL)
            return awaited;
    }
    return NULL;
}

bool scheduler_successor_has_failed(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host;
    const struct registry_unit *awaited = scheduler_awaited_by_old_copy(scheduler, unit, &host);
    const struct prepare_request *request =
        awaited != NULL ? scheduler_successor_request(scheduler, awaited) : NULL;

    return request != NULL && request->state == REQUEST_FAILED;
}

/* ---- failures ---- */

/* The unit avoids its machine, and so does its group. But a unit that was there before it is left alone. */
static void avoid_target(struct scheduler *scheduler, const struct registry_unit *unit, const char *why,
                         struct effects *out)
{
    struct group group;

    if (unit->desired != UNIT_STATE_LAUNCHED && unit->runs.stop > unit->runs.launch)
        return;
    scheduler_avoid_unable(scheduler, unit, "could not run", why, out);
    find_group(scheduler, unit, &group);
    for (size_t i = 1; i < group.count; i++) {
        const struct registry_unit *member = group.units[i];

        if (streq(member->target, unit->target) && member->token >= unit->token && !scheduler_is_job(member))
            scheduler_avoid_with_peer(scheduler, member, unit->name, out);
    }
}

/* A unit with a fallback follows its UpdateOnFailure= instead. */
static void review_assigned(struct scheduler *scheduler, const struct registry_unit *unit,
                            struct effects *out)
{
    if (scheduler_cannot_prepare(scheduler, unit) && scheduler_may_avoid_target(scheduler, unit) &&
        !scheduler_has_fallback(scheduler, unit))
        avoid_target(scheduler, unit, scheduler_report(scheduler, unit->target, unit->name)->error, out);
}

/* ---- the requests ---- */

/* A request that is done stays until the assignment, so that the machine keeps what it has prepared. */
static bool needs_request(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct prepare_request *request = scheduler_successor_request(scheduler, unit);

    if (request != NULL && request->state == REQUEST_DONE && unit->desired != UNIT_STATE_INACTIVE)
        return !host_is_assigned(host_find(scheduler->hosts, unit->target), unit->name, 0);
    for (const struct registry_copy *copy = registry_first_previous(unit);
         copy != NULL && unit->requirements->prepare.needed; copy = registry_next_copy(copy))
        if (scheduler_has_old_copy(scheduler, host_find(scheduler->hosts, copy->machine_id), unit))
            return true;
    return false;
}

static void mark_group(struct scheduler *scheduler, const struct registry_unit *unit)
{
    struct group group;

    find_group(scheduler, unit, &group);
    for (size_t i = 1; i < group.count; i++)
        scheduler_mark(scheduler, group.units[i]->name);
}

static void review_unit(struct scheduler *scheduler, const char *name, const struct registry_unit *unit,
                        struct effects *out)
{
    struct prepare_request *request = prepare_request_find(scheduler, name, "");
    const bool had_request = request != NULL && request->since == 0;

    if (registry_move_of(scheduler->registry, name) != NULL) /* The request belongs to that move. */
        return;
    if (unit != NULL)
        review_assigned(scheduler, unit, out);
    if (unit == NULL || !needs_request(scheduler, unit)) {
        if (had_request)
            prepare_request_end(scheduler, request);
        if (had_request && unit != NULL)
            mark_group(scheduler, unit);
        if (had_request) { /* Other units may wait for the old copy's reservation. */
            scheduler_replan(scheduler);
        }
        return;
    }
    request = prepare_request_make(scheduler, host_find(scheduler->hosts, unit->target), unit,
                                   unit->content->hash, 0);
    mark_group(scheduler, unit);
    if (request == NULL || request->state != REQUEST_FAILED || request->is_avoided)
        return;
    request->is_avoided = true;
    avoid_target(scheduler, unit, request->text, out);
}

void scheduler_review_successors(struct scheduler *scheduler, struct effects *out)
{
    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        review_unit(scheduler, mark->unit, mark->found, out);
}
