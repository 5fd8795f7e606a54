/* SPDX-License-Identifier: Apache-2.0 */
/* The problem "old-data-kept": copies that may have writes which the home lacks, so that only a user deletes
 * them. */
#pragma once

#include "fleetd/scheduler/problems/findings.h"
#include "fleetd/scheduler/state.h"

/* Returns whether the unit has it. 'out' may be NULL. */
bool kept_find_problem(const struct scheduler *scheduler, const struct registry_unit *unit,
                       struct findings *out);
