/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/queries/unit_journal.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>
#include <systemd/sd-journal.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/worker/queries/journal_entry.h"
#include "fleetd/worker/queries/log_lookup.h"
#include "fleetd/worker/queries/output_origin.h"
#include "protocol/limits.h"
#include "protocol/log_text.h"
#include "units/prepare/rules.h"

#define ANSWER_OVERHEAD (HOST_CURSOR_MAX * 2 + 256) /* The size of the answer without its entries. */
#define OUTPUT_LINE_MAX (48u * 1024)                /* journald's LineMax= (journald.conf(5)). */
#define PIECES_REACH    (4 * UNIT_LOG_PIECES_MAX)   /* Entries from the first piece of a line to its last. */
#define ENTRIES_A_CHECK 32 /* The number of entries between two checks for timeout and cancelling. */

/* The fields that are shown, and those that tell entries apart. The message comes first, so that it has
 * room. */
static const char *const shown_fields[] = {
    "MESSAGE",
    "PRIORITY",
    "SYSLOG_IDENTIFIER",
    "_COMM",
    "_PID",
    "SYSLOG_PID",
    "_HOSTNAME",
    "_MACHINE_ID",
    "_BOOT_ID",
    "_SYSTEMD_UNIT",
    "INVOCATION_ID",
    "_SYSTEMD_INVOCATION_ID",
    "CONTAINER_ID",
    "CONTAINER_PARTIAL_MESSAGE",
};

/* The fields of a line of output; of the time, see set_stamp(). */
static const char *const output_fields[] = {"MESSAGE", "_LINE_BREAK", "_SYSTEMD_UNIT"};

struct reading {
    const struct unit_journal_query *query;
    sd_journal *journal;
    json_t *entries;
    size_t room;            /* The room for further entries. */
    char *cursor;           /* The last entry that was handled. */
    char *end;              /* See find_end(). */
    uint64_t searched_from; /* How far a search has come back in time; 0: to the end of the range. */
    struct output_origin origin;
    struct log_lookup lookup;
    size_t line_count; /* The whole lines in 'entries'. */
    bool more, full;
    bool has_foreign; /* A line with the identifier of the output was left out. */
    bool has_doubt;   /* Such a line may be the job's own. */
    bool has_gap;     /* journald has deleted entries after the cursor. */
};

/* ---- what belongs to the unit ---- */

/* The unit, and the temporary services that the agent runs for it. */
static int match_services(sd_journal *journal, const char *field, const char *unit)
{
    _cleanup_(freep) char *prepare = prepare_helper_name(HELPER_PREPARE, unit),
                          *surge = prepare_helper_name(HELPER_SURGE, unit);
    int r = journal_entry_match(journal, field, unit);

    if (r >= 0)
        r = journal_entry_match(journal, field, prepare);
    return r < 0 ? r : journal_entry_match(journal, field, surge);
}

/* Matches what the unit's processes log, and what systemd or a process of root logs about the unit; like
 * systemd's add_matches_for_unit(). */
static int match_unit(sd_journal *journal, const char *unit, bool user)
{
    _cleanup_(freep) char *uid = xasprintf("%u", (unsigned)getuid());
    int r;

    if (user) {
        r = match_services(journal, "_SYSTEMD_USER_UNIT", unit);
        return r < 0 ? r : journal_entry_match(journal, "_UID", uid);
    }
    r = match_services(journal, "_SYSTEMD_UNIT", unit);
    if (r >= 0)
        r = journal_entry_match_or(journal, "_PID", "1", "UNIT", unit);
    if (r >= 0)
        r = journal_entry_match_or(journal, "_UID", "0", "OBJECT_SYSTEMD_UNIT", unit);
    return r;
}

