/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/homes/departures.h"

#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/placement/planned_ties.h"

struct departure {
    uint64_t until_ms; /* The leader waits no longer for the machine. */
    bool is_reviewed;  /* By the present decision. */
};

/* Only the leader begins the next attempt of a job. */
static bool may_start_on_empty_home(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_home *home = registry_recorded_home(scheduler->registry, unit->name);

    if (home == NULL || home->stage != HOME_EMPTY || !streq(home->machine_id, unit->target))
        return false;
    return unit->desired == UNIT_STATE_LAUNCHED && !scheduler_is_job(unit) &&
           registry_is_sticky(scheduler->registry, unit->requirements);
}

static void add_group(const struct scheduler *scheduler, const char *unit, struct name_set *to)
{
    const struct tie_walk walk = {scheduler->registry, TIES_FIRST_PLACEMENT,
                                  .source = planned_ties(scheduler_plan(scheduler))};
    _cleanup_(name_set_done) struct name_set group = {0};

    name_set_add(&group, unit);
    ties_walk(&walk, &group);
    NAME_SET_FOREACH (member, &group)
        name_set_add(to, member->name);
}

void departures_review(struct scheduler *scheduler, const char *name, struct name_set *held)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    const struct host *host = host_find(scheduler->hosts, unit->target);
    struct departure *departure;

    if (host == NULL || host->removed || !may_start_on_empty_home(scheduler, unit))
        return;
    departure = NAME_MAP_ENSURE(&scheduler->placing.departures, unit->name, struct departure);
    departure->is_reviewed = true;
    if (departure->until_ms == 0) {
        departure->until_ms = scheduler->now_ms + DEPARTURE_MAX_MS;
        scheduler_mark(scheduler, unit->name);
    }
    if (!host_may_have(host, unit->name) || scheduler->now_ms >= departure->until_ms)
        return;
    add_group(scheduler, unit->name, held);
    scheduler->placing.updates_due_ms = earlier_ms(scheduler->placing.updates_due_ms, departure->until_ms);
}

void departures_end_decision(struct scheduler *scheduler)
{
    NAME_MAP_FOREACH (struct departure, departure, &scheduler->placing.departures) {
        if (departure->is_reviewed) {
            departure->is_reviewed = false;
            continue;
        }
        scheduler_mark(scheduler, name_map_name(departure));
        name_map_remove(&scheduler->placing.departures, departure);
    }
}

void departures_forget(struct scheduler *scheduler)
{
    name_map_done(&scheduler->placing.departures, NULL);
}

bool departures_withdraw(const struct scheduler *scheduler, const struct host *host,
                         const struct registry_unit *unit)
{
    return name_map_get(&scheduler->placing.departures, unit->name) != NULL &&
           streq(host->id, unit->target) && may_start_on_empty_home(scheduler, unit);
}
