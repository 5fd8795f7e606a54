/* SPDX-License-Identifier: Apache-2.0 */
/* Rebalancing: which moves there are and when one may begin, and those that the leader makes by itself. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/drains/failure_limit.h"
#include "fleetd/scheduler/drains/start_result.h"
#include "fleetd/scheduler/state.h"
#include "tests/unit/support/rollout-world.h"

#define MINUTE_MS 60000u
#define BUDGET    "rebalance_moves_per_hour"

/* Four units run on "a", as after "b" and "c" were away. */
static void uneven(struct world *w, const char *text)
{
    static const char *const names[] = {"u1.service", "u2.service", "u3.service", "u4.service"};

    three_machines(w);
    becomes(w, "b", CORDONED);
    becomes(w, "c", CORDONED);
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        user_submits(w, names[i], text, LAUNCHED);
        reports(w, "a", names[i], "active");
    }
    becomes(w, "b", ACTIVE);
    becomes(w, "c", ACTIVE);
    world_forget(w);
}

/* "u1 a>b u2 a>c"; a unit that must stop first has a "!". */
static const char *moves_of(struct world *w, size_t max)
{
    static char text[256];
    size_t count, used = 0;
    bool more;
    struct scheduler_move *moves = scheduler_moves(w->scheduler, max, &count, &more);

    text[0] = '\0';
    for (size_t i = 0; i < count; i++)
        used += (size_t)snprintf(text + used, sizeof text - used, "%s%.2s %.1s>%.1s%s", i > 0 ? " " : "",
                                 moves[i].unit, moves[i].from, moves[i].to, moves[i].handover ? "" : "!");
    assert_int_equal(more, count == max);
    scheduler_moves_free(moves, count);
    return text;
}

static void assert_obstacle(struct world *w, const char *expected)
{
    _cleanup_(freep) char *obstacle = scheduler_move_obstacle(w->scheduler);

    if (expected == NULL)
        assert_null(obstacle);
    else
        assert_string_equal(obstacle, expected);
}

/* ---- the plan ---- */

static void test_the_plan(void **state)
{
    struct world w;

    uneven(&w, NULL);
    assert_obstacle(&w, NULL);
    assert_string_equal(moves_of(&w, 9), "u1 a>b u2 a>c");
    assert_string_equal(moves_of(&w, 1), "u1 a>b");
    becomes(&w, "b", CORDONED);
    assert_string_equal(moves_of(&w, 9), "u1 a>c u2 a>c");
    advance(&w, 10 * MINUTE_MS);
    assert_int_equal(w.schedules, 0); /* Nothing moves by itself. */
    world_done(&w);
}

static void test_units_that_stop_first(void **state)
{
    struct world w;

    uneven(&w, STOP_3S);
    advance(&w, TTL_MS); /* The leases are stored. */
    assert_string_equal(moves_of(&w, 9), "u1 a>b! u2 a>c!");
    world_done(&w);
}

/* A unit that has done its work would do it again on another machine. */
static void test_what_does_not_run_stays(void **state)
{
    struct world w;

    uneven(&w, NULL);
    reports_sub(&w, "a", "u1.service", "active", "exited");
    reports(&w, "a", "u2.service", "activating");
    assert_string_equal(moves_of(&w, 9), "u3 a>b u4 a>c");
    user_restarts(&w, "u3.service"); /* Not carried out yet. */
    assert_string_equal(moves_of(&w, 9), "u4 a>b");
    world_done(&w);
}

static void test_a_rollout_keeps_its_units(void **state)
{
    struct world w;

    uneven(&w, NULL);
    raise_level(&w);
    user_applies(&w, "u1.service", OTHER);
    reports(&w, "a", "u1.service", "active");
    assert_string_equal(moves_of(&w, 9), "u2 a>b u3 a>c");
    advance(&w, MINUTE_MS); /* It has been healthy for long enough. */
    assert_string_equal(moves_of(&w, 9), "u1 a>b u2 a>c");
    world_done(&w);
}

/* ---- obstacles ---- */

