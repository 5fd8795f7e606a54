/* SPDX-License-Identifier: Apache-2.0 */
/* The times that the lab cannot give a file: those after a jump of the clock, or at the edges of a power cut.
 */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "transfer/trees/listing.h"

enum { TOP = 1, ROWS, ADDED };

/* The listing was made at 100. The last heartbeat was at 200. */
static const struct uptime crash = {100, 200, 203, false}, stop = {100, 200, 200, true};

static bool shows_loss(int64_t old_mtime_ns, struct listing now, const struct uptime *uptime,
                       bool allows_additions)
{
    struct listed before[] = {{TOP, 0, 50, 50, -1}, {ROWS, TOP, old_mtime_ns, 90, 10}};

    return listing_shows_loss(&(struct listing){before, .count = 2}, &now, uptime, allows_additions);
}

static void test_changed_file(void **state)
{
    static const struct {
        const char *what;
        const struct uptime *uptime;
        int64_t old_mtime_ns, mtime_ns, ctime_ns, size;
        bool is_loss;
    } cases[] = {
        {"a write after the last heartbeat", &crash, 90, 202, 202, 10, false},
        {"a write after the power cut", &crash, 90, 204, 204, 10, true},
        {"a write, and a relabeling at the boot", &crash, 90, 150, 300, 10, false},
        {"a write during the listing", &crash, 90, 90, 90, 20, false},
        {"a write after the clock was set back", &crash, 5000, 150, 150, 10, false},
        {"the unit sets an old time", &crash, 90, 1, 150, 10, false},
        {"the unit sets a future time", &crash, 90, 5000, 150, 10, false},
        {"cp -a right after the power cut", &crash, 90, 60, 201, 10, true},
        {"a snapshot of the data's disk", &crash, 90, 60, 60, 10, true},
        {"the unit renames an old tree into place", &stop, 90, 60, 60, 10, false},
        {"cp right after the stop", &stop, 90, 201, 201, 10, true},
        {"chown while no unit runs", NULL, 90, 90, 300, 10, false},
        {"cp while no unit runs, with a clock that is behind", NULL, 90, 150, 150, 10, true},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct listed now[] = {{TOP, 0, 50, 50, -1},
                               {ROWS, TOP, cases[i].mtime_ns, cases[i].ctime_ns, cases[i].size}};

        if (shows_loss(cases[i].old_mtime_ns, (struct listing){now, .count = 2}, cases[i].uptime, true) !=
            cases[i].is_loss)
            fail_msg("%s", cases[i].what);
    }
}

static void test_removed_file(void **state)
{
    struct listed early[] = {{TOP, 0, 202, 202, -1}},
                  late[] = {{TOP, 0, 300, 300, -1}, {ADDED, TOP, 300, 300, 1}};

    assert_false(shows_loss(90, (struct listing){early, .count = 1}, &crash, true));
    assert_true(shows_loss(90, (struct listing){late, .count = 1}, &crash, true));
    assert_false(shows_loss(90, (struct listing){late, .count = 1, .is_partial = true}, &crash, true));
    assert_false(shows_loss(90, (struct listing){late, .count = 2}, &crash, true));
    assert_true(shows_loss(90, (struct listing){late, .count = 2}, &crash, false));
    assert_true(shows_loss(90, (struct listing){late, .count = 2}, NULL, true));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_changed_file),
                                       cmocka_unit_test(test_removed_file)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
