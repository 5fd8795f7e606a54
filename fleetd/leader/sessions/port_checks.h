/* SPDX-License-Identifier: Apache-2.0 */
/* Lets machines try each other's cluster port now and then. A firewall keeps established connections, so a
 * closed port would otherwise show only when it matters: at an election, or when fleetd is stopped. */
#pragma once

#include "fleetd/leader/state.h"

/* Once a second, while this host leads. Begins one check at most. */
void leader_check_ports(struct leader *leader);
