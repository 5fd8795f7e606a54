/* SPDX-License-Identifier: Apache-2.0 */
/* The writers of mirrored data: their leases, their group, and their way to the mirror. The tests give the
 * commands of a failover themselves; test-mirrors.c has the leader's decision. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/mirrors/writers.h"
#include "raftstore/registry/homes/sharers.h"
#include "raftstore/registry/move/moves.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world-parts.h"

#define DB         "db.service"
#define W          "w.service"
#define FLEET      "[X-Fleet]\n"
#define ON_DB      "StateDirectory=db\n"
#define ON_SSD     "MachineMetadata=disk=ssd\n"
#define STICKY     FLEET "Sticky=yes\n"
#define MIRRORED   STICKY ON_SSD "MirrorIntervalSec=10s\nFailoverMaxLossSec=2min\n"
#define JOB(lines) "[Service]\nType=oneshot\nExecStart=/bin/true\n" lines FLEET "RunOnce=yes\n"
#define DAILY      "[Timer]\nOnCalendar=daily\n"
#define CONTAINER(volume) \
    "[Container]\nImage=localhost/i\nVolume=" volume "\n[X-Fleet-Quadlet]\nFile=w.container\n"

static struct world world;
static struct world *const w = &world;

static const struct registry_unit *unit(const char *name)
{
    return registry_unit(w->registry, name);
}

static bool has_lease(const char *name)
{
    return unit(name)->requirements->stop_ms > 0 && unit(name)->leased;
}

static bool is_in_group(const char *name)
{
    _cleanup_(move_group_done) struct move_group group = {0};

    assert_int_equal(move_group_find(w->registry, DB, &group, &(struct err){0}), 0);
    assert_int_equal(registry_check_target(w->registry, &group, machine_of(w, "b")->id, &(struct err){0}), 0);
    return strlist_has(&group.units, name);
}

static bool is_frozen(const char *name)
{
    const struct registry_move *mirror = registry_mirror_of(w->registry, DB);
    _cleanup_(strlist_done) struct strlist units = {0};

    sharers_add_frozen(w->registry, mirror->from, &mirror->group.directories, &units);
    return strlist_has(&units, name);
}

/* The writer that prevents an automatic failover, or "". */
static const char *obstacle(void)
{
    const struct registry_move *mirror = registry_mirror_of(w->registry, DB);

    return writers_find(w->scheduler, mirror, &mirror->group).unleased ?: "";
}

static void assert_snapshot_agrees(void)
{
    struct registry *copy = registry_from_snapshot(w);
    const struct registry_unit *restored;

    REGISTRY_FOREACH (restored, copy, INDEX_ALL, "") {
        assert_int_equal(restored->requirements->stop_ms, unit(restored->name)->requirements->stop_ms);
        assert_int_equal(restored->lease_deferred_at, unit(restored->name)->lease_deferred_at);
        assert_string_equal(restored->anchor ?: "", unit(restored->name)->anchor ?: "");
    }
    registry_free(copy);
}

/* DB runs on "a", and has its mirror on "b". */
static void begin(unsigned level)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    three_machines(w);
    for (const char *name = "abc"; *name != '\0'; name++) {
        gets_metadata(w, (const char[]){*name, '\0'}, "disk", "ssd");
        gets_metadata(w, (const char[]){*name, '\0'}, QUADLET_MACHINE_KEY, "5.4");
    }
    body.level = level;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    applies(w, &command);
    advance(w, TTL_MS);
    user_submits(w, DB, PLAIN ON_DB MIRRORED, LAUNCHED);
    reports(w, "a", DB, "active");
    advance(w, TTL_MS);
    assert_int_equal(registry_mirror_of(w->registry, DB)->to[0], 'b');
}

static void home_is_lost(void)
{
    loses_power(w, "a");
    advance(w, 4 * TTL_MS);
}

static void fails_over(void)
{
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    body.unit = (char *)DB;
    body.to = machine_of(w, "b")->id;
    body.kind = MOVE_FAILOVER;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_MOVE;
    command.change_move = &body;
    assert_int_equal(command_encode(&command, &bytes, &size), 0);
    assert_int_equal(registry_apply(w->registry, bytes, size)->status, 0);
    body.id = registry_open_moves(w->registry)->id;
    body.phase = MOVE_INSTALLING;
    applies(w, &command);
    advance(w, 1000);
    assert_string_equal(placed_on(w, DB), "b");
}

