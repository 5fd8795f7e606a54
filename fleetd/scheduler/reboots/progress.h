/* SPDX-License-Identifier: Apache-2.0 */
/* Whether the drain of a machine has ended, and whether the machine has settled after its boot. */
#pragma once

#include "fleetd/scheduler/reboots/queue.h"
#include "fleetd/scheduler/state.h"
#include "raftstore/registry/reboots/reboots.h"

/* A unit that has been down for this long after a move or a boot fails the reboot. */
#define REBOOT_UNIT_DOWN_MS 30000u

/* Both return what is missing, which the caller owns; NULL: nothing is. *ret_failed is set if it is a unit
 * that systemd has given up. */

/* Every unit that can leave has left, and is active on its new machine. */
char *reboot_drain_progress(const struct scheduler *scheduler, const struct registry_reboot *reboot,
                            bool *ret_failed);
/* The machine is ready, and the units that stayed have been active for their UpdateWatchSec=. */
char *reboot_settle_progress(const struct scheduler *scheduler, const struct reboot_consensus *consensus,
                             const struct registry_reboot *reboot, bool *ret_failed);
