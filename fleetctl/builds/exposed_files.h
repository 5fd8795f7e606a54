/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the secrets that a build can copy from its context into the image, and so into each container. */
#pragma once

#include "fleetctl/builds/recipe.h"

/* Appends a warning for each one that the builder's ignore file does not exclude: the recipe's secret files,
 * those such as .env at the top of the context, private keys, and directories .git. */
void exposed_files_warn(const struct recipe *recipe, bool is_podman, struct strlist *ret);
