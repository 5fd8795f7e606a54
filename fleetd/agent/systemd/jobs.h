/* SPDX-License-Identifier: Apache-2.0 */
/* Starts, restarts and stops units through systemd, and reads their states. */
#pragma once

#include "fleetd/agent/state.h"

/* Starts the unit, or restarts it if a process of an older content may be running. */
void systemd_start_unit(struct agent *agent, struct local_unit *unit);
void systemd_stop_unit(struct agent *agent, struct local_unit *unit);

/* The unit has this run now. If it is a job, and the run is from a restart whose reply an earlier fleetd has
 * missed, the record gets that restart's generation. The leader may never assign it again, because the unit
 * moves on. */
void systemd_adopt_restart(struct agent *agent, struct local_unit *unit, const char *invocation);
/* Asks systemd for the run, and does the same. systemd_runs_identify() must follow: it keeps the unit busy,
 * and unreported, until both have their replies. */
void systemd_find_restart(struct agent *agent, struct local_unit *unit);
