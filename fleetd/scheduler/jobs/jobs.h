/* SPDX-License-Identifier: Apache-2.0 */
/* Which units are jobs (RunOnce=yes, docs/design/jobs.md), and whether they run. moves.h says when they leave
 * their machines, tries.h when they are started again, and runs.h how their results get into the
 * registry. */
#pragma once

#include "fleetd/scheduler/state.h"

bool scheduler_is_job(const struct registry_unit *unit);
bool scheduler_is_job_running(const struct scheduler *scheduler, const struct registry_unit *unit);
unsigned scheduler_tries(const struct scheduler *scheduler, const struct registry_unit *unit); /* In all. */

/* Whether a timer starts the job on the machine, so that a run there goes on when the job finishes. */
bool scheduler_timer_keeps_job(const struct scheduler *scheduler, const struct registry_unit *job,
                               const char *machine_id);
/* Whether the job's machine has refused its revision, and the timer goes on starting the previous one. Those
 * runs say nothing about the present try, and may leave no pause. */
bool scheduler_fails_beside_timer(const struct scheduler *scheduler, const struct registry_unit *job);
/* Whether the job's machine has carried out the present try, and runs nothing that the leader waits for. */
bool scheduler_try_is_over(const struct scheduler *scheduler, const struct registry_unit *job);

/* Whether the command has not run because of the job's machine: that could not write the unit's file, or has
 * a unit or a mask of that name itself. The machine tries again by itself. */
bool scheduler_cannot_start(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Whether any job runs on the machine. */
bool scheduler_runs_any_job(const struct scheduler *scheduler, const struct host *host);
/* The registry's run that has ended the job's present try; NULL: none has. */
const struct registry_run *scheduler_run_of_try(const struct registry_unit *unit);
