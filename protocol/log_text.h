/* SPDX-License-Identifier: Apache-2.0 */
/* Turns what a program has written into harmless text, in which nothing erases what came before it. Pure.
 *
 * The result is valid UTF-8. It has no character that plain text may not have (base/utf8.h), except tabs,
 * newlines and, on request, sequences that set a colour. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/* A final newline is left out. A carriage return within a line becomes a visible mark, and a long
 * progress bar says how many of its updates are left out. A colour ends with its line. The caller owns the
 * result. */
char *log_text(const char *bytes, size_t size, bool keeps_colours);
