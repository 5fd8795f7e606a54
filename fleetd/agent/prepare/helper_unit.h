/* SPDX-License-Identifier: Apache-2.0 */
/* The unit file of a helper (helper.h), derived from the written unit of the unit that it serves. Pure. */
#pragma once

#include "units/file.h"

/* A service that runs the ExecPrepare= commands with the unit's user, environment and credentials. It has no
 * other setting of the unit: the running revision must not notice it. So it gets the state and cache
 * directories only with 'keeps_user'. The caller owns the text. */
char *helper_unit_for_commands(const char *unit, const struct unit_file *written, bool keeps_user);

/* Whether both unit files run as the same user and group. */
bool helper_unit_keeps_user(const struct unit_file *before, const struct unit_file *after);
