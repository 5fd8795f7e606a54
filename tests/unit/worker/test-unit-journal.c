/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the journal of a unit while journald writes: every line arrives exactly once. The functions of
 * sd-journal that unit_journal.c calls are pretended here, with their habits:
 *
 * - A line is counted before it can be found by its fields.
 * - A journal has several files, which are read one after the other. Meanwhile, further lines may be written.
 * - A file that was read to its end is read again only if it has more lines. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/http/json.h"
#include "fleetd/worker/queries/unit_journal.h"

#define LINES     40
#define FILES     2
#define NO_LINE   SIZE_MAX
#define MAX_BYTES 262144

struct line {
    bool ours; /* Of the unit. */
    unsigned file;
};

struct sd_journal {
    struct line lines[LINES]; /* All that will be written. */
    size_t count;             /* So many are. */
    bool half;                /* The last of them cannot be found by its fields yet. */
    unsigned haste;           /* journald writes with a probability of 1 / haste while a file is read. */
    unsigned seed;
    bool matches; /* Only the unit's lines are wanted. */
    size_t at;    /* The present line, or the one before which, or behind which, the search begins. */
    bool there;   /* 'at' is the present line. */
    size_t
        read_to_end[FILES]; /* The file's number of lines when it was read to its end; NO_LINE: it was not. */
    char data[32];
    bool has_field; /* The enumeration of the fields has not ended. */
};

static unsigned chance(struct sd_journal *journal, unsigned below)
{
    return (unsigned)rand_r(&journal->seed) % below;
}

/* journald does half of its work on a line. */
static void write_half(struct sd_journal *journal)
{
    if (!journal->half && journal->count == LINES)
        return;
    journal->count += !journal->half;
    journal->half = !journal->half;
}

static void seek(struct sd_journal *journal, size_t at)
{
    journal->at = at;
    journal->there = false;
    for (size_t i = 0; i < FILES; i++)
        journal->read_to_end[i] = NO_LINE;
}

static bool is_found(const struct sd_journal *journal, size_t i, unsigned file)
{
    return journal->lines[i].file == file &&
           (!journal->matches || (journal->lines[i].ours && !(journal->half && i == journal->count - 1)));
}

static size_t find_down(struct sd_journal *journal, unsigned file)
{
    size_t size = 0;

    for (size_t i = 0; i < journal->count; i++)
        size += journal->lines[i].file == file;
    if (journal->read_to_end[file] == size)
        return NO_LINE;
    for (size_t i = journal->at + journal->there; i < journal->count; i++)
        if (is_found(journal, i, file))
            return i;
    journal->read_to_end[file] = size;
    return NO_LINE;
}

static size_t find_up(const struct sd_journal *journal, unsigned file)
{
    for (size_t i = journal->at < journal->count ? journal->at : journal->count; i > 0; i--)
        if (is_found(journal, i - 1, file))
            return i - 1;
    return NO_LINE;
}

static int move(struct sd_journal *journal, bool down)
{
    size_t found = NO_LINE;

    for (unsigned file = 0; file < FILES; file++) {
        size_t i = down ? find_down(journal, file) : find_up(journal, file);

        if (i != NO_LINE && (found == NO_LINE || (down ? i < found : i > found)))
            found = i;
        while (journal->haste > 0 && chance(journal, journal->haste) == 0)
            write_half(journal);
    }
    if (found == NO_LINE)
        return 0;
    if (!down)
        seek(journal, found);
    journal->at = found;
    journal->there = true;
    return 1;
}

/* ---- sd-journal ---- */

int sd_journal_next(sd_journal *journal)
{
    return move(journal, true);
}

int sd_journal_previous(sd_journal *journal)
{
    return move(journal, false);
}

int sd_journal_previous_skip(sd_journal *journal, uint64_t skip)
{
    int count = 0;

    while ((uint64_t)count < skip && move(journal, false) > 0)
        count++;
    return count;
}

int sd_journal_seek_head(sd_journal *journal)
{
    seek(journal, 0);
    return 0;
}

int sd_journal_seek_tail(sd_journal *journal)
{
    seek(journal, NO_LINE);
    return 0;
}

int sd_journal_seek_cursor(sd_journal *journal, const char *cursor)
{
    seek(journal, strtoul(cursor, NULL, 10));
    return 0;
}

int sd_journal_get_cursor(sd_journal *journal, char **ret)
{
    if (!journal->there)
        return -EADDRNOTAVAIL;
    *ret = xasprintf("%zu", journal->at);
    return 0;
}

int sd_journal_test_cursor(sd_journal *journal, const char *cursor)
{
    return journal->there ? journal->at == strtoul(cursor, NULL, 10) : -EADDRNOTAVAIL;
}

