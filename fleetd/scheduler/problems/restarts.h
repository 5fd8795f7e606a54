/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the restarts of units by systemd (Restart=) within the last FLAPPING_MS. A report has only their
 * total, so the leader records when that grows, by its own clock. */
#pragma once

#include "fleetd/scheduler/problems/subjects.h"
#include "fleetd/scheduler/state.h"

/* The host's report of the unit was stored. 'before' is the total of the report before; -1: there was none.
 */
void restarts_count(struct scheduler *scheduler, const struct host *host, const char *unit, int64_t before);

/* Forgets restarts that are too old, and those of a copy that was stopped or started again since. */
void restarts_expire(const struct scheduler *scheduler, struct subject *unit);

/* The restarts within the last FLAPPING_MS that this leader knows of. */
unsigned restarts_recent(const struct scheduler *scheduler, const char *unit, const char *machine_id);
