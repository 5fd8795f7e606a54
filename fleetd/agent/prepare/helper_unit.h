/* SPDX-License-Identifier: Apache-2.0 */
/* The unit file of a helper (helper.h), derived from the written unit of the unit that it serves.
 * 'needs' has the variables of its Needs=, a line for each, or is NULL. Pure. */
#pragma once

#include "units/file.h"

/* A service that runs the ExecPrepare= commands with the unit's user, environment and credentials. It has no
 * other setting of the unit: the running revision must not notice it. So it gets the state and cache
 * directories only with 'keeps_user'. The caller owns the text. */
char *helper_unit_for_commands(const char *unit, const struct unit_file *written, const char *needs,
                               bool keeps_user);

/* A second service like the unit, with the further options 'variables'. It is never restarted, and starts or
 * stops no other unit except those that it requires. The caller owns the text. */
char *helper_unit_for_surge(const char *unit, const struct unit_file *written, const char *needs,
                            const struct unit_file *variables);

/* Whether both unit files run as the same user and group. */
bool helper_unit_keeps_user(const struct unit_file *before, const struct unit_file *after);

/* Whether a surge copy of 'after' would run as another user than the unit, while both have a directory such
 * as StateDirectory=. systemd would give it to that user, under the running unit. */
bool helper_unit_surge_takes_directories(const char *unit, const struct unit_file *before,
                                         const struct unit_file *after);
