/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/queries/output_origin.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "fleetd/worker/queries/journal_entry.h"
#include "fleetd/worker/queries/journal_streams.h"

#define LOOKUP_ENTRIES_MAX 256  /* At each end of a stream. */
#define AUTHPRIV           "10" /* The syslog facility of PAM. */

static bool is_job(const struct output_origin *origin, const char *unit)
{
    for (size_t i = 0; unit != NULL && i < origin->unit_count; i++) {
        const char *job = origin->units[i], *at = strchr(job, '@');

        if (at == NULL ? streq(unit, job) : strncmp(unit, job, (size_t)(at + 1 - job)) == 0)
            return true;
    }
    return false;
}

/* For a process that has ended already, journald takes the unit for which the stream was opened. */
static bool is_written_by_job(const struct output_origin *origin, sd_journal *journal)
{
    _cleanup_(freep) char *value = journal_entry_field(journal, origin->user ? "_UID" : "_SYSTEMD_UNIT");

    if (origin->user)
        return value != NULL && strtoul(value, NULL, 10) == getuid();
    return is_job(origin, value);
}

/* Returns the journal for lookups, without matches; NULL: it cannot be opened. */
static sd_journal *begin_lookup(struct output_origin *origin)
{
    if (origin->lookup == NULL && sd_journal_open(&origin->lookup, SD_JOURNAL_LOCAL_ONLY) < 0)
        return NULL;
    sd_journal_flush_matches(origin->lookup);
    return origin->lookup;
}

/* Whether a process of the job has written to this stream, too. */
static bool has_line_of_job(struct output_origin *origin, const char *stream)
{
    _cleanup_(freep) char *match = xasprintf("_STREAM_ID=%s", stream);
    sd_journal *journal = begin_lookup(origin);

    if (journal == NULL || sd_journal_add_match(journal, match, 0) < 0 || sd_journal_seek_head(journal) < 0)
        return false;
    for (size_t i = 0; i < LOOKUP_ENTRIES_MAX && sd_journal_next(journal) > 0; i++)
        if (is_written_by_job(origin, journal))
            return true;
    if (sd_journal_seek_tail(journal) < 0)
        return false;
    for (size_t i = 0; i < LOOKUP_ENTRIES_MAX && sd_journal_previous(journal) > 0; i++)
        if (is_written_by_job(origin, journal))
            return true;
    return false;
}

/* journald has a file for each open stream. It takes UNIT= only from root. */
static bool is_file_of_stream(const struct output_origin *origin, const char *name, const char *stream)
{
    _cleanup_(freep) char *path = xasprintf(JOURNAL_DIRECTORY "/streams/%s", name), *line = NULL;
    _cleanup_(fclosep) FILE *f = fopen(path, "re");
    bool has_unit = false, has_stream = false;
    size_t size = 0;

    while (f != NULL && getline(&line, &size, f) > 0) {
        line[strcspn(line, "\n")] = '\0';
        if (str_has_prefix(line, "UNIT="))
            has_unit = is_job(origin, line + strlen("UNIT="));
        else if (str_has_prefix(line, "STREAM_ID="))
            has_stream = streq(line + strlen("STREAM_ID="), stream);
    }
    return has_unit && has_stream;
}

static bool is_open_for_job(const struct output_origin *origin, const char *stream)
{
    _cleanup_(closedirp) DIR *dir = opendir(JOURNAL_DIRECTORY "/streams");

    DIRECTORY_FOREACH (entry, dir)
        if (entry->d_name[0] != '.' && is_file_of_stream(origin, entry->d_name, stream))
            return true;
    return false;
}

/* ---- scopes that a job has made ---- */

static bool has_field(sd_journal *journal, const char *name, const char *value)
{
    _cleanup_(freep) char *found = journal_entry_field(journal, name);

    return found != NULL && streq(found, value);
}

/* "systemd-run --scope". Only root can make such a scope outside of a user's own service manager. */
static bool is_in_scope_of_root(sd_journal *journal)
{
    _cleanup_(freep) char *unit = journal_entry_field(journal, "_SYSTEMD_UNIT");

    return unit != NULL && str_has_prefix(unit, "run-") && str_has_suffix(unit, ".scope") &&
           has_field(journal, "_UID", "0");
}

