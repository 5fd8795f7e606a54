/* SPDX-License-Identifier: Apache-2.0 */
/* Plans with changes that are not stored yet, to find those that would stop a unit. */
#include <config.h>

#include "base/alloc.h"
#include "constraints/forecast.h"
#include "constraints/recheck.h"
#include "fleetd/scheduler/placement/facts.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/status.h"

/* The unit's facts in the trial; NULL: there is no such unit. */
static const struct plan_unit *find_unit(const struct scheduler *scheduler, const struct forecast *changed,
                                         const char *name)
{
    for (size_t i = changed->facts.unit_count; i-- > 0;)
        if (streq(changed->facts.units[i].name, name))
            return &changed->facts.units[i];
    return kept_plan_unit(scheduler->planning.kept, name);
}

/* Whether a chain of MachineOf= leads from the unit to one that is missing or inactive. */
static bool lacks_peer(const struct scheduler *scheduler, const struct forecast *changed, const char *name)
{
    _cleanup_(strlist_done) struct strlist chain = {0};

    strlist_add(&chain, name);
    for (size_t i = 0; i < chain.count; i++) {
        const struct plan_unit *unit = find_unit(scheduler, changed, chain.items[i]);

        if (unit == NULL || unit->desired == UNIT_STATE_INACTIVE)
            return true;
        for (size_t j = 0; j < unit->requirements->machine_of.count; j++)
            if (!strlist_has(&chain, unit->requirements->machine_of.items[j]))
                strlist_add(&chain, unit->requirements->machine_of.items[j]);
    }
    return false;
}

/* Whether the change stops a unit for lack of a machine. The plan cannot tell for another scheduler, or if a
 * peer (MachineOf=) is yet to come. */
static bool is_loss(const struct scheduler *scheduler, const struct forecast *changed,
                    const struct plan_change *change)
{
    const struct plan_unit *unit = find_unit(scheduler, changed, change->unit);
    const struct requirements *r = unit->requirements;

    if (change->to != NULL || unit->desired != UNIT_STATE_LAUNCHED || r->global ||
        r->placement.scheduler != NULL)
        return false;
    return !lacks_peer(scheduler, changed, unit->name);
}

static bool may_lose_machine(const struct registry *registry, const struct forecast_unit *change)
{
    const struct registry_unit *unit = registry_unit(registry, change->name);
    const struct requirements *after = change->requirements;

    if (after->machine_of.count > 0 && registry_home_of(registry, unit) != NULL)
        return true;
    if (change->rechecks && !change->is_in_haste)
        return plan_rechecks(plan_recheck_for(unit->requirements, after));
    if (change->rechecks && plan_recheck_for(unit->requirements, after).devices)
        return true;
    return after->has_machine_id ||
           after->machine_of.count + after->conflicts.count + after->metadata_count > 0;
}

char *scheduler_try_changes(const struct scheduler *scheduler, struct forecast *forecast)
{
    bool is_stricter = false;

    for (size_t i = 0; i < forecast->count && !is_stricter; i++)
        is_stricter = forecast->units[i].requirements != NULL &&
                      may_lose_machine(scheduler->registry, &forecast->units[i]);
    if (!is_stricter)
        return NULL;
    scheduler_refresh_plan(scheduler);
    scheduler_plan(scheduler);
    forecast_try(forecast, scheduler->planning.kept);
    forecast_end(forecast);
    for (size_t i = 0; i < forecast->plan->change_count; i++) {
        const struct plan_change *change = &forecast->plan->changes[i];

        if (is_loss(scheduler, forecast, change) &&
            plan_find_pending(scheduler_plan(scheduler), change->unit) == NULL)
            return xasprintf("%s would be stopped, because %s", change->unit, change->reason);
    }
    return NULL;
}

void scheduler_forecast(const struct scheduler *scheduler, struct forecast *forecast)
{
    if (scheduler->leads)
        scheduler_refresh_plan(scheduler);
    if (scheduler->leads && !scheduler_plan(scheduler)->incomplete)
        forecast_try(forecast, scheduler->planning.kept);
    else
        forecast_run(forecast, scheduler_facts(scheduler));
}

/* NULL: the unit fits on another machine than its own. */
static char *why_no_other(const struct scheduler *scheduler, const struct plan *trial,
                          const struct registry_unit *unit)
{
    _cleanup_(plan_explanation_freep) struct plan_explanation *all = plan_explain(trial, unit->name);
    const struct plan_verdict *example = NULL;

    for (size_t i = 0; i < all->count; i++) {
        if (streq(all->verdicts[i].machine, unit->target))
            continue;
        example = &all->verdicts[i];
        if (example->text == NULL)
            return NULL;
    }
    return example != NULL ? xasprintf("no other machine fits it (%s: %s)",
                                       scheduler_hostname(scheduler, example->machine), example->text)
                           : xstrdup("there is no other machine");
}

char *scheduler_in_place_reason(const struct scheduler *scheduler, const struct registry_unit *unit,
                                const struct requirements *after)
{
    struct decision *changed;
    const char *follower;
    struct plan *trial;
    char *why;

    if (after->service.dynamic && requirements_allow_second_copy(after, unit->name))
        return NULL; /* Its machine starts a surge copy. */
    follower = plan_follower(scheduler_plan(scheduler), unit->name, 0);
    if (follower != NULL)
        return xasprintf("%s is co-located with it (MachineOf=)", follower);
    changed = NEW0(struct decision);
    facts_add_unit(scheduler, unit, changed)->requirements = after;
    trial = kept_plan_begin_trial(scheduler->planning.kept, &changed->facts);
    why = why_no_other(scheduler, trial, unit);
    kept_plan_end_trial(scheduler->planning.kept, trial);
    plan_free(trial);
    scheduler_free_decision(changed);
    return why;
}
