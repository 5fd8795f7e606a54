/* SPDX-License-Identifier: Apache-2.0 */
/* The scheduler's state of jobs and timers. */
#pragma once

#include "base/name_map.h"
#include "base/name_set.h"
#include "fleetd/scheduler/state.h"

struct jobs {
    struct name_map open_runs;   /* The ended runs that the registry does not have yet (runs.h). */
    struct name_map open_units;  /* The units of 'open_runs', by name. */
    struct name_map open_timers; /* The runs of timers that the registry does not have yet (timers.h). */
    struct name_map tries;       /* The jobs that wait for a retry (tries.h). */
    uint64_t tries_due_ms;       /* No retry that is not due yet becomes due before. */
    struct name_set due_tries;   /* The jobs whose retry is due. */
};

static inline bool jobs_have_open_run(const struct jobs *jobs, const char *unit)
{
    return name_map_get(&jobs->open_units, unit) != NULL;
}
