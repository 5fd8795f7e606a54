/* SPDX-License-Identifier: Apache-2.0 */
/* Sticky units: everything that moves other units leaves them at home. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/homes/uses.h"
#include "tests/unit/support/rollout-world.h"

#define DB       "db.service"
#define STATEFUL PLAIN "StateDirectory=db\n"
#define STICKY   STATEFUL "[X-Fleet]\nSticky=yes\n"
#define WITH(u)  PLAIN "[X-Fleet]\nMachineOf=" u "\n"

static void begin(struct world *w, const char *text)
{
    three_machines(w);
    raise_level(w);
    user_submits(w, DB, text, LAUNCHED);
    assert_string_equal(placed_on(w, DB), "a");
    all_report(w, "active");
    advance(w, TTL_MS);
}

static void assert_reason(struct world *w, const char *unit, const char *piece)
{
    if (strstr(reason_of(w, unit), piece) == NULL)
        fail_msg("the reason of %s is \"%s\"", unit, reason_of(w, unit));
}

static void assert_nowhere_else(struct world *w)
{
    assert_false(is_assigned(w, "b", DB) || is_assigned(w, "c", DB));
}

static void user_moves(struct world *w, const char *unit, const char *to)
{
    Fleet__HomeChange change = FLEET__HOME_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeHomes body = FLEET__CHANGE_HOMES__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(freep) char *from = xstrdup(registry_recorded_home(w->registry, unit)->machine_id);

    change.unit = (char *)unit;
    change.step = FLEET__HOME_STEP__HOME_STEP_MOVE_EMPTY;
    change.from = from;
    change.to = machine_of(w, to)->id;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_HOMES;
    command.change_homes = &body;
    applies(w, &command);
}

static void assert_advice(struct world *w, const char *name, const char *advice)
{
    struct scheduler_status *status = scheduler_status_brief(w->scheduler, name);

    assert_string_equal(status->advice, advice);
    scheduler_status_free(status);
}

static void test_it_waits_for_its_lost_home(void **state)
{
    static const char *const texts[] = {STICKY, STICKY "OnDisconnect=stop\n"};
    struct world w;

    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        begin(&w, texts[i]);
        watch(&w, DB);
        loses_power(&w, "a");
        advance(&w, 30 * TTL_MS);
        check_watched(&w);
        assert_string_equal(outcome_of(&w, DB), "unplaced");
        assert_reason(&w, DB, "its home, host-a, is lost");
        assert_reason(&w, DB, "start that machine again, or, only if it will not return,");
        assert_advice(&w, DB, "fleetctl explain db.service");
        assert_reason(&w, DB, "fleetctl move db.service --empty");
        leads(&w);
        opens_session(&w, "b");
        opens_session(&w, "c");
        advance(&w, 30 * TTL_MS);
        assert_nowhere_else(&w);
        opens_session(&w, "a");
        advance(&w, TTL_MS);
        assert_true(is_assigned(&w, "a", DB));
        world_done(&w);
    }
}

/* kubernetes#78756 */
static void test_move_is_the_way_out_when_the_home_is_gone(void **state)
{
    struct world w;

    for (unsigned removed = 0; removed < 2; removed++) {
        begin(&w, STICKY);
        loses_power(&w, "a");
        advance(&w, 3 * TTL_MS);
        (removed ? is_removed : is_confirmed_lost)(&w, "a");
        advance(&w, 3 * TTL_MS);
        assert_nowhere_else(&w);
        assert_reason(&w, DB, removed ? "its home, host-a, was removed" : "its home, host-a, is lost");
        assert_reason(&w, DB, "fleetctl move db.service --empty");
        user_moves(&w, DB, "c");
        assert_true(is_assigned(&w, "c", DB));
        world_done(&w);
    }
}

