/* SPDX-License-Identifier: Apache-2.0 */
/* When a rollout pauses because it gets no further. So every rollout ends.
 *
 * The time counts on when the leader changes: the leader records it in the registry after 15 and 30 seconds
 * and then once a minute, and the next one begins with it. Only durations are recorded, so no clocks of two
 * hosts are compared. A new leader must hear from the machines first, and watches the instances again. So it
 * adds UpdateWatchSec= once, and up to a minute. */
#pragma once

#include "fleetd/scheduler/rollouts/instances.h"

/* How long a rollout may go without a change, besides the time that an instance is watched. An instance that
 * is being started gets longer: mostly systemd ends that (TimeoutStartSec=). */
#define ROLLOUT_STALL_MS       (10u * 60 * 1000)
#define ROLLOUT_STALL_START_MS (60u * 60 * 1000)

#define ROLLOUT_NOTE_MS (60u * 1000)

/* Whether the rollout has got no further for too long. *ret_ms: how long. Notes when to ask again.
 * Without 'may_start', no instance counts as being started, because a unit in its Needs= is absent. */
bool rollout_is_stuck(const struct review *r, bool may_start, uint64_t *ret_ms);

/* Whether the registry is to note how long the rollout has got no further, for the next leader. *ret_ms: what
 * to note. Notes when to ask again. */
bool rollout_needs_note(const struct review *r, uint64_t *ret_ms);
