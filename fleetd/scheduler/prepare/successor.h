/* SPDX-License-Identifier: Apache-2.0 */
/* A unit that moves without a handover (drains/handover.h) stops before it starts elsewhere. Its old copy
 * keeps running until the new machine has prepared the unit, and the units that move with it. If that fails,
 * the unit avoids the new machine, and the old copy runs on until another machine is prepared. A unit that
 * runs nowhere leaves a machine that cannot prepare it, too. */
#pragma once

#include "fleetd/scheduler/prepare/requests.h"

/* The unit, this one or one that moves with it, for whose preparation the host's old copy runs on; NULL:
 * none. */
const struct registry_unit *scheduler_awaited_successor(const struct scheduler *scheduler,
                                                        const struct host *host,
                                                        const struct registry_unit *unit);

/* The same for any old copy of the unit. 'ret_host' is its host. */
const struct registry_unit *scheduler_awaited_by_old_copy(const struct scheduler *scheduler,
                                                          const struct registry_unit *unit,
                                                          const struct host **ret_host);

/* The request to the unit's new machine; NULL: there is none. */
const struct prepare_request *scheduler_successor_request(const struct scheduler *scheduler,
                                                          const struct registry_unit *unit);

/* Whether an old copy of the unit waits for a preparation that has failed. */
bool scheduler_successor_has_failed(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Makes and ends the requests for the marked units, and marks the units that move with them. */
void scheduler_review_successors(struct scheduler *scheduler, struct effects *out);
