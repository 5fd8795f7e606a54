/* SPDX-License-Identifier: Apache-2.0 */
/* Pauses all processes of some units. It writes cgroup.freeze itself, because systemd refuses to stop a unit
 * that "systemctl freeze" has frozen. A guard, which is a service of its own, thaws the units if this process
 * is killed or hangs. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"
#include "base/str.h"

/* {0} freezes nothing. */
struct freeze {
    struct strlist groups; /* Paths of control groups. */
    int *files;            /* Their cgroup.freeze. */
    int locks;             /* Is valid with 'files'. */
    char *guard;
    uint64_t begin_ms;
};

/* Waits while another process has frozen one of the units. Units that do not run are left out. The guard
 * thaws them a second after 'limit_ms'. Call freeze_end() in any case. */
int freeze_begin(struct freeze *freeze, const struct strlist *units, uint64_t limit_ms, struct err *err);
/* Whether no other process has thawed the units. */
bool freeze_holds(const struct freeze *freeze);
/* Returns how long the units were frozen. */
uint64_t freeze_end(struct freeze *freeze);
/* Thaws at once what a process has frozen before it was killed. */
void freeze_end_of(pid_t pid);
/* Waits for the byte that stands for 'name' in the open file 'locks'. Returns as fcntl(2) does. */
int freeze_lock_name(int locks, const char *name);
