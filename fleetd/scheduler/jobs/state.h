/* SPDX-License-Identifier: Apache-2.0 */
/* The scheduler's state of jobs and timers. */
#pragma once

#include "fleetd/scheduler/state.h"

struct jobs {
    struct open_run *open_runs;     /* The ended runs that the registry does not have yet (runs.h). */
    struct open_unit *open_units;   /* The units of 'open_runs', by name. */
    struct open_timer *open_timers; /* The runs of timers that the registry does not have yet (timers.h). */
    struct job_try *tries;          /* The jobs that wait for a retry (tries.h). */
    bool timer_jobs_due; /* All jobs of timers must be reviewed, not only the marked ones (timer_jobs.h). */
};
