/* SPDX-License-Identifier: Apache-2.0 */
/* For the commands that change the cluster under its units. */
#pragma once

#include "fleetctl/ctl.h"

/* Warns of each unit that "apply" would refuse in the cluster as it is now: the problem cluster-unfit. Says
 * nothing if the problems cannot be read. */
void unfit_warn(struct ctl *ctl);
