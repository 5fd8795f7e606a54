/* SPDX-License-Identifier: Apache-2.0 */
/* The variables that a unit file sets with Environment= (systemd.exec(5)). Pure. */
#pragma once

#include "units/file.h"

/* Returns those of the lines "NAME=VALUE\n" whose variable the file does not set. The caller owns the text.
 */
char *environment_defaults(const struct unit_file *file, const char *lines);
