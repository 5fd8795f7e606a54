/* SPDX-License-Identifier: Apache-2.0 */
/* What the reports say of the units of an application with a restore point. Pure. */
#pragma once

#include "fleetd/scheduler/state.h"
#include "raftstore/registry/restore_points/points.h"

/* The name of a job or command that is running; NULL: none is. */
const char *point_running_job(const struct scheduler *scheduler, const struct registry_point *point);

/* A unit that a machine may still have; NULL: there is none. A lost machine counts while its lease may
 * hold. Without a lease, it counts until "confirm-lost" if the unit can reach another one by Needs=.
 * *ret_host is that machine. The caller owns the name. */
char *point_running_unit(const struct scheduler *scheduler, const struct registry_point *point,
                         const struct host **ret_host);

/* Adds the units and templates that serve. */
void point_add_healthy(const struct scheduler *scheduler, const struct registry_point *point,
                       struct strlist *names);

/* A unit that was healthy at the stop, and has neither started nor failed since; NULL: there is none. */
const char *point_starting_unit(const struct scheduler *scheduler, const struct registry_point *point);

enum trial_verdict {
    TRIAL_PASSED,
    TRIAL_WAITING, /* Units wait for a machine or for their Needs=, and no other one is starting. */
    TRIAL_OPEN,
    TRIAL_FAILED,
};

/* Judges the new revisions by their rollouts and runs, after the trial has lasted 'age_ms'. 'why' has the
 * reason, unless they have passed. */
enum trial_verdict point_judge_trial(const struct scheduler *scheduler, const struct registry_point *point,
                                     uint64_t age_ms, struct err *why);
