/* SPDX-License-Identifier: Apache-2.0 */
/* The checks of single options that warnings.c runs, and that live with their topics. Pure. */
#pragma once

#include "units/requirements.h"

/* What is wrong with an option of 'file'; NULL: nothing. The caller owns the text. *ret_suggestion is static,
 * and may have the marks of notation.h. */
typedef char *option_warning(const struct unit_file *file, const struct requirements *r,
                             const struct unit_option *option, const char **ret_suggestion);

option_warning path_warning; /* Does not use 'r'. */
option_warning health_warning;
option_warning plain_run_warning;
