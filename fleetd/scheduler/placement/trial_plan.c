/* SPDX-License-Identifier: Apache-2.0 */
/* Plans with changes that are not stored yet, to find those that would stop a unit. */
#include <config.h>

#include "base/alloc.h"
#include "constraints/forecast.h"
#include "constraints/recheck.h"
#include "fleetd/scheduler/placement/facts.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/status.h"
#include "raftstore/registry/homes/data.h"

/* The unit's facts in the trial; NULL: there is no such unit. */
static const struct plan_unit *find_unit(const struct scheduler *scheduler, const struct decision *changed,
                                         const char *name)
{
    for (size_t i = changed->facts.unit_count; i-- > 0;)
        if (streq(changed->units[i].name, name))
            return &changed->units[i];
    return kept_plan_unit(scheduler->planning.kept, name);
}

/* Whether a chain of MachineOf= leads from the unit to one that is missing or inactive. */
static bool lacks_peer(const struct scheduler *scheduler, const struct decision *changed, const char *name)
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
static bool is_loss(const struct scheduler *scheduler, const struct decision *changed,
                    const struct plan_change *change)
{
    const struct plan_unit *unit = find_unit(scheduler, changed, change->unit);
    const struct requirements *r = unit->requirements;

    if (change->to != NULL || unit->desired != UNIT_STATE_LAUNCHED || r->global ||
        r->placement.scheduler != NULL)
        return false;
    return !lacks_peer(scheduler, changed, unit->name);
}

static bool ends_binding(const struct registry *registry, const struct scheduler_trial *change)
{
    const struct data_user after = {change->unit->name, change->requirements, change->unit->target};

    if (registry_is_sticky(registry, change->unit->requirements))
        return !registry_is_sticky(registry, change->requirements);
    return registry_data_of(registry, change->unit).binds &&
           !registry_find_data(registry, &after, NULL).binds;
}

static struct decision *decide_with(const struct scheduler *scheduler, const struct scheduler_trial *changes,
                                    size_t count)
{
    struct decision *decision = NEW0(struct decision);

    for (size_t i = 0; i < count; i++) {
        struct plan_unit *unit = facts_add_unit(scheduler, changes[i].unit, decision);

        if (!unit->requirements->global)
            unit->copy_count = 0;
        unit->keeps_copy = false;
        if (changes[i].requirements == NULL) {
            unit->desired = UNIT_STATE_INACTIVE;
            continue;
        }
        if (!changes[i].at_once)
            unit->recheck = plan_recheck_for(unit->requirements, changes[i].requirements);
        if (ends_binding(scheduler->registry, &changes[i]))
            unit->bound_to = NULL;
        unit->requirements = changes[i].requirements;
    }
    decision->plan = scheduler_try_plan(scheduler, decision);
    return decision;
}

static bool may_lose_machine(const struct registry *registry, const struct scheduler_trial *change)
{
    const struct requirements *before = change->unit->requirements, *after = change->requirements;

    if (after->machine_of.count > 0 && registry_home_of(registry, change->unit) != NULL)
        return true;
    if (change->at_once)
        return after->has_machine_id ||
               after->machine_of.count + after->conflicts.count + after->metadata_count > 0;
    return plan_rechecks(plan_recheck_for(before, after));
}

char *scheduler_try_changes(const struct scheduler *scheduler, const struct scheduler_trial *changes,
                            size_t count)
{
    struct decision *decision;
    bool is_stricter = false;
    char *why = NULL;

    for (size_t i = 0; i < count && !is_stricter; i++)
        is_stricter = changes[i].requirements != NULL && may_lose_machine(scheduler->registry, &changes[i]);
    if (!is_stricter)
        return NULL;
    scheduler_refresh_plan(scheduler);
    decision = decide_with(scheduler, changes, count);
    for (size_t i = 0; i < decision->plan->change_count && why == NULL; i++) {
        const struct plan_change *change = &decision->plan->changes[i];

        if (is_loss(scheduler, decision, change) &&
            plan_find_pending(scheduler_plan(scheduler), change->unit) == NULL)
            why = xasprintf("%s would be stopped, because %s", change->unit, change->reason);
    }
    scheduler_free_decision(decision);
    return why;
}

void scheduler_forecast(const struct scheduler *scheduler, struct forecast *forecast, bool rechecks)
{
    if (scheduler->leads)
        scheduler_refresh_plan(scheduler);
    if (scheduler->leads && !scheduler_plan(scheduler)->incomplete)
        forecast_try(forecast, scheduler->planning.kept, rechecks);
    else
        forecast_run(forecast, scheduler_facts(scheduler), rechecks);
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

    if (after->service.dynamic && !placement_keeps_apart(&after->placement) &&
        !requirements_glob_any(&after->conflicts, unit->name))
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
