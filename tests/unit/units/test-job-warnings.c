/* SPDX-License-Identifier: Apache-2.0 */
/* What authors of jobs and timers are told about files that do not do what they expect. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/str.h"
#include "units/job_warnings.h"

static bool has_summer_time(const char *zone)
{
    return streq(zone, "Europe/Berlin");
}

static bool lacks_zone(const char *zone)
{
    return streq(zone, "Europe/Berlinn");
}

static struct unit_file *parse(const char *text)
{
    struct unit_file *file;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    return file;
}

/* 'other' NULL: there is no such file. 'said' NULL: there is no warning; otherwise it is a part of the only
 * one. */
static void assert_said(const char *name, const char *text, const char *other_name, const char *other,
                        const char *said)
{
    _cleanup_(unit_file_freep) struct unit_file *file = parse(text),
                                                *second = other != NULL ? parse(other) : NULL;
    const struct job_surroundings around = {other != NULL ? other_name : NULL, second, has_summer_time,
                                            lacks_zone, UINT64_C(1300000000000)};
    struct unit_warnings warnings = {0};

    job_warnings_find(file, name, &around, &warnings);
    if (warnings.count != (said != NULL))
        fail_msg("%s: %zu warnings about \"%s\"", name, warnings.count, text);
    if (said != NULL) {
        _cleanup_(freep) char *line = unit_warning_text(&warnings.items[0]);

        if (strstr(line, said) == NULL)
            fail_msg("\"%s\" lacks \"%s\"", line, said);
    }
    unit_warnings_done(&warnings);
}

