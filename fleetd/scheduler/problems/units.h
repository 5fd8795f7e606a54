/* SPDX-License-Identifier: Apache-2.0 */
/* What is wrong with a unit. The rules read the unit's status (status.h), so a new reason to fail or to wait
 * needs no rule of its own. Asking changes nothing. */
#pragma once

#include "fleetd/scheduler/problems/findings.h"
#include "fleetd/scheduler/state.h"

/* How long a unit may wait for something that is on its way, or start or stop. */
#define WAITING_MS (UINT64_C(5) * 60 * 1000)
/* How long systemd may take to stop, restart and start a service that has left its active state. */
#define RESTARTING_MS 30000u
/* How long a machine may retry after an error. */
#define RETRYING_MS 2000u

/* The unit may have been destroyed. */
void problems_find_in_unit(const struct scheduler *scheduler, const char *name, struct findings *out);

/* True only if problems_find_in_unit() would find nothing new, apart from restarts. It takes constant time,
 * and knows the usual cases. */
bool problems_unit_is_plainly_well(const struct scheduler *scheduler, const char *name);
