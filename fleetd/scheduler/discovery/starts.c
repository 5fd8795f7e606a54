/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/starts.h"

#include "base/alloc.h"
#include "fleetd/scheduler/discovery/index.h"
#include "fleetd/scheduler/jobs/dependents.h"

bool starts_count_launch(const struct registry *registry, const struct scheduler_report *report)
{
    return copy_is_launched(report) &&
           (copy_may_run(report) || !registry_is_lost_version(registry, report->generation));
}

static bool is_started(const struct scheduler *scheduler, const struct registry_unit *unit,
                       const struct scheduler_report *report)
{
    return starts_count_launch(scheduler->registry, report) && copy_has_reached(report, unit->runs.launch);
}

static bool must_record(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host_list *holders;

    if (unit->has_run || unit->desired != UNIT_STATE_LAUNCHED || unit->requirements->job.run_once ||
        registry_level(scheduler->registry) < FEATURE_LEVEL_NEEDED_JOBS ||
        (unit->requirements->service.needs.count == 0 && !scheduler_depends_on_jobs(scheduler, unit)))
        return false;
    if (!unit->requirements->global)
        return is_started(scheduler, unit, scheduler_report(scheduler, unit->target, unit->name));
    holders = host_index_holders(&scheduler->index, unit->name);
    HOST_FOREACH (host, holders)
        if (is_started(scheduler, unit, host_report(host, unit->name)))
            return true;
    return false;
}

static bool add_start(const struct scheduler *scheduler, const struct registry_unit *unit, void *body)
{
    Fleet__UnitStart *start = PROPOSAL_ADD((Fleet__RecordRuns *)body, starts, fleet__unit_start__init);

    start->unit = xstrdup(unit->name);
    start->launch = unit->runs.launch;
    return true;
}

const struct unit_batch first_starts_batch = {
    .kind = PROPOSAL_STARTS,
    .body = &fleet__record_runs__descriptor,
    .is_due = must_record,
    .add = add_start,
};
