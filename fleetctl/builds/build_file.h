/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a .build file of Quadlet, as podman-systemd.unit(5) describes it. */
#pragma once

#include "fleetctl/builds/recipe.h"
#include "units/file.h"

/* Fills an empty recipe, which the caller owns even after an error. 'path' is that of the file. -EINVAL: it
 * has a key that cannot be passed on. */
int build_file_read(const struct unit_file *file, const char *path, struct recipe *ret, struct err *err);
