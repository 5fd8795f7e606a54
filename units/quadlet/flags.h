/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the command line of "podman run" and "podman pod create". Pure.
 *
 * A list of flags has "NAME=VALUE" for each flag, with its long name. So "-v X", "-vX" and "--volume=X" all
 * become "volume=X", and "--rm" becomes "rm=true". Variables are left as they are. */
#pragma once

#include "base/str.h"
#include "units/file.h"

/* Appends the flag in 'word', which begins with "-". Returns whether 'next' is its value. */
bool quadlet_read_flag(const char *word, const char *next, struct strlist *ret);

/* Appends the flags of a service that the generator has made. %n, %N, %p and %i are replaced for 'unit'. */
void quadlet_generated_flags(const struct unit_file *service, const char *unit, struct strlist *ret);

/* Appends the flags in PodmanArgs= of a stored Quadlet file. The generator copies them behind its own flags,
 * so they are known before the unit has a machine. */
void quadlet_own_flags(const struct unit_file *file, struct strlist *ret);

/* Appends all values of the flag 'name'. */
void quadlet_flag_values(const struct strlist *flags, const char *name, struct strlist *ret);

/* The last value; NULL: there is none. Borrowed. */
const char *quadlet_flag_last(const struct strlist *flags, const char *name);
