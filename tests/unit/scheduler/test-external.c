/* SPDX-License-Identifier: Apache-2.0 */
/* Another scheduler, "packer", places its units (Scheduler=packer). */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "fleetd/scheduler/state.h"
#include "tests/unit/support/scheduler-world.h"

#define PACKED PLAIN "[X-Fleet]\nScheduler=packer\n"
#define ALONE  PACKED "Conflicts=*.service\n"

static uint64_t now(const struct world *w)
{
    return registry_version(w->registry);
}

static void assert_answer(const struct world *w, const char *refusal)
{
    assert_int_equal(w->answer.count, 1);
    assert_string_equal(w->answer.items[0], refusal);
}

static void three_machines_and(struct world *w, const char *unit, const char *text)
{
    three_machines(w);
    user_submits(w, unit, text, LAUNCHED);
}

static void test_nobody_else_places_the_unit(void **state)
{
    struct world w;

    three_machines_and(&w, "x.service", PACKED);
    advance(&w, 3 * TTL_MS);
    assert_string_equal(placed_on(&w, "x.service"), "");
    assert_string_equal(outcome_of(&w, "x.service"), "waiting");
    assert_string_equal(reason_of(&w, "x.service"), "its scheduler, packer, has not placed it");
    packer_places(&w, now(&w), "x.service", "host-c");
    assert_answer(&w, "");
    assert_string_equal(placed_on(&w, "x.service"), "c");
    assert_true(is_assigned(&w, "c", "x.service"));
    reports(&w, "c", "x.service", "active");
    assert_string_equal(outcome_of(&w, "x.service"), "active");
    assert_string_equal(reason_of(&w, "x.service"), "placed by the scheduler packer (test)");
    world_done(&w);
}

static void test_what_is_refused(void **state)
{
    struct world w;
    uint64_t before;

    three_machines_and(&w, "x.service", PACKED "MachineMetadata=role=web\n");
    before = now(&w);
    packer_places(&w, before, "none.service", "host-a");
    assert_answer(&w, "there is no such unit");
    packer_places(&w, before, "x.service", "host-z");
    assert_answer(&w, "there is no machine host-z");
    packer_places(&w, before, "x.service", "host-a");
    assert_answer(&w, "MachineMetadata role=web not met (this machine has no metadata key \"role\")");
    user_submits(&w, "x.service", PACKED "Description=other\n", LAUNCHED);
    packer_places(&w, before, "x.service", "host-a");
    assert_true(str_has_prefix(w.answer.items[0], "it has changed since index "));
    user_submits(&w, "y.service", PLAIN "[X-Fleet]\nScheduler=other\n", LAUNCHED);
    packer_places(&w, now(&w), "y.service", "host-a");
    assert_answer(&w, "its scheduler is other");
    user_starts(&w, "z.service");
    packer_places(&w, now(&w), "z.service", "host-a");
    assert_answer(&w, "the built-in scheduler places it: its [X-Fleet] section has no Scheduler=");
    user_stops(&w, "x.service");
    packer_places(&w, now(&w), "x.service", "host-a");
    assert_answer(&w, "its desired state is inactive");
    assert_string_equal(placed_on(&w, "x.service"), "");
    world_done(&w);
}

/* One refusal does not stop the others, and each is checked with those before it. */
static void test_several_at_once(void **state)
{
    struct world w;

    three_machines_and(&w, "x.service", ALONE);
    user_submits(&w, "y.service", ALONE, LAUNCHED);
    world_forget(&w);
    packer_places_both(&w, now(&w), "x.service", "host-a", "y.service", "host-a");
    assert_int_equal(w.answer.count, 2);
    assert_string_equal(w.answer.items[0], "");
    assert_string_equal(w.answer.items[1], "conflicts with x.service");
    packer_places(&w, now(&w), "y.service", "host-b");
    assert_answer(&w, "");
    assert_int_equal(w.schedules, 2);
    world_done(&w);
}

/* While the outcome of one placement is open, the next ones wait: both schedulers see the machine as empty.
 */
