/* SPDX-License-Identifier: Apache-2.0 */
/* From where a timer goes on when it starts on a host. */
#include "fleetd/agent/jobs/timer_rules.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/str.h"
#include "units/timer.h"

#define PLANNED   1000000u /* The last run's planned time, */
#define TRIGGERED 1090000u /* and when it was. */

static void a_timer_goes_on_from_its_last_run(void **state)
{
    static const struct {
        const char *what;
        struct agent_timer last;
        uint64_t now, hold, stamp;
    } cases[] = {
        {"the cluster knows nothing", {0, 0}, TRIGGERED, 0, 0},
        {"after the last run", {PLANNED, TRIGGERED}, TRIGGERED + 1, 0, TRIGGERED},
        {"days after it", {PLANNED, TRIGGERED}, 9 * TRIGGERED, 0, TRIGGERED},
        {"the clock is behind the run", {PLANNED, TRIGGERED}, TRIGGERED, 0, PLANNED},
        {"the clock is just after the planned time", {PLANNED, TRIGGERED}, PLANNED + 1, 0, PLANNED},
        {"the clock is at the planned time", {PLANNED, TRIGGERED}, PLANNED, PLANNED, 0},
        {"the clock is before the planned time", {PLANNED, TRIGGERED}, 5, PLANNED, 0},
        {"it has never run", {0, TRIGGERED}, TRIGGERED + 1, 0, TRIGGERED},
        {"it has never run, and the clock is behind", {0, TRIGGERED}, PLANNED, 0, PLANNED - 1},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const struct timer_start start = timer_start_from(&cases[i].last, cases[i].now);

        if (start.hold_ms != cases[i].hold || start.stamp_ms != cases[i].stamp)
            fail_msg("%s: held until %lu, stamp %lu", cases[i].what, (unsigned long)start.hold_ms,
                     (unsigned long)start.stamp_ms);
    }
}

static void a_run_that_was_not_reported_counts(void **state)
{
    const struct agent_timer cluster = {PLANNED, TRIGGERED};

    assert_int_equal(timer_last_run(&cluster, 0, 9 * TRIGGERED).planned_ms, PLANNED);
    assert_int_equal(timer_last_run(&cluster, TRIGGERED - 1, 9 * TRIGGERED).triggered_ms, TRIGGERED);
    assert_int_equal(timer_last_run(&cluster, 2 * TRIGGERED, 9 * TRIGGERED).triggered_ms, 2 * TRIGGERED);
    /* The clock was ahead when this stamp was written. */
    assert_int_equal(timer_last_run(&cluster, 2 * TRIGGERED, 2 * TRIGGERED).triggered_ms, TRIGGERED);
}

static void a_run_has_the_time_that_was_due(void **state)
{
    const struct agent_timer last = {PLANNED, TRIGGERED};
    const uint64_t due = 2 * PLANNED, trigger = due + 5, now = trigger + 1;
    struct agent_timer run;

    assert_true(timer_has_run(&last, trigger, due, now, &run));
    assert_int_equal(run.planned_ms, due);
    assert_int_equal(run.triggered_ms, trigger);
    /* It has run while fleetd did not: systemd only says what comes next. */
    assert_true(timer_has_run(&last, trigger, 2 * due, now, &run));
    assert_int_equal(run.planned_ms, trigger);

    assert_false(timer_has_run(&last, 0, due, now, &run));
    assert_false(timer_has_run(&last, TRIGGERED, due, now, &run)); /* The time of the stamp file. */
    assert_false(timer_has_run(&last, PLANNED, due, now, &run));
    assert_false(timer_has_run(&last, trigger, due, trigger - 1, &run)); /* The clock was set back. */
}

static void the_file_says_whether_a_timer_has_a_calendar(void **state)
{
    static const struct {
        const char *text;
        bool has_calendar, persistent;
    } cases[] = {
        {"[Timer]\nOnCalendar=daily\nPersistent=yes\n", true, true},
        {"[Timer]\nOnCalendar=daily\nPersistent=y\n", true, true},
        {"[Timer]\nOnCalendar=daily\nPersistent=yes\nPersistent=no\n", true, false},
        {"[Timer]\nOnBootSec=5min\nOnUnitActiveSec=1h\n", false, false},
        {"[Timer]\nOnCalendar=daily\nOnBootSec=\n", false, false},
        {"[Timer]\nOnCalendar=daily\nOnCalendar=\nOnCalendar=weekly\n", true, false},
        {"[Service]\nOnCalendar=daily\n", false, false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = NULL;
        struct timer_options options;

        assert_int_equal(unit_file_parse(cases[i].text, strlen(cases[i].text), &file, NULL), 0);
        options = timer_options_read(file);
        if (options.has_calendar != cases[i].has_calendar || options.persistent != cases[i].persistent)
            fail_msg("%s", cases[i].text);
    }
}

static void a_timer_starts_a_service(void **state)
{
    static const struct {
        const char *name, *text, *starts;
    } cases[] = {
        {"a.timer", "[Timer]\nOnCalendar=daily\n", "a.service"},
        {"a@1.timer", "[Timer]\nOnCalendar=daily\n", "a@1.service"},
        {"a.timer", "[Timer]\nUnit=b.service\n", "b.service"},
        {"a@1.timer", "[Timer]\nUnit=b@%i.service\n", "b@1.service"},
        {"a.service", "[Timer]\nUnit=b.service\n", NULL},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = NULL;
        _cleanup_(freep) char *starts = NULL;

        assert_int_equal(unit_file_parse(cases[i].text, strlen(cases[i].text), &file, NULL), 0);
        starts = timer_starts(file, cases[i].name);
        if (cases[i].starts == NULL)
            assert_null(starts);
        else
            assert_string_equal(starts, cases[i].starts);
    }
}

static void a_new_schedule_counts_from_its_change(void **state)
{
    assert_int_equal(timer_stamp_for_calendar(900, 1100, 1200), 1100);
    assert_int_equal(timer_stamp_for_calendar(1150, 1100, 1200), 1150);
    assert_int_equal(timer_stamp_for_calendar(900, 1300, 1200), 1199); /* This host's clock is behind. */
    assert_int_equal(timer_stamp_for_calendar(0, 1100, 1200), 0);      /* A global timer on a new machine. */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_timer_goes_on_from_its_last_run),
        cmocka_unit_test(a_new_schedule_counts_from_its_change),
        cmocka_unit_test(a_run_that_was_not_reported_counts),
        cmocka_unit_test(a_run_has_the_time_that_was_due),
        cmocka_unit_test(the_file_says_whether_a_timer_has_a_calendar),
        cmocka_unit_test(a_timer_starts_a_service),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