/* Matches what the processes of the runs log, and what systemd or a process of root logs about them. */
static int match_runs(sd_journal *journal, const struct unit_journal_query *query)
{
    static const struct {
        const char *field, *trusted, *value;
    } rows[] = {
        {"_SYSTEMD_INVOCATION_ID", NULL, NULL},
        {"INVOCATION_ID", "_PID", "1"},
        {"OBJECT_SYSTEMD_INVOCATION_ID", "_UID", "0"},
    };
    int r = 0;

    for (size_t i = 0; i < ARRAY_SIZE(rows) && r >= 0; i++) {
        if (i > 0)
            r = sd_journal_add_disjunction(journal);
        if (r >= 0 && rows[i].trusted != NULL)
            r = journal_entry_match(journal, rows[i].trusted, rows[i].value);
        for (size_t j = 0; j < query->invocation_count && r >= 0; j++)
            r = journal_entry_match(journal, rows[i].field, query->invocations[j]);
    }
    if (r >= 0 && query->stream_count > 0)
        r = sd_journal_add_disjunction(journal);
    for (size_t i = 0; i < query->stream_count && r >= 0; i++)
        r = journal_entry_match(journal, "_STREAM_ID", query->streams[i]);
    return r;
}

/* Standard error of a container is stored as LOG_ERR, and counts as LOG_INFO. */
static unsigned stored_priorities(unsigned priorities)
{
    return (priorities & 1u << LOG_INFO) != 0 ? priorities | 1u << LOG_ERR : priorities;
}

static int match_all(sd_journal *journal, const struct unit_journal_query *query)
{
    int r = 0;

    sd_journal_flush_matches(journal);
    if (query->output != NULL)
        return journal_entry_match_or(journal, "_TRANSPORT", "stdout", "SYSLOG_IDENTIFIER", query->output);
    if (query->invocation_count > 0)
        r = match_runs(journal, query);
    for (size_t i = 0; i < query->unit_count && r >= 0; i++) {
        if (i > 0 || query->invocation_count > 0)
            r = sd_journal_add_disjunction(journal);
        if (r >= 0)
            r = match_unit(journal, query->units[i], query->user);
    }
    if (r >= 0 && query->priorities != 0)
        r = sd_journal_add_conjunction(journal);
    for (unsigned i = 0; i < 8 && r >= 0; i++)
        if ((stored_priorities(query->priorities) & 1u << i) != 0)
            r = journal_entry_match(journal, "PRIORITY", (const char[]){(char)('0' + i), '\0'});
    return r;
}

/* Whether the present entry is really from the job or run that it names. */
static bool is_authentic(struct reading *reading)
{
    const struct unit_journal_query *query = reading->query;
    const void *data;
    size_t size;

    if (query->output != NULL) {
        const bool is_own = output_origin_is_job(&reading->origin, reading->journal);

        reading->has_foreign = reading->has_foreign || !is_own;
        reading->has_doubt = reading->has_doubt || (!is_own && output_origin_may_be_job(reading->journal));
        return is_own;
    }
    /* journald reads the InvocationID of a user's own unit from a directory of that user. */
    return query->user || query->invocation_count == 0 ||
           sd_journal_get_data(reading->journal, "_SYSTEMD_USER_UNIT", &data, &size) < 0;
}

/* A pattern may mean the bytes, or the text that a person sees. */
static bool has_pattern(struct pattern *pattern, const struct log_entry *entry)
{
    _cleanup_(freep) char *text = NULL;

    if (pattern_matches(pattern, entry->message, entry->size))
        return true;
    text = log_text(entry->message, entry->size, false);
    if (strlen(text) == entry->size && memcmp(text, entry->message, entry->size) == 0)
        return false;
    return pattern_matches(pattern, text, strlen(text));
}

/* Whether the pieces of a line count as one. A pattern chooses single pieces. */
static bool has_whole_lines(const struct unit_journal_query *query)
{
    return query->pattern == NULL && !query->all_fields;
}

enum part {
    PART_NONE,  /* The entry does not match the search. */
    PART_PIECE, /* Its line continues in a later entry, so it does not count. */
    PART_LINE,
};

/* What the present entry is in the answer. With all fields, the answer has the journal's entries, not lines.
 */
static enum part part_of(struct reading *reading)
{
    const struct unit_journal_query *query = reading->query;
    _cleanup_(log_copy_done) struct log_copy copy = {0};

