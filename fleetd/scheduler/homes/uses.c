/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/homes/uses.h"

#include "base/alloc.h"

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