static void test_a_sticky_container_that_only_reads_follows_the_data(void **state)
{
    begin(FEATURE_LEVEL);
    becomes(w, "b", CORDONED);
    becomes(w, "c", CORDONED);
    user_submits(
        w, "v.service",
        "[Container]\nImage=localhost/i\nVolume=rows:/data\n[X-Fleet-Quadlet]\nFile=v.container\n" STICKY
        "MachineOf=" DB "\n",
        LAUNCHED);
    reports(w, "a", "v.service", "active");
    user_submits(w, W, CONTAINER("rows:/data:ro") STICKY, LAUNCHED);
    reports(w, "a", W, "active");
    becomes(w, "b", ACTIVE);
    assert_true(is_in_group(W));
    home_is_lost();
    fails_over();
    assert_string_equal(placed_on(w, W), "b");
    world_done(w);
}

static void test_each_form_of_writer_has_the_lease_and_fails_over(void **state)
{
    static const char *const writers[][2] = {
        {W, JOB(ON_DB)},
        {W, JOB(ON_DB) ON_SSD},
        {W, PLAIN ON_DB STICKY},
        {W, PLAIN "StateDirectory=db/logs\n" STICKY ON_SSD},
        {W, PLAIN "ReadWritePaths=/run \"-/var/lib/db/spool/\"\n"},
        {W, PLAIN "BindPaths=/var/lib/private/db:/data\n" STICKY},
        {W, PLAIN "WorkingDirectory=%S/db\n"},
        {W, PLAIN ON_DB FLEET "Sticky=no\n"},
        {"w@7.service", JOB("StateDirectory=db/%i\n")},
        {W, CONTAINER("/var/lib/db:/data")},
    };

    for (size_t i = 0; i < ARRAY_SIZE(writers); i++) {
        const char *name = writers[i][0];

        print_message("writer %zu\n", i);
        begin(FEATURE_LEVEL);
        if (strstr(writers[i][1], "Sticky=no") != NULL) { /* Only the load takes it to the home. */
            user_submits(w, "b.service", ON_B, LAUNCHED);
            user_submits(w, "c.service", ON_C, LAUNCHED);
        }
        user_submits(w, name, writers[i][1], LAUNCHED);
        assert_string_equal(placed_on(w, name), "a");
        assert_true(has_lease(name) && is_in_group(name) && is_frozen(name));
        assert_snapshot_agrees();
        home_is_lost();
        assert_string_equal(placed_on(w, name), "a");
        fails_over();
        assert_string_equal(placed_on(w, name), "b");
        assert_true(has_lease(name));
        world_done(w);
    }
}

static void test_timers_and_sockets_wait_and_follow(void **state)
{
    begin(FEATURE_LEVEL);
    user_submits(w, W, JOB(ON_DB), LOADED);
    user_submits(w, "w.timer", DAILY, LAUNCHED);
    user_submits(w, "w.socket", "[Socket]\nListenStream=99\n", LAUNCHED);
    assert_true(has_lease("w.timer") && has_lease("w.socket"));
    home_is_lost();
    assert_string_equal(placed_on(w, "w.timer"), "");
    leads(w);
    opens_session(w, "b");
    opens_session(w, "c");
    advance(w, 2 * TTL_MS);
    assert_string_equal(placed_on(w, "w.timer"), "");
    opens_session(w, "a");
    advance(w, TTL_MS);
    assert_string_equal(placed_on(w, "w.timer"), "a");
    home_is_lost();
    fails_over();
    assert_string_equal(placed_on(w, "w.timer"), "b");
    assert_string_equal(placed_on(w, "w.socket"), "b");
    world_done(w);
}

static void test_readers_and_other_data_of_the_same_name_get_no_lease(void **state)
{
    begin(FEATURE_LEVEL);
    user_submits(
        w, W, CONTAINER("/var/lib/db:/data:ro") "[Service]\nType=oneshot\nStateDirectory=own\n" FLEET ON_SSD,
        LAUNCHED);
    user_submits(w, "far.service", PLAIN ON_DB STICKY "MachineID=cccccccc\n", LAUNCHED);
    assert_int_equal(unit("far.service")->stop_ms + unit(W)->stop_ms, 0);
    assert_false(is_in_group("far.service") || is_frozen("far.service"));
    assert_true(is_in_group(W));
    assert_string_equal(obstacle(), "");
    world_done(w);
}

