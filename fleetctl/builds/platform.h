/* SPDX-License-Identifier: Apache-2.0 */
/* An image is built for one architecture, and its unit stays on the machines that have it. */
#pragma once

#include "fleetctl/builds/recipe.h"
#include "fleetctl/ctl.h"
#include "units/file.h"

/* "arm64" for "linux/aarch64/v8". The caller owns it. */
char *platform_architecture(const char *platform);

/* Takes the recipe's platform, or else that of the machines which fit the unit 'name'. If they differ, the
 * unit keeps that of its 'stored' file, which may be NULL. Adds MachineMetadata=arch= to 'file'. 'machines'
 * is as in GET /machines. The caller owns *ret. -EINVAL: the choice is ambiguous, or fits no machine. */
int platform_choose(const json_t *machines, const struct recipe *recipe, const struct unit_file *stored,
                    struct unit_file *file, const char *name, char **ret, struct err *err);

/* Gives the file the architecture that platform_choose() gave another one: its stored version, or a member of
 * its pod. */
void platform_keep(struct unit_file *file, const struct unit_file *source);
