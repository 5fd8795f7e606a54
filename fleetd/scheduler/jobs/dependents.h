/* SPDX-License-Identifier: Apache-2.0 */
/* Units that name a job (docs/design/rollouts.md). A unit waits
 * - for the success of a job in its Needs=, or in both its Requires= and its After=;
 * - for the end of any other job in its Requires= or Wants=.
 *
 * A job that is only loaded is left to systemd, except in Needs=. All of this is read from the registry. */
#pragma once

#include "fleetd/scheduler/state.h"

/* Adds the jobs that a unit with these requirements must still wait for. */
void scheduler_add_unfinished_jobs(const struct scheduler *scheduler, const char *unit,
                                   const struct requirements *requirements, struct strlist *jobs);
/* The same for a stored unit, but none if its revision has run already. */
void scheduler_add_awaited_jobs(const struct scheduler *scheduler, const struct registry_unit *unit,
                                struct strlist *jobs);
bool scheduler_awaits_job(const struct scheduler *scheduler, const struct registry_unit *unit,
                          const char *job);
/* "waiting for job ...". The caller owns the text. */
char *scheduler_awaited_job_text(const struct scheduler *scheduler, const char *job);

/* Adds the jobs in Requires= and Wants=, for which the unit's host needs a placeholder. */
void scheduler_add_pulled_jobs(const struct scheduler *scheduler, const struct requirements *requirements,
                               struct strlist *jobs);
/* Whether the unit has any job in its Needs=, Requires= or Wants=. */
bool scheduler_depends_on_jobs(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Whether the unit is a job that has ended once, and so no longer binds the units that name it in MachineOf=.
 */
bool scheduler_job_has_ended(const struct scheduler *scheduler, const char *name);
/* The machine that a unit prefers because of such a job in its MachineOf=; NULL: none. */
const char *scheduler_machine_of_ended_job(const struct scheduler *scheduler,
                                           const struct registry_unit *unit);
/* A job in the unit's MachineOf= that is still in the queue; NULL: none. */
const char *scheduler_queued_peer(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Marks the units that name a marked job. */
void scheduler_mark_dependents(struct scheduler *scheduler, struct effects *out);
