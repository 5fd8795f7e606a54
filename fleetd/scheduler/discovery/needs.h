/* SPDX-License-Identifier: Apache-2.0 */
/* The order of units that need each other's services (Needs=):
 *
 * - A unit is not started before each service that it needs has an active instance. It is never stopped
 * because a service has gone.
 * - A unit that has run since a user has started it, and only changes its machine, waits for NEEDS_MOVE_MS at
 * most: otherwise the loss of one machine could stop units for as long as a service is away that they did
 * well without.
 * - A job waits in the queue, so that it takes no room from other units meanwhile.
 * - If units are stopped together, a service is stopped after the units that need it. */
#pragma once

#include "fleetd/scheduler/state.h"

#define NEEDS_MOVE_MS 30000u
#define NEEDS_STOP_MS \
    90000u /* The longest time that a stop waits for others: systemd's default for a stop. */

/* A service that the unit needs and that has no active instance; NULL: none. */
const char *scheduler_missing_service(const struct scheduler *scheduler, const struct registry_unit *unit);
/* The service that the unit waits for before the host may start it; NULL: none. */
const char *scheduler_awaited_service(const struct scheduler *scheduler, const struct host *host,
                                      const struct registry_unit *unit);
/* Why it has no active instance, for people. The caller owns the text. */
char *scheduler_awaited_service_text(const struct scheduler *scheduler, const char *service);

/* The unit that is to be stopped before this one is on the host; NULL: none. The unit may have been
 * destroyed. */
const char *scheduler_awaited_client(const struct scheduler *scheduler, const struct host *host,
                                     const char *unit);

/* Called if the unit waits for one of these, and if it does not. */
void scheduler_begin_need(struct scheduler *scheduler, const char *unit);
void scheduler_end_need(struct scheduler *scheduler, const char *unit);

/* What the marked units have to do with the order of others. Called before the shares are updated. */
void scheduler_note_needs(struct scheduler *scheduler);
