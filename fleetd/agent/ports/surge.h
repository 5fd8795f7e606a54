/* SPDX-License-Identifier: Apache-2.0 */
/* The surge copy: how a unit with DynamicPort=yes and UpdateOrder=start-first is updated on its own host
 * (docs/design/discovery.md). systemd runs each unit only once. So a helper runs the new revision on
 * other ports, and serves the clients while the unit itself is restarted.
 *
 *      STARTING --listens--> WATCHED --UpdateWatchSec=--> SWITCHING --> BRIDGING --the unit listens again--.
 *         |                     |                                                                          |
 *         '--- the preparation ends ---> STOPPING <--------------------- RETIRING <------------------------'
 *
 * The leader sends the clients to the surge copy while it is SWITCHING or BRIDGING. The preparation is done
 * when it is BRIDGING. It is WATCHED until it has passed its published URLs, too. */
#pragma once

#include "fleetd/agent/prepare/step.h"

extern const struct prepare_step prepare_surge_step;

/* Adopts the surge copies of an earlier fleetd. */
void surges_adopt(struct agent *agent);

/* Does what is due. Returns when more is due at the latest; UINT64_MAX: never. */
uint64_t surges_advance(struct agent *agent);

void surge_fill_report(const struct local_unit *unit, struct unit_report *report);

/* Forgets all surge copies, which keep running. */
void surges_close(struct agent *agent);
