/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a new unit file needs a restart. The agent, the rollouts and a dry run all decide it here. Pure. */
#pragma once

#include <stdbool.h>

#include "units/file.h"

/* The lines with which a written unit checks its state at each start have this text. They come and go while
 * the unit runs, and no process sees them. It is also the name of data/fleet-state@.service. */
#define STATE_GUARD "fleet-state@"

enum unit_difference {
    UNIT_DIFFERS_NOT,     /* To systemd: at most [X-Fleet] differs. */
    UNIT_DIFFERS_OUTSIDE, /* In nothing that processes see: Description=, Documentation=, Alias=, comments,
                             and the order of sections. A reload of systemd applies it. */
    UNIT_DIFFERS_INSIDE,  /* In anything else. */
};

enum unit_difference unit_difference(const struct unit_file *before, const struct unit_file *after);

/* Whether both files are those of a container, and its processes see no difference but the image that it
 * pulls. A built image is a file of the unit, so it is a difference. */
bool unit_only_pulls(const struct unit_file *before, const struct unit_file *after);

/* Whether a running unit is restarted for the new file: it differs inside and is no target or slice, its
 * health check changes, or it gets OnDisconnect=stop and must run under a lease. */
bool unit_needs_restart(const char *name, const struct unit_file *before, const struct unit_file *after);
