/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/starts.h"

#include "base/alloc.h"
#include "fleetd/scheduler/discovery/index.h"
#include "fleetd/scheduler/jobs/dependents.h"
#include "protocol/limits.h"

static bool is_started(const struct registry_unit *unit, const struct scheduler_report *report)
{
    return report != NULL && report->launched && report->generation >= unit->runs.launch;
}

static bool must_record(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    if (unit == NULL || unit->has_run || unit->desired != UNIT_STATE_LAUNCHED ||
        unit->requirements->job.run_once ||
        (unit->requirements->service.needs.count == 0 && !scheduler_depends_on_jobs(scheduler, unit)))
        return false;
    if (!unit->requirements->global)
        return is_started(unit, scheduler_report(scheduler, unit->target, unit->name));
    for (const struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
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
    const struct registry_unit *const *units;
    bool *due = &scheduler->services->starts_due;
    Fleet__Command *command;
    size_t count;

    for (const struct mark *mark = scheduler->marks; mark != NULL && !*due; mark = mark->hh.next)
        *due = must_record(scheduler, registry_unit(scheduler->registry, mark->unit));
    if (scheduler->now_ms < scheduler_starts_deadline_ms(scheduler))
        return;
    *due = false;
    units = registry_units(scheduler->registry, &count);
    for (size_t i = 0; i < count && body.n_starts < CHANGES_PER_COMMAND_MAX; i++)
        if (must_record(scheduler, units[i]))
            add_start(&body, units[i]);
    if (body.n_starts == 0)
        return;
    command = scheduler_propose(scheduler, PROPOSAL_STARTS, out);
    command->body_case = FLEET__COMMAND__BODY_RECORD_RUNS;
    command->record_runs = xmemdup(&body, sizeof body);
}

void scheduler_end_starts(struct scheduler *scheduler, bool applied, struct effects *out)
{
    scheduler->services->starts_due = true; /* The command may have been refused, or full. */
}

uint64_t scheduler_starts_deadline_ms(const struct scheduler *scheduler)
{
    if (!scheduler->services->starts_due || registry_level(scheduler->registry) < FEATURE_LEVEL_NEEDED_JOBS)
        return UINT64_MAX;
    return proposal_next_ms(&scheduler->proposals[PROPOSAL_STARTS]);
}
