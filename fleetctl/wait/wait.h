/* SPDX-License-Identifier: Apache-2.0 */
/* Waits with POST /wait until units have reached a command's goal, and reports each unit as soon as it has
 * settled (unit_outcome.h). After three seconds it prints what it is waiting for, and why, unless the command
 * has a board for that. It ends at its deadline or with Ctrl-C; the cluster continues its work. */
#pragma once

#include <jansson.h>

#include "base/str.h"
#include "fleetctl/ctl.h"
#include "fleetctl/wait/failure_log.h"

/* Well above systemd's own timeout for a start (90 s). */
#define WAIT_DEFAULT_MS (10 * 60 * 1000)
#define WAIT_UNITS_MAX  1000 /* For one request. */

enum wait_for {
    WAIT_START,
    WAIT_LOAD,
    WAIT_STOP,
    WAIT_UNLOAD,
    WAIT_DESTROY,
    WAIT_RESTART,
    WAIT_ELSEWHERE, /* Only for the last two functions. */
};

/* The end of a wait that begins now: the --deadline, or without that option 'default_ms' from now.
 * UINT64_MAX means no limit, for both. */
uint64_t wait_deadline_ms(const struct ctl *ctl, uint64_t default_ms);

/* 'generations' is name -> the generation of the change. Appends units that have reached the goal to
 * 'done', which may be NULL. Returns an enum ctl_exit: CTL_EXIT_DONE if all have. */
int wait_for_units(struct ctl *ctl, enum wait_for what, const struct strlist *names,
                   const json_t *generations, struct strlist *done);

/* Other work of a command, which goes on while it waits for units. */
struct wait_companion {
    struct failure_log *log; /* Prints the journals of units that fail. */
    int (*look)(void *data); /* Called about once a second. Only -EINTR ends the wait. */
    void *data;
};
int wait_for_units_with(struct ctl *ctl, enum wait_for what, const struct strlist *names,
                        const struct wait_companion *companion);

/* Waits until the machines have prepared units that are only loaded, but not for the end of a run. Prints
 * only failures. */
int wait_until_prepared(struct ctl *ctl, const struct strlist *names);

/* Waits until each unit has settled on a machine that is not in 'leaving' (ids). If a unit must stay, prints
 * the reason, and returns CTL_EXIT_FAILED. */
int wait_until_elsewhere(struct ctl *ctl, const struct strlist *names, const json_t *leaving);

/* The same for one unit that leaves the machine 'from'. Prints nothing if all goes well. */
int wait_until_moved(struct ctl *ctl, const char *unit, const char *from);
