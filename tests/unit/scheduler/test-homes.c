/* SPDX-License-Identifier: Apache-2.0 */
/* Sticky units: everything that moves other units leaves them at home. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <time.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/homes/departures.h"
#include "fleetd/scheduler/homes/restore.h"
#include "fleetd/scheduler/homes/uses.h"
#include "fleetd/scheduler/move/mover.h"
#include "fleetd/scheduler/reboots/obstacles.h"
#include "fleetd/scheduler/scenarios/scenario.h"
#include "fleetd/scheduler/status.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/homes/lost_uses.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world-parts.h"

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
        assert_reason(
            &w, DB,
            "restore a backup on another machine, and run: fleetctl move db.service MACHINE --copied; "
            "without a backup, start the unit without its state: fleetctl move db.service --empty");
        user_submits(&w, "backup-data.service", PLAIN "[X-Fleet]\nMayNotify=backup\n", INACTIVE);
        assert_reason(&w, DB, "restore its backup: fleetctl restore --lost db.service; without");
        user_moves(&w, DB, "c");
        assert_true(is_assigned(&w, "c", DB));
        assert_non_null(strstr(registry_unit(w.registry, DB)->reason, "the home of its data"));
        world_done(&w);
    }
}

static void test_a_unit_that_becomes_sticky_in_a_handover_stays(void **state)
{
    struct world w;

    begin(&w, STATEFUL "[X-Fleet]\nSticky=no\n");
    becomes(&w, "a", DRAINING);
    user_submits(&w, DB, STICKY, LAUNCHED);
    assert_string_equal(placed_on(&w, DB), "b");
    assert_true(registry_in_handover(registry_unit(w.registry, DB)));
    begins(&w, "b", DB);
    becomes(&w, "b", DRAINING);
    reports(&w, "b", DB, "active");
    advance(&w, 10 * TTL_MS);
    assert_string_equal(placed_on(&w, DB), "b");
    lets_go(&w, "a", DB);
    advance(&w, TTL_MS);
    assert_string_equal(registry_recorded_home(w.registry, DB)->machine_id, machine_of(&w, "b")->id);
    world_done(&w);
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

#define PG                "pg.service"
#define ROWS(name, lines) "[X-Fleet-Quadlet]\nFile=" name ".container\n[Container]\nImage=localhost/x\n" lines

static void with_podman(struct world *w)
{
    three_machines(w);
    gets_metadata(w, "a", "podman", "5");
    gets_metadata(w, "b", "podman", "5");
    gets_metadata(w, "c", "podman", "5");
}

static void test_a_renamed_unit_continues_the_data(void **state)
{
    struct world w;

    begin(&w, STICKY);
    user_submits(&w, "pinned.service", ON_A, LAUNCHED);
    user_destroys(&w, DB);
    user_submits(&w, PG, STICKY, LAUNCHED);
    assert_string_equal(placed_on(&w, PG), "a");
    assert_false(is_assigned(&w, "a", PG));
    lets_go(&w, "a", DB);
    assert_true(is_assigned(&w, "a", PG));
    assert_int_equal(registry_recorded_home(w.registry, PG)->directories.count, 1);
    user_moves(&w, PG, "c");
    user_destroys(&w, PG);
    user_submits(&w, DB, STICKY, LAUNCHED);
    assert_string_equal(placed_on(&w, DB), "c");
    world_done(&w);
}

/* swarmpit#559 */
static void test_a_renamed_unit_waits_for_the_lost_data(void **state)
{
    struct world w;

    begin(&w, STICKY);
    loses_power(&w, "a");
    advance(&w, 3 * TTL_MS);
    user_destroys(&w, DB);
    user_submits(&w, PG, STICKY, LAUNCHED);
    assert_reason(&w, PG, "host-a, the home of db.service (same data), is lost");
    user_moves(&w, DB, "c");
    assert_true(is_assigned(&w, "c", PG));
    world_done(&w);
}

/* classicswarm#1529 */
static void test_a_reader_follows_the_volume(void **state)
{
    static const char *const writers[] = {ROWS("db", "Volume=rows:/data\n"),
                                          ROWS("db", "PodmanArgs=-v rows:/data\n"),
                                          ROWS("db", "PodmanArgs=--mount=type=volume,src=rows,dst=/data\n")};
    struct world w;

    for (size_t i = 0; i < ARRAY_SIZE(writers); i++) {
        with_podman(&w);
        raise_level(&w);
        user_submits(&w, "copy.service", ROWS("copy", "Volume=rows:/data:ro\n[Service]\nType=oneshot\n"),
                     LOADED);
        user_submits(&w, DB, writers[i], LAUNCHED);
        reports(&w, "b", DB, "active");
        advance(&w, TTL_MS);
        assert_string_equal(placed_on(&w, "copy.service"), "b");
        user_moves(&w, DB, "c");
        assert_string_equal(placed_on(&w, "copy.service"), "c");
        world_done(&w);
    }
}

/* moby#26445 */
static void test_units_that_are_kept_apart_have_their_own_data(void **state)
{
    struct world w;

    begin(&w, STICKY);
    user_submits(&w, PG, STICKY "Conflicts=db.service\n", LAUNCHED);
    assert_string_equal(placed_on(&w, PG), "b");
    user_applies(&w, "r@.service", PLAIN "StateDirectory=r\n[X-Fleet]\nSticky=yes\nReplicas=1\n");
    user_scales(&w, "r@.service", 2);
    assert_string_equal(placed_on(&w, "r@1.service"), "c");
    assert_string_equal(placed_on(&w, "r@2.service"), "a");
    world_done(&w);
}

