/* SPDX-License-Identifier: Apache-2.0 */
/* When jobs leave their machines. A running job is moved only if its machine is lost, or if it has not ended
 * when the time of a drain is over. Its run is then noted as interrupted. So only a lost machine can run a
 * second copy. */
#pragma once

#include "fleetd/scheduler/state.h"

/* Whether the job must stay where it is for now: it runs, or its end is not in the registry yet. */
bool scheduler_keeps_job(const struct scheduler *scheduler, const struct registry_unit *unit);
/* Whether a run of the job may end because the unit leaves its machine. */
bool scheduler_interrupts(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Reads from the registry until when the machine leaves running jobs alone. */
void scheduler_read_drain(struct scheduler *scheduler, struct host *host);
/* Jobs whose time is over leave their machines. */
void scheduler_review_drains(struct scheduler *scheduler);
uint64_t scheduler_drains_deadline_ms(const struct scheduler *scheduler); /* When to call it again. */
