/* SPDX-License-Identifier: Apache-2.0 */
/* Kills the units of an expired lease without systemd, which can stall for minutes on a host that is out of
 * memory. It uses only the drop-ins in /run and cgroup.kill (Linux 5.14). */
#pragma once

#include "programs/lease/term.h"

/* Starts a thread that waits for the end of the lease, and then kills every unit under it that is past its
 * stop time. Call it early, while there is memory. The thread never ends, so 'term' must be static. */
int cgroup_killer_start(struct lease_term *term);