static void test_a_home_binds_only_if_the_unit_may_have_started(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, DB, STICKY, LAUNCHED);
    refuses(&w, "a", DB, "inactive");
    assert_null(registry_binding(w.registry, registry_unit(w.registry, DB)));
    loses_power(&w, "a");
    advance(&w, 3 * TTL_MS);
    assert_reason(&w, DB, "its home, host-a, is lost");
    user_destroys(&w, DB);
    user_submits(&w, DB, STICKY, LAUNCHED);
    reports(&w, "b", DB, "active");
    refuses(&w, "b", DB, "inactive");
    assert_non_null(registry_binding(w.registry, registry_unit(w.registry, DB)));
    world_done(&w);
}

static void test_an_empty_home_binds_while_its_container_starts(void **state)
{
    struct world w;

    with_podman(&w);
    raise_level(&w);
    user_submits(&w, DB, ROWS("db", "Volume=rows:/data\n"), LAUNCHED);
    refuses(&w, "a", DB, "inactive");
    assert_int_equal(registry_recorded_home(w.registry, DB)->stage, HOME_EMPTY);
    reports_sub(&w, "a", DB, "activating", "start");
    becomes(&w, "a", DRAINING);
    advance(&w, HOME_LONG_START_MS / 2);
    assert_string_equal(placed_on(&w, DB), "a");
    refuses(&w, "a", DB, "inactive");
    advance(&w, 3 * TTL_MS);
    lets_go(&w, "a", DB);
    advance(&w, TTL_MS);
    assert_string_equal(placed_on(&w, DB), "b");
    world_done(&w);
}

static void begin_departure(struct world *w)
{
    three_machines(w);
    raise_level(w);
    user_submits(w, DB, STICKY, LAUNCHED);
    refuses(w, "a", DB, "inactive");
    becomes(w, "a", DRAINING);
    advance(w, DEPARTURE_MAX_MS / 2);
    assert_string_equal(placed_on(w, DB), "a");
    assert_false(is_assigned(w, "a", DB));
}

static void test_a_unit_leaves_an_empty_home_after_its_machine_has_removed_it(void **state)
{
    struct world w;

    begin_departure(&w);
    lets_go(&w, "a", DB);
    advance(&w, 100);
    assert_true(is_assigned(&w, "b", DB));
    world_done(&w);
}

static void test_a_start_during_a_departure_binds_the_unit(void **state)
{
    struct world w;

    begin_departure(&w);
    reports(&w, "a", DB, "active");
    lets_go(&w, "a", DB);
    advance(&w, 3 * TTL_MS);
    assert_int_equal(registry_recorded_home(w.registry, DB)->stage, HOME_USED);
    assert_true(is_assigned(&w, "a", DB));
    assert_nowhere_else(&w);
    world_done(&w);
}

static void test_a_late_machine_keeps_its_unit_and_holds_up_no_other(void **state)
{
    struct world w;

    for (unsigned has_started = 0; has_started < 2; has_started++) {
        begin_departure(&w);
        user_submits(&w, "web.service", PLAIN, LAUNCHED);
        advance(&w, DEPARTURE_MAX_MS);
        assert_string_not_equal(placed_on(&w, "web.service"), "");
        advance(&w, 3 * TTL_MS);
        assert_string_equal(placed_on(&w, DB), "a");
        assert_false(is_assigned(&w, "a", DB));
        if (has_started)
            reports(&w, "a", DB, "active");
        lets_go(&w, "a", DB);
        advance(&w, TTL_MS);
        assert_int_equal(streq(placed_on(&w, DB), "a"), has_started);
        assert_true(is_assigned(&w, placed_on(&w, DB), DB));
        world_done(&w);
    }
}

static void packer_places_on_empty_home(struct world *w)
{
    with_podman(w);
    raise_level(w);
    user_submits(w, DB, ROWS("db", "Volume=rows:/data\n") "[X-Fleet]\nScheduler=packer\n", LAUNCHED);
    packer_places(w, registry_version(w->registry), DB, "host-a");
    refuses(w, "a", DB, "inactive");
}

static void test_another_scheduler_stops_no_start_on_an_empty_home(void **state)
{
    struct world w;

    packer_places_on_empty_home(&w);
    reports_sub(&w, "a", DB, "activating", "start");
    packer_places(&w, registry_version(w.registry), DB, "host-b");
    assert_true(is_assigned(&w, "a", DB));
    assert_int_equal(w.answer.count, 1);
    assert_string_not_equal(w.answer.items[0], "");
    world_done(&w);
}

static void test_a_refused_request_of_another_scheduler_begins_no_departure(void **state)
{
    struct world w;

    packer_places_on_empty_home(&w);
    user_submits(&w, "rival.service", PLAIN "[X-Fleet]\nScheduler=packer\nConflicts=" DB "\n", LAUNCHED);
    packer_places(&w, registry_version(w.registry), "rival.service", "host-b");
    packer_places(&w, registry_version(w.registry), DB, "host-b");
    assert_true(is_assigned(&w, "a", DB));
    assert_int_equal(w.answer.count, 1);
    assert_non_null(strstr(w.answer.items[0], "rival.service"));
    world_done(&w);
}

