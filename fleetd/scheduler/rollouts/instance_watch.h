/* SPDX-License-Identifier: Apache-2.0 */
/* Observes an instance of a rollout (rollouts.h): whether it is healthy, fails, or needs more time.
 *
 * An updated instance is healthy when its start has succeeded, it lacks no port or URL, and it has been up
 * since then, without another start, for UpdateWatchSec=. Each further start, or another machine, begins the
 * watch again, and the third one is a failure. So every instance becomes healthy, or fails. A new leader
 * begins to watch again, too. */
#pragma once

#include "fleetd/scheduler/rollouts/state.h"

#define INSTANCE_ATTEMPTS_MAX 3u

/* One instance of a rollout. A global unit has one on each machine. */
struct instance {
    const struct registry_unit *unit;
    const struct host *host; /* NULL: the instance is on no machine. */
    uint64_t generation;     /* That its machine is to have. */
    bool outdated;           /* The rollout has not updated it yet. */
    bool had_it; /* It had the new content before the rollout, and need not show that it is good. */
};

/* 'machine_id': of a global unit; otherwise "". A new watch is stale. */
struct instance_watch *instance_watch_get(struct scheduler *scheduler, const char *unit,
                                          const char *machine_id);
void instance_watch_set_unproven(struct scheduler *scheduler, struct instance_watch *watch, bool unproven);
void instance_watch_remove(struct scheduler *scheduler, struct instance_watch *watch);

/* Whether some machine runs the unit: during a handover that need not be its own one. */
bool instance_runs(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Brings the watch up to date. 'watch_ms': the new content's UpdateWatchSec=. */
void instance_watch_update(struct scheduler *scheduler, const struct registry_revision *rollout,
                           uint64_t watch_ms, const struct instance *instance, struct instance_watch *watch);