    if (!is_authentic(reading))
        return PART_NONE;
    if (query->output != NULL)
        return PART_LINE;
    log_copy_init(&copy, reading->journal);
    if (query->priorities != 0 && (query->priorities & 1u << log_priority_of(&copy.entry)) == 0)
        return PART_NONE;
    if (query->pattern != NULL && !has_pattern(query->pattern, &copy.entry))
        return PART_NONE;
    if (query->all_fields)
        return PART_LINE;
    if (!log_lookup_is_shown(&reading->lookup, reading->journal, &copy.entry))
        return PART_NONE;
    return has_whole_lines(query) && log_is_partial(&copy.entry) ? PART_PIECE : PART_LINE;
}

/* Whether the present entry was written before 'usec'. */
static bool is_before(const struct reading *reading, uint64_t usec)
{
    uint64_t written;

    return sd_journal_get_realtime_usec(reading->journal, &written) >= 0 && written < usec;
}

/* ---- entries ---- */

static void add_output(struct reading *reading, struct journal_entry *entry)
{
    const void *data;
    size_t size;

    entry->message_max = OUTPUT_LINE_MAX;
    for (size_t i = 0; i < ARRAY_SIZE(output_fields); i++)
        if (sd_journal_get_data(reading->journal, output_fields[i], &data, &size) >= 0)
            journal_entry_add(entry, data, size);
}

static void add_fields(struct reading *reading, struct journal_entry *entry)
{
    const void *data;
    size_t size;

    for (size_t i = 0; i < ARRAY_SIZE(shown_fields); i++)
        if (sd_journal_get_data(reading->journal, shown_fields[i], &data, &size) >= 0)
            journal_entry_add(entry, data, size);
    if (!reading->query->all_fields)
        return;
    SD_JOURNAL_FOREACH_DATA (reading->journal, data, size) {
        bool shown = false;

        for (size_t i = 0; i < ARRAY_SIZE(shown_fields) && !shown; i++) {
            size_t name_size = strlen(shown_fields[i]);

            shown = size > name_size && memcmp(data, shown_fields[i], name_size) == 0 &&
                    ((const char *)data)[name_size] == '=';
        }
        if (!shown)
            journal_entry_add(entry, data, size);
    }
}

static void set_stamp(struct journal_entry *entry, const char *name, uint64_t usec)
{
    char text[24];

    snprintf(text, sizeof text, "%llu", (unsigned long long)usec);
    journal_entry_set(entry, name, text);
}

/* Adds the present entry if there is room. */
static int add_entry(struct reading *reading)
{
    _cleanup_(freep) char *cursor = NULL;
    const bool first = json_array_size(reading->entries) == 0, output = reading->query->output != NULL;
    struct journal_entry entry;
    uint64_t usec;
    sd_id128_t boot;
    int r = sd_journal_get_cursor(reading->journal, &cursor);

    if (r < 0)
        return r;
    /* The first entry always fits, so each answer makes progress. */
    journal_entry_init(&entry, (first ? reading->room : UNIT_ANSWER_MAX) / 4 * (output ? 4 : 3));
    if (sd_journal_get_realtime_usec(reading->journal, &usec) >= 0)
        set_stamp(&entry, "__REALTIME_TIMESTAMP", usec);
    if (output) {
        add_output(reading, &entry);
    } else {
        if (sd_journal_get_monotonic_usec(reading->journal, &usec, &boot) >= 0)
            set_stamp(&entry, "__MONOTONIC_TIMESTAMP", usec);
        journal_entry_set(&entry, "__CURSOR", cursor);
        add_fields(reading, &entry);
    }
    if (entry.size + 1 > reading->room && !first) {
        json_decref(entry.json);
        reading->more = reading->full = true;
        return 0;
    }
    json_array_append_new(reading->entries, entry.json);
    reading->room -= entry.size + 1 < reading->room ? entry.size + 1 : reading->room;
    free(reading->cursor);
    reading->cursor = TAKE_PTR(cursor);
    return 0;
}

static bool is_cancelled(const struct reading *reading)
{
    struct pollfd fd = {.fd = reading->query->cancel_fd, .events = POLLIN};

    return poll(&fd, 1, 0) > 0;
}

