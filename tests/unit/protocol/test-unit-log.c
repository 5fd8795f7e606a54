/* SPDX-License-Identifier: Apache-2.0 */
/* Which entries of a journal a person sees, and as what text. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "protocol/log_text.h"
#include "protocol/unit_log.h"

#define BYTES(text) text, sizeof(text) - 1
#define ID          "b21c83a182febc643825c87716e2b18590206dddac5c2287cb28995e0419bff2"
#define CR          " \xe2\x90\x8d "
#define WHEN        "2027-01-05 03:40:15.51 +0100 CET m=+0.08 "

static void test_text(void **state)
{
    static const struct {
        const char *bytes;
        size_t size;
        const char *plain, *coloured; /* NULL: the same. */
    } cases[] = {
        {BYTES(""), "", NULL},
        {BYTES("\n"), "", NULL},
        {BYTES("hello\r"), "hello", NULL}, /* moby/moby#15722 */
        {BYTES("2\r\n"), "2", NULL},       /* containers/conmon#269 */
        {BYTES("a\r\r\n"), "a", NULL},
        {BYTES("a\r\n\tb\n\n"), "a\n\tb\n", NULL},
        {BYTES(" 10%\r 50%\r100%\r\n"), " 10%" CR " 50%" CR "100%", NULL},
        {BYTES("login failed user=x\rlogin ok"), "login failed user=x" CR "login ok", NULL},
        {BYTES("\ra\r\r\rb"), "a" CR "b", NULL},
        {BYTES("1\r2\r3\r4\r5\r6\r7\r8"), "1" CR "2" CR "3" CR "4" CR "5" CR "6" CR "7" CR "8", NULL},
        {BYTES("a\n1\r2\r3\r4\r5\r6\r7\r8\r9\r10\r\nb\rc"),
         "a\n1" CR "2" CR "3" CR "[4 updates left out]" CR "8" CR "9" CR "10\nb" CR "c", NULL},
        {BYTES("\033[31m1\r2\r3\r4\033[0m\r5\r6\r7\r8\r9"),
         "1" CR "2" CR "3" CR "[3 updates left out]" CR "7" CR "8" CR "9",
         "\033[31m1" CR "2" CR "3\033[0m" CR "[3 updates left out]" CR "7" CR "8" CR "9"},
        {BYTES("one\n1\r2"), "one\n1" CR "2", NULL},
        {BYTES("wait\033[2K\033[1Gdone"), "wait" CR "done", NULL},
        {BYTES("a\033[10Gb"), "ab", NULL},
        {BYTES("|\b/\b\xc3\xa4\b-"), "| / \xc3\xa4 -", NULL},
        {BYTES("a\n\b\bb"), "a\n  b", NULL},
        {BYTES("\033[1;31mred\033[0m\r\n"), "red", "\033[1;31mred\033[0m"},
        {BYTES("\033[31ma\nb"), "a\nb", "\033[31ma\033[0m\nb"},
        {BYTES("\033[31m1\r\033[32m2"), "1" CR "2", "\033[31m1\033[32m" CR "2\033[0m"},
        {BYTES("\033[31m1\r\033[0m\n"), "1", "\033[31m1\033[0m"},
        {BYTES("\033[2J\033[H\033[?25l\033[6n\033[>4;2m\033c\033(0a"), "a", NULL},
        {BYTES("\033]0;title\aa\033]8;;http://x\033\\b"), "ab", NULL},
        {BYTES("\033]52;c;open"), "52;c;open", NULL},
        {BYTES("a\033"), "a", NULL},
        {BYTES("a\033[3"), "a3", NULL},
        {BYTES("user=\033[ 203.0.113.9 failed"), "user= 203.0.113.9 failed", NULL},
        {BYTES("a\033[1K\033[Db\033[P"), "ab", NULL},
        {BYTES("a\0b\a\xc2\x9b\xe2\x80\xae."), "a b   .", NULL},
        {BYTES("caf\xe9 \xe2\x82\xac"), "caf\xef\xbf\xbd \xe2\x82\xac", NULL},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *plain = log_text(cases[i].bytes, cases[i].size, false),
                              *coloured = log_text(cases[i].bytes, cases[i].size, true);

        assert_string_equal(plain, cases[i].plain);
        assert_string_equal(coloured, cases[i].coloured ?: cases[i].plain);
    }
}

struct row {
    const char *comm, *identifier, *container, *invocation, *priority, *message;
    int shown_priority; /* -1: it is not shown. */
    const char *line_break;
};

