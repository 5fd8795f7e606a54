/* SPDX-License-Identifier: Apache-2.0 */
/* The schedules of timers: which are refused, and that systemd agrees. */
#include <config.h>

#include <assert.h>
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "units/check.h"
#include "units/schedule/calendar.h"
#include "units/schedule/cron.h"
#include "units/schedule/schedule.h"

#define ANALYZE     "/usr/bin/systemd-analyze"
#define EXPRESSIONS 3000
#define NOW_MS      UINT64_C(1800000000000) /* 2027-01-15 08:00 UTC */

/* 'said' is a part of the refusal; NULL: there is none. */
static void assert_checked(const char *options, uint64_t now_ms, const char *said)
{
    _cleanup_(freep) char *text = xasprintf("[Timer]\n%s\n", options);
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    struct err err = {0};
    int r;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    r = now_ms == 0 ? unit_check("a.timer", file, &err) : schedule_check(file, now_ms, &err);
    if (said == NULL ? r != 0 : r != -EINVAL || strstr(err.text, said) == NULL)
        fail_msg("%s: %d, \"%s\"", options, r, err.text);
}

static void a_timer_that_never_elapses_is_refused(void **state)
{
    static const char *const rows[][2] = {
        {"OnCalendar=Sun 05:00", NULL},
        {"OnCalendar=0 5 * * 0", "cron's syntax: write OnCalendar=Sun 05:00"},
        {"OnCalendar=0 5 1 * 0", "write OnCalendar=*-*-01 05:00 and OnCalendar=Sun 05:00"},
        {"OnCalendar=0 3 * * *", "03:00 UTC"},
        {"OnCalendar=0 3 1 * 0", "write OnCalendar=*-*-01 03:00 UTC and OnCalendar=Sun 03:00 UTC"},
        {"OnCalendar=25:00", "OnCalendar=25:00 is not a calendar expression"},
        {"OnCalendar=*:0/60", "not a calendar expression"},
        {"OnCalendar=no time", "not a calendar expression"},
        {"OnCalendar=05:00\nOnCalendar=Sunn 05:00", "OnCalendar=Sunn 05:00 is not"},
        {"OnCalendar=wrong\nOnCalendar=\nOnCalendar=05:00", NULL},
        {"OnCalendar=*-02-30", "OnCalendar=*-02-30 never elapses: there is no such date"},
        {"OnCalendar=Mon 2030-01-01", "never elapses"},
        {"OnCalendar=*-02-30\nOnCalendar=*-02-29", NULL},
        {"OnCalendar=2020-01-01", NULL},
        {"OnCalendar=%i", NULL},
        {"OnCalender=05:00", "the timer never elapses"},
        {"OnCalendar=05:00\nOnBootSec=", "the timer never elapses"},
        {"OnClockChange=yes", NULL},
        {"OnBootSec=1min\nOnUnitActiveSec=daily", "OnUnitActiveSec=daily is not a time span"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        assert_checked(rows[i][0], 0, rows[i][1]);
    assert_checked("OnCalendar=2027-01-13 23:00", NOW_MS, "its date has passed");
    assert_checked("OnCalendar=2027-01-14 23:00 Pacific/Honolulu", NOW_MS, NULL);
}

static void cron_is_translated(void **state)
{
    static const char *const rows[][2] = {
        {"*/5 * * * *", "*:0/5"},
        {"30 2 * * 1-5", "Mon..Fri 02:30"},
        {"0 0 * * 0,6", "Sat..Sun 00:00"},
        {"0 9-17/4 * * SUN,mon", "Mon,Sun 09,13,17:00"},
        {"15 4 1 */3 *", "*-1/3-01 04:15"},
        {"0 0 1,2,3,20 dec *", "*-12-01..03,20 00:00"},
        {"@weekly", "Sun 00:00"},
        {"60 * * * *", ""},
        {"* * * *", ""},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(strlist_done) struct strlist forms = {0};

        cron_translate(rows[i][0], &forms);
        assert_string_equal(forms.count > 0 ? forms.items[0] : "", rows[i][1]);
    }
}

/* ---- the comparison with systemd ---- */

static const char *pick(unsigned *seed, const char *const *words, size_t count)
{
    return words[(size_t)rand_r(seed) % count];
}

#define PICK(seed, ...) \
    pick(seed, (const char *const[]){__VA_ARGS__}, ARRAY_SIZE(((const char *const[]){__VA_ARGS__})))

/* Mostly numbers of the field, and some just outside. */
static void add_field(struct strbuf *to, unsigned *seed, int least, int most, bool has_fractions)
{
    if (rand_r(seed) % 3 == 0) {
        strbuf_add(to, rand_r(seed) % 30 == 0 ? "*/2" : "*");
        return;
    }
    for (int count = 1 + (rand_r(seed) % 4 == 0); count > 0; count--) {
        const int first = least + rand_r(seed) % (most - least + 2);

        strbuf_addf(to, "%d%s", first, has_fractions ? PICK(seed, "", "", "", ".5", ".9999999", ".") : "");
        if (rand_r(seed) % 5 == 0)
            strbuf_addf(to, "..%d", first - 1 + rand_r(seed) % 9);
        if (rand_r(seed) % 6 == 0)
            strbuf_addf(to, "/%d", rand_r(seed) % 12);
        strbuf_add(to, count > 1 ? "," : "");
    }
}

static void add_date(struct strbuf *to, unsigned *seed)
{
    if (rand_r(seed) % 2 == 0) {
        if (rand_r(seed) % 2 == 0)
            add_field(to, seed, 2190, 2199, false);
        else
            add_field(to, seed, 60, 90, false);
        strbuf_add(to, "-");
    }
    add_field(to, seed, 1, 12, false);
    strbuf_add(to, PICK(seed, "-", "-", "~"));
    add_field(to, seed, rand_r(seed) % 2 == 0 ? 1 : 27, 31, false);
}

static char *make_expression(unsigned *seed)
{
    const int parts = rand_r(seed) % 8;
    struct strbuf text = {0};

    if (parts == 0)
        strbuf_add(&text, PICK(seed, "minutely", "HOURLY", "daily", "weekly", "monthly", "quarterly",
                               "yearly", "annually", "anually", "semiannually", "semi-annually", "biannually",
                               "bi-annually", "@1", "@ +1900000000", "Mon @1900000000", "@7258118399",
                               "@7258118400", "@daily", "5", "*", "daily 05:00", "Mon daily"));
    if (parts & 1)
        strbuf_add(&text, PICK(seed, "Mon", "tuesday", "Mon..Fri", "Sat,Sun", "Wed-Sun", "Thu,", "Fri..Mon",
                               "Mon..", "Mon..Tue..Wed", "Mon,Wed..Thu,", "Mond", "Sun..Sun"));
    if (parts & 2) {
        strbuf_add(&text, parts & 1 ? PICK(seed, " ", "  ") : "");
        add_date(&text, seed);
    }
    if (parts & 4) {
        strbuf_add(&text, parts & 3 ? PICK(seed, " ", "  ") : "");
        add_field(&text, seed, 0, 23, false);
        strbuf_add(&text, ":");
        add_field(&text, seed, 0, 59, false);
        if (rand_r(seed) % 2 == 0) {
            strbuf_add(&text, ":");
            add_field(&text, seed, 0, 59, true);
        }
    }
    strbuf_add(&text, PICK(seed, "", "", "", " UTC", " utc"));
    return strbuf_take(&text);
}

/* Returns what "systemd-analyze calendar" prints about the valid expressions. The
 * caller owns it. */
static char *ask_systemd(const struct strlist *expressions)
{
    const char *const head[] = {ANALYZE, "calendar", "--base-time=@1", "--"};
    _cleanup_(freep) const char **argv = xcalloc(ARRAY_SIZE(head) + expressions->count + 1, sizeof *argv);
    _cleanup_(fclosep) FILE *out = tmpfile(), *errors = tmpfile();
    struct strbuf text = {0};
    char line[512];
    pid_t pid;

    memcpy(argv, head, sizeof head);
    for (size_t i = 0; i < expressions->count; i++)
        argv[ARRAY_SIZE(head) + i] = expressions->items[i];
    assert(out != NULL && errors != NULL);
    pid = fork();
    if (pid == 0) {
        dup2(fileno(out), STDOUT_FILENO);
        dup2(fileno(errors), STDERR_FILENO);
        execve(ANALYZE, (char **)argv, (char *[]){(char *)"TZ=UTC", NULL});
        _exit(1);
    }
    assert_int_equal(waitpid(pid, NULL, 0), pid);
    assert_int_equal(fseek(out, 0, SEEK_SET), 0);
    while (fgets(line, sizeof line, out) != NULL)
        strbuf_add(&text, line);
    return strbuf_take(&text);
}

static void systemd_agrees(void **state)
{
    _cleanup_(strlist_done) struct strlist expressions = {0};
    _cleanup_(freep) char *said = NULL;
    size_t valid = 0, never = 0, lenient = 0;
    unsigned seed = 1;

    if (access(ANALYZE, X_OK) < 0)
        skip();
    for (size_t i = 0; i < EXPRESSIONS; i++)
        strlist_take(&expressions, make_expression(&seed));
    said = ask_systemd(&expressions);
    for (size_t i = 0; i < expressions.count; i++) {
        _cleanup_(freep) char *line = xasprintf(" form: %s\n", expressions.items[i]);
        const char *found = strstr(said, line), *next = found != NULL ? strstr(found, "Next elapse: ") : NULL;
        const bool is_never = next != NULL && str_has_prefix(next, "Next elapse: never");
        struct calendar calendar;
        const bool is_valid = calendar_parse(expressions.items[i], &calendar);

        valid += is_valid;
        never += is_never;
        lenient += is_valid && found == NULL;
        if (found != NULL && !is_valid)
            fail_msg("systemd accepts \"%s\"", expressions.items[i]);
        /* "@1" has passed at the base time. */
        if (found != NULL && expressions.items[i][0] != '@' && is_never != (calendar_last_day(&calendar) < 0))
            fail_msg("systemd differs in whether \"%s\" elapses", expressions.items[i]);
    }
    assert_in_range(lenient, 0, EXPRESSIONS / 100);
    assert_true(valid > EXPRESSIONS / 3 && valid < EXPRESSIONS && never > 0);
}

static void a_timer_has_an_average_interval(void **state)
{
    static const struct {
        const char *option, *value;
        uint64_t seconds;
    } rows[] = {
        {"OnCalendar", "minutely", 60},
        {"OnCalendar", "*:0/15", 900},
        {"OnCalendar", "*:*:0/0.000001", 1},
        {"OnCalendar", "02:00,05 Europe/Berlin", 43200},
        {"OnCalendar", "weekly", 604800},
        {"OnCalendar", "*-*~01", 2635200},
        {"OnCalendar", "%i", 3600},
        {"OnUnitInactiveSec", "5min", 300},
        {"OnBootSec", "5min", UINT64_MAX / 1000},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();

        unit_file_add(file, "Timer", rows[i].option, rows[i].value);
        assert_int_equal(schedule_interval_ms(file, "x@hourly.timer") / 1000, rows[i].seconds);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_timer_that_never_elapses_is_refused),
        cmocka_unit_test(a_timer_has_an_average_interval),
        cmocka_unit_test(cron_is_translated),
        cmocka_unit_test(systemd_agrees),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
