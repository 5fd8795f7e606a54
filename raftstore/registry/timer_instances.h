/* SPDX-License-Identifier: Apache-2.0 */
/* A timer may start an instance of a stored template. The registry then adds that instance as a loaded unit,
 * so that its runs are recorded, and drains and reboots wait for them (docs/design/jobs.md). Pure.
 *
 * Such a unit has its template's newest unit file, and is on the machines of its timer. It becomes an
 * ordinary unit when a user gives it a unit file. The leader destroys it after its timer has gone and its
 * last run has ended (fleetd/scheduler/jobs/timer_jobs.h). */
#pragma once

#include "raftstore/registry/registry.h"

/* Whether a stored timer names the unit. */
bool registry_has_timer(const struct registry *registry, const struct registry_unit *unit);

/* Whether the unit was added for a timer that does not start it any more. */
bool registry_has_lost_timer(const struct registry *registry, const struct registry_unit *unit);

/* For the registry itself: updates the instances that depend on its changed units, from the index 'first' on.
 */
void registry_update_timer_instances(struct registry *registry, size_t first);
