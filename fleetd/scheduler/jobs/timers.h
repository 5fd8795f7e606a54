/* SPDX-License-Identifier: Apache-2.0 */
/* The runs of timers that machines report, on their way into the registry (docs/design/jobs.md, "Timers").
 * They go there in the same commands as the runs of jobs (runs.h). */
#pragma once

#include "fleetd/scheduler/state.h"

/* Takes the timer's last run from a report. */
void scheduler_take_timer(struct scheduler *scheduler, const struct checked_report *report);
/* A run proves its trigger, too. The timer's own report of it may have gone to a leader that was deposed, and
 * the timer may have left the machine since. */
void scheduler_take_timer_of_run(struct scheduler *scheduler, const char *service,
                                 const struct registry_run *run);

/* Adds what the registry does not have to the command. */
void scheduler_add_timers(struct scheduler *scheduler, Fleet__RecordRuns *body);
void scheduler_end_timers(struct scheduler *scheduler); /* Forgets what the registry has. */

/* Why the machine holds the timer (timer_held_wall_ms). The caller owns the text. */
char *scheduler_timer_text(const char *hostname, const struct scheduler_report *report);

/* Whether the timer has started a job (RunOnce=yes) that has not come to its end, as far as the registry
 * knows. A timer that leaves its machine then forgets this run, and so repeats it elsewhere. If the run's end
 * is recorded before the next machine gets the timer, scheduler_timer_run() has the run again. */
bool scheduler_timer_is_interrupted(const struct scheduler *scheduler, const struct registry_unit *timer);

/* Whether the timer has elapsed, and its machine has reported neither the begin nor the end of the job. */
bool scheduler_timer_lacks_run(const struct scheduler *scheduler, const struct registry_unit *timer);
