/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/scenarios/outcome.h"

#include "base/alloc.h"

struct prospect *scenario_outcome_add(struct scenario_outcome *outcome, enum prospect_kind kind,
                                      const char *unit, const char *from, char *reason)
{
    struct prospect *added;

    GROW(outcome->prospects, outcome->prospect_capacity, outcome->prospect_count + 1);
    added = &outcome->prospects[outcome->prospect_count++];
    *added = (struct prospect){.unit = xstrdup(unit), .kind = kind, .reason = reason};
    snprintf(added->from, sizeof added->from, "%s", from != NULL ? from : "");
    outcome->counts[kind]++;
    return added;
}

void scenario_outcome_free(struct scenario_outcome *outcome)
{
    if (outcome == NULL)
        return;
    for (size_t i = 0; i < outcome->prospect_count; i++) {
        free(outcome->prospects[i].unit);
        free(outcome->prospects[i].reason);
        free(outcome->prospects[i].left_behind);
        free(outcome->prospects[i].data_unit);
        free(outcome->prospects[i].no_failover);
    }
    for (size_t i = 0; i < outcome->outage_count; i++) {
        free(outcome->outages[i].unit);
        free(outcome->outages[i].reason);
    }
    free(outcome->prospects);
    free(outcome->outages);
    free(outcome);
}
