/* SPDX-License-Identifier: Apache-2.0 */
/* A unit that reserves no memory fits everywhere, so a plan cannot tell that it overfills its new machine.
 * This asks the machines how much memory such units use now. Only numbers are taken from their responses. */
#pragma once

#include "fleetd/api/request.h"
#include "fleetd/scheduler/scenarios/scenario.h"

struct measurement;

/* Asks the machines of the scenario, and in a small cluster all. Unless measurement_is_pending() is false at
 * once, 'done' is called later. The caller owns the result. */
struct measurement *measurement_begin(struct api_request *request, const struct scenario *scenario,
                                      void (*done)(struct api_request *request));
bool measurement_is_pending(const struct measurement *measurement);
/* Cancels open queries. */
void measurement_free(struct measurement *measurement);

/* Returns the member "unreserved" of the response. 'measurement' NULL: no machine was asked. */
json_t *measurement_judge(const struct measurement *measurement, const struct scenario_outcome *outcome);
