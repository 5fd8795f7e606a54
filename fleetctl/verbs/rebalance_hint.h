/* SPDX-License-Identifier: Apache-2.0 */
/* Says that "fleetctl rebalance" has something to do, after a command that gives the cluster a machine. */
#pragma once

#include "fleetctl/ctl.h"

/* Prints one line on stderr, or nothing: if no unit would move, or if that is not known. */
void rebalance_hint(struct ctl *ctl);
