/* SPDX-License-Identifier: Apache-2.0 */
/* Drop-ins (systemd.unit(5)): which directories belong to a unit, and how their files become a part of the
 * unit file. The cluster stores only the merged file. Pure. */
#pragma once

#include <stdbool.h>

#include "base/str.h"
#include "units/file.h"

/* Appends the names whose directories (NAME.d, NAME.wants) belong to the unit, the most specific one first:
 * its own, its template's and those of its prefixes ("web-.service"), then the same for each alias, and last
 * its type ("service"). A template has the names that all its instances have. */
void dropin_stems(const char *name, const struct strlist *aliases, struct strlist *ret);

/* If 'directory' is named like one that belongs to units, returns the name without ".d", ".wants",
 * ".requires" or ".upholds"; otherwise NULL. The caller owns it. */
char *dropin_stem_of(const char *directory);

/* Appends the options of 'dropin' to 'file', and adds 'line_offset' to their lines. In [X-Fleet], an empty
 * value resets its option, and a value replaces the earlier ones unless the option is a list. */
void dropin_merge(struct unit_file *file, const struct unit_file *dropin, unsigned line_offset);
