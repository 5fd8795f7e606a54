/* SPDX-License-Identifier: Apache-2.0 */
/* Machines report how much room they have: the leader uses it in its next plan, and makes one at once only if
 * that could help a unit that waits. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "constraints/forecast.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/state.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world.h"

#define MIB ((uint64_t)1024 * 1024)

/* Fits nowhere, and so waits. */
#define WAITS(limits) "[Service]\nExecStart=/bin/true\n" limits "[X-Fleet]\nMachineMetadata=no=where\n"

/* Needs the machine "a". */
#define ON_A_WITH(limits) \
    "[Service]\nExecStart=/bin/true\n" limits "[X-Fleet]\nMachineMetadata=hostname=host-a\n"

static void says(struct world *w, const char *name, uint64_t memory_mib, uint64_t other_mib)
{
    Fleet__HostCapacity capacity = FLEET__HOST_CAPACITY__INIT;
    struct effects effects = {0};

    capacity.installed_memory = 4096 * MIB;
    capacity.memory = memory_mib * MIB;
    capacity.other_memory = other_mib * MIB;
    capacity.cpu = 200;
    capacity.other_cpu = 30;
    scheduler_set_capacity(w->scheduler, machine_of(w, name)->id, &capacity, w->now_ms, &effects);
    for (size_t i = 0; i < effects.count; i++)
        assert_int_not_equal(effects.items[i].kind, EFFECT_PROPOSE); /* Nothing can be placed. */
    effects_done(&effects);
}

/* What the present plan knows of the machine "a". */
static struct plan_capacity planned(const struct world *w)
{
    struct plan_room room;

    assert_true(scheduler_room(w->scheduler, w->machines[0].id, &room));
    return room.capacity;
}

static void test_the_plan_has_what_is_left_for_units(void **state)
{
    struct plan_capacity capacity;
    struct world w;

    three_machines(&w);
    assert_false(planned(&w).known);
    says(&w, "a", 1024, 100);
    scheduler_registry_touched(w.scheduler);
    capacity = planned(&w);
    assert_true(capacity.known);
    assert_int_equal(capacity.installed, 4096 * MIB);
    assert_int_equal(capacity.memory, 924 * MIB);
    assert_int_equal(capacity.cpu, 170);
    says(&w, "a", 1024, 2000);
    scheduler_registry_touched(w.scheduler);
    assert_int_equal(planned(&w).memory, 0); /* Never below. */
    world_done(&w);
}

static void test_more_room_is_planned_with_at_once_if_a_unit_waits_for_it(void **state)
{
    struct world w;

    three_machines(&w);
    says(&w, "a", 1000, 500);
    user_submits(&w, "x.service", WAITS("MemoryMax=600M\n"), LAUNCHED);
    assert_int_equal(planned(&w).memory, 500 * MIB);
    says(&w, "a", 1000, 450); /* Still too little. */
    assert_string_equal(outcome_of(&w, "x.service"), "unplaced");
    says(&w, "a", 1000, 300);
    assert_int_equal(planned(&w).memory, 700 * MIB);
    says(&w, "a", 1000, 350); /* Less helps nobody. */
    assert_int_equal(planned(&w).memory, 700 * MIB);
    world_done(&w);
}

static void test_nobody_waits_for_room(void **state)
{
    struct world w;

    three_machines(&w);
    says(&w, "a", 1000, 500);

    user_submits(&w, "y.service", WAITS("MemoryMax=10M\n"), INACTIVE);

    user_submits(&w, "z.service", "[Service]\nExecStart=/bin/true\nMemoryMax=10M\n", LAUNCHED);
    assert_int_equal(planned(&w).memory, 500 * MIB);
    says(&w, "a", 1000, 100);
    assert_int_equal(planned(&w).memory, 500 * MIB);
    world_done(&w);
}

/* A drain hands a unit over: the old copy needs its memory until the new one is active. */
/* Its memory is free when it has stopped, not when it was told to. */
static void test_a_unit_that_stops_needs_its_memory(void **state)
{
    for (int destroys = 0; destroys <= 1; destroys++) {
        struct world w;

        three_machines(&w);
        says(&w, "a", 1000, 0);
        user_submits(&w, "x.service", ON_A_WITH("MemoryMax=600M\n"), LAUNCHED);
        reports(&w, "a", "x.service", "active");
        user_submits(&w, "y.service", ON_A_WITH("MemoryMax=500M\n"), LAUNCHED);
        assert_string_equal(outcome_of(&w, "y.service"), "unplaced");
        if (destroys)
            user_destroys(&w, "x.service");
        else
            user_stops(&w, "x.service");
        advance(&w, TTL_MS);
        assert_string_equal(outcome_of(&w, "y.service"), "unplaced");
        lets_go(&w, "a", "x.service");
        advance(&w, 100);
        assert_string_equal(placed_on(&w, "y.service"), "a");
        world_done(&w);
    }
}

