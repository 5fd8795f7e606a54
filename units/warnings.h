/* SPDX-License-Identifier: Apache-2.0 */
/* Warnings about options that have no effect, or another effect than their author had in mind:
 * misspelled names, and values in the notation of other programs. The first fleet accepted such files, so
 * these are no errors. What requirements_check() refuses is not repeated here. Pure. */
#pragma once

#include "units/file.h"
#include "units/warning_list.h"

/* Fills the empty list 'ret', in the order of the file. 'name' is the unit's, for specifiers. */
void unit_warnings_find(const struct unit_file *file, const char *name, struct unit_warnings *ret);
