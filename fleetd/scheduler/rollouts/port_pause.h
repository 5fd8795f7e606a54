/* SPDX-License-Identifier: Apache-2.0 */
/* A rollout that has paused because an instance lacks a port continues when that port serves. The rollouts of
 * co-located units (tied_updates.h) pause and continue together. */
#pragma once

#include "fleetd/scheduler/rollouts/instances.h"

/* Whether updated instances have failed, and each of them only because it lacks a port. */
bool rollout_fails_by_ports(const struct review *r);

/* Whether the rollout has paused for that reason, and all updated instances are healthy now. */
bool rollout_ports_serve_now(const struct review *r);