static void test_a_placement_waits_for_the_departure_that_makes_room(void **state)
{
    struct world w;

    for (unsigned starts = 0; starts < 2; starts++) {
        packer_places_on_empty_home(&w);
        user_submits(&w, "rival.service", PLAIN "[X-Fleet]\nScheduler=packer\nConflicts=" DB "\n", LAUNCHED);
        packer_places_both(&w, registry_version(w.registry), DB, "host-b", "rival.service", "host-a");
        assert_string_equal(placed_on(&w, "rival.service"), "");
        if (starts)
            reports(&w, "a", DB, "active");
        lets_go(&w, "a", DB);
        advance(&w, 2 * DEPARTURE_MAX_MS);
        assert_string_equal(placed_on(&w, DB), starts ? "a" : "b");
        assert_string_equal(placed_on(&w, "rival.service"), starts ? "" : "a");
        assert_int_equal(w.answer.count, 2);
        world_done(&w);
    }
}

static void test_another_scheduler_waits_for_a_departure(void **state)
{
    enum { REMOVES, STARTS, IS_LATE, OUTCOMES };
    struct world w;

    for (unsigned outcome = 0; outcome < OUTCOMES; outcome++) {
        packer_places_on_empty_home(&w);
        packer_places(&w, registry_version(w.registry), DB, "host-b");
        assert_string_equal(placed_on(&w, DB), "a");
        assert_false(is_assigned(&w, "a", DB));
        if (outcome == STARTS)
            reports(&w, "a", DB, "active");
        if (outcome != IS_LATE)
            lets_go(&w, "a", DB);
        advance(&w, 2 * DEPARTURE_MAX_MS);
        assert_string_equal(placed_on(&w, DB), outcome == REMOVES ? "b" : "a");
        assert_int_equal(w.answer.count, 1);
        assert_int_equal(streq(w.answer.items[0], ""), outcome == REMOVES);
        world_done(&w);
    }
}

static void test_a_departure_ends_with_its_cause(void **state)
{
    struct world w;

    begin_departure(&w);
    becomes(&w, "a", ACTIVE);
    lets_go(&w, "a", DB);
    advance(&w, 100);
    assert_true(is_assigned(&w, "a", DB));
    world_done(&w);
}

static void test_a_start_without_an_end_may_have_written_data(void **state)
{
    struct world w;

    for (unsigned reboots = 0; reboots < 2; reboots++) {
        with_podman(&w);
        raise_level(&w);
        user_submits(&w, DB, ROWS("db", "Volume=rows:/data\n"), LAUNCHED);
        refuses(&w, "a", DB, "inactive");
        reports_sub(&w, "a", DB, "activating", "start");
        advance(&w, reboots ? 12000 : 2500);
        if (reboots)
            refuses(&w, "a", DB, "inactive");
        user_destroys(&w, DB);
        assert_non_null(registry_recorded_home(w.registry, DB));
        world_done(&w);
    }
}

static void registers_boot(struct world *w, const char *name)
{
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.machine_id = machine_of(w, name)->id;
    body.server_id = registry_machine(w->registry, body.machine_id)->server_id;
    body.level = w->level;
    body.boot_id = (char *)"c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1";
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    applies(w, &command); /* After a restore, the first boot id tells of no boot. */
    body.boot_id = (char *)"c2c2c2c2c2c2c2c2c2c2c2c2c2c2c2c2";
    applies(w, &command);
}

static void test_a_boot_may_hide_a_first_start(void **state)
{
    struct world w;

    for (unsigned retries = 0; retries < 2; retries++) {
        with_podman(&w);
        raise_level(&w);
        user_submits(&w, DB, ROWS("db", "Volume=rows:/data\n"), LAUNCHED);
        if (retries)
            refuses(&w, "a", DB, "inactive");
        reports_sub(&w, "a", DB, "activating", "start");
        registers_boot(&w, "a");
        assert_int_equal(registry_recorded_home(w.registry, DB)->stage, HOME_USED);
        world_done(&w);
    }
}

/* Takes a move from "a" to "b" as far as this phase. */
static void move_reaches(struct world *w, const char *unit, enum move_phase phase)
{
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.unit = (char *)unit;
    body.to = machine_of(w, "b")->id;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_MOVE;
    command.change_move = &body;
    for (; body.phase <= phase; body.phase++) {
        applies(w, &command);
        body.id = registry_open_moves(w->registry)->id;
    }
}

static void test_the_last_copy_waits_for_a_destroyed_writer(void **state)
{
    struct world w;

    begin(&w, STICKY);
    user_destroys(&w, DB);
    user_submits(&w, PG, STICKY, LAUNCHED);
    move_reaches(&w, PG, MOVE_STOPPING);
    advance(&w, 1000);
    assert_reason(&w, PG, "stopping db.service");
    lets_go(&w, "a", DB);
    advance(&w, 1000);
    assert_reason(&w, PG, "copying the rest");
    world_done(&w);
}

static void test_a_start_waits_for_a_destroyed_writer_without_a_home(void **state)
{
    struct world w;

    begin(&w, STICKY);
    user_destroys(&w, DB);
    user_submits(&w, PG, STICKY, LAUNCHED);
    user_moves(&w, PG, "a");
    advance(&w, 1000);
    assert_null(registry_recorded_home(w.registry, DB));
    assert_false(is_assigned(&w, "a", PG));
    lets_go(&w, "a", DB);
    assert_true(is_assigned(&w, "a", PG));
    world_done(&w);
}

