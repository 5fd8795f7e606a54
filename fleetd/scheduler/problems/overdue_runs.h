/* SPDX-License-Identifier: Apache-2.0 */
/* The problem "run-overdue". A timer does not elapse while its unit runs, so a run that hangs ends all later
 * ones. */
#pragma once

#include "fleetd/scheduler/problems/findings.h"
#include "fleetd/scheduler/state.h"

void problems_find_overdue_run(const struct scheduler *scheduler, const struct registry_unit *unit,
                               const struct host *host, struct findings *out);
