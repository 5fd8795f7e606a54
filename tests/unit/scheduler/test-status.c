/* SPDX-License-Identifier: Apache-2.0 */
/* The status of units, its reasons, and the reports of machines. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "fleetd/scheduler/state.h"
#include "tests/unit/support/scheduler-world.h"

static void test_status_of_a_start(void **state)
{
    struct world w;

    world_init(&w);
    registers(&w, "a", NULL);
    user_starts(&w, "x.service");
    leads(&w);
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    assert_string_equal(reason_of(&w, "x.service"),
                        "it fits on no reachable machine, and host-a has not connected to the leader yet");
    opens_session(&w, "a");
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    assert_string_equal(reason_of(&w, "x.service"), "assigned to host-a; waiting for its first report");
    reports(&w, "a", "x.service", "activating");
    assert_string_equal(reason_of(&w, "x.service"), "starting on host-a");
    session_ends(&w, "a");
    user_submits(&w, "x.service", OTHER, LAUNCHED);
    assert_string_equal(reason_of(&w, "x.service"), "host-a does not respond at the moment");
    leads(&w);
    assert_string_equal(reason_of(&w, "x.service"), "host-a has not connected to the leader yet");
    opens_session(&w, "a");
    reports(&w, "a", "x.service", "active");
    assert_string_equal(outcome_of(&w, "x.service"), "active");
    reports(&w, "a", "x.service", "inactive");
    assert_string_equal(outcome_of(&w, "x.service"), "finished");
    fails(&w, "a", "x.service", "timeout");
    assert_string_equal(outcome_of(&w, "x.service"), "failed");
    assert_non_null(strstr(reason_of(&w, "x.service"), "start result \"timeout\""));
    user_restarts(&w, "x.service");
    assert_string_equal(reason_of(&w, "x.service"), "about to start again on host-a after a failure");
    user_loads(&w, "x.service");
    reports(&w, "a", "x.service", "inactive");
    assert_string_equal(outcome_of(&w, "x.service"), "loaded");
    world_done(&w);
}

/* A new leader cannot tell yet whether a unit fits nowhere: the only machine for it has not called. */
static void test_unit_waits_for_a_silent_machine(void **state)
{
    struct world w;

    three_machines(&w);
    session_ends(&w, "b");
    user_submits(&w, "x.service", ON_B, LAUNCHED);
    assert_string_equal(reason_of(&w, "x.service"),
                        "it fits on no reachable machine, and host-b does not respond at the moment");
    leads(&w);
    opens_session(&w, "a");
    opens_session(&w, "c");
    advance(&w, 2 * SCHEDULER_GATHER_MS);
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    watch(&w, "x.service");
    advance(&w, TTL_MS);
    assert_string_equal(outcome_of(&w, "x.service"), "unplaced"); /* It is lost. */
    check_watched(&w);
    leads(&w); /* It is known as lost already. */
    assert_string_equal(outcome_of(&w, "x.service"), "unplaced");
    opens_session(&w, "b");
    advance(&w, SCHEDULER_GATHER_MS);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    user_submits(&w, "x.service", ON_WEB, LAUNCHED); /* No machine can become the right one by calling. */
    leads(&w);
    assert_string_equal(outcome_of(&w, "x.service"), "unplaced");
    world_done(&w);
}