static void test_a_move_waits_for_a_run_that_begins_at_its_stop(void **state)
{
    struct world w;

    begin(&w, STICKY);
    user_submits(&w, "dump.service", WITH(DB), LOADED);
    user_submits(&w, "dump.timer", "[Timer]\nOnCalendar=daily\n", LAUNCHED);
    reports(&w, "a", "dump.service", "inactive");
    reports(&w, "a", "dump.timer", "active");
    move_reaches(&w, DB, MOVE_STOPPING);
    advance(&w, 1000);
    assert_false(is_assigned(&w, "a", "dump.timer"));
    assert_true(is_assigned(&w, "a", "dump.service"));
    reports_sub(&w, "a", "dump.service", "active", "running");
    lets_go(&w, "a", "dump.timer");
    advance(&w, 1000);
    assert_true(is_assigned(&w, "a", DB) && is_assigned(&w, "a", "dump.service"));
    assert_reason(&w, DB, "the run of dump.service has not ended");
    reports(&w, "a", "dump.service", "inactive");
    assert_false(is_assigned(&w, "a", DB) || is_assigned(&w, "a", "dump.service"));
    world_done(&w);
}

static void joins_with(struct world *w, const char *name, Fleet__DataUse use)
{
    Fleet__DataUse *list[] = {&use};

    registers(w, name, NULL);
    scheduler_take_data_uses(w->scheduler, machine_of(w, name)->id,
                             &(Fleet__SessionOpen){.data_uses = list, .n_data_uses = 1});
    opens_session(w, name);
    advance(w, 1000);
}

static void joins_with_use(struct world *w, const char *name, uint64_t generation)
{
    joins_with(w, name, (Fleet__DataUse){.name = "db", .generation = generation});
}

/* Returns the version of the backup. */
static uint64_t restore_on_a(struct world *w)
{
    const uint64_t backup = registry_version(w->registry);

    loses_power(w, "a");
    is_restored(w, "a");
    leads(w);
    return backup;
}

static void test_a_backup_of_an_older_level_is_verified(void **state)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    struct world w;

    body.level = FEATURE_LEVEL_DATA - 1;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    for (unsigned has_moved = 0; has_moved < 2; has_moved++) {
        uint64_t backup;

        three_machines(&w);
        applies(&w, &command);
        user_submits(&w, DB, STICKY, LAUNCHED);
        backup = restore_on_a(&w);
        opens_session(&w, "a");
        joins_with_use(&w, "c", 0);
        assert_false(is_assigned(&w, "a", DB));
        joins_with(&w, "b", (Fleet__DataUse){.name = DB, .generation = backup + has_moved});
        assert_int_equal(is_assigned(&w, "a", DB), !has_moved);
        raise_level(&w);
        advance(&w, TTL_MS);
        assert_int_equal(is_assigned(&w, "a", DB), !has_moved);
        assert_int_equal(registry_recorded_home(w.registry, DB)->rival_id[0] != '\0', has_moved);
        world_done(&w);
    }
}

static void test_only_a_home_can_say_that_its_data_has_left(void **state)
{
    struct world w;

    for (unsigned is_home = 0; is_home < 2; is_home++) {
        uint64_t backup;

        begin(&w, STICKY);
        backup = restore_on_a(&w);
        joins_with(&w, is_home ? "a" : "b",
                   (Fleet__DataUse){.name = DB, .generation = backup + 1, .left = true});
        joins_with_use(&w, is_home ? "b" : "a", 0);
        joins_with_use(&w, "c", 0);
        assert_int_equal(is_assigned(&w, "a", DB), !is_home);
        if (is_home)
            assert_reason(&w, DB, "the data was moved or deleted since");
        world_done(&w);
    }
}

static void test_a_unit_that_the_backup_lacks_does_not_start_empty(void **state)
{
    struct world w;

    for (unsigned i = 0; i < 12; i++) {
        const bool had_data = i % 2, boots_early = i >= 4;
        uint64_t backup;

        three_machines(&w);
        raise_level(&w);
        backup = restore_on_a(&w);
        opens_session(&w, "a");
        advance(&w, 3 * TTL_MS);
        user_submits(&w, DB, STICKY, i % 4 < 2 ? LAUNCHED : LOADED);
        joins_with_use(&w, "c", 0);
        if (i >= 8)
            registers(&w, "b", NULL); /* It has not reported its uses yet. */
        if (boots_early)
            registers_boot(&w, "a");
        assert_reason(&w, DB, "waits until all machines have joined");
        if (had_data && !boots_early)
            leads(&w); /* Until "a" calls, the registry has the use, but no rival. */
        joins_with_use(&w, "b", backup + had_data);
        assert_int_equal(is_assigned(&w, "a", DB), !had_data);
        if (had_data) {
            advance(&w, 1000);
            registers_boot(&w, "a");
            leads(&w);
            opens_session(&w, "a");
            opens_session(&w, "b");
            opens_session(&w, "c");
            assert_reason(&w, DB, "host-b has had the data before the restore");
            assert_nowhere_else(&w);
            user_moves(&w, DB, "b");
            assert_true(is_assigned(&w, "b", DB));
        }
        world_done(&w);
    }
}

static void test_a_boot_may_hide_a_first_start_after_a_restore(void **state)
{
    struct registry *restored;
    struct world w;

    with_podman(&w);
    raise_level(&w);
    restore_on_a(&w);
    opens_session(&w, "a");
    user_submits(&w, DB, STICKY, LAUNCHED);
    joins_with_use(&w, "b", 0);
    joins_with_use(&w, "c", 0);
    assert_true(is_assigned(&w, "a", DB));
    registers_boot(&w, "a");
    restored = registry_from_snapshot(&w);
    assert_int_equal(registry_recorded_home(restored, DB)->stage, HOME_BOOTED);
    registry_free(restored);
    refuses(&w, "a", DB, "inactive");
    advance(&w, 1000);
    assert_int_equal(registry_recorded_home(w.registry, DB)->stage, HOME_USED);
    world_done(&w);
}

