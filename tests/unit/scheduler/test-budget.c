/* SPDX-License-Identifier: Apache-2.0 */
/* Planned moves take at most UpdateParallel= replicas of a template away at a time. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fleetd/scheduler/drains/start_result.h"
#include "tests/unit/support/rollout-world.h"

#define APART    "Conflicts=web@*\n" /* So a replica stops before it starts elsewhere. */
#define ONE      "web@1.service"
#define TWO      "web@2.service"
#define THREE    "web@3.service"
#define LASTS_MS (FATE_ACTIVE_MS + 1000)

/* Replicas on "a", "b" and "c"; "d" and "e" are free. */
static void five_machines(struct world *w, const char *text)
{
    three_replicas(w, text);
    registers(w, "d", NULL);
    registers(w, "e", NULL);
    opens_session(w, "d");
    opens_session(w, "e");
    advance(w, TTL_MS);
}

static void arrives(struct world *w, const char *unit, const char *from, const char *state)
{
    char to[2] = {placed_on(w, unit)[0], '\0'};

    assert_string_not_equal(to, from);
    lets_go(w, from, unit);
    reports(w, to, unit, state);
}

static void drains_until(struct world *w, const char *name, uint64_t ms)
{
    Fleet__MachineChange change = FLEET__MACHINE_CHANGE__INIT, *list = &change;
    Fleet__ChangeMachines body = FLEET__CHANGE_MACHINES__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    scheduler_set_wall_clock(w->scheduler, 0, w->now_ms); /* As in the command. */
    change.machine_id = machine_of(w, name)->id;
    change.availability = DRAINING;
    change.drain_wait_ms = ms;
    body.n_changes = 1;
    body.changes = &list;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_MACHINES;
    command.change_machines = &body;
    applies(w, &command);
}

static void replicas_leave_one_at_a_time(void **state)
{
    struct world w;

    five_machines(&w, FIRST APART);
    watch(&w, TWO);
    becomes(&w, "a", DRAINING);
    becomes(&w, "b", DRAINING);
    assert_string_equal(placed_on(&w, TWO), "b");
    assert_string_equal(outcome_of(&w, TWO), "waiting");
    assert_string_equal(reason_of(&w, TWO), "waiting to leave host-b: web@1.service is not active yet, and "
                                            "UpdateParallel= allows only 1 unavailable replica");
    arrives(&w, ONE, "a", "activating");
    advance(&w, 60000);
    reports(&w, "d", ONE, "active");
    assert_string_equal(placed_on(&w, TWO), "b"); /* It may still crash at once. */
    advance(&w, LASTS_MS);
    assert_string_equal(placed_on(&w, TWO), "e");
    check_watched(&w);
    world_done(&w);
}

static void a_larger_budget_moves_more(void **state)
{
    struct world w;

    five_machines(&w, FIRST APART "UpdateParallel=2\n");
    becomes(&w, "a", DRAINING);
    becomes(&w, "b", DRAINING);
    assert_string_equal(placed_on(&w, TWO), "e");
    world_done(&w);
}

static void a_handover_takes_nothing_away(void **state)
{
    struct world w;

    five_machines(&w, FIRST);
    becomes(&w, "a", DRAINING);
    becomes(&w, "b", DRAINING);
    assert_string_equal(placed_on(&w, TWO), "e");
    assert_true(is_assigned(&w, "b", TWO));
    world_done(&w);
}

static void a_new_leader_waits_too(void **state)
{
    struct world w;

    five_machines(&w, FIRST APART);
    becomes(&w, "a", DRAINING);
    becomes(&w, "b", DRAINING);
    arrives(&w, ONE, "a", "activating");
    leads(&w);
    for (const char *name = "abcde"; *name != '\0'; name++)
        opens_session(&w, (char[]){*name, '\0'});
    advance(&w, 60000);
    assert_string_equal(placed_on(&w, TWO), "b");
    reports(&w, "d", ONE, "active");
    advance(&w, LASTS_MS);
    assert_string_equal(placed_on(&w, TWO), "e");
    world_done(&w);
}

