/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the journal entries of units from their present and past machines, ordered by time. The hosts search
 * their journals and send them through the API, without SSH. A host or leader that is too old for this says
 * so. */
#pragma once

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

#include "base/str.h"
#include "fleetctl/ctl.h"

/* All members are borrowed. */
struct journal_query {
    const struct strlist *units; /* At least one. */
    json_t *search; /* The body for POST /journals, which is changed; NULL: the last lines of one unit. */
    const char *machine_id;   /* NULL: all machines that have the units. */
    const char *machine_name; /* That machine's name in messages. */
    size_t lines;
    bool all; /* All entries instead of the last 'lines'; needs 'search'. */
    /* If there is no such journal, the result is CTL_EXIT_NO_UNIT, and the caller says why. */
    bool may_be_absent;
    bool shows_routine;  /* Also Podman's events, and the lines that it repeats. */
    bool names_services; /* As in journal_line_print(). */
    bool as_text;        /* Ignore --output, which is about the command's own result. */
};

/* The options --output, --follow and --run apply. Prints errors, too. Returns an enum ctl_exit. */
int journal_reader_print(struct ctl *ctl, const struct journal_query *query);