static void test_a_new_leader_knows_the_data_of_a_lost_machine(void **state)
{
    struct world w;

    for (unsigned i = 0; i < 4; i++) {
        const bool had_data = i % 2, is_in_backup = i < 2;
        uint64_t backup;

        three_machines(&w);
        raise_level(&w);
        if (is_in_backup)
            user_submits(&w, DB, STICKY, LAUNCHED);
        backup = restore_on_a(&w);
        opens_session(&w, "a");
        joins_with_use(&w, "b", backup + had_data);
        loses_power(&w, "b");
        leads(&w);
        opens_session(&w, "a");
        joins_with_use(&w, "c", 0);
        advance(&w, 3 * TTL_MS);
        if (!is_in_backup)
            user_submits(&w, DB, STICKY, LAUNCHED);
        assert_int_equal(is_assigned(&w, "a", DB), !had_data);
        if (had_data) {
            assert_reason(&w, DB, "and host-b has");
            user_moves(&w, DB, "a");
            assert_true(is_assigned(&w, "a", DB));
        }
        NAME_MAP_FOREACH (const struct lost_use, use, registry_lost_uses(w.registry))
            assert_true(lost_use_is_settled(use));
        world_done(&w);
    }
}

static void test_a_machine_stores_few_uses_and_only_once(void **state)
{
    struct world w;
    uint64_t backup;

    three_machines(&w);
    raise_level(&w);
    backup = restore_on_a(&w);
    joins_with_use(&w, "c", 0);
    joins_with_use(&w, "c", backup + 1);
    assert_int_equal(name_map_count(registry_lost_uses(w.registry)), 0);
    for (unsigned i = 0; i < STORED_USES_MAX + 10; i++) {
        _cleanup_(freep) char *name = xasprintf("db%u", i);
        Fleet__DataUse *use = &(Fleet__DataUse){.name = name, .generation = backup + 1};

        scheduler_take_data_uses(w.scheduler, machine_of(&w, "b")->id,
                                 &(Fleet__SessionOpen){.data_uses = &use, .n_data_uses = 1});
    }
    advance(&w, 1000);
    assert_int_equal(name_map_count(registry_lost_uses(w.registry)), STORED_USES_MAX);
    world_done(&w);
}

/* DB has written its data on "a". PG names the same data, and has left a home on "b". Both are destroyed. */
static void leave_two_homes(struct world *w, bool has_started)
{
    begin(w, STICKY);
    user_submits(w, PG, STICKY "Conflicts=" DB "\n", LAUNCHED);
    if (has_started)
        all_report(w, "active");
    advance(w, TTL_MS);
    user_destroys(w, PG);
    user_destroys(w, DB);
    lets_go(w, "b", PG);
    lets_go(w, "a", DB);
}

static void test_no_unit_returns_to_a_home_that_may_be_empty(void **state)
{
    struct world w;

    for (unsigned has_started = 0; has_started < 2; has_started++) {
        leave_two_homes(&w, has_started);
        user_submits(&w, PG, STICKY, LAUNCHED);
        assert_int_equal(is_assigned(&w, "b", PG), has_started);
        if (!has_started) {
            assert_reason(&w, PG, "may never have had the data, which another unit has written on host-a");
            assert_int_equal(registry_recorded_home(w.registry, PG)->rival_cause, RIVAL_PROVEN);
            user_moves(&w, PG, "b");
            user_destroys(&w, PG);
            lets_go(&w, "b", PG);
            user_submits(&w, PG, STICKY, LAUNCHED); /* The user's choice stays. */
            assert_true(is_assigned(&w, "b", PG));
        }
        world_done(&w);

        leave_two_homes(&w, has_started);
        user_submits(&w, "third.service", STICKY, LAUNCHED);
        assert_true(is_assigned(&w, has_started ? "b" : "a", "third.service"));
        world_done(&w);
    }
}

static void test_a_start_that_was_only_begun_proves_no_home(void **state)
{
    struct world w;

    begin(&w, STICKY);
    user_submits(&w, PG, STICKY "Conflicts=" DB "\n", LAUNCHED);
    reports_sub(&w, "b", PG, "activating", "start");
    user_destroys(&w, PG);
    user_destroys(&w, DB);
    lets_go(&w, "b", PG);
    lets_go(&w, "a", DB);
    assert_int_equal(registry_recorded_home(w.registry, PG)->stage, HOME_USED);
    user_submits(&w, PG, STICKY, LAUNCHED);
    assert_false(is_assigned(&w, "b", PG));
    assert_reason(&w, PG, "may never have had the data, which another unit has written on host-a");
    user_moves(&w, PG, "b");
    assert_true(is_assigned(&w, "b", PG));
    world_done(&w);
}

static void test_a_volume_in_the_arguments_outranks_start_first(void **state)
{
    struct world w;

    with_podman(&w);
    raise_level(&w);
    user_applies(&w, DB, ROWS("db", "PodmanArgs=-v rows:/data\n[X-Fleet]\nUpdateOrder=start-first\n"));
    all_report(&w, "active");
    advance(&w, TTL_MS);
    user_applies(&w, DB, ROWS("db", "PodmanArgs=-v rows:/new\n[X-Fleet]\nUpdateOrder=start-first\n"));
    advance(&w, TTL_MS);
    loses_power(&w, "a");
    advance(&w, 3 * TTL_MS);
    assert_string_equal(placed_on(&w, DB), "a");
    world_done(&w);
}

