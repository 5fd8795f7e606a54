/* SPDX-License-Identifier: Apache-2.0 */
/* Prints journal entries like journalctl(1). An entry is JSON from the API, in journalctl's own form. Only
 * printable text and colours reach the terminal, whatever a service has written. journal_view.h chooses the
 * entries. */
#pragma once

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/str.h"
#include "fleetctl/options.h"

/* Prints one entry: one line, and a further one for each further line of its message. OUTPUT_JSON_PRETTY
 * has several lines. OUTPUT_TEXT means OUTPUT_SHORT. 'names_service': the entry's service stands in place of
 * its program. */
void journal_line_print(const json_t *entry, enum output_mode mode, bool names_service);

/* Whether standard output shows colours. */
bool journal_line_has_colours(void);

/* Appends the bytes of a field. Returns whether the entry has it. */
bool journal_line_add_field(const json_t *entry, const char *name, struct strbuf *to);

/* Prints the time with which a line begins. */
void journal_line_print_time(uint64_t usec, enum output_mode mode);

/* The entry's time in microseconds since 1970; 0: unknown. */
uint64_t journal_line_usec(const json_t *entry);
