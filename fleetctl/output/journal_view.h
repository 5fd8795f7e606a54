/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the journal entries of the API into the lines that a person sees, by the rules of
 * protocol/unit_log.h. A line has the form of an entry. Its MESSAGE is the whole line as text
 * (protocol/log_text.h), and its PRIORITY is the one that counts. */
#pragma once

#include <jansson.h>
#include <stdbool.h>

#include "protocol/unit_log.h"

/* {0} gives what "fleetctl journal" prints into a pipe. */
struct journal_view {
    unsigned priorities; /* Bit N selects priority N; 0: all priorities. */
    bool is_raw;         /* Only 'priorities' applies, and the entries stay as they are. */
    bool shows_routine;  /* Podman's events and repetitions stay. */
    bool has_gaps;       /* A search has chosen the entries, so the pieces of a line are not joined. */
    bool keeps_colours;  /* journal_line_print() removes them if nothing would show them. */
    struct log_originals originals; /* Of all entries so far. */
};

void journal_view_done(struct journal_view *view);

/* 'entries' is an array in the order of time, or NULL. The caller owns the array of lines. */
json_t *journal_view_lines(struct journal_view *view, const json_t *entries);

/* Whether the entry's line continues in a later one. */
bool journal_view_is_partial(const json_t *entry);

/* Whether a machine's last entries may begin with the end of a long line. A host before 3.3 counts pieces. */
bool journal_view_may_begin_in_line(const json_t *entries);

/* Prints the last 'most' lines of the entries in the short format. */
void journal_view_print(const json_t *entries, size_t most);