static void test_a_group_meets_the_writer_of_new_data(void **state)
{
    static const char *const groups[][2] = {
        {ROWS("copy", "Volume=rows:/data:ro\n"), WITH("copy.service")},
        {PLAIN, ROWS("log", "Volume=rows:/data:ro\n[X-Fleet]\nMachineOf=copy.service\n")},
        {ROWS("copy", "Volume=rows:/data:ro\n[X-Fleet]\nReplaces=log.service\n"), PLAIN},
    };
    struct world w;

    for (size_t i = 0; i < ARRAY_SIZE(groups); i++) {
        with_podman(&w);
        raise_level(&w);
        user_submits(&w, "log.service", groups[i][1], LAUNCHED);
        user_applies_both(&w, "copy.service", groups[i][0], DB, ROWS("db", "Volume=rows:/data\n"));
        assert_string_not_equal(placed_on(&w, DB), "");
        assert_true(is_assigned(&w, placed_on(&w, DB), "copy.service"));
        world_done(&w);
    }
}

/* The processor time of many searches among this many owners of one directory. */
static clock_t time_searches(unsigned owners)
{
    struct world w;
    clock_t spent;

    begin(&w, STICKY);
    for (unsigned i = 0; i < owners; i++) {
        _cleanup_(freep) char *name = xasprintf("db%u.service", i);

        user_submits(&w, name, STICKY, LAUNCHED);
    }
    spent = clock();
    for (unsigned i = 0; i < 10000; i++)
        assert_true(registry_data_of(w.registry, registry_unit(w.registry, DB)).binds);
    spent = clock() - spent;
    world_done(&w);
    return spent;
}

static void test_a_search_does_not_visit_all_owners(void **state)
{
    assert_true(time_searches(60) < 8 * time_searches(2));
}

static void test_a_restore_starts_no_unit_on_old_data(void **state)
{
    struct world w;

    for (unsigned has_moved = 0; has_moved < 2; has_moved++) {
        uint64_t backup;

        begin(&w, STICKY);
        backup = registry_version(w.registry);
        loses_power(&w, "a");
        is_restored(&w, "a");
        leads(&w);
        opens_session(&w, "a");
        joins_with_use(&w, "c", 0);
        advance(&w, 3 * TTL_MS);
        assert_reason(&w, DB, "waits until all machines have joined");
        joins_with_use(&w, "b", backup + has_moved);
        assert_int_equal(is_assigned(&w, "a", DB), !has_moved);
        assert_nowhere_else(&w);
        if (has_moved) {
            _cleanup_(freep) char *why = NULL; /* What a rolling reboot says. */

            scheduler_outcome_on(w.scheduler, registry_unit(w.registry, DB),
                                 host_find(w.scheduler->hosts, registry_unit(w.registry, DB)->target), &why,
                                 NULL);
            assert_non_null(strstr(why, "host-b has used the data since"));
            assert_reason(
                &w, DB, "its home, host-a, is from a backup or recovery, and host-b has used the data since");
            user_moves(&w, DB, "b");
            assert_true(is_assigned(&w, "b", DB));
        }
        world_done(&w);
    }
}

static void test_a_recovery_starts_no_unit_on_old_data(void **state)
{
    struct world w;

    for (unsigned has_moved = 0; has_moved < 2; has_moved++) {
        uint64_t last;

        begin(&w, STICKY);
        last = registry_version(w.registry);
        loses_power(&w, "a");
        registry_renew(w.registry, &(struct registry_renewal){.history = {1, {5}}, .machine_id = "none"});
        leads(&w);
        opens_session(&w, "a");
        joins_with_use(&w, "c", 0);
        joins_with_use(&w, "b", last + has_moved);
        assert_int_equal(is_assigned(&w, "a", DB), !has_moved);
        world_done(&w);
    }
}

static void test_units_of_one_request_meet_at_new_data(void **state)
{
    static const char *const pairs[][2] = {
        {STICKY, STICKY},
        {ROWS("db", "Volume=rows:/data:ro\n"), ROWS("pg", "Volume=rows:/data\n")},
        {ROWS("db", "Volume=x:/x\nVolume=y:/y:ro\n"), ROWS("pg", "Volume=x:/x:ro\nVolume=y:/y\n")},
    };
    struct world w;

    for (size_t i = 0; i < ARRAY_SIZE(pairs); i++) {
        with_podman(&w);
        raise_level(&w);
        user_applies_both(&w, DB, pairs[i][0], PG, pairs[i][1]);
        assert_true(is_assigned(&w, placed_on(&w, DB), PG));
        world_done(&w);
    }
}

static void test_a_subdirectory_is_part_of_the_data(void **state)
{
    struct world w;

    begin(&w, STICKY);
    user_submits(&w, PG, PLAIN "StateDirectory=db/logs/old\n", LAUNCHED);
    assert_string_equal(placed_on(&w, PG), "a");
    user_submits(&w, "r@1.service", PLAIN "StateDirectory=db/%i\n", LAUNCHED);
    assert_string_equal(placed_on(&w, "r@1.service"), "b");
    world_done(&w);
}

static void test_a_drain_says_why_a_skipped_unit_stays(void **state)
{
    struct world w;
    Fleet__UnitReport *report;

    begin(&w, STICKY "[Service]\nType=oneshot\n");
    strcpy(item_of(machine_of(&w, "a"), DB)->active, "inactive");
    report = report_new(item_of(machine_of(&w, "a"), DB), false, machine_of(&w, "a")->shares_taken);
    report->skipped = xstrdup("ConditionPathExists=/x");
    deliver_report(&w, machine_of(&w, "a"), report);
    assert_reason(&w, DB, "ConditionPathExists=/x");
    becomes(&w, "a", DRAINING);
    advance(&w, TTL_MS);
    assert_reason(&w, DB, "fleetctl move db.service MACHINE");
    world_done(&w);
}