/* No unit waits for that memory, so nothing else makes the leader plan again. */
static void test_a_new_revision_may_use_what_was_just_freed(void **state)
{
    static const char text[] = ON_A_WITH("MemoryMax=900M\n");
    struct forecast trial = {0};
    struct unit_file *file;
    struct world w;

    three_machines(&w);
    says(&w, "a", 1000, 0);
    user_submits(&w, "x.service", ON_A_WITH("MemoryMax=200M\n"), LAUNCHED);
    user_submits(&w, "y.service", ON_A_WITH("MemoryMax=200M\n"), LAUNCHED);
    reports(&w, "a", "x.service", "active");
    reports(&w, "a", "y.service", "active");
    user_destroys(&w, "x.service");
    assert_int_equal(planned(&w).memory, 800 * MIB);
    lets_go(&w, "a", "x.service");

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    forecast_add(&trial, "y.service", file, UNIT_STATE_LAUNCHED)->rechecks = true;
    assert_null(scheduler_try_changes(w.scheduler, &trial));
    forecast_done(&trial);
    unit_file_free(file);
    world_done(&w);
}

static void test_an_old_copy_needs_its_memory(void **state)
{
    static const char limits[] = "[Service]\nExecStart=/bin/true\nMemoryMax=600M\n";
    struct world w;

    three_machines(&w);
    says(&w, "a", 1000, 0);
    user_submits(&w, "x.service", limits, LAUNCHED);
    assert_string_equal(placed_on(&w, "x.service"), "a");
    reports(&w, "a", "x.service", "active");
    becomes(&w, "a", DRAINING);
    assert_string_equal(placed_on(&w, "x.service"), "b");
    becomes(&w, "a", ACTIVE);
    user_submits(&w, "y.service", ON_A_WITH("MemoryMax=500M\n"), LAUNCHED);
    assert_string_equal(outcome_of(&w, "y.service"), "unplaced");
    takes_over(&w, "b", "x.service");
    lets_go(&w, "a", "x.service");
    advance(&w, SCHEDULER_UPDATES_MS);
    assert_string_equal(placed_on(&w, "y.service"), "a");
    world_done(&w);
}

/* A new leader knows nothing until the machine calls, and an older fleet says nothing. */
static void test_a_new_leader_learns_it_again(void **state)
{
    struct effects effects = {0};
    struct world w;

    three_machines(&w);
    says(&w, "a", 1000, 500);
    assert_true(scheduler_capacity(w.scheduler, machine_of(&w, "a")->id).known);
    leads(&w);
    assert_false(scheduler_capacity(w.scheduler, machine_of(&w, "a")->id).known);
    says(&w, "a", 1000, 500);
    opens_session(&w, "a");
    assert_true(planned(&w).known);
    scheduler_set_capacity(w.scheduler, machine_of(&w, "a")->id, NULL, w.now_ms, &effects);
    assert_false(scheduler_capacity(w.scheduler, machine_of(&w, "a")->id).known);
    effects_done(&effects);
    world_done(&w);
}

/* A placement that is decided for the small revision must not get the large one. */
static void test_a_unit_is_placed_before_its_room_for_an_update_is_judged(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    says(&w, "a", 1000, 0);
    user_submits(&w, "y.service", ON_A_WITH("MemoryMax=600M\n"), LAUNCHED);
    reports(&w, "a", "y.service", "active");
    may_place(&w, false);
    user_applies(&w, "x.service", ON_A_WITH("MemoryMax=100M\n"));
    user_applies(&w, "x.service", ON_A_WITH("MemoryMax=500M\n"));
    advance(&w, 1000);
    may_place(&w, true);
    advance(&w, 1000);
    assert_string_equal(placed_on(&w, "x.service"), "a");
    assert_non_null(
        strstr(registry_rollout(registry_unit(w.registry, "x.service"))->reason, "does not fit on"));
    world_done(&w);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_plan_has_what_is_left_for_units),
        cmocka_unit_test(test_more_room_is_planned_with_at_once_if_a_unit_waits_for_it),
        cmocka_unit_test(test_nobody_waits_for_room),
        cmocka_unit_test(test_a_unit_that_stops_needs_its_memory),
        cmocka_unit_test(test_a_new_revision_may_use_what_was_just_freed),
        cmocka_unit_test(test_an_old_copy_needs_its_memory),
        cmocka_unit_test(test_a_unit_is_placed_before_its_room_for_an_update_is_judged),
        cmocka_unit_test(test_a_new_leader_learns_it_again),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
