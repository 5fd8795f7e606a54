/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/homes/departures.h"

#include "base/times.h"
#include "fleetd/scheduler/jobs/jobs.h"

struct departure {
    uint64_t until_ms; /* Decisions wait no longer for the machine. */
    bool is_reviewed;  /* By the present decision. */
    bool is_overdue;   /* The machine still had the unit at 'until_ms'. */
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

/* The host that must remove the unit before it can leave; NULL: none must. 'unit' may be NULL. */
static const struct host *host_to_leave(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = unit != NULL ? host_find(scheduler->hosts, unit->target) : NULL;

    return host != NULL && !host->removed && may_start_on_empty_home(scheduler, unit) ? host : NULL;
}

/* 'unit' may be NULL. */
static bool awaits_machine(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = host_to_leave(scheduler, unit);

    return host != NULL && host_may_have(host, unit->name);
}

bool departures_review(struct scheduler *scheduler, const char *name)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, name);
    struct departure *departure;

    if (host_to_leave(scheduler, unit) == NULL)
        return false;
    departure = NAME_MAP_ENSURE(&scheduler->placing.departures, unit->name, struct departure);
    departure->is_reviewed = true;
    if (departure->until_ms == 0) {
        departure->until_ms = scheduler->now_ms + DEPARTURE_MAX_MS;
        scheduler_mark(scheduler, unit->name);
    }
    if (!awaits_machine(scheduler, unit) || departure->is_overdue)
        return false;
    scheduler->placing.updates_due_ms = earlier_ms(scheduler->placing.updates_due_ms, departure->until_ms);
    return true;
}

void departures_end_decision(struct scheduler *scheduler)
{
    NAME_MAP_FOREACH (struct departure, departure, &scheduler->placing.departures) {
        const char *name = name_map_name(departure);
        const bool awaits = awaits_machine(scheduler, registry_unit(scheduler->registry, name));

        if (!departure->is_reviewed && !(departure->is_overdue && awaits)) {
            scheduler_mark(scheduler, name);
            name_map_remove(&scheduler->placing.departures, departure);
            continue;
        }
        departure->is_reviewed = false;
        if (awaits && !departure->is_overdue && scheduler->now_ms >= departure->until_ms) {
            departure->is_overdue = true;
            scheduler_mark(scheduler, name);
            scheduler_replan(scheduler);
        }
    }
}

bool departures_is_overdue(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct departure *departure = name_map_get(&scheduler->placing.departures, unit->name);

    return departure != NULL && departure->is_overdue && awaits_machine(scheduler, unit);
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