static void test_a_rename_among_many_owners(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    for (unsigned i = 1; i <= 30; i++) {
        _cleanup_(freep) char *name = xasprintf("db@%u.service", i);

        user_submits(&w, name, STICKY, LAUNCHED);
    }
    all_report(&w, "active");
    user_destroys(&w, "db@30.service");
    user_submits(&w, "pg@30.service", STICKY, LAUNCHED);
    assert_string_equal(placed_on(&w, "pg@30.service"), "c");
    assert_false(is_assigned(&w, "c", "pg@30.service"));
    lets_go(&w, "c", "db@30.service");
    assert_true(is_assigned(&w, "c", "pg@30.service"));
    world_done(&w);
}

static void test_a_clean_reopens_no_dispute(void **state)
{
    enum { SAME_LEADER, NEW_LEADER, LATER_USE, NO_MOVE, COUNT };

    for (unsigned i = 0; i < 2 * COUNT; i++) {
        const unsigned variant = i / 2;
        const bool is_late = i % 2;
        struct world w;
        uint64_t backup;

        begin(&w, STICKY);
        backup = restore_on_a(&w);
        joins_with_use(&w, "a", 0);
        joins_with_use(&w, "b", is_late ? 0 : backup + 1);
        joins_with_use(&w, "c", 0);
        joins_with_use(&w, "d", is_late ? backup + 1 : 0);
        if (variant != NO_MOVE)
            user_moves(&w, DB, "a");
        user_destroys(&w, DB);
        if (variant != NO_MOVE || is_late)
            lets_go(&w, "a", DB);
        user_cleans(&w, DB, "a");
        if (variant == NEW_LEADER) {
            leads(&w);
            for (const char *name = "abcd"; *name != '\0'; name++)
                joins_with_use(&w, (char[]){*name, '\0'}, *name == (is_late ? 'd' : 'b') ? backup + 1 : 0);
        }
        if (variant == LATER_USE)
            joins_with_use(&w, "e", backup + 2);
        user_submits(&w, DB, STICKY, LAUNCHED);
        assert_int_equal(is_assigned(&w, "a", DB), variant < LATER_USE);
        world_done(&w);
    }
}

static bool reboot_waits_for_move(struct world *w, const char *machine)
{
    _cleanup_(reboot_stops_done) struct reboot_stops stops = {0};
    _cleanup_(freep) char *why = NULL;

    reboot_predict_stops(w->scheduler, machine_of(w, machine)->id, &stops);
    why = reboot_stranded_obstacle(&stops);
    return why != NULL && strstr(why, "fleetctl move " DB) != NULL;
}

static void test_a_late_machine_disputes_a_home_once(void **state)
{
    struct world w;

    for (unsigned has_moved = 0; has_moved < 2; has_moved++) {
        uint64_t backup;

        begin(&w, STICKY);
        backup = restore_on_a(&w);
        joins_with_use(&w, "a", 0);
        joins_with_use(&w, "b", 0);
        joins_with_use(&w, "c", 0);
        all_report(&w, "active");
        joins_with_use(&w, "c", backup + 1); /* Its word has counted before. */
        assert_string_equal(outcome_of(&w, DB), "active");
        joins_with_use(&w, "d", has_moved ? backup + 2 : backup);
        assert_true(is_assigned(&w, "a", DB));
        assert_int_equal(registry_recorded_home(w.registry, DB)->rival_id[0] != '\0', has_moved);
        assert_int_equal(reboot_waits_for_move(&w, "a"), has_moved);
        if (has_moved) {
            assert_reason(&w, DB, "host-d has used the data since");
            loses_power(&w, "a");
            opens_session(&w, "a");
            assert_false(is_assigned(&w, "a", DB));
            user_moves(&w, DB, "a");
            leads(&w);
            joins_with(&w, "d", (Fleet__DataUse){.name = DB, .generation = backup + 2});
            opens_session(&w, "a");
            assert_true(is_assigned(&w, "a", DB));
        }
        world_done(&w);
    }
}

static void test_no_automatic_rollback_to_data_that_stayed_behind(void **state)
{
    struct world w;

    for (unsigned has_moved = 0; has_moved < 2; has_moved++) {
        const struct registry_revision *last;

        three_machines(&w);
        raise_level(&w);
        user_applies(&w, DB, STICKY "UpdateWatchSec=1\n");
        all_report(&w, "active");
        advance(&w, TTL_MS);
        user_applies(&w, DB, PLAIN "StateDirectory=new\n[X-Fleet]\nSticky=yes\nUpdateOnFailure=rollback\n");
        if (has_moved) {
            user_moves(&w, DB, "c");
            lets_go(&w, "a", DB);
        }
        start_fails(&w, has_moved ? "c" : "a", DB);
        advance(&w, 2000);
        last = registry_newest_revision(registry_unit(w.registry, DB));
        assert_int_equal(last->back, !has_moved);
        assert_int_equal(strstr(last->reason, "host-c may lack /var/lib/db") != NULL, has_moved);
        world_done(&w);
    }
}

