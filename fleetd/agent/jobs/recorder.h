/* SPDX-License-Identifier: Apache-2.0 */
/* The recorder of a job is a unit of fleet's own that runs fleet-job-done (job_done.c). The job has Wants= on
 * it, and the recorder has Requires= and After= on the job (files/dropin.h). So each start of the job queues
 * a start of the recorder, which systemd carries out only if the job's start succeeds.
 *
 * The recorder runs when the job is inactive already. The agent waits for it before it acts on the job. */
#pragma once

#include "fleetd/agent/state.h"

/* Calls 'done' as soon as the job's recorder is not about to write a note. Until then the job is neither
 * planned nor reported. If the job is running without a queued recorder, because an older fleetd has started
 * it, the recorder is queued. */
void recorder_await(struct agent *agent, struct local_unit *unit, recorder_done *done);

/* Ends the wait at once, if there is one. */
void recorder_end_wait(struct agent *agent, struct local_unit *unit);

/* systemd has removed a job of a unit that is not the cluster's. */
void recorder_job_removed(struct agent *agent, const char *name);