static void test_calendars(void **state)
{
    static const struct {
        const char *value;
        bool warned;
    } table[] = {
        {"*-*-* 02:30:00", true},
        {"*-*-* 02:30:00 UTC", false},
        {"Mon..Fri 03:15", true},
        {"Mon,Tue *-*-* 3:15", true},
        {"*-*-* 04:00", false},
        {"04:00", false},
        {"2:5", true},
        {"daily", true},
        {"Daily", true},
        {"daily UTC", false},
        {"weekly", true},
        {"*-*-01", true},
        {"Sat", true},
        {"hourly", false},
        {"*:0/20", false},
        {"0/1:00", false},
        {"5,3,12:00", true},
        {"3..7:00", true},
        {"4..7:00", false},
        {"0/6:00", true},
        {"5/6:00", false},
        {"1..23/4:30", true},
        {"*-*-* 02:30:00 Europe/Berlin", true},
        {"*-*-* 02:30:00 Asia/Tokyo", false},
        {"daily Asia/Tokyo", false},
        {"@1395716396", false},
        {"", false},
        {"%i:00", false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        _cleanup_(freep) char *text = xasprintf("[Timer]\nOnCalendar=%s\n", table[i].value);

        assert_said("a.timer", text, NULL, NULL, table[i].warned ? "line 2: OnCalendar=" : NULL);
    }
    assert_said("a.timer", "[Timer]\nOnCalendar=daily\n", NULL, NULL, "write OnCalendar=daily UTC, or");
    assert_said("a.service", "[Timer]\nOnCalendar=daily\n", NULL, NULL, NULL);
}

static void test_times_that_surprise(void **state)
{
    static const char *const rows[][2] = {
        {"OnCalendar=05:00\nOnCalendar=*-02-30", "line 3: OnCalendar=*-02-30 never elapses"},
        {"OnCalendar=2010-01-01", "its date has passed"},
        {"OnCalendar=05:00 Europe/Berlinn", "the time zone \"Europe/Berlinn\""},
        {"OnCalendar=05:00\nOnBootSec=1min", "line 3: OnBootSec= elapses again whenever the timer moves"},
        {"OnCalendar=05:00\nOnStartupSec=1min", "line 3: OnStartupSec= elapses again"},
        {"OnCalendar=05:00\nOnBootSec=1min\n[X-Fleet]\nGlobal=yes", NULL},
        {"OnBootSec=1min\nOnBootSec=\nOnCalendar=05:00", NULL},
        {"OnBootSec=1min\nOnUnitActiveSec=1h", NULL},
        {"OnUnitActiveSec=1h", "line 2: OnUnitActiveSec= counts from the last run"},
        {"OnCalendar=05:00\nRandomizedOffsetSec=1h", "line 3: RandomizedOffsetSec= differs"},
        {"OnCalendar=05:00\nRandomizedOffsetSec=1h\n[X-Fleet]\nGlobal=yes", NULL},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(freep) char *text = xasprintf("[Timer]\n%s\n", rows[i][0]);

        assert_said("a.timer", text, NULL, NULL, rows[i][1]);
    }
}

static void test_pairs(void **state)
{
    static const char timer[] = "[Timer]\nOnCalendar=05:00\n", boot[] = "[Timer]\nOnBootSec=1min\n",
                      remains[] = "[Service]\nType=oneshot\nRemainAfterExit=yes\n",
                      plain[] = "[Service]\nType=oneshot\n",
                      everywhere[] = "[Timer]\nOnCalendar=05:00\n[X-Fleet]\nGlobal=yes\n",
                      global[] = "[Service]\nType=oneshot\n[X-Fleet]\nGlobal=yes\n";

    assert_said("a.timer", timer, "a.service", remains, "a.timer starts a.service only once");
    assert_said("a.service", remains, "a.timer", timer, "line 3: a.timer starts a.service only once");
    assert_said("a.timer", boot, "a.service", remains, NULL);
    assert_said("a.timer", timer, "a.service", plain, NULL);
    assert_said("a.timer", everywhere, "a.service", plain,
                "a.timer runs on every machine, but a.service on one");
    assert_said("a.timer", timer, "a.service", global,
                "a.timer runs on one machine, but a.service on every machine");
    assert_said("a.timer", everywhere, "a.service", global, NULL);
}

static void test_jobs(void **state)
{
#define ONESHOT "[Service]\nType=oneshot\nExecStart=/bin/true\n"
    static const struct {
        const char *text, *said;
    } table[] = {
        {ONESHOT "TimeoutStartSec=1h\n", "line 2: if this is a job, it runs again when its machine is lost"},
        {ONESHOT "Nice=19\n[X-Fleet]\nRunOnce=no\n", NULL},
        {ONESHOT "Nice=19\n[X-Fleet]\nRunOnce=yes\n", NULL},
        /* These set something up. */
        {ONESHOT, NULL},
        {ONESHOT "TimeoutStartSec=1h\nRemainAfterExit=yes\n", NULL},
        {ONESHOT "TimeoutStartSec=1h\n[Unit]\nBefore=web.service\n", NULL},
        {ONESHOT "TimeoutStartSec=1h\n[Install]\nWantedBy=multi-user.target\n", NULL},
        {ONESHOT "TimeoutStartSec=1h\n[X-Fleet]\nGlobal=yes\n", NULL},
        {"[Service]\nExecStart=/bin/true\nNice=19\n", NULL},
        {ONESHOT "[X-Fleet]\nRunOnce=yes\nUpdateParallel=2\n",
         "line 6: UpdateParallel= has no effect on a job"},
        {ONESHOT "[X-Fleet]\nRemoveAfterSec=1h\n", "line 5: RemoveAfterSec= has no effect"},
        {ONESHOT "[X-Fleet]\nRunOnce=yes\nRemoveAfterSec=1h\n", NULL},
    };

    for (size_t i = 0; i < ARRAY_SIZE(table); i++)
        assert_said("a.service", table[i].text, NULL, NULL, table[i].said);
    assert_said("a.service", ONESHOT "Nice=19\n", "a.timer", "[Timer]\nOnCalendar=05:00\n", NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_calendars),
        cmocka_unit_test(test_times_that_surprise),
        cmocka_unit_test(test_pairs),
        cmocka_unit_test(test_jobs),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
