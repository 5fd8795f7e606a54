/* SPDX-License-Identifier: Apache-2.0 */
/* Units that move: there is one copy at a time, and units that belong together move together. And global
 * units, which do not move. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world.h"

/* ---- moving ---- */

static void test_a_unit_moves_after_it_was_let_go(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    user_submits(&w, "x.service", ON_B, LAUNCHED);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    assert_false(is_assigned(&w, "a", "x.service"));
    assert_false(is_assigned(&w, "b", "x.service"));
    assert_string_equal(reason_of(&w, "x.service"), "waiting for host-a to stop the unit");
    lets_go(&w, "a", "x.service");
    assert_true(is_assigned(&w, "b", "x.service"));
    reports(&w, "b", "x.service", "active");
    assert_string_equal(outcome_of(&w, "x.service"), "active");
    world_done(&w);
}

static void test_a_follower_comes_with_its_peers_or_after_them(void **state)
{
    struct world w;

    three_machines(&w);
    gets_metadata(&w, "a", "role", "web");
    user_submits(&w, "x.service", ON_WEB, LAUNCHED);
    user_submits(&w, "a-follower.service", PLAIN "[X-Fleet]\nMachineOf=x.service\n", LAUNCHED);
    user_submits(&w, "z.service", PLAIN "[X-Fleet]\nMachineOf=a-follower.service\n", LAUNCHED);
    reports(&w, "a", "x.service", "active");
    reports(&w, "a", "a-follower.service", "active");
    reports(&w, "a", "z.service", "active");
    gets_metadata(&w, "b", "role", "web");
    gets_metadata(&w, "a", "role", "db");
    assert_string_equal(placed_on(&w, "z.service"), "b");
    lets_go(&w, "a", "z.service");
    lets_go(&w, "a", "a-follower.service");
    assert_false(is_assigned(&w, "b", "a-follower.service"));
    assert_false(is_assigned(&w, "b", "z.service"));
    assert_string_equal(reason_of(&w, "z.service"),
                        "waiting for a-follower.service to be loaded on host-b first (MachineOf=)");
    world_forget(&w);
    lets_go(&w, "a", "x.service"); /* "x.service" takes longest to stop. */
    assert_true(is_assigned(&w, "b", "x.service"));
    assert_true(is_assigned(&w, "b", "a-follower.service"));
    assert_true(is_assigned(&w, "b", "z.service"));
    /* All are in one share, so that systemd starts them in the right order. */
    assert_int_equal(w.shares, 1);
    world_done(&w);
}

#define TIMER "[Timer]\nOnCalendar=daily\n"

static void test_a_timer_comes_with_the_unit_that_it_starts(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, "x.service", ON_B, LOADED);
    user_submits(&w, "x.timer", TIMER, LAUNCHED);
    assert_string_equal(placed_on(&w, "x.timer"), "b");
    reports(&w, "b", "x.service", "inactive");
    reports(&w, "b", "x.timer", "active");

    user_submits(&w, "x.service", ON_C, LOADED);
    assert_string_equal(placed_on(&w, "x.timer"), "c");
    lets_go(&w, "b", "x.timer");
    assert_false(is_assigned(&w, "c", "x.timer")); /* systemd would refuse to start it alone. */
    assert_string_equal(reason_of(&w, "x.timer"),
                        "waiting for x.service, which it starts (fleetctl explain x.service)");
    world_forget(&w);
    lets_go(&w, "b", "x.service");
    assert_true(is_assigned(&w, "c", "x.service"));
    assert_true(is_assigned(&w, "c", "x.timer"));
    assert_int_equal(w.shares, 1);
    world_done(&w);
}

static void test_a_new_leader_leaves_a_timer_that_may_run_without_its_lease(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, "x.service", ON_B, LOADED);
    user_submits(&w, "x.timer", TIMER, LAUNCHED);
    reports(&w, "b", "x.service", "inactive");
    reports(&w, "b", "x.timer", "active");
    falls_silent(&w, "b");
    user_submits(&w, "x.timer", TIMER STOP, LAUNCHED);
    advance(&w, 10 * TTL_MS);
    user_submits(&w, "x.service", ON_C, LOADED);
    assert_string_equal(placed_on(&w, "x.service"), "c");
    assert_string_equal(placed_on(&w, "x.timer"), "b");
    leads(&w);
    opens_session(&w, "a");
    opens_session(&w, "c");
    advance(&w, TTL_MS / 2);
    assert_string_equal(placed_on(&w, "x.timer"), "b");
    opens_session(&w, "b");
    assert_string_equal(placed_on(&w, "x.timer"), "c");
    world_done(&w);
}