static void test_status_of_a_restart(void **state)
{
    struct world w;

    active_on_a(&w);
    assert_string_equal(outcome_of(&w, "x.service"), "active");
    world_forget(&w);
    user_restarts(&w, "x.service");
    assert_int_equal(w.shares, 1); /* Only the unit's host gets a share. */
    assert_int_equal(w.placements, 0);
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");

    /* A host with an old fleetd, which knows no restarts, reports the generation as done. */
    reports(&w, "a", "x.service", "active");
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    assert_non_null(strstr(reason_of(&w, "x.service"), "host-a is too old to restart units"));
    fails(&w, "a", "x.service", "timeout");
    assert_string_equal(outcome_of(&w, "x.service"), "failed");

    item_of(machine_of(&w, "a"), "x.service")->asked = item_of(machine_of(&w, "a"), "x.service")->wanted;
    reports(&w, "a", "x.service", "active");
    assert_string_equal(outcome_of(&w, "x.service"), "active");

    /* A global unit was restarted when it was restarted on every machine. */
    user_submits(&w, "g.service", GLOBAL, LAUNCHED);
    for (const char *name = "abc"; *name != '\0'; name++)
        reports(&w, name, "g.service", "active");
    user_restarts(&w, "g.service");
    for (const char *name = "abc"; *name != '\0'; name++) {
        assert_string_equal(outcome_of(&w, "g.service"), "waiting");
        item_of(machine_of(&w, name), "g.service")->asked =
            item_of(machine_of(&w, name), "g.service")->wanted;
        reports(&w, name, "g.service", "active");
    }
    assert_string_equal(outcome_of(&w, "g.service"), "active");
    world_done(&w);
}

/* The process with the older content runs on. That does not make the new content active. */
static void test_refused_content_is_not_active(void **state)
{
    struct world w;

    active_on_a(&w);
    user_submits(&w, "x.service", OTHER, LAUNCHED);
    refuses(&w, "a", "x.service", "active");
    assert_string_equal(outcome_of(&w, "x.service"), "failed");
    reports(&w, "a", "x.service", "active");
    assert_string_equal(outcome_of(&w, "x.service"), "active");
    world_done(&w);
}

static void test_status_of_a_stop(void **state)
{
    struct world w;

    three_machines(&w);
    user_starts(&w, "x.service");
    user_destroys(&w, "x.service"); /* The unit was assigned, and its machine has not reported it yet. */
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    assert_string_equal(reason_of(&w, "x.service"),
                        "waiting for host-a to report whether it still has the unit");
    reports(&w, "a", "x.service", "deactivating");
    assert_string_equal(reason_of(&w, "x.service"), "stopping on host-a (deactivating/dead)");
    lets_go(&w, "a", "x.service");
    assert_string_equal(outcome_of(&w, "x.service"), "gone");
    user_submits(&w, "y.service", PLAIN, INACTIVE);
    assert_string_equal(outcome_of(&w, "y.service"), "inactive");
    leads(&w);
    /* No machine has called the new leader yet. */
    assert_string_equal(outcome_of(&w, "y.service"), "waiting");
    advance(&w, TTL_MS);
    assert_string_equal(outcome_of(&w, "y.service"), "inactive");
    world_done(&w);
}

/* A new leader knows that a unit is gone, or stopped, when the last machine has called or is lost. */
static void test_status_after_a_change_of_leader(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "y.service", PLAIN, INACTIVE);
    watch(&w, "y.service");
    watch(&w, "no.service");
    for (unsigned lost = 0; lost < 2; lost++) {
        leads(&w);
        check_watched(&w);
        opens_session(&w, "a");
        opens_session(&w, "b");
        assert_string_equal(outcome_of(&w, "no.service"), "waiting");
        check_watched(&w);
        if (lost == 0)
            opens_session(&w, "c");
        else
            advance(&w, 2 * TTL_MS);
        assert_string_equal(outcome_of(&w, "no.service"), "gone");
        assert_string_equal(outcome_of(&w, "y.service"), "inactive");
        check_watched(&w);
    }
    world_done(&w);
}

