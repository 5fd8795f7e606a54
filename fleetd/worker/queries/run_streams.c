/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/queries/run_streams.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/worker/queries/journal_entry.h"

/* The most entries to look at. A run with more of them is a long one, whose processes journald knows. */
#define ENTRIES_MAX 4096u

struct begin {
    char *unit;
    sd_id128_t boot;
    uint64_t usec; /* As from read_sent(). */
};

/* When the present entry was sent, by the monotonic clock. The order of entries does not tell: a journald of
 * systemd 257 that lags stores a process's output before systemd's earlier messages. For output, only the
 * time of its arrival is known. */
static int read_sent(sd_journal *journal, uint64_t *ret_usec, sd_id128_t *ret_boot)
{
    _cleanup_(freep) char *text = journal_entry_field(journal, "_SOURCE_REALTIME_TIMESTAMP");
    const uint64_t sent = text != NULL ? strtoull(text, NULL, 10) : UINT64_MAX;
    uint64_t arrived;
    int r = sd_journal_get_realtime_usec(journal, &arrived);

    if (r >= 0)
        r = sd_journal_get_monotonic_usec(journal, ret_usec, ret_boot);
    if (r >= 0 && sent < arrived && arrived - sent < *ret_usec)
        *ret_usec -= arrived - sent;
    return r;
}

/* Finds systemd's first entry about the run. 0: there is none. */
static int find_begin(sd_journal *journal, const char *invocation, struct begin *begin)
{
    int r;

    sd_journal_flush_matches(journal);
    r = journal_entry_match_or(journal, "_PID", "1", "INVOCATION_ID", invocation);
    if (r >= 0)
        r = sd_journal_seek_head(journal);
    if (r >= 0)
        r = sd_journal_next(journal);
    if (r > 0)
        begin->unit = journal_entry_field(journal, "UNIT");
    if (r > 0 && (begin->unit == NULL || read_sent(journal, &begin->usec, &begin->boot) < 0))
        return 0;
    return r;
}

/* Goes to the unit's first entry from then on: its output, and what systemd logs about it. */
static int seek(sd_journal *journal, const struct begin *begin)
{
    int r;

    sd_journal_flush_matches(journal);
    r = journal_entry_match_or(journal, "_TRANSPORT", "stdout", "_SYSTEMD_UNIT", begin->unit);
    if (r >= 0)
        r = journal_entry_match_or(journal, "_PID", "1", "UNIT", begin->unit);
    if (r >= 0)
        r = sd_journal_seek_monotonic_usec(journal, begin->boot, begin->usec);
    return r < 0 ? r : sd_journal_next(journal);
}

/* When the present entry was sent; UINT64_MAX: not in the boot of the run. */
static uint64_t sent_usec(sd_journal *journal, const struct begin *begin)
{
    sd_id128_t boot;
    uint64_t usec;

    return read_sent(journal, &usec, &boot) >= 0 && sd_id128_equal(boot, begin->boot) ? usec : UINT64_MAX;
}

/* Finds when the unit's next run began; UINT64_MAX: it is not among the next 'left' entries. */
static int find_end(sd_journal *journal, const char *invocation, const struct begin *begin, size_t left,
                    uint64_t *ret_usec)
{
    int r;

    *ret_usec = UINT64_MAX;
    for (r = seek(journal, begin); r > 0 && left > 0; r = sd_journal_next(journal), left--) {
        _cleanup_(freep) char *told = journal_entry_field(journal, "INVOCATION_ID");

        if (told != NULL && !streq(told, invocation) && sent_usec(journal, begin) > begin->usec) {
            *ret_usec = sent_usec(journal, begin);
            break;
        }
    }
    return r;
}

/* Adds the streams without a known run that have output between this run's begin and the next one's. */
static int add_streams(sd_journal *journal, const char *invocation, const struct begin *begin, size_t *left,
                       struct strlist *streams)
{
    uint64_t end_usec;
    int r = find_end(journal, invocation, begin, *left, &end_usec);

    if (r >= 0)
        r = seek(journal, begin);
    for (; r > 0 && *left > 0 && sent_usec(journal, begin) < end_usec;
         r = sd_journal_next(journal), --*left) {
        _cleanup_(freep) char *known = journal_entry_field(journal, "_SYSTEMD_INVOCATION_ID");
        _cleanup_(freep) char *stream = known == NULL ? journal_entry_field(journal, "_STREAM_ID") : NULL;

        if (stream != NULL && !strlist_has(streams, stream))
            strlist_add(streams, stream);
    }
    return r;
}

int run_streams_find(sd_journal *journal, char *const *invocations, size_t count, struct strlist *streams)
{
    size_t left = ENTRIES_MAX;

    for (size_t i = count; i > 0 && left > 0; i--) {
        struct begin begin = {0};
        int r = find_begin(journal, invocations[i - 1], &begin);

        if (r > 0)
            r = add_streams(journal, invocations[i - 1], &begin, &left, streams);
        free(begin.unit);
        if (r < 0)
            return r;
    }
    return 0;
}