static void test_a_timer_does_not_wait_for_a_service_that_has_lost_the_machine(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    gets_metadata(&w, "b", "role", "web");
    user_submits(&w, "x.service", ON_WEB, LOADED);
    reports(&w, "b", "x.service", "inactive");
    gets_metadata(&w, "c", "role", "web");
    gets_metadata(&w, "b", "role", "db");
    user_submits(&w, "x.timer", TIMER, LAUNCHED);
    assert_string_equal(placed_on(&w, "x.timer"), "c");
    assert_false(is_assigned(&w, "c", "x.timer")); /* "b" has not stopped the service yet. */
    user_submits(&w, "x.service", PLAIN "[X-Fleet]\nMachineMetadata=role=none\n", LOADED);
    assert_string_equal(placed_on(&w, "x.service"), "");
    assert_true(is_assigned(&w, "c", "x.timer")); /* As by a new leader. */
    world_done(&w);
}

static void test_a_follower_stays_though_the_leader_changes(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", ON_B, LAUNCHED);
    user_submits(&w, "a-follower.service", PLAIN "[X-Fleet]\nMachineOf=x.service\n", LOADED);
    reports(&w, "b", "x.service", "active");
    reports(&w, "b", "a-follower.service", "inactive");
    leads(&w);
    opens_session(&w, "b");
    assert_true(is_assigned(&w, "b", "x.service"));
    assert_true(is_assigned(&w, "b", "a-follower.service"));
    world_done(&w);
}

static void test_gone_before_it_was_told_is_not_gone(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    user_stops(&w, "x.service");
    user_starts(&w, "x.service");
    session_ends(&w, "a");
    opens_session(&w, "a"); /* "a" is still about to stop the unit, and is assigned it again. */
    assert_true(is_assigned(&w, "a", "x.service"));
    user_stops(&w, "x.service");
    lets_go_before(&w, "a", "x.service", 0); /* The report crosses the share: "a" will start the unit. */
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    lets_go(&w, "a", "x.service");
    assert_string_equal(outcome_of(&w, "x.service"), "inactive");
    world_done(&w);
}

static void test_what_conflicts_is_stopped_first(void **state)
{
    struct world w;

    three_machines(&w);
    gets_metadata(&w, "a", "role", "web");
    user_submits(&w, "picky.service", ON_WEB "Conflicts=noisy.service\n", LAUNCHED);
    reports(&w, "a", "picky.service", "active");
    user_submits(&w, "noisy.service", ON_WEB, LAUNCHED);
    assert_string_equal(outcome_of(&w, "noisy.service"), "unplaced");
    user_destroys(&w, "picky.service"); /* Its Conflicts= are gone with it. */
    assert_string_equal(placed_on(&w, "noisy.service"), "a");
    assert_false(is_assigned(&w, "a", "noisy.service"));
    assert_string_equal(reason_of(&w, "noisy.service"),
                        "waiting for host-a to stop the conflicting unit picky.service");
    lets_go(&w, "a", "picky.service");
    assert_true(is_assigned(&w, "a", "noisy.service"));

    /* The same with a pattern of the new unit. A new leader still knows the conflict. */
    reports(&w, "a", "noisy.service", "active");
    user_submits(&w, "z-picky.service", ON_WEB "Conflicts=n*\n", LAUNCHED);
    user_submits(&w, "noisy.service", OTHER "[X-Fleet]\nMachineMetadata=role=db\n", LAUNCHED);
    assert_string_equal(placed_on(&w, "z-picky.service"), "a");
    assert_false(is_assigned(&w, "a", "z-picky.service"));
    leads(&w);
    opens_session(&w, "a");
    opens_session(&w, "b");
    opens_session(&w, "c");
    assert_false(is_assigned(&w, "a", "z-picky.service"));
    lets_go(&w, "a", "noisy.service");
    assert_true(is_assigned(&w, "a", "z-picky.service"));
    world_done(&w);
}

