/* SPDX-License-Identifier: Apache-2.0 */
/* Warnings about paths with which a unit starts, but without the file that its author means. Pure. */
#pragma once

#include "units/file.h"

/* What is wrong with an option of 'file'; NULL: nothing. The caller owns the text. *ret_suggestion is static.
 */
char *path_warning(const struct unit_file *file, const struct unit_option *option,
                   const char **ret_suggestion);