/* Matches what PAM has logged from the jobs. If journald reads that late, the process is in the new session
 * already: then it must be root's su or runuser. */
static int match_logins(const struct output_origin *origin, sd_journal *journal, const char *boot,
                        const char *session)
{
    const char *const late[][2] = {{"_SYSTEMD_SESSION", session},
                                   {"_UID", "0"},
                                   {"SYSLOG_IDENTIFIER", "su"},
                                   {"SYSLOG_IDENTIFIER", "runuser"}};
    int r = journal_entry_match_or(journal, "_BOOT_ID", boot, "SYSLOG_FACILITY", AUTHPRIV);

    for (size_t i = 0; i < ARRAY_SIZE(late) && r >= 0; i++)
        r = journal_entry_match(journal, late[i][0], late[i][1]);
    if (r < 0 || origin->unit_count == 0)
        return r;
    r = journal_entry_match_or(journal, "_BOOT_ID", boot, "SYSLOG_FACILITY", AUTHPRIV);
    for (size_t i = 0; i < origin->unit_count && r >= 0; i++)
        r = journal_entry_match(journal, "_SYSTEMD_UNIT", origin->units[i]);
    return r;
}

/* "su -", "runuser -l" and PAMName= open a login session, and logind does not log for which process. So any
 * session counts whose user the job has logged in: that user can write to the job's stream anyway. */
static bool is_in_session_of_job(struct output_origin *origin, sd_journal *journal)
{
    _cleanup_(freep) char *boot = journal_entry_field(journal, "_BOOT_ID"),
                          *session = journal_entry_field(journal, "_SYSTEMD_SESSION"),
                          *owner = journal_entry_field(journal, "_SYSTEMD_OWNER_UID"), *user = NULL;
    sd_journal *lookup = boot != NULL && session != NULL && owner != NULL ? begin_lookup(origin) : NULL;

    if (lookup == NULL || match_logins(origin, lookup, boot, session) < 0 || sd_journal_seek_tail(lookup) < 0)
        return false;
    user = xasprintf("(uid=%s) by ", owner);
    for (size_t i = 0; i < LOOKUP_ENTRIES_MAX && sd_journal_previous(lookup) > 0; i++) {
        _cleanup_(freep) char *message = journal_entry_field(lookup, "MESSAGE");

        if (message != NULL && strstr(message, "session opened for user ") != NULL &&
            strstr(message, user) != NULL)
            return true;
    }
    return false;
}

bool output_origin_is_job(struct output_origin *origin, sd_journal *journal)
{
    _cleanup_(freep) char *stream = NULL;
    bool is_own;

    if (is_written_by_job(origin, journal))
        return true;
    /* A process keeps the job's stream when it leaves the unit, for example by "su". */
    stream = journal_entry_field(journal, "_STREAM_ID");
    if (stream == NULL || strlist_has(&origin->foreign, stream))
        return false;
    if (strlist_has(&origin->own, stream))
        return true;
    is_own = is_open_for_job(origin, stream) || has_line_of_job(origin, stream) ||
             is_in_scope_of_root(journal) || is_in_session_of_job(origin, journal);
    strlist_add(is_own ? &origin->own : &origin->foreign, stream);
    return is_own;
}

/* Only root can move a process, or pass a stream, to a scope or a transient service of the system. So no
 * other user can make a line look like this. A login session or a user's own unit has an owner. */
bool output_origin_may_be_job(sd_journal *journal)
{
    _cleanup_(freep) char *unit = journal_entry_field(journal, "_SYSTEMD_UNIT"),
                          *owner = journal_entry_field(journal, "_SYSTEMD_OWNER_UID");

    if (unit == NULL || owner != NULL)
        return false;
    return str_has_suffix(unit, ".scope") ? !streq(unit, "init.scope")
                                          : str_has_prefix(unit, "run-") && has_field(journal, "_UID", "0");
}

void output_origin_done(struct output_origin *origin)
{
    strlist_done(&origin->own);
    strlist_done(&origin->foreign);
    sd_journal_close(TAKE_PTR(origin->lookup));
}
