/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/checked_report.h"

#include <stdlib.h>

#include "fleetd/scheduler/checked_report_fields.h"

void checked_report_free(struct checked_report *report)
{
    free(report);
}

const char *checked_report_unit(const struct checked_report *report)
{
    return report->message->name;
}

const Fleet__UnitReport *checked_report_state(const struct checked_report *report)
{
    return report->standing != REJECTED ? report->message : NULL;
}

bool checked_report_is_stray(const struct checked_report *report)
{
    return report->standing == STRAY;
}

const Fleet__TimerReport *checked_report_timer(const struct checked_report *report)
{
    return report->timer_counts ? report->message->timer : NULL;
}

const Fleet__Run *checked_report_run(const struct checked_report *report, size_t index, bool *ret_counts)
{
    if (index >= report->message->n_ended_runs)
        return NULL;
    *ret_counts = report->run_counts[index];
    return report->message->ended_runs[index];
}
