/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the journal of this host's units: their own lines, and what systemd logs about them, like "journalctl
 * -u". Blocks: call it in a thread of its own (unit_queries.h), never in the loop. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <jansson.h>
#include <systemd/sd-journal.h>

#include "base/err.h"
#include "base/pattern.h"

struct unit_journal_query {
    char *const *units;
    size_t unit_count;
    /* Runs of other units, as systemd's InvocationIDs in hex digits. */
    char *const *invocations;
    size_t invocation_count;
    char *const *streams; /* Further output of these runs (run_streams.h). */
    size_t stream_count;
    bool user;    /* The units belong to the user's service manager. */
    size_t lines; /* The maximum number of lines. A long line of a container has several entries. */
    const char
        *cursor; /* Reads the entries after this one; "": the last ones, or the first with 'oldest_first'. */
    bool oldest_first;       /* Without a cursor: begins with the oldest entry. */
    uint64_t since_usec;     /* By the wall clock; 0: from the beginning. */
    uint64_t until_usec;     /* By the wall clock; 0: to the end. */
    unsigned priorities;     /* Bit N selects priority N; 0: all priorities. */
    struct pattern *pattern; /* The message must match it; NULL: any message. */
    uint64_t until_ms;       /* If there is no entry after the cursor, waits for one until then (now_ms()). */
    uint64_t give_up_ms;     /* When to return what was read so far. */
    size_t max_bytes;        /* The maximum size of the answer as text. */
    bool all_fields;         /* Also all entries, not only those that a person sees (protocol/unit_log.h). */
    /* Only what the units have written to their standard output and error with this identifier, in whole
     * lines of journald (output_origin.h); NULL: everything of the units. */
    const char *output;
    int cancel_fd; /* When it is readable, the answer is not needed any more. */
};

/* The journal can be read any number of times, one after the other. */
int unit_journal_open(sd_journal **ret, struct err *err);

static inline void unit_journal_closep(sd_journal **journal)
{
    sd_journal_close(*journal); /* NULL is allowed. */
}

/* *ret is an object that the caller owns: {"entries":[...], "cursor":"...", "more":true}. 'cursor' is where
 * to continue; "" if the journal has no entry. 'more': there are further entries already. "searchedFrom"
 * (microseconds since 1970) means that there was no time to search older entries. "foreignLines" means that
 * lines with the identifier of the output were left out, "unattributedLines" that they may be the job's own,
 * and "deletedLines" that the cursor's entry is gone. Fails with -ECANCELED, with -EINVAL if the cursor is
 * not valid, or with the errors of sd-journal. */
int unit_journal_read(sd_journal *journal, const struct unit_journal_query *query, json_t **ret,
                      struct err *err);