static void a_failed_replica_holds_the_others_until_the_deadline(void **state)
{
    struct world w;

    five_machines(&w, FIRST APART);
    watch(&w, TWO);
    fails(&w, "c", THREE, "exit-code");
    advance(&w, TTL_MS);
    drains_until(&w, "b", 60000);
    advance(&w, 59000);
    assert_string_equal(placed_on(&w, TWO), "b");
    assert_string_equal(outcome_of(&w, TWO), "active"); /* "drain" does not wait for it. */
    assert_non_null(strstr(reason_of(&w, TWO), "web@3.service has failed"));
    advance(&w, 2000);
    assert_string_equal(placed_on(&w, TWO), "d");
    check_watched(&w);
    world_done(&w);
}

/* An instance whose old revision still runs is available. */
static void a_failed_update_that_is_held_is_not_about_to_move(void **state)
{
    uint64_t since_ms;
    struct world w;

    five_machines(&w, FIRST APART);
    fails(&w, "c", THREE, "exit-code");
    advance(&w, TTL_MS);
    drains_until(&w, "b", 60000);
    refuses(&w, "b", TWO, "active");
    advance(&w, TTL_MS);
    assert_string_equal(placed_on(&w, TWO), "b");
    assert_string_equal(outcome_of(&w, TWO), "failed");
    since_ms = registry_problem(w.registry, "unit-failed", TWO, machine_of(&w, "b")->id)->since_wall_ms;
    leads(&w);
    for (const char *name = "bdeac"; *name != '\0'; name++)
        opens_session(&w, (char[]){*name, '\0'});
    advance(&w, TTL_MS);
    assert_int_equal(registry_problem(w.registry, "unit-failed", TWO, machine_of(&w, "b")->id)->since_wall_ms,
                     since_ms);
    world_done(&w);
}

static void a_replica_that_is_down_moves_at_once(void **state)
{
    struct world w;

    five_machines(&w, FIRST APART);
    fails(&w, "b", TWO, "exit-code");
    fails(&w, "c", THREE, "exit-code");
    advance(&w, TTL_MS);
    becomes(&w, "b", DRAINING);
    assert_string_equal(placed_on(&w, TWO), "d");
    world_done(&w);
}

static void a_shutdown_keeps_the_budget_for_half_of_its_time(void **state)
{
    struct world w;

    five_machines(&w, FIRST APART);
    w.shutdown_wait_ms = 60000;
    becomes(&w, "a", DRAINING);
    is_shut_down(&w, "b", true);
    advance(&w, 29000);
    assert_string_equal(placed_on(&w, TWO), "b");
    assert_false(machine_of(&w, "b")->ready);
    advance(&w, 2000);
    assert_string_equal(placed_on(&w, TWO), "e");
    world_done(&w);
}

static void a_rollout_and_a_drain_share_the_budget(void **state)
{
    struct world w;

    five_machines(&w, FIRST APART);
    user_applies(&w, WEB, SECOND APART);
    reports(&w, "a", ONE, "active");
    becomes(&w, "c", DRAINING);
    advance(&w, 4000); /* The updated replica is still watched. */
    assert_string_equal(placed_on(&w, THREE), "c");
    advance(&w, 1500);
    assert_int_equal(count_updated(&w) - 1 + !streq(placed_on(&w, THREE), "c"), 1);
    world_done(&w);
}

static void a_follower_waits_with_its_replica(void **state)
{
    struct world w;

    five_machines(&w, FIRST APART);
    user_submits(&w, "log.service", PLAIN "[X-Fleet]\nMachineOf=" TWO "\n", LAUNCHED);
    reports(&w, "b", "log.service", "active");
    becomes(&w, "a", DRAINING);
    becomes(&w, "b", DRAINING);
    assert_string_equal(placed_on(&w, "log.service"), "b");
    arrives(&w, ONE, "a", "active");
    advance(&w, LASTS_MS);
    assert_string_equal(placed_on(&w, TWO), "e");
    assert_string_equal(placed_on(&w, "log.service"), "e");
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(replicas_leave_one_at_a_time),
        cmocka_unit_test(a_larger_budget_moves_more),
        cmocka_unit_test(a_handover_takes_nothing_away),
        cmocka_unit_test(a_new_leader_waits_too),
        cmocka_unit_test(a_failed_replica_holds_the_others_until_the_deadline),
        cmocka_unit_test(a_failed_update_that_is_held_is_not_about_to_move),
        cmocka_unit_test(a_replica_that_is_down_moves_at_once),
        cmocka_unit_test(a_shutdown_keeps_the_budget_for_half_of_its_time),
        cmocka_unit_test(a_rollout_and_a_drain_share_the_budget),
        cmocka_unit_test(a_follower_waits_with_its_replica),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