static void test_machines_in_the_way(void **state)
{
    struct world w;

    uneven(&w, NULL);
    falls_silent(&w, "c");
    advance(&w, TTL_MS / 2);
    assert_obstacle(&w, "host-c does not respond");
    advance(&w, TTL_MS); /* It is lost, and has nothing. */
    assert_obstacle(&w, NULL);
    opens_session(&w, "c");
    is_shut_down(&w, "c", true);
    assert_obstacle(&w, "host-c is shutting down");
    is_shut_down(&w, "c", false);
    assert_obstacle(&w, NULL);
    may_place(&w, false);
    assert_obstacle(&w, "scheduling is disabled: the leader has disable_engine set");
    may_place(&w, true);
    leads(&w);
    assert_obstacle(&w, "host-a does not respond");
    world_done(&w);
}

static void test_units_in_the_way(void **state)
{
    struct world w;

    uneven(&w, NULL);
    user_submits(&w, "nowhere.service", ON_WEB, LAUNCHED);
    assert_obstacle(&w, NULL); /* It would wait for ever. */
    user_submits(&w, "other.service", PLAIN "[X-Fleet]\nScheduler=packer\n", LAUNCHED);
    assert_string_equal(placed_on(&w, "other.service"), "");
    assert_obstacle(&w, NULL);      /* That is another scheduler's task. */
    user_starts(&w, "new.service"); /* It goes to "b". */
    reports(&w, "b", "new.service", "active");
    becomes(&w, "b", DRAINING);
    assert_obstacle(
        &w, "new.service is still moving to host-c: assigned to host-c; waiting for its first report");
    takes_over(&w, "c", "new.service");
    assert_obstacle(&w, "new.service is still moving to host-c: waiting for the old copy on host-b to stop");
    lets_go(&w, "b", "new.service");
    assert_obstacle(&w, NULL);
    world_done(&w);
}

/* ---- a move that a user has asked for ---- */

static void test_one_decision_at_a_time(void **state)
{
    Fleet__Placement placement = FLEET__PLACEMENT__INIT, *list[] = {&placement};
    Fleet__Schedule schedule = FLEET__SCHEDULE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    struct effects effects = {0};
    struct world w;

    uneven(&w, NULL);
    placement.unit = (char *)"u1.service";
    placement.from = machine_of(&w, "a")->id;
    placement.to = machine_of(&w, "b")->id;
    placement.reason = (char *)"a user";
    placement.if_generation = registry_unit(w.registry, "u1.service")->generation;
    placement.handover = true;
    schedule.placements = list;
    schedule.n_placements = 1;
    command.body_case = FLEET__COMMAND__BODY_SCHEDULE;
    command.schedule = &schedule;
    scheduler_schedule_begins(w.scheduler, &schedule);
    assert_obstacle(&w, "another scheduling decision is in progress");
    user_starts(&w, "new.service");
    assert_string_equal(placed_on(&w, "new.service"), "");
    applies(&w, &command);
    scheduler_proposal_done(w.scheduler, PROPOSAL_SCHEDULE, w.term, true, w.now_ms, &effects);
    assert_int_equal(effects.items[0].kind, EFFECT_LOG);
    assert_string_equal(effects.items[0].text, "u1.service goes to host-b: a user");
    assert_int_equal(effects.items[1].kind, EFFECT_PROPOSE); /* Now new.service gets its place. */
    assert_int_equal(effects.items[1].proposal, PROPOSAL_SCHEDULE);
    effects_done(&effects);
    world_done(&w);
}

/* ---- by itself ---- */

/* The unit becomes active on its new machine, and the old one stops it. */
static void arrives(struct world *w, const char *unit, const char *to)
{
    assert_string_equal(placed_on(w, unit), to);
    assert_true(is_assigned(w, "a", unit)); /* A handover. */
    takes_over(w, to, unit);
    lets_go(w, "a", unit);
}

static void test_the_budget(void **state)
{
    struct world w;

    uneven(&w, NULL);
    cluster_sets(&w, BUDGET, "60");
    advance(&w, MINUTE_MS - 1000);
    assert_int_equal(w.moves, 0);
    advance(&w, 1000);
    assert_int_equal(w.moves, 1);
    arrives(&w, "u1.service", "b");
    assert_string_equal(registry_unit(w.registry, "u1.service")->reason,
                        "rebalanced; host-a has 4 units, host-b has 0");
    advance(&w, MINUTE_MS - 2 * FATE_ACTIVE_MS);
    assert_int_equal(w.moves, 1);
    advance(&w, 2000);
    arrives(&w, "u2.service", "c");
    advance(&w, 60 * MINUTE_MS);
    assert_int_equal(w.moves, 2); /* It is even. */
    assert_string_equal(moves_of(&w, 9), "");
    world_done(&w);
}

