/* SPDX-License-Identifier: Apache-2.0 */
/* What a Quadlet file means for the scheduler: it needs a machine with Podman, takes its published ports,
 * keeps state in its volumes, and uses credentials as secrets. Pure. */
#pragma once

#include <stdint.h>

#include "units/file.h"

struct requirements;

/* Adds the implied rules to 'r', whose 'quadlet' is set. Called after all options were read. */
void quadlet_imply_rules(struct requirements *r, const struct unit_file *file, const char *unit);

/* Whether the container keeps data on its machine through this mount. */
struct quadlet_mount;
bool quadlet_mount_has_state(const struct quadlet_mount *mount);

/* How long a container may take to stop if the unit has no TimeoutStopSec=: Podman waits for StopTimeout=
 * before it kills the container, and then removes it. */
uint64_t quadlet_stop_ms(const struct unit_file *file);
