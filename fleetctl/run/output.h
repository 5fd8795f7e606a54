/* SPDX-License-Identifier: Apache-2.0 */
/* Prints what a command has written, as it was written. journald has it as entries, one for each line. */
#pragma once

#include <jansson.h>
#include <stdbool.h>

#include "base/str.h"

/* 'mark' begins the line, if there are several jobs; otherwise it is NULL. */
void run_output_print(const json_t *entry, const char *mark);

/* Appends 'text' for a terminal: without control characters, which could be any machine's, but with colours.
 * A NUL must follow 'text'. Returns how many bytes were used: unless they are the 'last' ones, an unfinished
 * character or colour is left. */
size_t run_output_for_terminal(const char *text, size_t size, bool last, struct strbuf *to);

/* Returns the number in "run-1a2b@7.service" for people: "7". Another name stays as it is. The caller owns
 * it. */
char *run_output_instance(const char *unit);
