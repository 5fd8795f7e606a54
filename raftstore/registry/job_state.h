/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a job, as other units see it that name the job in Needs=, Requires=, Wants= or MachineOf=.
 * Pure.
 *
 * A success outlives the job: if the job is destroyed, the registry keeps its name as long as a stored unit
 * names it, and no new unit has this name. A job that is destroyed without a success is missing. */
#pragma once

#include <stdbool.h>

#include "raftstore/registry/registry.h"

#define DESTROYED_JOBS_MAX 1000u /* Successes of destroyed jobs. The oldest one is forgotten first. */

enum job_state {
    JOB_MISSING,
    JOB_NOT_A_JOB, /* The unit has no RunOnce=yes. */
    JOB_IDLE,      /* It was not started with its present revision, or was stopped before its end. */
    JOB_PENDING,   /* It is launched: it waits, runs, or is retried. */
    JOB_FAILED,
    JOB_SUCCEEDED,
};

/* A template has succeeded if all of its replicas have. */
enum job_state registry_job_state(const struct registry *registry, const char *name);

const struct strlist *registry_destroyed_jobs(const struct registry *registry); /* With a success. */

/* The newest successful run of the job, with any revision; NULL: it has none. */
const struct registry_run *registry_last_success(const struct registry_unit *job);

/* For the command ChangeUnits: before a unit is destroyed, and after all changes. */
void registry_keep_success(struct registry *registry, const char *name);
void registry_forget_unused_successes(struct registry *registry);
