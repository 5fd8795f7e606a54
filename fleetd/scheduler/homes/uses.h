/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the registry that a sticky unit has started on its machine. From then on its state directories must
 * exist there, and a unit that was only loaded has a home (docs/design/local-state.md). */
#pragma once

#include "fleetd/scheduler/state.h"

/* systemd reports a service as active before it has created the directories, and may fail before that. */
#define HOME_USE_MS 1000u
/* If Podman cannot create a container, it fails sooner than this. */
#define HOME_LONG_START_MS 10000u

extern const struct unit_batch home_uses_batch;
/* Records at once whether the first starts on a new home have got as far as a process (enum home_stage). */
extern const struct unit_batch home_stages_batch;

/* Like registry_binding(). An empty home binds, too, while the unit starts or stops there, or while its
 * machine is silent or late with a departure (departures.h): that may have started the unit. */
const struct registry_home *scheduler_binding(const struct scheduler *scheduler,
                                              const struct registry_unit *unit);

/* Whether the unit's home has a rival (restore.h). That stops no unit, but prevents its next start. */
bool scheduler_home_is_disputed(const struct scheduler *scheduler, const struct registry_unit *unit);

/* A unit that has data in common with 'unit', and that the host is yet to stop; NULL: there is none. */
const char *scheduler_leaving_writer(const struct scheduler *scheduler, const struct host *host,
                                     const struct registry_unit *unit);

/* Adds the units that the plan places together with the first writer of their data. They are left for the
 * next decision, which knows the writer's home. At least one change of the plan remains. */
void scheduler_find_early_users(const struct scheduler *scheduler, const struct plan *plan,
                                struct name_set *ret);