static void test_two_schedulers_want_the_same_place(void **state)
{
    struct world w;
    uint64_t index;

    three_machines_and(&w, "x.service", ALONE);
    user_submits(&w, "y.service", ALONE, LAUNCHED);
    index = now(&w);
    w.hold = true;
    packer_places(&w, index, "x.service", "host-a");
    assert_int_equal(w.answer.count, 0);
    packer_places(&w, index, "y.service", "host-a");
    assert_int_equal(w.answer.count, 0);
    held_schedule_ends(&w, true);
    assert_answer(&w, "conflicts with x.service"); /* The last answer. */
    assert_string_equal(placed_on(&w, "x.service"), "a");
    assert_string_equal(placed_on(&w, "y.service"), "");
    world_done(&w);
}

static void test_a_race_with_fleets_own_scheduler(void **state)
{
    struct world w;

    three_machines_and(&w, "x.service", ALONE);
    w.hold = true;
    user_submits(&w, "y.service", ON_A, LAUNCHED);
    packer_places(&w, now(&w), "x.service", "host-a");
    assert_int_equal(w.answer.count, 0);
    held_schedule_ends(&w, true);
    assert_answer(&w, "conflicts with y.service");
    packer_places(&w, now(&w), "x.service", "host-b");
    assert_answer(&w, "");
    /* And the other way round: fleet sees what the packer has placed. */
    user_submits(&w, "z.service", ON_B, LAUNCHED);
    assert_string_equal(placed_on(&w, "z.service"), "");
    world_done(&w);
}

static void test_a_command_that_is_refused_is_decided_again(void **state)
{
    struct world w;

    three_machines_and(&w, "x.service", PACKED);
    w.refuse = 1;
    packer_places(&w, now(&w), "x.service", "host-a");
    assert_int_equal(w.answer.count, 0);
    advance(&w, SCHEDULER_RETRY_MS);
    assert_answer(&w, "");
    assert_string_equal(placed_on(&w, "x.service"), "a");
    /* The same request again, perhaps to another leader: the unit is where it should be. */
    packer_places(&w, 1, "x.service", "host-a");
    assert_answer(&w, "");
    world_done(&w);
}

/* The unit changes while the command is in flight, which is refused for it. The other one is placed. */
static void test_one_changes_meanwhile(void **state)
{
    struct world w;

    three_machines_and(&w, "x.service", PACKED);
    user_submits(&w, "y.service", PACKED, LAUNCHED);
    w.hold = true;
    packer_places_both(&w, now(&w), "x.service", "host-a", "y.service", "host-b");
    user_destroys(&w, "x.service");
    held_schedule_ends(&w, true);
    assert_int_equal(w.answer.count, 2);
    assert_string_equal(w.answer.items[0], "there is no such unit");
    assert_string_equal(w.answer.items[1], "");
    assert_string_equal(placed_on(&w, "y.service"), "b");
    world_done(&w);
}

