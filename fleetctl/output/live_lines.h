/* SPDX-License-Identifier: Apache-2.0 */
/* Lines below a command's ordinary output, which it replaces again and again. They are written to stderr,
 * which must be a terminal that understands escape sequences.
 *
 * The cursor rests on an empty line above them. So they can be erased without counting them, also after the
 * terminal has wrapped them for a new width. No mode of the terminal stays changed. A signal that ends or
 * stops the process erases them first. */
#pragma once

#include <stdbool.h>

#include "base/str.h"

/* Whether the process is in the foreground. In the background, it would erase the lines of others. */
bool live_lines_may_draw(void);

/* Replaces the lines. They must be fewer than the terminal has. */
void live_lines_draw(const struct strlist *lines);

/* Precedes any other output. print_line() and print_error() call it. Does nothing if no lines are shown. */
void live_lines_erase(void);
