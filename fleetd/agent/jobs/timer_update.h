/* SPDX-License-Identifier: Apache-2.0 */
/* A new revision of an active timer (docs/design/jobs.md, "New revisions").
 *
 * 1. systemd loads the revision under another name. If it refuses it, the timer stays as it is.
 * 2. A timer with other times is stopped before its file is written. systemd would compute them from the last
 *    run when it reloads, and elapse at once for a time that has passed.
 * 3. Any other timer is only reloaded. A restart would make OnBootSec= elapse again. */
#pragma once

#include "fleetd/agent/state.h"

/* Sets the timer's 'update' before it is planned, and begins the next of these steps. The timer is idle. */
void timer_update_review(struct agent *agent, struct local_unit *unit);
