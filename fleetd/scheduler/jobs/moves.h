/* SPDX-License-Identifier: Apache-2.0 */
/* When jobs and the services of timers leave their machines. A drain waits for the end of a run before it
 * moves the unit. If a unit is moved during a run all the same, its previous machine keeps it until the run
 * has ended. A move interrupts a run only if the machine is lost or the time of a drain is over. So only a
 * lost machine can run a second copy. */
#pragma once

#include "fleetd/scheduler/state.h"

/* Whether the job must stay where it is for now: it runs, or its end is not in the registry yet. */
bool scheduler_keeps_job(const struct scheduler *scheduler, const struct registry_unit *unit);
/* Whether a run may end because the unit leaves its machine: the job's own, or that of the timer's job. */
bool scheduler_interrupts(const struct scheduler *scheduler, const struct registry_unit *unit);
/* Whether the unit was moved away from the host, and stays assigned there for a last run: one that is in
 * progress, or one that its timer may begin before the host has stopped the timer. */
bool scheduler_finishes_run(const struct scheduler *scheduler, const struct host *host,
                            const struct registry_unit *unit);

/* Reads from the registry until when the machine leaves running jobs alone. */
void scheduler_read_drain(struct scheduler *scheduler, struct host *host);
/* Jobs whose time is over leave their machines. */
void scheduler_review_drains(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_drains_deadline_ms(const struct scheduler *scheduler);
