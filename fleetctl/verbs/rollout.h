/* SPDX-License-Identifier: Apache-2.0 */
/* Steps of the rollouts of single units (POST /rollouts), which pause, resume and rollback share. The
 * functions that return an int print their errors, and return an enum ctl_exit. */
#pragma once

#include "fleetctl/wait/goals.h"

enum rollout_step { ROLLOUT_STEP_PAUSE, ROLLOUT_STEP_RESUME, ROLLOUT_STEP_BACK };

/* Finds the units that are named, and those with rollouts that patterns and labels mean. */
int rollout_find_units(struct ctl *ctl, const struct strlist *args, enum rollout_step step,
                       struct strlist *names);

/* A dry run. Only for a cluster that records releases: an older leader would roll back. The caller owns *ret.
 */
int rollout_plan_rollback(struct ctl *ctl, const struct strlist *names, json_t **ret);

/* Adds the units that the cluster resumes or rolls back together with 'names'. 'statement' may be NULL. */
int rollout_change(struct ctl *ctl, struct strlist *names, enum rollout_step step, json_t *statement);

void rollout_print_warnings(const json_t *response);

/* Awaits the unit's revision and its URLs. If *revision is 0, it becomes the one that the unit has now. */
int rollout_add_goals(struct goals *goals, const char *name, json_int_t *revision);