static void test_a_running_unit_is_handed_over(void **state)
{
    struct world w;

    three_machines_and(&w, "x.service", PACKED);
    packer_places(&w, now(&w), "x.service", "host-a");
    reports(&w, "a", "x.service", "active");
    packer_places(&w, now(&w), "x.service", "host-b");
    assert_answer(&w, "");
    assert_true(is_handed_over(&w, "x.service"));
    assert_true(is_assigned(&w, "a", "x.service"));
    takes_over(&w, "b", "x.service");
    assert_false(is_assigned(&w, "a", "x.service"));
    lets_go(&w, "a", "x.service");
    packer_places(&w, now(&w), "x.service", "");
    assert_answer(&w, "");
    assert_string_equal(placed_on(&w, "x.service"), "");
    assert_false(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

static void has_memory(struct world *w, const char *name, uint64_t bytes)
{
    Fleet__HostCapacity capacity = FLEET__HOST_CAPACITY__INIT;
    struct effects effects = {0};

    capacity.installed_memory = capacity.memory = bytes;
    capacity.cpu = 100;
    scheduler_set_capacity(w->scheduler, machine_of(w, name)->id, &capacity, w->now_ms, &effects);
    effects_done(&effects);
}

/* The old copy of a unit that moves still needs its memory. */
static void test_no_machine_gets_too_much_during_a_move(void **state)
{
    struct world w;

    three_machines_and(&w, "x.service", PACKED "ReserveMemory=600M\n");
    user_submits(&w, "y.service", PACKED "ReserveMemory=600M\n", LAUNCHED);
    has_memory(&w, "a", 1000u << 20);
    packer_places(&w, now(&w), "x.service", "host-a");
    reports(&w, "a", "x.service", "active");
    packer_places_both(&w, now(&w), "x.service", "host-b", "y.service", "host-a");
    assert_string_equal(w.answer.items[0], "");
    assert_string_equal(w.answer.items[1],
                        "it needs 600M of memory (ReserveMemory), and 400M of 1000M is free");
    packer_places(&w, now(&w), "y.service", "host-a");
    assert_answer(&w, "it needs 600M of memory (ReserveMemory), and 400M of 1000M is free");
    takes_over(&w, "b", "x.service");
    lets_go(&w, "a", "x.service");
    advance(&w, SCHEDULER_UPDATES_MS);
    packer_places(&w, now(&w), "y.service", "host-a");
    assert_answer(&w, "");
    world_done(&w);
}

/* A lease holds until the machine has stopped the unit. */
static void test_a_leased_unit_never_runs_twice(void **state)
{
    struct world w;

    three_machines_and(&w, "x.service", PACKED "OnDisconnect=stop\n");
    packer_places(&w, now(&w), "x.service", "host-a");
    reports(&w, "a", "x.service", "active");
    packer_places(&w, now(&w), "x.service", "host-b");
    assert_answer(&w, "");
    assert_false(is_assigned(&w, "a", "x.service"));
    assert_false(is_assigned(&w, "b", "x.service"));
    lets_go(&w, "a", "x.service");
    assert_true(is_assigned(&w, "b", "x.service"));
    world_done(&w);
}

static void test_machines_that_are_lost_silent_or_drained(void **state)
{
    struct world w;

    three_machines_and(&w, "x.service", PACKED);
    packer_places(&w, now(&w), "x.service", "host-a");
    reports(&w, "a", "x.service", "active");
    becomes(&w, "a", DRAINING);
    assert_string_equal(placed_on(&w, "x.service"), "a");
    assert_string_equal(outcome_of(&w, "x.service"), "active");
    assert_string_equal(reason_of(&w, "x.service"),
                        "host-a is being drained, and its scheduler, packer, has not moved it");
    packer_places(&w, now(&w), "x.service", "host-b");
    reports(&w, "b", "x.service", "active");
    lets_go(&w, "a", "x.service");
    packer_places(&w, now(&w), "x.service", "host-a");
    assert_answer(&w, "the machine is drained or being drained");
    falls_silent(&w, "b");
    advance(&w, TTL_MS / 2);
    packer_places(&w, now(&w), "x.service", "host-c");
    assert_answer(&w, "its current machine, host-b, does not respond");
    advance(&w, TTL_MS);
    assert_string_equal(placed_on(&w, "x.service"), "");
    packer_places(&w, now(&w), "x.service", "host-c");
    assert_answer(&w, "");
    world_done(&w);
}

static void test_nothing_is_placed(void **state)
{
    struct world w;

    three_machines_and(&w, "x.service", PACKED);
    may_place(&w, false);
    packer_places(&w, now(&w), "x.service", "host-a");
    assert_answer(&w, "scheduling is disabled: the leader has disable_engine set");
    may_place(&w, true);
    /* A new leader lets the machines call first. */
    leads(&w);
    packer_places(&w, now(&w), "x.service", "host-a");
    assert_int_equal(w.answer.count, 0);
    opens_session(&w, "a");
    opens_session(&w, "b");
    opens_session(&w, "c");
    assert_answer(&w, "");
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_nobody_else_places_the_unit),
        cmocka_unit_test(test_what_is_refused),
        cmocka_unit_test(test_several_at_once),
        cmocka_unit_test(test_two_schedulers_want_the_same_place),
        cmocka_unit_test(test_a_race_with_fleets_own_scheduler),
        cmocka_unit_test(test_a_command_that_is_refused_is_decided_again),
        cmocka_unit_test(test_one_changes_meanwhile),
        cmocka_unit_test(test_a_running_unit_is_handed_over),
        cmocka_unit_test(test_no_machine_gets_too_much_during_a_move),
        cmocka_unit_test(test_a_leased_unit_never_runs_twice),
        cmocka_unit_test(test_machines_that_are_lost_silent_or_drained),
        cmocka_unit_test(test_nothing_is_placed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
