/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/starts.h"

#include "base/alloc.h"
#include "fleetd/scheduler/discovery/index.h"
#include "fleetd/scheduler/jobs/dependents.h"
#include "protocol/limits.h"

static bool is_started(const struct registry_unit *unit, const struct scheduler_report *report)
{
    return copy_is_launched(report) && copy_has_reached(report, unit->runs.launch);
}

static bool must_record(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct host_list *holders;

    if (unit == NULL || unit->has_run || unit->desired != UNIT_STATE_LAUNCHED ||
        unit->requirements->job.run_once ||
        (unit->requirements->service.needs.count == 0 && !scheduler_depends_on_jobs(scheduler, unit)))
        return false;
    if (!unit->requirements->global)
        return is_started(unit, scheduler_report(scheduler, unit->target, unit->name));
    holders = host_index_holders(&scheduler->index, unit->name);
    HOST_FOREACH (host, holders)
        if (is_started(unit, host_report(host, unit->name)))
            return true;
    return false;
}

static void add_start(Fleet__RecordRuns *body, const struct registry_unit *unit)
{
    Fleet__UnitStart *start = NEW0(Fleet__UnitStart);

    fleet__unit_start__init(start);
    start->unit = xstrdup(unit->name);
    start->launch = unit->runs.launch;
    PROPOSAL_APPEND(body, starts) = start;
}

void scheduler_record_starts(struct scheduler *scheduler, struct effects *out)
{
    Fleet__RecordRuns body = FLEET__RECORD_RUNS__INIT;
    _cleanup_(name_set_done) struct name_set names = {0};
    struct name_set *due = &scheduler->services->starts;
    Fleet__Command *command;

    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        if (must_record(scheduler, registry_unit(scheduler->registry, mark->unit)))
            name_set_add(due, mark->unit);
    if (scheduler->now_ms < scheduler_starts_deadline_ms(scheduler))
        return;
    /* The units stay due until the registry has their start: the command may be refused, or full. */
    names = name_set_take(due);
    NAME_SET_FOREACH (entry, &names) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, entry->name);

        if (must_record(scheduler, unit) && name_set_add(due, unit->name) &&
            body.n_starts < CHANGES_PER_COMMAND_MAX)
            add_start(&body, unit);
    }
    if (body.n_starts == 0)
        return;
    command = scheduler_propose(scheduler, PROPOSAL_STARTS, out);
    command->body_case = FLEET__COMMAND__BODY_RECORD_RUNS;
    command->record_runs = xmemdup(&body, sizeof body);
}

uint64_t scheduler_starts_deadline_ms(const struct scheduler *scheduler)
{
    if (name_set_count(&scheduler->services->starts) == 0 ||
        registry_level(scheduler->registry) < FEATURE_LEVEL_NEEDED_JOBS)
        return UINT64_MAX;
    return proposal_next_ms(&scheduler->proposals[PROPOSAL_STARTS]);
}
