/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/drains/handover_failure.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/drains/failure_limit.h"
#include "fleetd/scheduler/drains/handover.h"
#include "fleetd/scheduler/status.h"

static void avoid_new_machine(struct scheduler *scheduler, const struct registry_unit *unit,
                              struct effects *out)
{
    const struct scheduler_report *report = scheduler_report(scheduler, unit->target, unit->name);
    _cleanup_(freep) char *why = scheduler_failure_text(scheduler, unit->target, unit, report);

    scheduler_avoid_unable(scheduler, unit, "could not run", why, out);
}

void scheduler_review_takeovers(struct scheduler *scheduler, struct effects *out)
{
    _cleanup_(strlist_done) struct strlist due = {0};

    for (const struct mark *mark = scheduler->marks.table;
         mark != NULL && scheduler->failures.avoided_count > 0; mark = mark->hh.next)
        scheduler_forget_unable(scheduler, mark->unit);
    timetable_list_due(&scheduler->moves.handovers, scheduler->now_ms, SIZE_MAX, &due);
    for (size_t i = 0; i < due.count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, due.items[i]);

        if (unit != NULL && scheduler_cannot_take_over(scheduler, unit))
            avoid_new_machine(scheduler, unit, out);
    }
}
