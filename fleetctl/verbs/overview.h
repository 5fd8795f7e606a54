/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the state of the whole cluster on one screen: machines, voters, units, and what is changing. */
#pragma once

#include "fleetctl/ctl.h"

/* Returns an enum ctl_exit. Like "systemctl status" without a name, it fails only if the state cannot be
 * read, not because a unit has failed. */
int overview_print(struct ctl *ctl);
