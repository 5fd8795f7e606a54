/* SPDX-License-Identifier: Apache-2.0 */
/* What the entries of a directory of units are to systemd: units, aliases, masks, or nothing. */
#pragma once

#include <jansson.h>
#include <stdbool.h>

#include "base/str.h"

/* Whether an entry is meant as a unit file. Its name may still be wrong. */
bool unit_directory_is_unit(const char *path);

/* If 'path' is a link to another unit of its directory, returns that unit's name; otherwise NULL. A link
 * from an instance to a template is a unit of its own. The caller owns the result. */
char *unit_directory_alias_of(const char *path);

/* Returns unit name -> array of its aliases, for the 'names' in the directory of 'path'. The caller owns it.
 */
json_t *unit_directory_aliases(const char *path, const struct strlist *names);

/* For an entry that nothing has used: why it is not applied, if it looks like a unit or a part of one;
 * otherwise NULL. The caller owns the text. */
char *unit_directory_why_unused(const char *path);