static void test_the_next_one_waits(void **state)
{
    struct world w;

    uneven(&w, NULL);
    cluster_sets(&w, BUDGET, "3600");
    advance(&w, 1000);
    assert_int_equal(w.moves, 1);
    reports(&w, "b", "u1.service", "activating");
    advance(&w, 10 * MINUTE_MS);
    assert_int_equal(w.moves, 1);
    start_fails(&w, "b", "u1.service");
    advance(&w, 2 * FAILED_FOR_GOOD_MS);
    assert_string_equal(placed_on(&w, "u1.service"), "a"); /* That has run it all the time. */
    assert_true(is_assigned(&w, "a", "u1.service"));
    assert_non_null(strstr(registry_unit(w.registry, "u1.service")->reason, "could not run on host-b"));
    lets_go(&w, "b", "u1.service");
    reports(&w, "a", "u1.service", "active");
    assert_int_equal(w.moves, 2); /* There and back. */
    advance(&w, MINUTE_MS);
    assert_int_equal(w.moves, 3);
    world_done(&w);
}

/* Without a handover, nothing but the unit itself shows that its move has failed. */
static void test_a_failed_unit_ends_it(void **state)
{
    _cleanup_(freep) char *obstacle = NULL;
    struct world w;

    uneven(&w, STOP_3S);
    advance(&w, TTL_MS);
    cluster_sets(&w, BUDGET, "3600");
    advance(&w, 1000);
    assert_string_equal(placed_on(&w, "u1.service"), "b");
    lets_go(&w, "a", "u1.service");
    start_fails(&w, "b", "u1.service");
    world_forget(&w);
    advance(&w, 60 * MINUTE_MS);
    assert_int_equal(w.moves, 0);
    obstacle = scheduler_move_obstacle(w.scheduler);
    assert_true(str_has_prefix(obstacle, "the last unit that was moved, u1.service, failed on host-b: "));
    user_destroys(&w, "u1.service");
    lets_go(&w, "b", "u1.service");
    advance(&w, MINUTE_MS);
    assert_int_equal(w.moves, 1);
    world_done(&w);
}

static void test_each_unit_once_a_day(void **state)
{
    struct world w;

    uneven(&w, NULL);
    becomes(&w, "c", CORDONED);
    cluster_sets(&w, BUDGET, "3600");
    advance(&w, 1000);
    arrives(&w, "u1.service", "b");
    cluster_sets(&w, BUDGET, NULL);
    becomes(&w, "b", DRAINING); /* It comes back. */
    takes_over(&w, "a", "u1.service");
    lets_go(&w, "b", "u1.service");
    becomes(&w, "b", ACTIVE);
    assert_string_equal(moves_of(&w, 1), "u1 a>b"); /* If a user asks for it. */
    cluster_sets(&w, BUDGET, "3600");
    advance(&w, MINUTE_MS);
    arrives(&w, "u2.service", "b");
    world_done(&w);
}

static void test_a_new_leader_has_no_larger_budget(void **state)
{
    struct world w;

    uneven(&w, NULL);
    cluster_sets(&w, BUDGET, "6");
    for (int i = 0; i < 5; i++) {
        advance(&w, 9 * MINUTE_MS);
        leads(&w);
        opens_session(&w, "a");
        opens_session(&w, "b");
        opens_session(&w, "c");
    }
    assert_int_equal(w.moves, 0);
    advance(&w, 10 * MINUTE_MS);
    assert_int_equal(w.moves, 1);
    cluster_sets(&w, BUDGET, NULL);
    arrives(&w, "u1.service", "b");
    advance(&w, 60 * MINUTE_MS);
    assert_int_equal(w.moves, 1);
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_plan),
        cmocka_unit_test(test_units_that_stop_first),
        cmocka_unit_test(test_what_does_not_run_stays),
        cmocka_unit_test(test_a_rollout_keeps_its_units),
        cmocka_unit_test(test_machines_in_the_way),
        cmocka_unit_test(test_units_in_the_way),
        cmocka_unit_test(test_one_decision_at_a_time),
        cmocka_unit_test(test_the_budget),
        cmocka_unit_test(test_the_next_one_waits),
        cmocka_unit_test(test_a_failed_unit_ends_it),
        cmocka_unit_test(test_each_unit_once_a_day),
        cmocka_unit_test(test_a_new_leader_has_no_larger_budget),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
