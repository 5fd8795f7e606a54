/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/homes/uses.h"

#include "base/alloc.h"
#include "raftstore/registry/homes/data.h"

/* Whether the unit serves or has a run on its machine, and that is news to the registry. */
static bool uses_home(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct scheduler_report *report;

    if (!registry_home_lacks_use(scheduler->registry, unit))
        return false;
    report = scheduler_report(scheduler, unit->target, unit->name);
    return copy_has_reached(report, unit->generation) && streq(report->hash, unit->content->hash) &&
           (copy_serves(report) || copy_has_run(report)) && copy_result(report) != JOB_RESULT_ERROR;
}

static bool add_use(const struct scheduler *scheduler, const struct registry_unit *unit, void *body)
{
    const struct host *host = host_find(scheduler->hosts, unit->target);
    Fleet__HomeChange *change;

    if (scheduler->now_ms < host_report_since_ms(host, unit->name) + HOME_USE_MS)
        return false;
    change = PROPOSAL_ADD((Fleet__ChangeHomes *)body, changes, fleet__home_change__init);
    change->unit = xstrdup(unit->name);
    change->from = xstrdup(unit->target);
    change->since = unit->generation;
    return true;
}

const struct unit_batch home_uses_batch = {
    .kind = PROPOSAL_HOMES,
    .body = &fleet__change_homes__descriptor,
    .delay_ms = HOME_USE_MS,
    .is_due = uses_home,
    .add = add_use,
};

/* ---- the stage of a new home ---- */

static enum home_stage reported_stage(const struct scheduler *scheduler, const struct registry_unit *unit,
                                      const struct registry_home *home)
{
    const struct scheduler_report *report = scheduler_report(scheduler, home->machine_id, unit->name);

    if (copy_had_process(report, unit))
        return HOME_USED;
    return copy_is_at(report, unit->generation) && copy_failed_before_process(report, unit) ? HOME_EMPTY
                                                                                            : home->stage;
}

static bool has_new_stage(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_home *home = registry_recorded_home(scheduler->registry, unit->name);

    return home != NULL && home->stage != HOME_USED && reported_stage(scheduler, unit, home) != home->stage;
}

static bool add_stage(const struct scheduler *scheduler, const struct registry_unit *unit, void *body)
{
    const struct registry_home *home = registry_recorded_home(scheduler->registry, unit->name);
    Fleet__HomeChange *change = PROPOSAL_ADD((Fleet__ChangeHomes *)body, changes, fleet__home_change__init);

    change->step = reported_stage(scheduler, unit, home) == HOME_USED
                       ? FLEET__HOME_STEP__HOME_STEP_STARTED
                       : FLEET__HOME_STEP__HOME_STEP_NOT_STARTED;
    change->unit = xstrdup(unit->name);
    change->from = xstrdup(home->machine_id);
    change->since = unit->generation;
    return true;
}

const struct unit_batch home_stages_batch = {
    .kind = PROPOSAL_STAGES,
    .body = &fleet__change_homes__descriptor,
    .is_due = has_new_stage,
    .add = add_stage,
};

const struct registry_home *scheduler_binding(const struct scheduler *scheduler,
                                              const struct registry_unit *unit)
{
    const struct registry_home *home = registry_recorded_home(scheduler->registry, unit->name);
    const struct host *host =
        home != NULL && home->stage == HOME_EMPTY ? host_find(scheduler->hosts, unit->target) : NULL;

    if (host != NULL && registry_is_sticky(scheduler->registry, unit->requirements) &&
        (host->state != MACHINE_READY || reported_stage(scheduler, unit, home) == HOME_USED))
        return home;
    return registry_binding(scheduler->registry, unit);
}

/* ---- renames ---- */

const char *scheduler_leaving_writer(const struct scheduler *scheduler, const struct host *host,
                                     const struct registry_unit *unit)
{
    const struct strlist *written = &unit->requirements->state.written;

    for (size_t i = 0; i < written->count; i++) {
        const struct strlist *owners = registry_data_owners(scheduler->registry, written->items[i]);

        for (size_t j = 0; j < owners->count; j++) {
            const struct registry_unit *owner = registry_unit(scheduler->registry, owners->items[j]);

            if ((owner == NULL || owner->desired == UNIT_STATE_INACTIVE) &&
                host_may_have(host, owners->items[j]))
                return owners->items[j];
        }
    }
    return NULL;
}
