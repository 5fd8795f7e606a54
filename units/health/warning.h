/* SPDX-License-Identifier: Apache-2.0 */
/* Health options that do not do what their author expects. Pure. */
#pragma once

#include "units/requirements.h"

/* Returns NULL if there is nothing to say about this option. Otherwise the caller owns the text,
 * and *ret_suggestion is static. */
char *health_warning(const struct unit_file *file, const struct requirements *r,
                     const struct unit_option *option, const char **ret_suggestion);
