/* SPDX-License-Identifier: Apache-2.0 */
/* Prints tables, JSON and errors. Tables are aligned exactly as in the first fleet (tests/COMPATIBILITY.md
 * §1.8). The cells' meaning is not known here.
 *
 * Most of the text comes from other hosts. These functions make it plain text (base/utf8.h), so that a
 * terminal does not interpret it, and a script does not mistake a part of it for a line. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include <jansson.h>

#include "base/str.h"

struct table {
    size_t column_count;
    struct strlist cells; /* Row after row. */
    bool is_for_programs; /* There is one tab between cells, for cut(1), and nothing is aligned. */
};

/* Adds a cell, as plain text. 'column_count' cells are a row. */
void table_add(struct table *t, const char *cell);

/* Returns the table as text. A column is one wider than its longest cell, rounded up to a multiple of 8,
 * and filled with tabs; the last one is not filled. The caller owns the text. */
char *table_render(const struct table *t);
void table_done(struct table *t);

/* Counts the characters of a valid UTF-8 text: in it, continuation bytes do not count. */
size_t text_width(const char *text);

/* Prints 'text' and a newline, wrapped between words to OUTPUT_WIDTH columns (a tab has 8). Newlines in
 * 'text' are kept. 'at' is the present column of stdout. Further lines begin at column 'indent', which is
 * at least 8. */
#define OUTPUT_WIDTH 80
void print_wrapped(const char *text, size_t at, size_t indent);

/* Prints one line of plain text. */
void print_line(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Prints a text of several lines, such as a unit file, unchanged. On a terminal each line becomes plain
 * text, except tabs. */
void print_content(const char *text);

/* Prints JSON and a newline. Characters that plain text may not have are escaped ("\\u009b"), which does
 * not change the value. */
void print_json(const json_t *value, size_t flags);

/* Prints one line of plain text on stderr. */
void print_error(const char *format, ...) __attribute__((format(printf, 1, 2)));
void vprint_error(const char *format, va_list ap) __attribute__((format(printf, 1, 0)));

/* Like print_error(), after "WARNING: ". output_warning_count() counts these lines. */
void print_warning(const char *format, ...) __attribute__((format(printf, 1, 2)));
size_t output_warning_count(void);

/* Between these two calls, whatever is written to stdout goes to stderr, so that stdout stays free for JSON.
 * 'ret_errors' gets the last OUTPUT_ERRORS_MAX lines of print_error(). */
#define OUTPUT_ERRORS_MAX 1000
void output_divert_begin(void);
void output_divert_end(struct strlist *ret_errors);

/* Whether stdout and stderr are the same terminal, where a message on both would appear twice. */
bool output_is_seen_together(void);

/* Opens descriptors 0 to 2 if they are closed, so that no socket gets such a number. Writing to a closed
 * stdout then fails. */
void output_prepare(void);

/* Flushes stdout. Returns false and prints an error if not everything could be written. To be called once,
 * at the end. */
bool output_finish(void);
