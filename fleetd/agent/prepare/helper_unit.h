/* SPDX-License-Identifier: Apache-2.0 */
/* The unit file of a helper (helper.h), derived from the settings of the unit that it serves (settings.h).
 * sandbox.h decides which of them it gets. 'needs' has the variables of its Needs=, a line for each, or is
 * NULL. Pure. */
#pragma once

#include "base/str.h"
#include "units/file.h"

/* The commands of ExecPrepare= from the index 'first' on, as long as all of them have a "+", or none. */
void helper_unit_find_commands(const struct unit_file *settings, size_t first, struct strlist *ret);

/* A service that runs these commands, at least one. The running revision must not notice it. So it has its
 * own runtime directories, and gets the unit's other directories only with 'keeps_user'. 'is_legacy': the
 * revision has LEGACY_PREPARE. The caller owns the text. */
char *helper_unit_for_commands(const char *unit, const struct unit_file *settings,
                               const struct strlist *commands, const char *needs, bool keeps_user,
                               bool is_legacy);

/* A second service like the unit, with the further options 'variables'. It is never restarted, and starts or
 * stops no other unit except those that it requires. The caller owns the text. */
char *helper_unit_for_surge(const char *unit, const struct unit_file *settings, const char *needs,
                            const struct unit_file *variables);

/* Whether both unit files run as the same user and group. */
bool helper_unit_keeps_user(const struct unit_file *before, const struct unit_file *after);

/* Whether a surge copy of 'after' would run as another user than the unit, while both have a directory such
 * as StateDirectory=. systemd would give it to that user, under the running unit. */
bool helper_unit_surge_takes_directories(const char *unit, const struct unit_file *before,
                                         const struct unit_file *after);
