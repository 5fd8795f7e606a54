/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/moves/handover.h"

#include "fleetd/scheduler/jobs/jobs.h"
#include "fleetd/scheduler/moves/failure_limit.h"
#include "fleetd/scheduler/moves/start_result.h"
#include "fleetd/scheduler/rollouts/state.h"

bool scheduler_conflicts_with_itself(const struct registry_unit *unit)
{
    return requirements_glob_any(&unit->requirements->conflicts, unit->name);
}

static bool is_active_on(const struct host *host, const char *unit)
{
    const struct scheduler_report *report = host_report(host, unit);

    return host->state == MACHINE_READY && report != NULL && report->launched &&
           (streq(report->active_state, "active") || streq(report->active_state, "reloading"));
}

bool scheduler_may_hand_over(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);

    /* Two active timers would both start their service. */
    return host != NULL && !scheduler_is_job(unit) && unit->requirements->timer_starts == NULL &&
           is_active_on(host, unit->name) && !scheduler_conflicts_with_itself(unit) &&
           !scheduler_needs_lease(unit);
}

/* Whether the unit does not run there any more, or is being stopped: it failed, or another leader had told
 * the host to stop it. Then it is not started there again. */
static bool is_down(const struct host *host, const char *unit)
{
    const struct scheduler_report *report = host_report(host, unit);

    return report != NULL && !report_is_up(report);
}

/* Whether the host is one of the unit's previous machines, and has not begun to stop the unit. */
static bool may_run_on(const struct host *host, const struct registry_unit *unit)
{
    return host->state != MACHINE_LOST && strlist_has(&unit->previous_machines, host->id) &&
           host_may_have(host, unit->name) && !host_is_letting_go(host, unit->name) &&
           !is_down(host, unit->name);
}

/* The one previous machine that keeps the unit: there are several if the unit was moved again before the
 * first move was complete. */
static const struct host *find_keeper(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *keeper = NULL;

    for (const struct host *host = scheduler->hosts; host != NULL; host = host->hh.next) {
        if (!may_run_on(host, unit))
            continue;
        if (is_active_on(host, unit->name))
            return host;
        if (keeper == NULL)
            keeper = host;
    }
    return keeper;
}

const struct host *scheduler_home(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *keeper = unit->handover ? find_keeper(scheduler, unit) : NULL;
    const struct scheduler_report *report = keeper != NULL ? host_report(keeper, unit->name) : NULL;

    return report != NULL && is_active_on(keeper, unit->name) && streq(report->hash, unit->content->hash) &&
                   report->asked >= unit->restart
               ? keeper
               : NULL;
}

/* Whether the unit has to learn that it cannot run on its new machine: it runs on the old one, and can go
 * back. */
static bool must_avoid(const struct scheduler *scheduler, const struct registry_unit *unit,
                       const struct host *host)
{
    return host->state == MACHINE_READY && scheduler_avoids(scheduler, unit, host->id) == NULL &&
           scheduler_home(scheduler, unit) != NULL;
}

bool scheduler_handover_is_done(const struct scheduler *borrowed, const struct registry_unit *unit)
{
    struct scheduler *scheduler =
        (struct scheduler *)borrowed; /* Only the time of the next review changes. */
    const struct host *host = host_find(scheduler->hosts, unit->target);
    uint64_t due_ms = UINT64_MAX;
    enum unit_fate fate = host != NULL && host->state != MACHINE_LOST
                              ? scheduler_unit_fate(scheduler, host, unit, unit->generation, &due_ms)
                              : FATE_OPEN;

    if (fate == FATE_DOWN && must_avoid(scheduler, unit, host))
        due_ms = scheduler->now_ms;
    scheduler->handovers_due_ms = earlier_ms(scheduler->handovers_due_ms, due_ms);
    return fate == FATE_GOOD && !strlist_has(&scheduler->rollouts->unproven, unit->name);
}

bool scheduler_cannot_take_over(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host *host = unit->handover ? host_find(scheduler->hosts, unit->target) : NULL;
    uint64_t due_ms;

    return host != NULL && must_avoid(scheduler, unit, host) &&
           scheduler_unit_fate(scheduler, host, unit, unit->generation, &due_ms) == FATE_DOWN;
}

void scheduler_review_handovers(struct scheduler *scheduler)
{
    const bool is_due = scheduler->now_ms >= scheduler->handovers_due_ms;
    size_t count;
    const struct registry_unit *const *units = registry_units(scheduler->registry, &count);

    if (is_due)
        scheduler->handovers_due_ms = UINT64_MAX;
    for (size_t i = 0; i < count && (scheduler->rollouts->has_proven || is_due); i++)
        if (units[i]->handover)
            scheduler_mark(scheduler, units[i]->name);
    scheduler->rollouts->has_proven = false;
}

bool scheduler_hands_over(const struct scheduler *scheduler, const struct host *host,
                          const struct registry_unit *unit)
{
    return unit->handover && may_run_on(host, unit) && !scheduler_handover_is_done(scheduler, unit) &&
           find_keeper(scheduler, unit) == host;
}

bool scheduler_is_handed_over(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return unit->handover && find_keeper(scheduler, unit) != NULL &&
           !scheduler_handover_is_done(scheduler, unit);
}

bool scheduler_may_start_beside(const struct scheduler *scheduler, const struct host *host,
                                const struct registry_unit *unit)
{
    return strlist_has(&unit->previous_machines, host->id) && scheduler_is_handed_over(scheduler, unit);
}
