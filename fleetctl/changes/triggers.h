/* SPDX-License-Identifier: Apache-2.0 */
/* Units that may start a stopped unit again: its sockets, timers and paths. */
#pragma once

#include "base/str.h"
#include "fleetctl/ctl.h"

/* Warns, like systemctl stop, about stopped units that an active unit of the cluster can start again on
 * its machine. Prints nothing if that is unknown, or if many units were stopped. */
void triggers_warn(struct ctl *ctl, const struct strlist *stopped);
