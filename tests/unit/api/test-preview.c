/* SPDX-License-Identifier: Apache-2.0 */
/* What the API finds out before a change: restarts, missing machines, invalid ports, overfilled machines. */
#include <config.h>

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "tests/unit/support/api-world.h"

#define RUNS(program)      OPTION("Service", "ExecStart", program)
#define FLEET(name, value) "," OPTION("X-Fleet", name, value)
#define WEB                "web@.service"

static void send_apply(struct world *world, const char *name, const char *state, const char *options,
                       bool dry)
{
    _cleanup_(freep) char *body = xasprintf("{\"dryRun\":%s,\"units\":[{\"name\":\"%s\",\"apply\":true,"
                                            "\"desiredState\":\"%s\",\"options\":[%s]}]}",
                                            dry ? "true" : "false", name, state, options);

    ask(world, "POST", V1 "/units", body);
}

static void applies(struct world *world, const char *name, const char *options)
{
    send_apply(world, name, "launched", options, false);
    assert_int_equal(world->status, 200);
}

static void assert_preview(struct world *world, const char *name, const char *options, const char *piece)
{
    const unsigned proposals = world->proposals;

    send_apply(world, name, "launched", options, true);
    assert_int_equal(world->status, 200);
    assert_has(world, piece);
    assert_int_equal(world->proposals, proposals);
}

static int setup(void **state)
{
    const int r = world_setup_newest(state);

    add_machine(*state, ID_A, "host-a", "10.0.0.1", 1);
    add_machine(*state, ID_B, "host-b", "10.0.0.2", 2);
    return r;
}

static void a_dry_run_counts_restarts(void **state)
{
    struct world *world = *state;

    applies(world, WEB, RUNS("/bin/a") FLEET("Replicas", "2"));
    place(world, "web@1.service", ID_A);
    place(world, "web@2.service", ID_B);
    assert_preview(world, WEB, RUNS("/bin/b") FLEET("Replicas", "3"), "\"restarts\":2");
    assert_preview(world, WEB, RUNS("/bin/b") FLEET("Replicas", "1"), "\"restarts\":1");
    assert_preview(world, WEB, RUNS("/bin/a") FLEET("Replicas", "2") FLEET("Labels", "a=b"),
                   "\"restarts\":0");
    assert_preview(world, WEB, OPTION("Unit", "Description", "New") "," RUNS("/bin/a") FLEET("Replicas", "2"),
                   "\"restarts\":0");
    assert_preview(world, WEB, RUNS("/bin/a") FLEET("Replicas", "2") FLEET("MachineID", "host-a"),
                   "\"restarts\":1");
    ask(world, "POST", V1 "/units", "{\"units\":[{\"name\":\"" WEB "\",\"stop\":true}]}");
    assert_preview(world, WEB, RUNS("/bin/b") FLEET("Replicas", "2"), "\"restarts\":0");
}

static void a_dry_run_finds_units_without_a_machine(void **state)
{
    struct world *world = *state;

    assert_preview(world, "a.service", RUNS("/bin/a") FLEET("MachineID", "host-c"),
                   "\"unplaced\":\"a.service would have no machine: ");
    assert_preview(world, "a.service", RUNS("/bin/a") FLEET("Global", "yes") FLEET("MachineMetadata", "a=b"),
                   "created");
    assert_lacks(world, "unplaced"); /* Its rollout would succeed. */
    assert_preview(world, WEB, RUNS("/bin/a") FLEET("Replicas", "3") FLEET("MaxPer", "machine=1"),
                   "web@3.service would have no machine: ");
    assert_preview(world, WEB, RUNS("/bin/a") FLEET("Replicas", "2") FLEET("MaxPer", "machine=1"), "created");
    assert_lacks(world, "unplaced");
}

static void a_port_must_be_valid_for_each_new_instance(void **state)
{
    struct world *world = *state;

    applies(world, WEB, RUNS("/bin/a") FLEET("Replicas", "2") FLEET("Announce", "http:808%i"));
    ask(world, "POST", V1 "/units", "{\"units\":[{\"name\":\"" WEB "\",\"replicas\":11}]}");
    assert_error(world, 400, "unit web@.service: instance web@10.service: Announce=");
    ask(world, "POST", V1 "/units",
        "{\"units\":[{\"name\":\"web@12.service\",\"desiredState\":\"launched\"}]}");
    assert_error(world, 400, "unit web@12.service: instance web@12.service: Announce=");
    ask(world, "POST", V1 "/units", "{\"units\":[{\"name\":\"" WEB "\",\"replicas\":9}]}");
    assert_int_equal(world->status, 200);
    /* The scaled number stays. */
    send_apply(world, WEB, "launched", RUNS("/bin/a") FLEET("Replicas", "2") FLEET("Announce", "%i0000"),
               false);
    assert_error(world, 400, "unit web@.service: instance web@7.service: Announce=");
}

static void a_launched_handler_becomes_loaded(void **state)
{
    static const char handler[] = OPTION("Service", "Type", "oneshot") "," RUNS("/bin/a");
    struct world *world = *state;

    applies(world, "page.service", handler);
    applies(world, "daemon.service", RUNS("/bin/a"));
    send_apply(world, "page.service", "loaded", handler, false);
    send_apply(world, "daemon.service", "loaded", RUNS("/bin/a"), false);
    assert_int_equal(registry_unit(world->registry, "page.service")->desired, UNIT_STATE_LOADED);
    assert_int_equal(registry_unit(world->registry, "daemon.service")->desired, UNIT_STATE_LAUNCHED);
}

static void a_rollback_warns_of_an_overfilled_machine(void **state)
{
    struct world *world = *state;

    put(world, "big.service",
        "{\"desiredState\":\"launched\",\"options\":[" RUNS("/bin/a") FLEET("ReserveMemory", "800M") "]}",
        201);
    ask(world, "POST", V1 "/units",
        "{\"units\":[{\"name\":\"big.service\",\"options\":[" RUNS("/bin/a")
            FLEET("ReserveMemory", "100M") "]}]}");
    applies(world, "other.service", RUNS("/bin/a") FLEET("ReserveMemory", "600M"));
    place(world, "big.service", ID_A);
    place(world, "other.service", ID_A);
    ask(world, "POST", V1 "/rollouts",
        "{\"action\":\"rollback\",\"toRevision\":1,\"warnings\":true,\"units\":[\"big.service\"]}");
    assert_int_equal(world->status, 200);
    assert_has(world, "[\"the rollback overfills host-a: 1.3G of 1G memory are reserved there; ");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_dry_run_counts_restarts, setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_dry_run_finds_units_without_a_machine, setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_port_must_be_valid_for_each_new_instance, setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_launched_handler_becomes_loaded, setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_rollback_warns_of_an_overfilled_machine, setup, world_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
