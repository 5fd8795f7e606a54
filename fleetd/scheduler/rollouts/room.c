/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/room.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "constraints/forecast.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/rollouts/state.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/homes/data.h"

static bool has_other_rollout(const struct review *r)
{
    for (const struct registry_unit *unit = registry_first_rollout(r->scheduler->registry); unit != NULL;
         unit = registry_next_rollout(unit))
        if (unit != r->unit && registry_rollout(unit)->state == ROLLOUT_RUNNING)
            return true;
    return false;
}

/* An instance that asks more of its machine, and is about to get one; NULL: there is none. Its placement was
 * decided for its present content, and a trial cannot tell it from a unit that waits anyway. */
static const char *find_arriving(const struct review *r, const struct rollout_step *step)
{
    for (size_t i = 0; i < step->update_count; i++) {
        const struct registry_unit *unit =
            registry_unit(r->scheduler->registry, r->instances[step->update[i]].target);
        const struct plan_change *change;

        if (unit->target[0] != '\0' ||
            !plan_rechecks(
                plan_recheck_for(unit->requirements, registry_requirements(unit, r->rollout->content))))
            continue;
        change = plan_find_change(scheduler_plan(r->scheduler), unit->name);
        if (change != NULL && change->to != NULL)
            return unit->name;
    }
    return NULL;
}

/* Why the updates cannot be made now; NULL: they can. The caller owns the text. */
static char *find_obstacle(const struct review *r, bool is_first, const struct rollout_step *step)
{
    _cleanup_(forecast_done) struct forecast forecast = {0};
    _cleanup_(unit_file_freep) struct unit_file *file = registry_content_parse(r->rollout->content);

    for (size_t i = 0; i < step->update_count; i++) {
        const struct registry_unit *unit =
            registry_unit(r->scheduler->registry, r->instances[step->update[i]].target);
        struct forecast_unit *after = forecast_add(&forecast, unit->name, file, unit->desired);

        after->rechecks = true;
        after->leaves_home = registry_ends_binding(r->scheduler->registry, unit, after->requirements);
        if (!is_first && plan_rechecks(plan_recheck_for(unit->requirements, after->requirements)))
            return xstrdup("waiting for a step of another rollout");
    }
    return scheduler_try_changes(r->scheduler, &forecast);
}

void rollout_check_room(const struct review *r, bool is_first, struct rollout_step *step)
{
    const char *arriving;
    char *why;

    if (step->verdict != ROLLOUT_UPDATES || r->unit->requirements->global || r->rollout->back)
        return;
    arriving = find_arriving(r, step);
    why = arriving != NULL ? xasprintf("waiting for the placement of %s", arriving)
                           : find_obstacle(r, is_first, step);
    if (why == NULL)
        return;
    name_set_add(&r->scheduler->rollouts->linked, r->unit->name);
    rollout_step_done(step);
    *step = (struct rollout_step){.verdict = ROLLOUT_WAITS, .reason = why};
    if (arriving == NULL && is_first && !has_other_rollout(r))
        step->verdict =
            r->view->policy.on_failure == UPDATE_ON_FAILURE_ROLLBACK ? ROLLOUT_GOES_BACK : ROLLOUT_PAUSES;
}
