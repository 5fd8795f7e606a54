/* SPDX-License-Identifier: Apache-2.0 */
/* Puts the prefix of "apply --as" before the names in a file. The unit's programs still find their
 * variables, ports, credentials and needed hosts under the old names. Pure. */
#pragma once

#include "units/prefix/names.h"

/* 'name' is that of the unit, or of the Quadlet file, without the prefix. The options keep their lines. */
void prefix_rewrite(const struct prefix_names *names, const char *name, struct unit_file *file);
