/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a line in the journal is output of a job. Any local user can log with the job's
 * SyslogIdentifier=, so only what journald itself knows counts (systemd.journal-fields(7), "Trusted Journal
 * Fields"): the unit of the writing process, the unit for which systemd has opened the stream, or the unit
 * that has opened the login session. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include <systemd/sd-journal.h>

#include "base/str.h"

struct output_origin {
    char *const *units; /* The jobs; borrowed. An instance stands for all instances of its template. */
    size_t unit_count;
    bool user; /* They belong to the user's service manager. */

    struct strlist own, foreign; /* The _STREAM_IDs that were checked so far. */
    sd_journal *lookup;          /* Opened when it is needed. */
};

/* Whether the journal's present entry is output of the jobs. */
bool output_origin_is_job(struct output_origin *origin, sd_journal *journal);

/* For an entry that is not known to be output of the jobs: whether it may be all the same. */
bool output_origin_may_be_job(sd_journal *journal);

void output_origin_done(struct output_origin *origin);