/* MaxPer=machine=1: the instances may share a port. */
static void test_an_instance_waits_for_another_one_that_stops(void **state)
{
    struct world w;

    three_machines(&w);
    gets_metadata(&w, "a", "role", "web");
    user_submits(&w, "web@1.service", ON_WEB "MaxPer=machine=1\n", LAUNCHED);
    reports(&w, "a", "web@1.service", "active");
    user_destroys(&w, "web@1.service");
    user_submits(&w, "web@2.service", ON_WEB "MaxPer=machine=1\n", LAUNCHED);
    user_submits(&w, "web@3.service", ON_WEB, LAUNCHED);
    assert_string_equal(placed_on(&w, "web@2.service"), "a");
    assert_false(is_assigned(&w, "a", "web@2.service"));
    assert_true(is_assigned(&w, "a", "web@3.service"));
    lets_go(&w, "a", "web@1.service");
    assert_true(is_assigned(&w, "a", "web@2.service"));
    world_done(&w);
}

static void test_a_told_unit_counts_before_it_is_reported(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    assert_true(is_assigned(&w, "a", "x.service"));
    user_submits(&w, "x.service", ON_B, LAUNCHED);
    assert_false(is_assigned(&w, "b", "x.service"));
    session_ends(&w, "a");
    advance(&w, 1000);
    assert_false(is_assigned(&w, "b", "x.service"));
    opens_session(&w, "a"); /* "a" reports the unit: it was starting it. */
    assert_false(is_assigned(&w, "a", "x.service"));
    assert_false(is_assigned(&w, "b", "x.service"));
    lets_go(&w, "a", "x.service");
    assert_true(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

static void test_stopped_and_started_at_once(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    user_stops(&w, "x.service");
    user_starts(&w, "x.service");
    assert_false(is_assigned(&w, "a", "x.service")); /* The old copy is still about to stop. */
    assert_string_equal(reason_of(&w, "x.service"), "waiting for the old copy on host-a to stop");
    lets_go(&w, "a", "x.service");
    assert_true(is_assigned(&w, "a", "x.service"));
    reports(&w, "a", "x.service", "active");
    assert_string_equal(outcome_of(&w, "x.service"), "active");
    world_done(&w);
}

static void test_replaced_content_stays_where_it_is(void **state)
{
    struct world w;
    uint64_t generation;

    active_on_a(&w);
    world_forget(&w);
    generation = item_of(machine_of(&w, "a"), "x.service")->wanted;
    user_submits(&w, "x.service", OTHER, LAUNCHED);
    assert_int_equal(w.schedules, 0);
    assert_int_equal(w.shares, 1);
    assert_true(item_of(machine_of(&w, "a"), "x.service")->wanted > generation);
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    reports(&w, "a", "x.service", "active");
    assert_string_equal(outcome_of(&w, "x.service"), "active");
    world_done(&w);
}

static void test_a_lost_machines_units_are_placed_anew_once(void **state)
{
    struct world w;

    three_machines(&w);
    user_starts(&w, "x.service");
    user_starts(&w, "y.service");
    user_starts(&w, "z.service");
    reports(&w, "a", "x.service", "active");
    reports(&w, "b", "y.service", "active");
    reports(&w, "c", "z.service", "active");
    world_forget(&w);
    falls_silent(&w, "a");
    advance(&w, TTL_MS - BEAT_MS);
    assert_int_equal(w.schedules, 0);
    advance(&w, 5 * TTL_MS);
    assert_int_equal(w.placements, 1);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    assert_true(is_assigned(&w, "b", "x.service"));
    assert_string_equal(placed_on(&w, "y.service"), "b");
    assert_string_equal(placed_on(&w, "z.service"), "c");
    world_done(&w);
}

/* fleetd was killed before it could record that systemd had started the unit, and the previous machine has
 * not called the new leader. */
static void test_what_runs_is_kept_though_nobody_noted_its_start(void **state)
{
    struct world w;

    active_on_a(&w);
    falls_silent(&w, "a");
    advance(&w, TTL_MS);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    reports(&w, "b", "x.service", "active");
    item_of(machine_of(&w, "b"), "x.service")->launched = false;
    leads(&w);
    opens_session(&w, "b");
    assert_true(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

static void test_a_lost_machine_comes_back(void **state)
{
    struct world w;

    active_on_a(&w);
    falls_silent(&w, "a");
    advance(&w, TTL_MS + BEAT_MS);
    reports(&w, "b", "x.service", "active");
    world_forget(&w);
    opens_session(&w, "a"); /* The unit has run on there. */
    assert_false(is_assigned(&w, "a", "x.service"));
    assert_true(is_assigned(&w, "b", "x.service"));
    assert_string_equal(outcome_of(&w, "x.service"), "active");
    lets_go(&w, "a", "x.service");
    advance(&w, TTL_MS);
    assert_int_equal(w.moves, 0);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    world_done(&w);
}

static void test_back_before_its_units_were_moved(void **state)
{
    struct world w;

    active_on_a(&w);
    falls_silent(&w, "a");
    w.hold = true;
    advance(&w, TTL_MS + BEAT_MS);
    opens_session(&w, "a");
    assert_true(is_assigned(&w, "a", "x.service")); /* There is no decision yet, and the unit runs on. */
    held_schedule_ends(&w, true);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    assert_false(is_assigned(&w, "b", "x.service"));
    lets_go(&w, "a", "x.service");
    assert_true(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

static void test_the_old_place_has_not_called_the_new_leader(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    user_submits(&w, "x.service", ON_B, LAUNCHED);
    leads(&w);
    opens_session(&w, "b");
    opens_session(&w, "c");
    advance(&w, TTL_MS / 2);
    assert_false(is_assigned(&w, "b", "x.service"));
    assert_string_equal(reason_of(&w, "x.service"), "waiting for host-a to stop the unit");
    advance(&w, TTL_MS / 2);
    assert_true(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

/* The unit's last machine is not the only one that may still have it. */
static void test_moved_twice_and_then_a_new_leader(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    user_submits(&w, "x.service", ON_B, LAUNCHED);
    user_submits(&w, "x.service", ON_C, LAUNCHED);
    leads(&w);
    opens_session(&w, "b");
    opens_session(&w, "c");
    advance(&w, TTL_MS / 2);
    assert_string_equal(placed_on(&w, "x.service"), "c");
    assert_false(is_assigned(&w, "c", "x.service"));
    assert_string_equal(reason_of(&w, "x.service"), "waiting for host-a to stop the unit");
    opens_session(&w, "a");
    assert_false(is_assigned(&w, "c", "x.service"));
    lets_go(&w, "a", "x.service");
    assert_true(is_assigned(&w, "c", "x.service"));
    world_done(&w);
}

static void test_who_has_let_go_is_not_waited_for(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    user_submits(&w, "x.service", ON_B, LAUNCHED);
    lets_go(&w, "a", "x.service");
    reports(&w, "b", "x.service", "active");
    user_submits(&w, "x.service", ON_C, LAUNCHED);
    leads(&w);
    opens_session(&w, "b");
    opens_session(&w, "c");
    lets_go(&w, "b", "x.service");
    assert_true(is_assigned(&w, "c", "x.service")); /* "a" had let go before, and need not call. */
    world_done(&w);
}

/* ---- global units ---- */

static void test_global_units_follow_metadata(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "g.service", WEB_ALL, LAUNCHED);
    assert_false(is_assigned(&w, "a", "g.service"));
    gets_metadata(&w, "a", "role", "web");
    gets_metadata(&w, "b", "role", "web");
    assert_true(is_assigned(&w, "a", "g.service"));
    assert_true(is_assigned(&w, "b", "g.service"));
    assert_false(is_assigned(&w, "c", "g.service"));
    gets_metadata(&w, "a", "role", "db");
    assert_false(is_assigned(&w, "a", "g.service"));
    gets_metadata(&w, "a", "role", "web");
    /* "a" gets the unit when it has let go of the old copy. */
    assert_false(is_assigned(&w, "a", "g.service"));
    lets_go(&w, "a", "g.service");
    assert_true(is_assigned(&w, "a", "g.service"));
    world_done(&w);
}

static void test_placed_units_follow_metadata(void **state)
{
    struct world w;

    three_machines(&w);
    gets_metadata(&w, "a", "role", "web");
    user_submits(&w, "x.service", ON_WEB, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    gets_metadata(&w, "b", "role", "web");
    gets_metadata(&w, "a", "role", "db");
    assert_string_equal(placed_on(&w, "x.service"), "b");
    assert_false(is_assigned(&w, "b", "x.service"));
    lets_go(&w, "a", "x.service");
    assert_true(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

static void test_global_status_counts(void **state)
{
    struct world w;
    struct scheduler_status *status;

    three_machines(&w);
    user_submits(&w, "g.service", GLOBAL, LAUNCHED);
    reports(&w, "a", "g.service", "active");
    fails(&w, "b", "g.service", "timeout");
    status = scheduler_status_new(w.scheduler, "g.service");
    assert_int_equal(status->outcome, OUTCOME_WAITING);
    assert_int_equal(status->done_count, 1);
    assert_int_equal(status->wanted_count, 3);
    assert_string_equal(status->machine_id, "");
    scheduler_status_free(status);
    reports(&w, "c", "g.service", "active");
    status = scheduler_status_new(w.scheduler, "g.service");
    assert_int_equal(status->outcome, OUTCOME_FAILED);
    assert_int_equal(status->machines.count, 1);
    assert_string_equal(status->machines.items[0].hostname, "host-b");
    assert_string_equal(status->reason, "failed on 1 of 3 machines");
    scheduler_status_free(status);
    reports(&w, "b", "g.service", "active");
    assert_string_equal(outcome_of(&w, "g.service"), "active");
    falls_silent(&w, "b");
    advance(&w, 2 * TTL_MS);
    assert_string_equal(reason_of(&w, "g.service"), "on 2 machines");
    world_done(&w);
}

/* The unit fitted nowhere else when its machine was lost, so it has no place when the machine returns and
 * still runs it. */
static void test_what_found_no_other_place_runs_on(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    falls_silent(&w, "a");
    advance(&w, TTL_MS);
    assert_string_equal(placed_on(&w, "x.service"), "");
    w.hold = true;
    opens_session(&w, "a");
    assert_true(is_assigned(&w, "a", "x.service"));
    w.hold = false;
    held_schedule_ends(&w, true);
    assert_string_equal(placed_on(&w, "x.service"), "a");
    assert_true(is_assigned(&w, "a", "x.service"));
    assert_int_equal(machine_of(&w, "a")->shares_taken, 1);
    world_done(&w);
}

/* a has stopped y.service between two sessions. Its first share is held until x.service, which runs on there,
 * has its place again. y.service does not wait for that. */
static void test_what_is_gone_waits_for_no_decision(void **state)
{
    struct world w;

    three_machines(&w);
    gets_metadata(&w, "a", "role", "web");
    user_submits(&w, "x.service", ON_WEB, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    user_submits(&w, "y.service", ON_A, LAUNCHED);
    reports(&w, "a", "y.service", "active");
    watch(&w, "y.service");
    user_destroys(&w, "y.service");
    gets_metadata(&w, "a", "role", "db");
    assert_string_equal(placed_on(&w, "x.service"), "");
    session_ends(&w, "a");
    lets_go(&w, "a", "y.service");
    w.hold = true;
    gets_metadata(&w, "a", "role", "web");
    opens_session(&w, "a");
    assert_int_equal(machine_of(&w, "a")->shares_taken, 0);
    assert_string_equal(outcome_of(&w, "y.service"), "gone");
    check_watched(&w);
    held_schedule_ends(&w, true);
    assert_int_equal(machine_of(&w, "a")->shares_taken, 1);
    check_watched(&w);
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_unit_moves_after_it_was_let_go),
        cmocka_unit_test(test_a_follower_comes_with_its_peers_or_after_them),
        cmocka_unit_test(test_a_timer_comes_with_the_unit_that_it_starts),
        cmocka_unit_test(test_a_new_leader_leaves_a_timer_that_may_run_without_its_lease),
        cmocka_unit_test(test_a_timer_does_not_wait_for_a_service_that_has_lost_the_machine),
        cmocka_unit_test(test_a_follower_stays_though_the_leader_changes),
        cmocka_unit_test(test_gone_before_it_was_told_is_not_gone),
        cmocka_unit_test(test_what_conflicts_is_stopped_first),
        cmocka_unit_test(test_an_instance_waits_for_another_one_that_stops),
        cmocka_unit_test(test_a_told_unit_counts_before_it_is_reported),
        cmocka_unit_test(test_stopped_and_started_at_once),
        cmocka_unit_test(test_replaced_content_stays_where_it_is),
        cmocka_unit_test(test_a_lost_machines_units_are_placed_anew_once),
        cmocka_unit_test(test_what_runs_is_kept_though_nobody_noted_its_start),
        cmocka_unit_test(test_a_lost_machine_comes_back),
        cmocka_unit_test(test_back_before_its_units_were_moved),
        cmocka_unit_test(test_the_old_place_has_not_called_the_new_leader),
        cmocka_unit_test(test_moved_twice_and_then_a_new_leader),
        cmocka_unit_test(test_who_has_let_go_is_not_waited_for),
        cmocka_unit_test(test_global_units_follow_metadata),
        cmocka_unit_test(test_placed_units_follow_metadata),
        cmocka_unit_test(test_global_status_counts),
        cmocka_unit_test(test_what_found_no_other_place_runs_on),
        cmocka_unit_test(test_what_is_gone_waits_for_no_decision),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