static void test_writers_that_cannot_follow_are_frozen(void **state)
{
    begin(FEATURE_LEVEL);
    user_submits(w, "all.service", PLAIN ON_DB FLEET "Global=yes\n", LAUNCHED);
    user_submits(w, W, PLAIN ON_DB STICKY "MachineID=aaaaaaaa\n", LAUNCHED);
    assert_false(is_in_group(W) || is_in_group("all.service"));
    assert_true(is_frozen(W) && is_frozen("all.service") && has_lease(W));
    assert_string_equal(obstacle(), "all.service");
    assert_true(registry_check_new_move(w->registry, &registry_mirror_of(w->registry, DB)->group,
                                        machine_of(w, "b")->id, &(struct err){0}) < 0);
    world_done(w);
}

static void test_more_writers_than_a_group_holds(void **state)
{
    begin(FEATURE_LEVEL);
    for (unsigned i = 0; i <= TIED_MAX; i++) {
        _cleanup_(freep) char *name = xasprintf("w%u.service", i);

        user_submits(w, name, JOB(ON_DB) ON_SSD, LOADED);
        assert_true(has_lease(name) && is_frozen(name) && is_in_group(DB));
    }
    home_is_lost();
    fails_over();
    assert_string_equal(placed_on(w, "w9.service"), "b");
    world_done(w);
}

static void test_a_console_ends_with_its_home(void **state)
{
    begin(FEATURE_LEVEL);
    user_submits(w, W, "[Unit]\nRequires=fleet-pipe-once@1.service\n" JOB(ON_DB) ON_SSD, LAUNCHED);
    begins(w, "a", W);
    assert_true(has_lease(W));
    home_is_lost();
    fails_over();
    assert_int_equal(unit(W)->desired, UNIT_STATE_INACTIVE);
    assert_int_equal(registry_last_run(unit(W))->result, RUN_INTERRUPTED);
    world_done(w);
}

static void test_an_upgrade_restarts_nothing(void **state)
{
    uint64_t version;

    begin(FEATURE_LEVEL_WRITERS - 1);
    user_submits(w, W, PLAIN ON_DB STICKY, LAUNCHED);
    user_submits(w, "clean.service", JOB(ON_DB), LOADED);
    user_submits(w, "clean.timer", DAILY, LAUNCHED);
    reports(w, "a", W, "active");
    assert_int_equal(unit(W)->stop_ms + unit("clean.service")->stop_ms, 0);
    assert_snapshot_agrees();
    version = registry_version(w->registry);
    raise_level(w);
    user_starts(w, "other.service");
    reports(w, "a", "clean.service", "inactive");
    advance(w, TTL_MS);
    assert_true(unit(W)->generation <= version && unit("clean.timer")->generation <= version);
    assert_int_equal(item_of(machine_of(w, "a"), W)->stop_ms, 0);
    assert_true(has_lease("clean.service") && !has_lease(W) && is_in_group(W));
    assert_snapshot_agrees();
    assert_string_equal(obstacle(), W);
    user_restarts(w, W);
    assert_false(has_lease(W));
    reports(w, "a", W, "active");
    advance(w, TTL_MS);
    assert_true(has_lease(W));
    home_is_lost();
    fails_over();
    assert_string_equal(placed_on(w, "clean.timer"), "b");
    assert_int_equal(unit("clean.timer")->stop_ms, 0); /* It would wait for the lost home. */
    world_done(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_sticky_container_that_only_reads_follows_the_data),
        cmocka_unit_test(test_each_form_of_writer_has_the_lease_and_fails_over),
        cmocka_unit_test(test_timers_and_sockets_wait_and_follow),
        cmocka_unit_test(test_readers_and_other_data_of_the_same_name_get_no_lease),
        cmocka_unit_test(test_writers_that_cannot_follow_are_frozen),
        cmocka_unit_test(test_more_writers_than_a_group_holds),
        cmocka_unit_test(test_a_console_ends_with_its_home),
        cmocka_unit_test(test_an_upgrade_restarts_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