/* Whether to check for timeout and cancelling after 'count' entries. With a search, each entry is checked,
 * since a pattern can take long. */
static bool is_check_due(const struct reading *reading, size_t count)
{
    return reading->query->pattern != NULL || count % ENTRIES_A_CHECK == 0;
}

/* Marks the present entry as handled: the next answer begins after it. */
static void pass_entry(struct reading *reading)
{
    char *cursor;

    if (sd_journal_get_cursor(reading->journal, &cursor) < 0)
        return;
    free(reading->cursor);
    reading->cursor = cursor;
}

static bool is_at(const struct reading *reading, const char *cursor)
{
    return cursor != NULL && sd_journal_test_cursor(reading->journal, cursor) > 0;
}

/* Reads forward to reading->end. 'there': the present entry is to be taken, too. */
static int read_entries(struct reading *reading, bool there)
{
    const struct unit_journal_query *query = reading->query;
    int r = there ? 1 : sd_journal_next(reading->journal);

    for (size_t i = 1; r > 0; i++) {
        enum part part;

        if (query->until_usec > 0 && !is_before(reading, query->until_usec + 1))
            return 0;
        part = part_of(reading);
        if (part != PART_NONE && reading->line_count >= query->lines) {
            reading->more = true;
            return 0;
        }
        if (part != PART_NONE)
            r = add_entry(reading);
        if (r < 0 || reading->full)
            return r;
        reading->line_count += part == PART_LINE;
        if (is_at(reading, reading->end)) {
            r = 0;
            break;
        }
        if (is_check_due(reading, i)) {
            if (is_cancelled(reading))
                return -ECANCELED;
            if (now_ms() >= query->give_up_ms) {
                pass_entry(reading);
                reading->more = true;
                return 0;
            }
        }
        r = sd_journal_next(reading->journal);
    }
    if (r == 0) /* The journal is still at the last entry, which may have been left out. */
        pass_entry(reading);
    return r;
}

/* ---- places ---- */

/* Notes a place for the case that no entry matches: the last entry but one, of any unit. The last one may
 * still be added (docs/design/agent.md, "Following a journal"). */
static int note_place(struct reading *reading)
{
    int r;

    sd_journal_flush_matches(reading->journal);
    r = sd_journal_seek_tail(reading->journal);
    if (r >= 0)
        r = sd_journal_previous_skip(reading->journal, 2);
    return r == 2 ? sd_journal_get_cursor(reading->journal, &reading->cursor) : r;
}

static int seek_end(struct reading *reading)
{
    return reading->query->until_usec > 0
               ? sd_journal_seek_realtime_usec(reading->journal, reading->query->until_usec + 1)
               : sd_journal_seek_tail(reading->journal);
}

/* Goes to the last entry that matches now, and notes it: entries are read up to there. All entries before it
 * can be found, which is not sure of those after it. 0: no entry matches. */
static int find_end(struct reading *reading)
{
    int r = seek_end(reading);

    free(TAKE_PTR(reading->end));
    if (r >= 0)
        r = sd_journal_previous(reading->journal);
    if (r > 0)
        r = sd_journal_get_cursor(reading->journal, &reading->end);
    return r < 0 ? r : reading->end != NULL;
}

static int go_to(struct reading *reading, const char *cursor)
{
    const int r = sd_journal_seek_cursor(reading->journal, cursor);

    return r < 0 ? r : sd_journal_next(reading->journal);
}

/* Goes back from the present entry to the first piece of its line. A job's repetitions lie between the
 * pieces. */
static int go_to_first_piece(struct reading *reading)
{
    _cleanup_(freep) char *container = journal_entry_field(reading->journal, "CONTAINER_ID"), *first = NULL;
    enum part part = PART_NONE;
    int r;

    if (container == NULL || !has_whole_lines(reading->query))
        return 1;
    r = sd_journal_get_cursor(reading->journal, &first);
    for (size_t i = 0; r >= 0 && part != PART_LINE && i < PIECES_REACH; i++) {
        r = sd_journal_previous(reading->journal);
        if (r <= 0)
            break;
        part = part_of(reading);
        if (part == PART_PIECE) {
            free(TAKE_PTR(first));
            r = sd_journal_get_cursor(reading->journal, &first);
        }
    }
    return r < 0 ? r : go_to(reading, first);
}

