/* SPDX-License-Identifier: Apache-2.0 */
/* Samples the memory peak of running jobs. systemd before version 255 does not keep it, and removes the
 * job's control group before it signals the end of the run. So a peak after the last sample is missed. */
#pragma once

#include "fleetd/agent/state.h"

/* The job is running and has a new state. Keeps 'memory_peak' of its run_watch up to date from now on. */
void run_peak_follow(struct agent *agent, struct local_unit *unit);

/* Frees what is left when the agent has closed. */
void run_peak_done(struct agent *agent);