static struct log_entry entry_of(const struct row *row)
{
    return (struct log_entry){row->message,
                              strlen(row->message),
                              {[LOG_FIELD_COMM] = row->comm,
                               [LOG_FIELD_IDENTIFIER] = row->identifier,
                               [LOG_FIELD_CONTAINER_ID] = row->container,
                               [LOG_FIELD_INVOCATION] = row->invocation,
                               [LOG_FIELD_PRIORITY] = row->priority,
                               [LOG_FIELD_LINE_BREAK] = row->line_break,
                               [LOG_FIELD_UNIT] = "job.service"}};
}

static void test_choice(void **state)
{
    static const struct row rows[] = {
        {"systemd", "systemd", NULL, NULL, "6", "Starting job.service...", 6, NULL},
        {"podman", "podman", NULL, "1", "6", WHEN "image pull 1f example.org/job:1", -1, NULL},
        {"podman", "podman", NULL, "1", "6", WHEN "container start " ID " (image=job, name=systemd-job, a=b)",
         -1, NULL},
        {"podman", "podman", NULL, "1", "6", WHEN "container health_status " ID " (health_status=healthy)",
         -1, NULL},
        {"podman", "job", NULL, "1", "6", ID, -1, NULL},
        {NULL, "job", NULL, NULL, "6", "systemd-job", -1, NULL},
        {"conmon", "conmon", NULL, "1", "4", "conmon b21c83 <nwarn>: Failed to open cgroups file\n", -1,
         NULL},
        {"conmon", "conmon", NULL, "1", "3", "conmon b21c83 <error>: Failed to create container\n", 3, NULL},
        /* A job's lines come twice, in either order (poseidon/typhoon#1221). */
        {"podman", "job", NULL, "1", "6", "early", -1, NULL},
        {"conmon", "systemd-job", "b21c", "1", "6", "early  \r\n", 6, NULL},
        {"conmon", "systemd-job", "b21c", "1", "6", "early  \r\n", 6, NULL},
        /* Standard error is no priority (containers/podman#20728), also from a host before 3.3. */
        {"conmon", "conmon", "b21c", "1", "3", "Error: its own\n", 6, NULL},
        {"conmon", "systemd-job", NULL, "1", "3", "DEBUG\n", 6, NULL},
        {"podman", "job", NULL, "1", "6", "Error: its own", -1, NULL},
        {"podman", "job", NULL, "1", "6", "Error: crun: executable file not found", 6, NULL},
        /* Only journald reads a priority in a line (containers/conmon#595). */
        {"conmon", "systemd-job", "b21c", "1", "6", "<4>careful\n", 6, NULL},
        {"podman", "job", NULL, "1", "4", "careful", -1, NULL},
        {"conmon", "systemd-job", "b21c", "1", "6", "long", 6, NULL},
        {"podman", "job", NULL, "1", "6", "long", -1, "line-max"},
        {"podman", "job", NULL, "1", "6", "the rest of it", -1, NULL},
        /* A container may write what looks like chatter. */
        {"conmon", "podman", "b21c", "1", "6", WHEN "container died 1f\n", 6, NULL},
        {"conmon", "systemd-job", "b21c", "1", "6", ID "\n", 6, NULL},
        /* The next run has LogDriver=none. */
        {"podman", "job", NULL, "2", "6", "early", 6, NULL},
        {"sh", "sh", NULL, "1", "3", "early", 3, NULL},
    };
    _cleanup_(log_originals_done) struct log_originals originals = {0};

    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        const struct log_entry entry = entry_of(&rows[i]);

        log_originals_add(&originals, &entry);
    }
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        const struct log_entry entry = entry_of(&rows[i]);
        const int priority = log_is_shown(&entry, &originals) ? (int)log_priority_of(&entry) : -1;

        if (priority != rows[i].shown_priority)
            fail_msg("row %zu, \"%s\": %d", i, rows[i].message, priority);
    }
}

static void test_only_the_oldest_originals_are_forgotten(void **state)
{
    const size_t count = 20 * LOG_ORIGINALS_MIN;
    _cleanup_(log_originals_done) struct log_originals originals = {0};

    (void)state;
    for (size_t i = 0; i < count; i++) {
        _cleanup_(freep) char *line = xasprintf("%zu\n", i),
                              *recent = xasprintf("%zu", i > LOG_ORIGINALS_MIN ? i - LOG_ORIGINALS_MIN : i);
        const struct log_entry own =
            entry_of(&(struct row){.container = "1f", .invocation = "1", .message = line});
        const struct log_entry printed = entry_of(&(struct row){.invocation = "1", .message = recent});

        log_originals_add(&originals, &own);
        assert_false(log_is_shown(&printed, &originals));
    }
    assert_true(log_is_shown(&(struct log_entry){"0", 1, {[LOG_FIELD_INVOCATION] = "1"}}, &originals));
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_text),
        cmocka_unit_test(test_choice),
        cmocka_unit_test(test_only_the_oldest_originals_are_forgotten),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
