/* SPDX-License-Identifier: Apache-2.0 */
/* A unit that reserves no memory fits everywhere, so a plan cannot tell that it overfills its new machine.
 * This asks the machines how much memory such units use now. Only numbers are taken from their responses. */
#pragma once

#include "fleetd/api/queries/ask.h"
#include "fleetd/scheduler/scenarios/scenario.h"

/* Asks the machines of the scenario, and in a small cluster all. If any query is pending, 'done' is called
 * later. */
void measurement_begin(struct ask_group *measurement, struct api_request *request,
                       const struct scenario *scenario, void (*done)(struct api_request *request));

/* Returns the member "unreserved" of the response. 'measurement' is empty if no machine was asked. */
json_t *measurement_judge(const struct ask_group *measurement, const struct scenario_outcome *outcome);
