/* SPDX-License-Identifier: Apache-2.0 */
/* The scheduler's state of jobs and timers. */
#pragma once

#include "base/name_set.h"
#include "fleetd/scheduler/state.h"

struct jobs {
    struct open_run *open_runs;     /* The ended runs that the registry does not have yet (runs.h). */
    struct open_unit *open_units;   /* The units of 'open_runs', by name. */
    struct open_timer *open_timers; /* The runs of timers that the registry does not have yet (timers.h). */
    struct job_try *tries;          /* The jobs that wait for a retry (tries.h). */
    uint64_t tries_due_ms;          /* No retry that is not due yet becomes due before. */
    struct name_set due_tries;      /* The jobs whose retry is due. */
};