static void test_the_plan_sends_a_lost_reader_to_its_data(void **state)
{
    struct scenario scenario = {0};
    struct scenario_outcome *outcome;
    struct world w;

    with_podman(&w);
    raise_level(&w);
    user_submits(&w, "copy.service", ROWS("copy", "Volume=rows:/data:ro\n[Service]\nType=oneshot\n"),
                 LAUNCHED);
    all_report(&w, "active");
    user_submits(&w, DB, ROWS("db", "Volume=rows:/data\n[X-Fleet]\nMachineID=host-b\n"), LAUNCHED);
    all_report(&w, "active");
    advance(&w, TTL_MS);
    assert_string_equal(placed_on(&w, "copy.service"), "a");
    for (const char *lost = "ab"; *lost != '\0'; lost++) {
        name_set_add(&scenario.lost, machine_of(&w, (char[]){*lost, '\0'})->id);
        outcome = scheduler_try_scenario(w.scheduler, &scenario);
        assert_string_equal(outcome->prospects[0].unit, "copy.service");
        assert_string_equal(outcome->prospects[0].to, *lost == 'a' ? machine_of(&w, "b")->id : "");
        scenario_outcome_free(outcome);
    }
    name_set_done(&scenario.lost);
    world_done(&w);
}

static void test_a_timer_names_the_disputed_home_of_its_service(void **state)
{
    struct world w;
    uint64_t backup;

    begin(&w, STICKY);
    backup = restore_on_a(&w);
    joins_with_use(&w, "a", 0);
    joins_with_use(&w, "b", 0);
    joins_with_use(&w, "c", 0);
    all_report(&w, "active");
    joins_with_use(&w, "d", backup + 2);
    user_submits(&w, "dump.service", STATEFUL "Type=oneshot\n", LOADED);
    user_submits(&w, "dump.timer", "[Timer]\nOnCalendar=daily\n", LAUNCHED);
    assert_string_equal(placed_on(&w, "dump.timer"), "a");
    assert_string_equal(outcome_of(&w, "dump.timer"), "unplaced");
    assert_reason(&w, "dump.timer", "fleetctl move " DB);
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_it_waits_for_its_lost_home),
        cmocka_unit_test(test_move_is_the_way_out_when_the_home_is_gone),
        cmocka_unit_test(test_a_unit_that_becomes_sticky_in_a_handover_stays),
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
        cmocka_unit_test(test_a_renamed_unit_continues_the_data),
        cmocka_unit_test(test_a_renamed_unit_waits_for_the_lost_data),
        cmocka_unit_test(test_a_reader_follows_the_volume),
        cmocka_unit_test(test_units_that_are_kept_apart_have_their_own_data),
        cmocka_unit_test(test_a_home_binds_only_if_the_unit_may_have_started),
        cmocka_unit_test(test_an_empty_home_binds_while_its_container_starts),
        cmocka_unit_test(test_a_unit_leaves_an_empty_home_after_its_machine_has_removed_it),
        cmocka_unit_test(test_a_start_during_a_departure_binds_the_unit),
        cmocka_unit_test(test_a_late_machine_keeps_its_unit_and_holds_up_no_other),
        cmocka_unit_test(test_another_scheduler_stops_no_start_on_an_empty_home),
        cmocka_unit_test(test_another_scheduler_waits_for_a_departure),
        cmocka_unit_test(test_a_refused_request_of_another_scheduler_begins_no_departure),
        cmocka_unit_test(test_a_placement_waits_for_the_departure_that_makes_room),
        cmocka_unit_test(test_a_departure_ends_with_its_cause),
        cmocka_unit_test(test_a_start_without_an_end_may_have_written_data),
        cmocka_unit_test(test_a_boot_may_hide_a_first_start),
        cmocka_unit_test(test_a_move_waits_for_a_run_that_begins_at_its_stop),
        cmocka_unit_test(test_the_last_copy_waits_for_a_destroyed_writer),
        cmocka_unit_test(test_a_start_waits_for_a_destroyed_writer_without_a_home),
        cmocka_unit_test(test_a_backup_of_an_older_level_is_verified),
        cmocka_unit_test(test_only_a_home_can_say_that_its_data_has_left),
        cmocka_unit_test(test_a_unit_that_the_backup_lacks_does_not_start_empty),
        cmocka_unit_test(test_a_boot_may_hide_a_first_start_after_a_restore),
        cmocka_unit_test(test_a_new_leader_knows_the_data_of_a_lost_machine),
        cmocka_unit_test(test_a_machine_stores_few_uses_and_only_once),
        cmocka_unit_test(test_no_unit_returns_to_a_home_that_may_be_empty),
        cmocka_unit_test(test_a_start_that_was_only_begun_proves_no_home),
        cmocka_unit_test(test_a_volume_in_the_arguments_outranks_start_first),
        cmocka_unit_test(test_a_group_meets_the_writer_of_new_data),
        cmocka_unit_test(test_a_search_does_not_visit_all_owners),
        cmocka_unit_test(test_a_restore_starts_no_unit_on_old_data),
        cmocka_unit_test(test_a_recovery_starts_no_unit_on_old_data),
        cmocka_unit_test(test_units_of_one_request_meet_at_new_data),
        cmocka_unit_test(test_a_subdirectory_is_part_of_the_data),
        cmocka_unit_test(test_a_drain_says_why_a_skipped_unit_stays),
        cmocka_unit_test(test_a_rename_among_many_owners),
        cmocka_unit_test(test_a_clean_reopens_no_dispute),
        cmocka_unit_test(test_a_late_machine_disputes_a_home_once),
        cmocka_unit_test(test_no_automatic_rollback_to_data_that_stayed_behind),
        cmocka_unit_test(test_the_plan_sends_a_lost_reader_to_its_data),
        cmocka_unit_test(test_a_timer_names_the_disputed_home_of_its_service),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
