/* SPDX-License-Identifier: Apache-2.0 */
/* The order of units that need services and jobs (Needs=; docs/design/rollouts.md):
 *
 * - A unit is not started before each service that it needs has an active instance, and each job has
 * succeeded (jobs/dependents.h). It is never stopped because a service has gone.
 * - A unit that has run since a user started it waits for a service for NEEDS_MOVE_MS at most. Otherwise a
 *   reboot could stop units for as long as a service is away that they did well without.
 * - A job waits in the queue, so that it reserves nothing meanwhile.
 * - If units are stopped together, a service is stopped after the units that need it. */
#pragma once

#include "fleetd/scheduler/state.h"

#define NEEDS_MOVE_MS 30000u
#define NEEDS_STOP_MS \
    90000u /* The longest time that a stop waits for others: systemd's default for a stop. */

/* Adds the needed services that have no active instance, or that are being updated by the request with the
 * registry version 'since'. */
void scheduler_add_missing_services(const struct scheduler *scheduler,
                                    const struct requirements *requirements, uint64_t since,
                                    struct strlist *needs);
/* Adds the services and jobs that keep the unit from starting, without a time limit. */
void scheduler_add_blocking_needs(const struct scheduler *scheduler, const struct registry_unit *unit,
                                  struct strlist *needs);
/* Why the service or job is not ready, for people. The caller owns the text. */
char *scheduler_need_text(const struct scheduler *scheduler, const char *need);
/* The first service or job that the unit waits for before the host may start it; NULL: there is none. A
 * job in the queue has no host. The caller owns the name. */
char *scheduler_awaited_need(const struct scheduler *scheduler, const struct host *host,
                             const struct registry_unit *unit);

/* Whether 'peer' cannot start before 'unit' has, because of Needs= and the MachineOf= of the needed units. */
bool scheduler_peer_awaits(const struct scheduler *scheduler, const char *peer,
                           const struct registry_unit *unit);

/* Marks the waiting units that this one waits for: it may complete a chain for scheduler_peer_awaits(). */
void scheduler_mark_awaited(struct scheduler *scheduler, const struct registry_unit *unit);

/* The unit that is to be stopped before this one is on the host; NULL: none. The unit may have been
 * destroyed. */
const char *scheduler_awaited_client(const struct scheduler *scheduler, const struct host *host,
                                     const char *unit);

/* Called if the unit waits for one of these, and if it does not on 'host', which may be NULL. */
void scheduler_begin_need(struct scheduler *scheduler, const char *unit);
void scheduler_end_need(struct scheduler *scheduler, const struct host *host, const char *unit);

/* What the marked units have to do with the order of others. Called before the shares are updated. */
void scheduler_note_needs(struct scheduler *scheduler);

struct service;

/* The service's instances may have changed. If its variables name one of them (DynamicPort=yes without a
 * service network), marks the units that must get new ones. */
void scheduler_review_variables(struct scheduler *scheduler, struct service *service);
