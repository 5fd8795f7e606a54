/* SPDX-License-Identifier: Apache-2.0 */
/* A fleetd that is silent on a machine that is up: no unit moves. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "fleetd/scheduler/state.h"
#include "raftstore/registry/feature_level.h"
#include "tests/unit/support/scheduler-world.h"

static void test_a_fleetd_that_hangs_moves_nothing(void **state)
{
    struct world w;

    running_on_a(&w);
    falls_silent(&w, "a");
    advance_probing(&w, "a", true, 100 * TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    assert_int_equal(w.schedules + w.marks, 0);
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    assert_non_null(strstr(reason_of(&w, "x.service"), "fleetd does not respond on host-a"));
    user_starts(&w, "y.service"); /* The machine gets no new units, though. */
    assert_string_equal(placed_on(&w, "y.service"), "b");

    world_forget(&w);
    opens_session(&w, "a");
    assert_int_equal(state_of(&w, "a"), MACHINE_READY);
    assert_true(is_assigned(&w, "a", "x.service"));
    assert_int_equal(w.schedules, 0);
    world_done(&w);
}

static void test_a_hung_machine_that_dies_is_lost(void **state)
{
    struct world w;

    running_on_a(&w);
    falls_silent(&w, "a");
    advance_probing(&w, "a", true, 3 * TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    advance(&w, TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_LOST);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    world_done(&w);
}

static void test_a_new_leader_meets_a_hung_machine(void **state)
{
    struct world w;

    running_on_a(&w);
    falls_silent(&w, "a");
    leads(&w);
    opens_session(&w, "b");
    opens_session(&w, "c");
    advance_probing(&w, "a", true, 3 * TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    assert_string_equal(placed_on(&w, "x.service"), "a");
    world_done(&w);
}

/* The leader before this one told the machine to let go of a unit. The machine has not called since, so
 * nobody knows whether it has. */
static void test_a_hung_machine_keeps_what_it_may_have(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "x.service", ON_A, LAUNCHED);
    reports(&w, "a", "x.service", "active");
    falls_silent(&w, "a");
    user_submits(&w, "x.service", ON_B, LAUNCHED);
    leads(&w);
    opens_session(&w, "b");
    opens_session(&w, "c");
    advance_probing(&w, "a", true, 3 * TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    assert_false(is_assigned(&w, "b", "x.service"));
    assert_string_equal(reason_of(&w, "x.service"), "waiting for host-a to stop the unit");
    user_stops(&w, "x.service");
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    user_starts(&w, "x.service");
    opens_session(&w, "a");
    assert_false(is_assigned(&w, "b", "x.service"));
    lets_go(&w, "a", "x.service");
    assert_true(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

static void test_a_missing_machine_keeps_what_it_may_have(void **state)
{
    struct world w;

    six_machines_without(&w, "abc");
    user_submits(&w, "on-a.service", ONLY_ON("dddddddd"), LAUNCHED);
    leads(&w);
    for (const char *const *name = (const char *const[]){"d", "e", "f", NULL}; *name != NULL; name++)
        opens_session(&w, *name);
    advance(&w, 3 * TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_MISSING);
    assert_false(is_assigned(&w, "d", "on-a.service"));
    is_confirmed_lost(&w, "a");
    assert_true(is_assigned(&w, "d", "on-a.service"));
    world_done(&w);
}

/* A leader that stands still does not hear the answers to its probes either. */
static void test_the_leader_stands_still_while_a_machine_hangs(void **state)
{
    struct world w;

    running_on_a(&w);
    falls_silent(&w, "a");
    advance_probing(&w, "a", true, 3 * TTL_MS);
    for (uint64_t ms = TTL_MS / 2; ms < 4 * TTL_MS; ms += TTL_MS / 4) {
        stands_still(&w, ms);
        assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
        advance_probing(&w, "a", true, 2 * TTL_MS);
    }
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    assert_int_equal(w.schedules + w.marks, 0);
    advance(&w, TTL_MS); /* The machine is excused only once. */
    assert_int_equal(state_of(&w, "a"), MACHINE_LOST);
    world_done(&w);
}

/* advance() fails if the scheduler wants to be called again and again. */
static void test_another_ttl_while_some_hang_and_are_missing(void **state)
{
    struct world w;

    six_machines_without(&w, "abcd");
    for (unsigned i = 0; i < 30; i++) {
        scheduler_probed(w.scheduler, machine_of(&w, "a")->id, true, w.now_ms);
        advance(&w, 1000);
    }
    opens_session(&w, "d");
    opens_session(&w, "c");
    falls_silent(&w, "c"); /* The brake is released: a missing machine has a ttl to call. */
    advance(&w, 1000);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    assert_int_equal(state_of(&w, "b"), MACHINE_MISSING);
    scheduler_set_ttl(w.scheduler, 8 * TTL_MS, w.now_ms);
    advance(&w, 8 * TTL_MS - 1);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    assert_int_equal(state_of(&w, "b"), MACHINE_MISSING);
    assert_int_equal(w.schedules, 0);
    is_confirmed_lost(&w, "b"); /* A confirmation counts at once, whatever the ttl. */
    advance(&w, 1);
    assert_int_equal(state_of(&w, "b"), MACHINE_LOST);
    world_done(&w);
}

/* The machine became missing while its answers did not arrive. */
static void test_a_missing_machine_answers_again(void **state)
{
    struct world w;

    six_machines_without(&w, "abc");
    advance(&w, 3 * TTL_MS);
    assert_int_equal(scheduler_count_missing(w.scheduler, NULL), 3);
    for (unsigned i = 0; i < 30; i++) {
        scheduler_probed(w.scheduler, machine_of(&w, "a")->id, true, w.now_ms);
        scheduler_probed(w.scheduler, machine_of(&w, "b")->id, true, w.now_ms);
        advance(&w, 1000);
    }
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    assert_int_equal(state_of(&w, "b"), MACHINE_HUNG);
    assert_int_equal(state_of(&w, "c"), MACHINE_LOST); /* One machine of four is silent: the brake is off. */
    assert_string_equal(placed_on(&w, "on-a.service"), "a");
    world_done(&w);
}

/* The machine refuses connections, so fleetd does not run. A machine that has just been booted does that,
 * too, and runs none of its units. */
static void test_a_machine_without_fleetd_is_lost(void **state)
{
    struct world w;

    running_on_a(&w);
    falls_silent(&w, "a");
    advance_probing(&w, "a", false, TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_LOST);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    world_done(&w);
}

static void test_a_fleetd_that_was_stopped_moves_nothing(void **state)
{
    struct world w;

    running_on_a(&w);
    is_stopped(&w, "a");
    advance_probing(&w, "a", false, 100 * TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    leads(&w); /* The next leader knows that fleetd was stopped, too. */
    opens_session(&w, "b");
    opens_session(&w, "c");
    advance_probing(&w, "a", false, 100 * TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    assert_int_equal(w.schedules, 0);

    opens_session(&w, "a");
    assert_int_equal(state_of(&w, "a"), MACHINE_READY);
    assert_false(registry_machine(w.registry, machine_of(&w, "a")->id)->daemon_stopped);
    assert_true(is_assigned(&w, "a", "x.service"));
    falls_silent(&w, "a"); /* This time fleetd was not stopped on purpose. */
    advance_probing(&w, "a", false, TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_LOST);
    world_done(&w);
}

static void test_a_machine_that_dies_after_its_fleetd_was_stopped(void **state)
{
    struct world w;

    running_on_a(&w);
    is_stopped(&w, "a");
    advance(&w, TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_LOST);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    assert_false(registry_machine(w.registry, machine_of(&w, "a")->id)->daemon_stopped);
    world_done(&w);
}

static void running_on_a_with_a_stand_in(struct world *w)
{
    running_on_a(w);
    w->level = FEATURE_LEVEL_STAND_IN;
    registers(w, "a", NULL);
}

/* fleetd does not start any more. Its stand-in answers about once a second with the machine's name and
 * boot id. */
static void advance_named(struct world *w, const char *boot_id, bool counts, uint64_t ms)
{
    for (uint64_t passed = 0; passed < ms; passed += 1000) {
        if (scheduler_wants_probe(w->scheduler, machine_of(w, "a")->id))
            assert_int_equal(scheduler_identified(w->scheduler, machine_of(w, "a")->id, boot_id, w->now_ms),
                             counts);
        advance(w, 1000);
    }
}

/* The stand-in is gone for longer than a restart takes: the machine was booted, so fast that nobody
 * noticed, and runs none of its units. */
static void test_a_stopped_machine_is_booted_without_fleetd(void **state)
{
    struct world w;

    running_on_a_with_a_stand_in(&w);
    is_stopped(&w, "a");
    advance_named(&w, BOOT, true, 10 * TTL_MS);
    advance_probing(&w, "a", false, 10000); /* The stand-in has failed, and is being restarted. */
    advance_named(&w, BOOT, true, 10 * TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    assert_int_equal(w.schedules, 0);
    advance_probing(&w, "a", false, 15000 + TTL_MS + 2000);
    assert_int_equal(state_of(&w, "a"), MACHINE_LOST);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    world_done(&w);
}

static void test_a_dead_fleetd_moves_nothing(void **state)
{
    struct world w;

    running_on_a(&w);
    session_ends(&w, "a");
    advance_named(&w, BOOT, true, 100 * TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    assert_int_equal(w.schedules + w.marks, 0);
    assert_non_null(strstr(reason_of(&w, "x.service"), "fleetctl confirm-lost host-a"));
    leads(&w); /* The next leader knows the boot id, too. */
    opens_session(&w, "b");
    opens_session(&w, "c");
    advance_named(&w, BOOT, true, 3 * TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    advance(&w, TTL_MS); /* The whole machine falls silent. */
    assert_int_equal(state_of(&w, "a"), MACHINE_LOST);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    world_done(&w);
}

/* The port is closed while fleetd starts, and while it ends: then a few more probes are worth the time. */
static void test_a_machine_that_refuses_may_answer_in_a_moment(void **state)
{
    for (int answers = 0; answers < 2; answers++) {
        struct world w;

        running_on_a_with_a_stand_in(&w);
        session_ends(&w, "a");
        advance_probing(&w, "a", false, TTL_MS + 2000);
        assert_int_equal(state_of(&w, "a"), MACHINE_SUSPECTED);
        if (answers) {
            advance_named(&w, BOOT, true, 3 * TTL_MS);
            assert_int_equal(w.schedules, 0);
        } else {
            advance_probing(&w, "a", false, 1000);
            assert_string_equal(placed_on(&w, "x.service"), "b");
        }
        assert_int_equal(state_of(&w, "a"), answers ? MACHINE_HUNG : MACHINE_LOST);
        world_done(&w);
    }
}

/* The kernel did answer, and refuses connections now: the scheduler waits for a time in the future. */
static void test_a_machine_that_answered_refuses(void **state)
{
    struct world w;

    running_on_a_with_a_stand_in(&w);
    session_ends(&w, "a");
    advance(&w, TTL_MS / 2 + 500);
    scheduler_probed(w.scheduler, machine_of(&w, "a")->id, true, w.now_ms);
    advance(&w, TTL_MS / 2 + 1000);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    scheduler_probed(w.scheduler, machine_of(&w, "a")->id, false, w.now_ms);
    advance(&w, 1200);
    assert_true(scheduler_deadline_ms(w.scheduler) > w.now_ms);
    advance(&w, 1500);
    assert_int_equal(state_of(&w, "a"), MACHINE_LOST);
    world_done(&w);
}

/* systemd kills the fleetd that hangs, and restarts it. The machine refuses connections for a moment, long
 * after the ttl. */
static void test_a_fleetd_that_had_hung_for_long_is_killed(void **state)
{
    struct world w;

    running_on_a_with_a_stand_in(&w);
    falls_silent(&w, "a");
    advance_probing(&w, "a", true, 3 * TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    advance_probing(&w, "a", false, TTL_MS / 2 + 2000 + 1500);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    assert_int_equal(w.schedules + w.marks, 0);
    advance_probing(&w, "a", false, 3000); /* fleetd does not come back. */
    assert_string_equal(placed_on(&w, "x.service"), "b");
    world_done(&w);
}

/* The machine is lost as soon as one that is silent. */
static void test_a_machine_that_was_booted_without_fleetd_is_lost(void **state)
{
    struct world w;

    running_on_a(&w);
    session_ends(&w, "a");
    advance_named(&w, "00000000000000000000000000000001", false, TTL_MS + 1000);
    assert_int_equal(state_of(&w, "a"), MACHINE_LOST);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    world_done(&w);
}

/* The machine has an older version, which does not report its boot id. */
static void test_a_machine_that_does_not_say_its_boot(void **state)
{
    struct world w;

    running_on_a(&w);
    session_ends(&w, "a");
    advance_named(&w, "", true, 3 * TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    world_done(&w);
}

static void test_a_hung_machine_can_be_given_up(void **state)
{
    struct world w;

    running_on_a(&w);
    falls_silent(&w, "a");
    advance_probing(&w, "a", true, 3 * TTL_MS);
    is_confirmed_lost(&w, "a");
    advance_probing(&w, "a", true, 1000);
    assert_int_equal(state_of(&w, "a"), MACHINE_LOST);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    world_done(&w);
}

/* The machine is up: the brake counts only machines that are not. */
static void test_a_hung_machine_does_not_count_for_the_brake(void **state)
{
    struct world w;

    six_machines_without(&w, "ab");
    for (unsigned i = 0; i < 30; i++) {
        scheduler_probed(w.scheduler, machine_of(&w, "a")->id, true, w.now_ms);
        scheduler_probed(w.scheduler, machine_of(&w, "b")->id, true, w.now_ms);
        advance(&w, 1000);
        if (i == 15)
            falls_silent(&w, "c");
    }
    assert_int_equal(state_of(&w, "a"), MACHINE_HUNG);
    assert_int_equal(state_of(&w, "b"), MACHINE_HUNG);
    assert_int_equal(state_of(&w, "c"), MACHINE_LOST);
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_fleetd_that_hangs_moves_nothing),
        cmocka_unit_test(test_a_hung_machine_that_dies_is_lost),
        cmocka_unit_test(test_a_new_leader_meets_a_hung_machine),
        cmocka_unit_test(test_a_hung_machine_keeps_what_it_may_have),
        cmocka_unit_test(test_a_missing_machine_keeps_what_it_may_have),
        cmocka_unit_test(test_the_leader_stands_still_while_a_machine_hangs),
        cmocka_unit_test(test_another_ttl_while_some_hang_and_are_missing),
        cmocka_unit_test(test_a_missing_machine_answers_again),
        cmocka_unit_test(test_a_machine_without_fleetd_is_lost),
        cmocka_unit_test(test_a_fleetd_that_was_stopped_moves_nothing),
        cmocka_unit_test(test_a_machine_that_dies_after_its_fleetd_was_stopped),
        cmocka_unit_test(test_a_stopped_machine_is_booted_without_fleetd),
        cmocka_unit_test(test_a_dead_fleetd_moves_nothing),
        cmocka_unit_test(test_a_machine_that_refuses_may_answer_in_a_moment),
        cmocka_unit_test(test_a_machine_that_answered_refuses),
        cmocka_unit_test(test_a_fleetd_that_had_hung_for_long_is_killed),
        cmocka_unit_test(test_a_machine_that_was_booted_without_fleetd_is_lost),
        cmocka_unit_test(test_a_machine_that_does_not_say_its_boot),
        cmocka_unit_test(test_a_hung_machine_can_be_given_up),
        cmocka_unit_test(test_a_hung_machine_does_not_count_for_the_brake),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
