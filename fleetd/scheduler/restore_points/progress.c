/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/restore_points/progress.h"

#include <inttypes.h>

#include "base/cleanup.h"
#include "fleetd/scheduler/problems/findings.h"
#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/scheduler/state.h"

struct point_run *point_run_find(const struct scheduler *scheduler, const struct registry_point *point)
{
    _cleanup_(freep) char *key = xasprintf("%" PRIu64, point->id);
    struct point_run *run = name_map_get(&scheduler->point_runs, key);

    return run != NULL && run->phase == point->phase ? run : NULL;
}

const char *point_doing(const struct scheduler *scheduler, const struct registry_point *point)
{
    const struct point_run *run = point_run_find(scheduler, point);

    return run != NULL && run->doing.text[0] != '\0' ? run->doing.text : point_phase_to_string(point->phase);
}

char *point_describe(const struct scheduler *scheduler, const struct registry_point *point)
{
    const char *name = point_application_name(scheduler->registry, point->set);

    if (!point_is_open(point))
        return xasprintf("held back, because release %u has failed, and its old revision must not run on the "
                         "new data (see fleetctl status %s/)",
                         point->release, name);
    if (point_precedes_trial(point) || point->phase == POINT_TRYING)
        return xasprintf("updating %s/ in one stop: %s", name, point_doing(scheduler, point));
    return xasprintf("returning %s/ to before release %u: %s", name, point->release,
                     point_doing(scheduler, point));
}

/* The run may still be that of the phase before. */
static bool is_overdue(const struct scheduler *scheduler, const struct registry_point *point)
{
    _cleanup_(freep) char *key = xasprintf("%" PRIu64, point->id);
    const struct point_run *run = name_map_get(&scheduler->point_runs, key);

    return run != NULL && run->is_overdue;
}

/* The unit that has asked for the point has its problem, or else the first one that is left. */
static const char *speaker_of(const struct registry *registry, const struct registry_point *point)
{
    if (registry_unit(registry, point->unit) != NULL)
        return point->unit;
    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units)
        if (registry_unit(registry, name_map_name(entry)) != NULL)
            return name_map_name(entry);
    return "";
}

static char *status_advice(const struct scheduler *scheduler, const struct registry_point *point)
{
    return xasprintf("fleetctl status %s/", point_application_name(scheduler->registry, point->set));
}

/* The unit's open problem "rollout-stuck"; NULL: it has none. */
static const struct problem *find_stuck(const struct scheduler *scheduler, const char *unit)
{
    const struct problem *problem = scheduler_problems(scheduler, PROBLEM_ROLLOUT_STUCK);

    while (problem != NULL && !streq(problem->unit, unit))
        problem = problem->next;
    return problem;
}

bool point_find_problems(const struct scheduler *scheduler, const struct registry_unit *unit,
                         struct findings *out)
{
    const struct registry_point *point = registry_open_point_of(scheduler->registry, unit->name);
    const struct point_run *run = point != NULL ? point_run_find(scheduler, point) : NULL;
    const struct problem *older;

    if (point == NULL ||
        (!point_closes_routes(point) && registry_holding_point(scheduler->registry, unit, NULL) == NULL))
        return false;
    if (out == NULL)
        return true;
    out->is_suspended = true;
    older = find_stuck(scheduler, unit->name);
    if (run != NULL && run->is_overdue && streq(unit->name, speaker_of(scheduler->registry, point)))
        findings_add(out, PROBLEM_ROLLOUT_STUCK, "", point_describe(scheduler, point))->advice =
            run->remedy.text[0] != '\0' ? xstrdup(run->remedy.text) : status_advice(scheduler, point);
    else if (older != NULL) /* The open point refuses its remedy. */
        findings_add(out, PROBLEM_ROLLOUT_STUCK, "", xstrdup(older->reason))->advice =
            status_advice(scheduler, point);
    return true;
}

bool point_excuses_outage(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_point *point = registry_open_point_of(scheduler->registry, unit->name);

    return point != NULL && point_closes_routes(point) && !is_overdue(scheduler, point);
}