static void test_status_says_why_nothing_fits(void **state)
{
    struct world w;
    struct scheduler_status *status;

    three_machines(&w);
    user_submits(&w, "x.service", ON_WEB, LAUNCHED);
    status = scheduler_status_new(w.scheduler, "x.service");
    assert_int_equal(status->outcome, OUTCOME_UNPLACED);
    assert_int_equal(status->machines.count, 3);
    assert_string_equal(status->machines.items[2].hostname, "host-c");
    assert_string_equal(status->machines.items[2].reason,
                        "MachineMetadata role=web not met (this machine has no metadata key \"role\")");
    assert_string_equal(status->reason, "0 of 3 machines fit (3 MachineMetadata)");
    scheduler_status_free(status);
    user_submits(&w, "y.service", PLAIN "[X-Fleet]\nMachineOf=x.service\n", LAUNCHED);
    assert_string_equal(reason_of(&w, "y.service"), "MachineOf=x.service is not placed yet");
    world_forget(&w);
    gets_metadata(&w, "c", "role", "web");
    assert_true(strlist_has(&w.settled, "x.service")); /* Those who wait read the status again. */
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    world_done(&w);
}

static bool count_row(const char *unit, const char *machine_id, const struct scheduler_report *report,
                      void *data)
{
    strbuf_addf(data, "%s@%.1s ", unit, machine_id);
    return true;
}

static void test_reports_come_in_order(void **state)
{
    _cleanup_(strbuf_done) struct strbuf rows = {0};
    struct world w;

    world_init(&w);
    registers(&w, "c", NULL);
    registers(&w, "a", NULL);
    leads(&w);
    opens_session(&w, "c");
    opens_session(&w, "a");
    user_submits(&w, "z.service", GLOBAL, LAUNCHED);
    user_submits(&w, "b.service", GLOBAL, LAUNCHED);
    reports(&w, "c", "z.service", "active");
    reports(&w, "c", "b.service", "active");
    reports(&w, "a", "z.service", "active");
    scheduler_reports_each(w.scheduler, "", count_row, &rows);
    assert_string_equal(rows.text, "b.service@c z.service@a z.service@c ");
    world_done(&w);
}

/* In the first fleet, a host noticed it up to 5 s later. */
static void test_a_destroy_is_told_at_once(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "g.service", GLOBAL, LAUNCHED);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    reports(&w, "a", "g.service", "active");
    reports(&w, "b", "g.service", "active");
    reports(&w, "a", "x.service", "active");
    assert_true(is_assigned(&w, "a", "x.service") && is_assigned(&w, "a", "g.service") &&
                is_assigned(&w, "b", "g.service"));
    user_destroys(&w, "x.service"); /* The machine is told at once. */
    assert_false(is_assigned(&w, "a", "x.service"));
    user_destroys(&w, "g.service");
    assert_false(is_assigned(&w, "a", "g.service") || is_assigned(&w, "b", "g.service"));
    world_done(&w);
}

/* The first fleet forgot the states of all machines when one of them reported no more units
 * (tests/COMPATIBILITY.md §3.5). */
static void test_a_state_ends_for_one_machine_only(void **state)
{
    _cleanup_(strbuf_done) struct strbuf both = {0}, one = {0};
    struct world w;

    three_machines(&w);
    user_submits(&w, "g.service", GLOBAL, LAUNCHED);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    reports(&w, "a", "g.service", "active");
    reports(&w, "b", "g.service", "active");
    reports(&w, "a", "x.service", "active");
    scheduler_reports_each(w.scheduler, "", count_row, &both);
    assert_string_equal(both.text, "g.service@a g.service@b x.service@a ");
    user_destroys(&w, "g.service");
    lets_go(&w, "a", "g.service");
    scheduler_reports_each(w.scheduler, "", count_row, &one);
    assert_string_equal(one.text, "g.service@b x.service@a ");
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_status_of_a_start),
        cmocka_unit_test(test_refused_content_is_not_active),
        cmocka_unit_test(test_unit_waits_for_a_silent_machine),
        cmocka_unit_test(test_status_of_a_restart),
        cmocka_unit_test(test_status_of_a_stop),
        cmocka_unit_test(test_status_after_a_change_of_leader),
        cmocka_unit_test(test_status_says_why_nothing_fits),
        cmocka_unit_test(test_reports_come_in_order),
        cmocka_unit_test(test_a_destroy_is_told_at_once),
        cmocka_unit_test(test_a_state_ends_for_one_machine_only),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
