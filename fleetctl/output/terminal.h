/* SPDX-License-Identifier: Apache-2.0 */
/* A terminal that a command draws on again and again, and that gives it single keys. It is put back as it was
 * at the end, also if a signal ends the process. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Whether a person gives the command, and not a script. Only then may a command ask, or refuse what it would
 * otherwise warn of. Many CI systems give scripts a terminal as their output, and set $CI. */
bool terminal_has_person(void);

/* Asks that person, and returns whether the answer is yes. */
bool terminal_confirm(const char *question);

/* Whether standard input and output are a terminal that can be drawn on. */
bool terminal_is_there(void);

/* Begins to read single keys. 'interrupt_fd' becomes readable with Ctrl-C (interrupt.h). Returns a descriptor
 * that is readable if there is a key or Ctrl-C; or a negative errno, and nothing has changed. */
int terminal_begin(int interrupt_fd);
void terminal_end(void);

/* The next key, after at most 'ms'. 0: there was none; -EINTR: Ctrl-C. */
int terminal_key(uint64_t ms);

/* How many lines and columns there are now. */
void terminal_size(size_t *ret_lines, size_t *ret_columns);

/* The columns that text may fill: $COLUMNS, or those of the terminal. SIZE_MAX: standard output is none. */
size_t terminal_output_width(void);

/* Replaces what the terminal shows. Cuts what has no room. */
void terminal_draw(const char *text);
