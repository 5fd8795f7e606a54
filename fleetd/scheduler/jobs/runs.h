/* SPDX-License-Identifier: Apache-2.0 */
/* The ended runs that machines report (docs/design/jobs.md), on their way into the registry:
 *
 *      reported --PROPOSAL_RUNS--> in the registry --EFFECT_RUNS_NOTED--> the machine may forget it
 *
 * One command is in flight at a time. The next one has what was reported meanwhile.
 *
 * A unit with a run that is on its way stays where it is, and is assigned to no other machine, because the
 * run may be a success. Other units do not wait for it. */
#pragma once

#include "fleetd/scheduler/state.h"

/* Limits on what a machine may report: it may be compromised. */
#define RUNS_OPEN_MAX      10000u         /* Runs of one machine that the registry does not have yet. */
#define UNIT_RUNS_OPEN_MAX (2 * RUNS_MAX) /* Those of one unit. A host itself keeps only RUNS_MAX. */
#define RUN_REASON_MAX     512u           /* Bytes of a reason. Longer ones are cut. */

/* A job that ran when its machine was last heard. */
struct running_job {
    const struct registry_unit *unit;
    struct scheduler_run run;
    uint64_t generation;
};
/* The caller frees the list. */
struct running_job *scheduler_running_jobs(const struct scheduler *scheduler, const struct host *host,
                                           size_t *ret_count);

/* Takes the runs of a report. Those that say nothing new are noted at once. */
void scheduler_take_runs(struct scheduler *scheduler, struct host *host, const struct checked_report *report,
                         struct effects *out);
/* The job is down on its machine, and the machine has told of no run. */
void scheduler_add_unseen_run(struct scheduler *scheduler, const struct registry_unit *unit,
                              enum run_result result, const char *reason);
/* The machine has started nothing for the job's new revision. Returns whether a success of an earlier one
 * counts, which is then recorded again. */
bool scheduler_carry_over_success(struct scheduler *scheduler, const struct registry_unit *unit);
/* A machine opens a session again, and has just reported what it has. 'before' are its jobs that ran: those
 * whose runs have vanished were interrupted, by a reboot or by a stop that ended while fleetd was down. */
void scheduler_find_vanished(struct scheduler *scheduler, struct host *host, const struct running_job *before,
                             size_t count, bool was_booted);

/* The machine was booted, and has just reported what it has. Its jobs may have run before that, although this
 * leader has not heard of it. */
void scheduler_find_forgotten(struct scheduler *scheduler, struct host *host);

/* The machine is about to count as lost. A placement records the runs of the jobs that are still placed
 * there. This records those of the jobs that have left it with their data. */
void scheduler_find_abandoned(struct scheduler *scheduler, struct host *host);

void scheduler_propose_runs(struct scheduler *scheduler, struct effects *out);
void scheduler_end_runs(struct scheduler *scheduler, bool applied, struct effects *out);
void scheduler_init_jobs(struct scheduler *scheduler);
void scheduler_forget_jobs(struct scheduler *scheduler);
uint64_t scheduler_runs_deadline_ms(const struct scheduler *scheduler); /* When to propose runs again. */

/* Whether a unit may move before its run is proposed. Then the decision waits for the RecordRuns
 * command in flight, because the next one has a run of each unit. */
bool scheduler_move_awaits_run(const struct scheduler *scheduler,
                               bool (*may_move)(const struct scheduler *scheduler, const char *unit));
/* Whether the registry does not have all ended runs of the unit. */
bool scheduler_has_open_run(const struct scheduler *scheduler, const char *unit);
