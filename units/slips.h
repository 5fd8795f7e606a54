/* SPDX-License-Identifier: Apache-2.0 */
/* Habits from shells and Compose files, which systemd and Podman read in another way. Pure. */
#pragma once

#include "units/file.h"
#include "units/warning_list.h"

/* Finds comments behind values, and words that systemd ignores. */
void slips_find_in_option(const struct unit_option *option, struct unit_warnings *ret);

/* Finds the first slip of each kind in the environment file 'path'. No warning has a value, which may be
 * secret. */
void slips_find_in_environment(const char *path, const char *text, bool is_for_podman,
                               struct unit_warnings *ret);

/* Finds each value of an EnvironmentFile= in which systemd drops a blank, because it follows a closing quote.
 */
void slips_find_joined_words(const char *path, const char *text, struct unit_warnings *ret);
