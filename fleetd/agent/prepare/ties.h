/* SPDX-License-Identifier: Apache-2.0 */
/* Assignments that wait for the preparation of another unit. A unit names another one by MachineOf=,
 * Requires= or Wants=, or as the service that it starts. Then:
 *
 *  - it waits if the other unit is not on this host yet, because systemd would not find it;
 *  - both wait for each other if the leader has changed them together, so that one reload serves both and
 *    systemd restarts them in its order. But the first start of a unit does not wait for those that name it.
 */
#pragma once

#include "fleetd/agent/prepare/step.h"

/* Sets 'awaited' of all preparations. */
void prepare_review_ties(struct agent *agent);