int sd_journal_get_data(sd_journal *journal, const char *field, const void **data, size_t *size)
{
    if (!streq(field, "MESSAGE"))
        return -ENOENT;
    *size = (size_t)snprintf(journal->data, sizeof journal->data, "MESSAGE=%zu", journal->at);
    *data = journal->data;
    return 0;
}

void sd_journal_restart_data(sd_journal *journal)
{
    journal->has_field = true;
}

int sd_journal_enumerate_available_data(sd_journal *journal, const void **data, size_t *size)
{
    if (!journal->has_field)
        return 0;
    journal->has_field = false;
    return sd_journal_get_data(journal, "MESSAGE", data, size) == 0;
}

int sd_journal_get_realtime_usec(sd_journal *journal, uint64_t *ret)
{
    *ret = journal->at;
    return 0;
}

int sd_journal_get_monotonic_usec(sd_journal *journal, uint64_t *ret, sd_id128_t *ret_boot)
{
    (void)journal, (void)ret, (void)ret_boot;
    return -ENODATA;
}

void sd_journal_flush_matches(sd_journal *journal)
{
    journal->matches = false;
}

int sd_journal_add_match(sd_journal *journal, const void *data, size_t size)
{
    (void)data, (void)size;
    journal->matches = true;
    return 0;
}

int sd_journal_add_disjunction(sd_journal *journal)
{
    (void)journal;
    return 0;
}

/* Always readable: the journal has just changed. */
int sd_journal_get_fd(sd_journal *journal)
{
    static int fd = -1;

    (void)journal;
    if (fd < 0)
        fd = eventfd(1, EFD_CLOEXEC);
    return fd;
}

int sd_journal_reliable_fd(sd_journal *journal)
{
    (void)journal;
    return 1;
}

/* journald reports a change when it has done all of its work on the line. */
int sd_journal_process(sd_journal *journal)
{
    if (journal->half)
        write_half(journal);
    return SD_JOURNAL_APPEND;
}

/* ---- tests ---- */

/* Reads on, and appends the numbers of the lines to 'numbers'. Returns how many lines came. */
static size_t read_on(struct sd_journal *journal, char **cursor, size_t lines, uint64_t wait_ms,
                      json_t *numbers)
{
    char *units[] = {(char *)"a.service"};
    const struct unit_journal_query query = {
        .units = units,
        .unit_count = 1,
        .lines = lines,
        .cursor = *cursor,
        .until_ms = wait_ms > 0 ? now_ms() + wait_ms : 0,
        .give_up_ms = UINT64_MAX,
        .max_bytes = MAX_BYTES,
        .cancel_fd = -1,
    };
    _cleanup_(http_json_decrefp) json_t *answer = NULL;
    struct err err = {0};
    json_t *entry;
    size_t i;

    assert_int_equal(unit_journal_read(journal, &query, &answer, &err), 0);
    json_array_foreach (json_object_get(answer, "entries"), i, entry)
        json_array_append_new(numbers,
                              json_integer(atoi(json_string_value(json_object_get(entry, "MESSAGE")))));
    free(*cursor);
    *cursor = xstrdup(json_string_value(json_object_get(answer, "cursor")));
    return i;
}

/* journald writes at any moment while the journal is read. */
static void test_every_line_once(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < 3000; seed++) {
        struct sd_journal journal = {.seed = seed, .count = 2 + seed % 4, .haste = 2 + seed % 30};
        _cleanup_(http_json_decrefp) json_t *numbers = json_array();
        _cleanup_(freep) char *cursor = xstrdup("");
        size_t came = 0;

        for (size_t i = 0; i < LINES; i++)
            journal.lines[i] =
                (struct line){.ours = chance(&journal, 3) > 0, .file = chance(&journal, FILES)};
        read_on(&journal, &cursor, LINES, 0, numbers);
        for (bool complete = false; !complete; write_half(&journal)) {
            complete = journal.count == LINES && !journal.half;
            while (read_on(&journal, &cursor, 1 + chance(&journal, 4), 0, numbers) > 0)
                ;
        }
        for (size_t i = 0; i < LINES; i++)
            if (journal.lines[i].ours && (size_t)json_integer_value(json_array_get(numbers, came++)) != i)
                fail_msg("seed %u: line %zu was lost, or came twice", seed, i);
        assert_int_equal(json_array_size(numbers), came);
    }
}

/* A line that was counted, but could not be found yet, does not wait for a further one. */
static void test_last_line_without_a_further_one(void **state)
{
    struct sd_journal journal = {.count = 3, .half = true, .lines = {[0].ours = true, [2].ours = true}};
    _cleanup_(http_json_decrefp) json_t *numbers = json_array();
    _cleanup_(freep) char *cursor = xstrdup("0");

    (void)state;
    assert_int_equal(read_on(&journal, &cursor, 10, 200, numbers), 1);
    assert_int_equal(json_integer_value(json_array_get(numbers, 0)), 2);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_line_once),
        cmocka_unit_test(test_last_line_without_a_further_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
