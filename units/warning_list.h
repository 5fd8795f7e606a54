/* SPDX-License-Identifier: Apache-2.0 */
/* A list of warnings about a unit file. Pure. */
#pragma once

#include <stddef.h>

#include "base/cleanup.h"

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
void unit_warnings_done(struct unit_warnings *warnings);

/* "line N: what: suggestion", or, without a suggestion, the first fleet's text, which names no line. The
 * caller owns it. */
char *unit_warning_text(const struct unit_warning *warning);
