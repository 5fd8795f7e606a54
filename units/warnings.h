/* SPDX-License-Identifier: Apache-2.0 */
/* Warnings about options that have no effect, or another effect than their author had in mind:
 * misspelled names, and values in the notation of other programs. The first fleet accepted such files, so
 * these are no errors. What requirements_check() refuses is not repeated here. Pure. */
#pragma once

#include <stddef.h>

#include "base/cleanup.h"
#include "units/file.h"

struct unit_warning {
    unsigned line; /* 0: unknown. */
    char *what;
    char *suggestion; /* NULL: none. */
};

struct unit_warnings { /* A list that is all zero is valid and empty. */
    struct unit_warning *items;
    size_t count, capacity;
};

/* Takes ownership of both strings. */
void unit_warnings_add(struct unit_warnings *w, unsigned line, char *what, char *suggestion);

/* Fills the empty list 'ret', in the order of the file. 'name' is the unit's, for specifiers. */
void unit_warnings_find(const struct unit_file *file, const char *name, struct unit_warnings *ret);
void unit_warnings_done(struct unit_warnings *warnings);

/* "line N: what: suggestion", or, without a suggestion, the first fleet's text, which names no line. The
 * caller owns it. */
char *unit_warning_text(const struct unit_warning *warning);