/* Goes back from the present entry to the first of the last lines that match the search, in at most half of
 * the time. 0: no entry matches. */
static int search_back(struct reading *reading)
{
    const struct unit_journal_query *query = reading->query;
    const uint64_t now = now_ms(), half_ms = now + (query->give_up_ms - now) / 2;
    _cleanup_(freep) char *oldest = NULL;
    size_t found = 0, pieces = 0;
    int r = 1;

    for (size_t i = 1; r > 0 && !is_before(reading, query->since_usec); i++) {
        const enum part part = part_of(reading);

        pieces = part == PART_LINE ? 0 : pieces + (part == PART_PIECE);
        /* The newest line may be unfinished. */
        if (part == PART_LINE || (part == PART_PIECE && (found == 0 || pieces % UNIT_LOG_PIECES_MAX == 0)))
            found++;
        if (found >= query->lines)
            return go_to_first_piece(reading);
        if (part != PART_NONE) {
            free(TAKE_PTR(oldest));
            sd_journal_get_cursor(reading->journal, &oldest);
        }
        if (is_check_due(reading, i)) {
            if (is_cancelled(reading))
                return -ECANCELED;
            if (now_ms() >= half_ms) {
                sd_journal_get_realtime_usec(reading->journal, &reading->searched_from);
                break;
            }
        }
        r = sd_journal_previous(reading->journal);
    }
    if (r < 0)
        return r;
    if (oldest != NULL)
        return go_to(reading, oldest);
    free(reading->cursor);
    reading->cursor = xstrdup(reading->end);
    return 0;
}

static int read_last(struct reading *reading)
{
    const struct unit_journal_query *query = reading->query;
    int r = find_end(reading);

    if (r <= 0)
        return r;
    if (query->lines == 0) {
        pass_entry(reading);
        return 0;
    }
    r = search_back(reading);
    return r <= 0 ? r : read_entries(reading, true);
}

static int read_first(struct reading *reading)
{
    const uint64_t since_usec = reading->query->since_usec;
    int r = find_end(reading);

    if (r <= 0)
        return r;
    r = since_usec > 0 ? sd_journal_seek_realtime_usec(reading->journal, since_usec)
                       : sd_journal_seek_head(reading->journal);
    return r < 0 ? r : read_entries(reading, false);
}

/* Goes to the first entry after the cursor. If the cursor's entry is gone, or of another unit, the journal
 * finds the next one itself. */
static int go_behind(struct reading *reading)
{
    const int r = go_to(reading, reading->cursor);

    return r > 0 && is_at(reading, reading->cursor) ? sd_journal_next(reading->journal) : r;
}

static int read_behind(struct reading *reading)
{
    int r = go_behind(reading);

    if (r > 0)
        r = find_end(reading);
    if (r > 0)
        r = go_behind(reading);
    return r > 0 ? read_entries(reading, true) : r;
}

/* Waits until the journal changes. 0: the time is over. */
static int wait_for_change(struct reading *reading)
{
    struct pollfd fds[2] = {{.fd = reading->query->cancel_fd, .events = POLLIN},
                            {.fd = sd_journal_get_fd(reading->journal), .events = POLLIN}};
    uint64_t now = now_ms();
    int r;

    if (fds[1].fd < 0)
        return fds[1].fd;
    if (now >= reading->query->until_ms)
        return 0;
    /* Some file systems do not report changes: sd-journal then polls. */
    uint64_t left = reading->query->until_ms - now;
    if (sd_journal_reliable_fd(reading->journal) == 0 && left > 1000)
        left = 1000;
    r = poll(fds, ARRAY_SIZE(fds), (int)left);
    if (r < 0 && errno != EINTR)
        return -errno;
    if (fds[0].revents != 0)
        return -ECANCELED;
    r = sd_journal_process(reading->journal);
    return r < 0 ? r : 1;
}

