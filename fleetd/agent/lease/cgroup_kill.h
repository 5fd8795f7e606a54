/* SPDX-License-Identifier: Apache-2.0 */
/* Kills the units of an expired lease without systemd, which can stall for minutes on a host that is out of
 * memory. It uses only the drop-ins in /run and cgroup.kill (Linux 5.14). */
#pragma once

#include <semaphore.h>
#include <stdint.h>

/* Its thread never ends, so it must be static. */
struct cgroup_killer {
    sem_t expired;
    uint64_t end_ms;
};

/* Starts the thread. Call it early, while there is memory. */
int cgroup_killer_start(struct cgroup_killer *killer);

/* The lease ended at 'end_ms'. From now on, kills every unit under it that is past its stop time. */
void cgroup_killer_expire(struct cgroup_killer *killer, uint64_t end_ms);
