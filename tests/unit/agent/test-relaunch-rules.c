/* SPDX-License-Identifier: Apache-2.0 */
/* Which services that are down the agent starts again, and when. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "fleetd/agent/relaunch/rules.h"

#define UP_US  100
#define BEFORE 50
#define SINCE  150

#define FAILED(...)   .service = {.active = ACTIVE_STATE_FAILED, __VA_ARGS__}
#define OTHER(r, ...) .other = {.name = "b.service", .relation = RELATION_##r, __VA_ARGS__}
#define ACTIVE        .active = ACTIVE_STATE_ACTIVE
#define INACTIVE      .active = ACTIVE_STATE_INACTIVE
#define CRASHED       .active = ACTIVE_STATE_ACTIVATING, .sub = SUB_STATE_AUTO_RESTART
#define BACK(when)    ACTIVE, .restarts = 1, .left_us = (when), .entered_us = (when)
#define LIMIT         TRACE_RESTARTING, FAILED(.result = RESULT_OTHER)

enum expected { STAYS_DOWN, STARTS, WAITS };

static const struct {
    const char *what;
    enum expected expected;
    enum relaunch_trace trace;
    struct related_unit service, other;
    bool has_own_limit, lacks_restart, is_due;
} cases[] = {
    {"the start limit, with the result of the last run (systemd #32203)", STARTS, LIMIT},
    {"the start limit after clean exits", STARTS, TRACE_RAN, FAILED(.result = RESULT_START_LIMIT)},
    {"its own start limit", STAYS_DOWN, LIMIT, .has_own_limit = true},
    {"its own start limit beside a crashed requirement", STAYS_DOWN, LIMIT, OTHER(BOUND, CRASHED),
     .has_own_limit = true},
    {"Restart=no, or a oneshot", STAYS_DOWN, LIMIT, .lacks_restart = true},
    {"RestartPreventExitStatus=", STAYS_DOWN, TRACE_RAN, FAILED(.restarts = 2, .began_us = 1, .exit_us = 2)},
    {"a stop that ends with an error", STAYS_DOWN, TRACE_STOPPED, FAILED(.result = RESULT_START_LIMIT)},
    {"a stop", STAYS_DOWN, TRACE_STOPPED, OTHER(REQUIRED, ACTIVE)},

    {"unseen: the start limit", STARTS, TRACE_UNSEEN, FAILED(.restarts = 5, .began_us = 2, .exit_us = 1)},
    {"unseen: a stop with an error", STAYS_DOWN, TRACE_UNSEEN,
     FAILED(.restarts = 5, .began_us = 1, .exit_us = 2)},
    {"unseen: ExecStartPre= hits the limit", STARTS, TRACE_UNSEEN,
     FAILED(.restarts = 5, .result = RESULT_OTHER)},
    {"unseen: a stop during ExecStartPre=", STAYS_DOWN, TRACE_UNSEEN,
     FAILED(.restarts = 1, .result = RESULT_SIGNAL)},
    {"unseen: a stop", STAYS_DOWN, TRACE_UNSEEN, OTHER(REQUIRED, BACK(BEFORE))},
    {"unseen: a requirement has crashed", STARTS, TRACE_UNSEEN, OTHER(REQUIRED, BACK(SINCE))},
    {"unseen: it was started while a unit in its BindsTo= was down", STARTS, TRACE_UNSEEN,
     OTHER(BOUND, ACTIVE, .restarts = 1, .left_us = BEFORE, .entered_us = SINCE)},
    {"unseen: a stop, long after that unit's return", STAYS_DOWN, TRACE_UNSEEN, OTHER(BOUND, BACK(BEFORE))},

    {"a requirement fails to start (systemd #1312)", WAITS, TRACE_DEPENDENCY, OTHER(REQUIRED, CRASHED)},
    {"and is back (systemd #18856)", STARTS, TRACE_DEPENDENCY, OTHER(REQUIRED, BACK(SINCE))},
    {"a requirement's requirement fails", WAITS, TRACE_DEPENDENCY, OTHER(REQUIRED, INACTIVE)},
    {"the lease keeper fails", STAYS_DOWN, TRACE_DEPENDENCY, OTHER(REQUIRED, ACTIVE)},
    {"BindsTo= a service that has crashed", WAITS, TRACE_STOPPED, OTHER(BOUND, CRASHED)},
    {"and is back at once (systemd #16745)", STARTS, TRACE_STOPPED, OTHER(BOUND, BACK(SINCE))},
    {"and is still cleaning up", WAITS, TRACE_STOPPED,
     OTHER(BOUND, .active = ACTIVE_STATE_DEACTIVATING, .result = RESULT_OTHER)},
    {"BindsTo= a device that is gone", WAITS, TRACE_STOPPED,
     .other = {.name = "dev-x.device", .relation = RELATION_BOUND, INACTIVE}},
    {"a stop long after that crash", STAYS_DOWN, TRACE_STOPPED, OTHER(BOUND, BACK(BEFORE))},
    {"a stop while a requirement is down", STAYS_DOWN, TRACE_STOPPED, OTHER(REQUIRED, CRASHED)},
    {"a stop of the requirement on the host", STAYS_DOWN, TRACE_STOPPED,
     OTHER(BOUND, INACTIVE, .restarts = 1)},
    {"the same long after fleet's", STAYS_DOWN, TRACE_STOPPED,
     OTHER(REQUIRED, INACTIVE, .stopped_us = BEFORE)},
    {"fleet stops the requirement", WAITS, TRACE_STOPPED, OTHER(REQUIRED, INACTIVE, .stopped_us = SINCE)},
    {"and has started it again", STARTS, TRACE_STOPPED, OTHER(REQUIRED, ACTIVE, .stopped_us = SINCE)},

    {"the requirement runs again", STARTS, TRACE_UNSEEN, OTHER(REQUIRED, ACTIVE), .is_due = true},
    {"a start would undo its stop", WAITS, LIMIT, OTHER(REQUIRED, INACTIVE)},
    {"or cancel it", WAITS, LIMIT, OTHER(REQUIRED, ACTIVE, .has_job = true)},
    {"a oneshot has done its work", STARTS, LIMIT, OTHER(REQUIRED, INACTIVE, .is_on_demand = true)},
    {"a failed wait for the database runs again", STARTS, TRACE_DEPENDENCY,
     OTHER(REQUIRED, .active = ACTIVE_STATE_FAILED, .is_retried = true)},
    {"a failed job does not", WAITS, TRACE_DEPENDENCY,
     OTHER(REQUIRED, .active = ACTIVE_STATE_FAILED, .is_on_demand = true)},
    {"a conflicting unit runs", STAYS_DOWN, LIMIT, OTHER(CONFLICT, ACTIVE), .is_due = true},
    {"the host shuts down", STAYS_DOWN, LIMIT, OTHER(CONFLICT, INACTIVE, .has_job = true)},
    {"a conflicting unit has failed", STARTS, LIMIT, OTHER(CONFLICT, .active = ACTIVE_STATE_FAILED)},
};

static void test_verdicts(void **state)
{
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct related_unit units[] = {cases[i].service, cases[i].other};
        const struct relaunch_verdict verdict = relaunch_judge(&(struct relaunch_facts){
            .units = units,
            .count = units[1].name != NULL ? 2 : 1,
            .restarts = !cases[i].lacks_restart,
            .has_own_limit = cases[i].has_own_limit,
            .has_failed = units[0].active == ACTIVE_STATE_FAILED,
            .trace = cases[i].trace,
            .cause = cases[i].is_due ? RELAUNCH_REQUIREMENT : RELAUNCH_NONE,
            .up_us = UP_US,
        });

        if ((verdict.cause == RELAUNCH_NONE) != (cases[i].expected == STAYS_DOWN) ||
            (verdict.awaited != NULL) != (cases[i].expected == WAITS))
            fail_msg("%s: cause %d, awaits %s", cases[i].what, verdict.cause, verdict.awaited ?: "nothing");
    }
}

static void test_the_pause_grows_to_a_minute(void **state)
{
    static const uint32_t pauses_ms[] = {0, 10000, 20000, 40000, 60000, 60000};

    for (size_t i = 1; i < ARRAY_SIZE(pauses_ms); i++)
        assert_int_equal(relaunch_next_pause_ms(pauses_ms[i - 1]), pauses_ms[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_verdicts),
        cmocka_unit_test(test_the_pause_grows_to_a_minute),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
