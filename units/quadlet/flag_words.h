/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the command line of "podman run" and "podman pod create". Pure.
 *
 * A list of flags has "NAME=VALUE" for each flag, with its long name. So "-v X", "-vX" and "--volume=X" all
 * become "volume=X", and "--rm" becomes "rm=true". Variables are left as they are. */
#pragma once

#include "base/str.h"

/* Appends the flag in 'word', which begins with "-". Returns whether 'next' is its value. */
bool quadlet_read_flag(const char *word, const char *next, struct strlist *ret);

/* Appends the flags from words[first] to the image. A word "$NAME" may stand for flags. */
void quadlet_read_flags(const struct strlist *words, size_t first, struct strlist *ret);

/* Appends the flags behind the word "run" of Podman's command. Returns whether it has that word. */
bool quadlet_run_flags(const struct strlist *words, struct strlist *ret);

/* Appends all values of the flag 'name'. */
void quadlet_flag_values(const struct strlist *flags, const char *name, struct strlist *ret);

/* The last value; NULL: there is none. Borrowed. */
const char *quadlet_flag_last(const struct strlist *flags, const char *name);
