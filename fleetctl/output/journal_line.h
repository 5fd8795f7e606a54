/* SPDX-License-Identifier: Apache-2.0 */
/* Prints journal entries like journalctl(1). An entry is JSON from the API, in journalctl's own form. Only
 * printable text reaches the terminal, whatever a service has written. */
#pragma once

#include <jansson.h>
#include <stdint.h>

#include "fleetctl/options.h"

/* Prints one entry: one line, and a further one for each further line of its message. OUTPUT_JSON_PRETTY
 * has several lines. OUTPUT_TEXT means OUTPUT_SHORT. */
void journal_line_print(const json_t *entry, enum output_mode mode);

/* Prints the time with which a line begins. */
void journal_line_print_time(uint64_t usec, enum output_mode mode);

/* The entry's time in microseconds since 1970; 0: unknown. */
uint64_t journal_line_usec(const json_t *entry);
