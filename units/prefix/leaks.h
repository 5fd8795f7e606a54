/* SPDX-License-Identifier: Apache-2.0 */
/* What a prefix cannot keep apart: text that still names the original application, and resources without a
 * name of fleet's, such as a path of the host or a URL. Pure. */
#pragma once

#include "base/str.h"
#include "units/prefix/names.h"

/* False for a description, and for a line that a later one resets or replaces. */
bool prefix_option_counts(const struct unit_file *file, const struct unit_option *option);

/* The option's value, without the variables that a later Environment= sets again. The caller owns it. */
char *prefix_value_in_effect(const struct unit_file *file, const struct unit_option *option);

/* Appends the resources that the option occupies or writes to, unless they depend on the unit's name. */
void prefix_list_resources(const struct unit_option *option, struct strlist *ret);

/* How a rewritten option reaches the original, and the remedy; NULL: it does not. The caller owns the text.
 */
char *prefix_leak_in_option(const struct prefix_names *names, const struct unit_option *option);

/* The same for a line of a file that a unit sends. */
char *prefix_leak_in_line(const struct prefix_names *names, const char *line, bool is_for_container);

/* A path of the host from which the option takes a secret, settings or data; NULL: there is none. */
const char *prefix_host_path(const struct unit_option *option);