/* For a job's output: notes whether journald has deleted the cursor's entry, and so perhaps unread lines.
 * *ret is a newer place for the case that no line follows, or NULL. Without it the cursor of a silent job
 * would grow old, and be deleted although no line is lost. */
static int check_place(struct reading *reading, char **ret)
{
    int r = go_to(reading, reading->cursor);

    if (r < 0)
        return r;
    reading->has_gap = r == 0 || !is_at(reading, reading->cursor);
    if (sd_journal_next_skip(reading->journal, 2) < 2)
        return 0;
    /* The last entry but one, as in note_place(). */
    r = sd_journal_seek_tail(reading->journal);
    if (r >= 0)
        r = sd_journal_previous_skip(reading->journal, 2);
    return r == 2 ? sd_journal_get_cursor(reading->journal, ret) : r;
}

static int read_all(struct reading *reading)
{
    const struct unit_journal_query *query = reading->query;
    const bool behind = query->cursor[0] != '\0';
    _cleanup_(freep) char *newer = NULL;
    /* Opens the descriptor first, so that no entry is missed that is written meanwhile. */
    int r = query->until_ms > 0 ? sd_journal_get_fd(reading->journal) : 0;

    if (behind)
        reading->cursor = xstrdup(query->cursor);
    else if (r >= 0)
        r = note_place(reading);
    if (r >= 0 && behind && query->output != NULL)
        r = check_place(reading, &newer);
    if (r >= 0)
        r = match_all(reading->journal, query);
    while (r >= 0) {
        r = behind ? read_behind(reading) : query->oldest_first ? read_first(reading) : read_last(reading);
        if (r < 0 || (!behind && query->output == NULL) || json_array_size(reading->entries) > 0 ||
            query->until_ms == 0)
            break;
        r = wait_for_change(reading);
        if (r == 0)
            break;
    }
    if (newer != NULL && !reading->more && streq(reading->cursor, query->cursor)) {
        free(reading->cursor);
        reading->cursor = TAKE_PTR(newer);
    }
    return r;
}

int unit_journal_open(sd_journal **ret, struct err *err)
{
    /* A unit with LogNamespace= writes to a journal of its own. */
    int r = sd_journal_open_namespace(ret, NULL, SD_JOURNAL_LOCAL_ONLY | SD_JOURNAL_ALL_NAMESPACES);

    if (r < 0)
        return err_set(err, r, "its journal cannot be opened: %s", strerror(-r));
    sd_journal_set_data_threshold(*ret, JOURNAL_MESSAGE_MAX + sizeof "MESSAGE=");
    return 0;
}

int unit_journal_read(sd_journal *journal, const struct unit_journal_query *query, json_t **ret,
                      struct err *err)
{
    struct reading reading = {
        .query = query,
        .journal = journal,
        .origin = {.units = query->units, .unit_count = query->unit_count, .user = query->user},
        .room = query->max_bytes - ANSWER_OVERHEAD,
        .entries = json_array()};
    int r;

    if (query->output != NULL)
        sd_journal_set_data_threshold(journal, OUTPUT_LINE_MAX + sizeof "MESSAGE=");
    r = read_all(&reading);

    if (r >= 0)
        *ret = json_pack("{s:O,s:s,s:b}", "entries", reading.entries, "cursor",
                         reading.cursor != NULL ? reading.cursor : "", "more", reading.more);
    if (r >= 0 && reading.searched_from > 0)
        json_object_set_new(*ret, "searchedFrom", json_integer((json_int_t)reading.searched_from));
    if (r >= 0 && reading.has_foreign)
        json_object_set_new(*ret, "foreignLines", json_true());
    if (r >= 0 && reading.has_doubt)
        json_object_set_new(*ret, "unattributedLines", json_true());
    if (r >= 0 && reading.has_gap)
        json_object_set_new(*ret, "deletedLines", json_true());
    output_origin_done(&reading.origin);
    log_lookup_done(&reading.lookup);
    json_decref(reading.entries);
    free(reading.cursor);
    free(reading.end);
    if (r < 0)
        return err_set(
            err, r, r == -EINVAL ? "\"%.100s\" is not a valid journal cursor" : "its journal cannot be read",
            query->cursor);
    return 0;
}
