/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a container's health checks to fleet-health, so that none runs too early, and so that nothing kills
 * the container before one has passed (docs/design/containers.md, "Starts and checks"). Pure. */
#pragma once

#include "units/requirements.h"

struct check_facts {
    const char *unit;
    const struct unit_file *stored;
    const struct requirements *requirements;
    bool image_has_check;
    bool is_root; /* The host's systemd runs the unit, and not that of a user. */
};

/* Changes the amended service of a container (amend.h). Returns whether there was anything to change. */
bool container_take_checks(struct unit_file *service, const struct check_facts *facts);