static void test_a_move_stops_it_first(void **state)
{
    struct world w;

    begin(&w, STICKY);
    assert_int_equal(registry_recorded_home(w.registry, DB)->directories.count, 1);
    user_moves(&w, DB, "c");
    assert_int_equal(registry_recorded_home(w.registry, DB)->directories.count, 0);
    advance(&w, TTL_MS);
    assert_false(is_assigned(&w, "a", DB) || is_assigned(&w, "c", DB));
    lets_go(&w, "a", DB);
    assert_true(is_assigned(&w, "c", DB));
    world_done(&w);
}

/* nomad#3074 */
static void test_a_drain_and_a_shutdown_leave_it(void **state)
{
    struct world w;

    begin(&w, STICKY);
    becomes(&w, "a", DRAINING);
    advance(&w, 30 * TTL_MS);
    assert_true(is_assigned(&w, "a", DB));
    assert_reason(&w, DB, "fleetctl move db.service MACHINE");
    becomes(&w, "a", ACTIVE);
    is_shut_down(&w, "a", true);
    advance(&w, 1000);
    assert_true(machine_of(&w, "a")->ready);
    loses_power(&w, "a");
    advance(&w, 30 * TTL_MS);
    assert_nowhere_else(&w);
    world_done(&w);
}

static void test_rebalance_leaves_it(void **state)
{
    struct scheduler_move *moves;
    struct world w;
    size_t count;
    bool more;

    begin(&w, STICKY);
    user_submits(&w, "pinned1.service", ON_A, LAUNCHED);
    user_submits(&w, "pinned2.service", ON_A, LAUNCHED);
    all_report(&w, "active");
    advance(&w, 30 * TTL_MS);
    moves = scheduler_moves(w.scheduler, 9, &count, &more);
    assert_int_equal(count, 0);
    scheduler_moves_free(moves, count);
    world_done(&w);
}

static void test_replaces_and_conflicts_leave_it(void **state)
{
    struct world w;

    begin(&w, STICKY);
    user_submits(&w, "boss.service", ON_A "Replaces=db.service\n", LAUNCHED);
    advance(&w, TTL_MS);
    assert_true(is_assigned(&w, "a", DB) && is_assigned(&w, "a", "boss.service"));
    user_submits(&w, "boss.service", ON_A "Conflicts=db.service\n", LAUNCHED);
    advance(&w, TTL_MS);
    assert_true(is_assigned(&w, "a", DB));
    assert_string_equal(placed_on(&w, "boss.service"), "");
    world_done(&w);
}

static void test_the_failure_limit_leaves_it(void **state)
{
    struct world w;

    begin(&w, STICKY "FailureLimitBurst=1\n");
    fails(&w, "a", DB, "done");
    advance(&w, 3 * TTL_MS);
    assert_string_equal(placed_on(&w, DB), "a");
    assert_string_equal(outcome_of(&w, DB), "failed");
    world_done(&w);
}

/* nomad#14977, nomad#5575 */
static void test_the_home_outlives_the_unit(void **state)
{
    struct world w;

    begin(&w, STICKY);
    user_submits(&w, "pinned.service", ON_A, LAUNCHED); /* Now "a" is the worst choice. */
    user_submits(&w, DB, NULL, INACTIVE);
    lets_go(&w, "a", DB);
    user_starts(&w, DB);
    assert_string_equal(placed_on(&w, DB), "a");
    user_destroys(&w, DB);
    lets_go(&w, "a", DB);
    becomes(&w, "a", CORDONED);
    user_submits(&w, DB, STICKY "Labels=new=revision\n", LAUNCHED);
    assert_string_equal(placed_on(&w, DB), "");
    assert_reason(&w, DB, "its home, host-a, cannot take it: the machine is cordoned");
    becomes(&w, "a", ACTIVE);
    assert_string_equal(placed_on(&w, DB), "a");
    world_done(&w);
}

