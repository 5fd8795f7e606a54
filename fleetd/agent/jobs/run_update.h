/* SPDX-License-Identifier: Apache-2.0 */
/* A new revision of a job, or of a service that a timer starts (docs/design/jobs.md, "New revisions"). A run
 * ends with the revision that it began with, so the unit's file is written only after it. A user's stop or
 * restart does not wait.
 *
 * A timer may start the next run at the instant when one ends. So the agent first closes a gate: a transient
 * unit that is ordered before the service, and that stays "activating" until systemd has loaded the new
 * revision. Its process ends with fleetd, so no run waits for a fleetd that is gone. */
#pragma once

#include "fleetd/agent/state.h"

/* Sets the unit's 'update' before it is planned, and closes or opens its gate. The unit is idle. */
void run_update_review(struct agent *agent, struct local_unit *unit);