static void test_a_replica_finds_its_home_again(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_applies(&w, "db@.service", PLAIN "StateDirectory=db-%i\n[X-Fleet]\nSticky=yes\nReplicas=3\n");
    assert_string_equal(placed_on(&w, "db@3.service"), "c");
    user_scales(&w, "db@.service", 1);
    lets_go(&w, "b", "db@2.service");
    lets_go(&w, "c", "db@3.service");
    user_submits(&w, "pinned1.service", ON_C, LAUNCHED);
    user_submits(&w, "pinned2.service", ON_C, LAUNCHED);
    user_scales(&w, "db@.service", 3);
    assert_string_equal(placed_on(&w, "db@2.service"), "b");
    assert_string_equal(placed_on(&w, "db@3.service"), "c");
    world_done(&w);
}

static void test_units_that_are_tied_to_it_stay_and_move_with_it(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_starts(&w, "base.service");
    user_submits(&w, DB, STICKY "MachineOf=base.service\n", LAUNCHED);
    user_submits(&w, "log.service", WITH(DB), LAUNCHED);
    all_report(&w, "active");
    loses_power(&w, "a");
    advance(&w, 30 * TTL_MS);
    assert_string_equal(placed_on(&w, "base.service"), "a");
    assert_string_equal(placed_on(&w, "log.service"), "");
    assert_reason(&w, "base.service", "host-a, the home of db.service (MachineOf=), is lost");
    user_moves(&w, DB, "c");
    assert_string_equal(placed_on(&w, "base.service"), "c");
    assert_string_equal(placed_on(&w, DB), "c");
    assert_string_equal(placed_on(&w, "log.service"), "c");
    world_done(&w);
}

/* The cluster of this world has reached its level by an upgrade. */
static void test_an_upgraded_cluster_moves_state_until_it_is_told_not_to(void **state)
{
    struct world w;

    begin(&w, STATEFUL);
    assert_string_equal(registry_setting(w.registry, "sticky_state"), "no");
    user_submits(&w, "cache.service", STATEFUL "[X-Fleet]\nSticky=no\n", LAUNCHED);
    loses_power(&w, "a");
    advance(&w, 3 * TTL_MS);
    assert_string_equal(placed_on(&w, DB), "c");
    assert_non_null(strstr(registry_unit(w.registry, DB)->reason, "its state stays on host-a"));
    cluster_sets(&w, "sticky_state", "yes");
    assert_string_equal(registry_recorded_home(w.registry, DB)->machine_id, machine_of(&w, "c")->id);
    assert_null(registry_recorded_home(w.registry, "cache.service"));
    world_done(&w);
}

static void test_a_unit_that_never_became_active_needs_no_directory(void **state)
{
    struct world w;
    uint64_t version;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, DB, STICKY, LAUNCHED);
    reports(&w, "a", DB, "active");
    advance(&w, HOME_USE_MS / 2);
    fails(&w, "a", DB, "done");
    advance(&w, TTL_MS);
    assert_int_equal(registry_recorded_home(w.registry, DB)->directories.count, 0);
    user_restarts(&w, DB);
    reports(&w, "a", DB, "active");
    advance(&w, 30 * TTL_MS);
    assert_int_equal(registry_recorded_home(w.registry, DB)->directories.count, 1);
    version = registry_version(w.registry);
    advance(&w, 30 * TTL_MS);
    assert_int_equal(registry_version(w.registry), version);
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_it_waits_for_its_lost_home),
        cmocka_unit_test(test_move_is_the_way_out_when_the_home_is_gone),
        cmocka_unit_test(test_a_move_stops_it_first),
        cmocka_unit_test(test_a_drain_and_a_shutdown_leave_it),
        cmocka_unit_test(test_rebalance_leaves_it),
        cmocka_unit_test(test_replaces_and_conflicts_leave_it),
        cmocka_unit_test(test_the_failure_limit_leaves_it),
        cmocka_unit_test(test_the_home_outlives_the_unit),
        cmocka_unit_test(test_a_replica_finds_its_home_again),
        cmocka_unit_test(test_units_that_are_tied_to_it_stay_and_move_with_it),
        cmocka_unit_test(test_an_upgraded_cluster_moves_state_until_it_is_told_not_to),
        cmocka_unit_test(test_a_unit_that_never_became_active_needs_no_directory),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
