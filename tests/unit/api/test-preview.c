/* SPDX-License-Identifier: Apache-2.0 */
/* What the API finds out before a change: restarts, missing machines, invalid ports, overfilled machines; and
 * POST /plan. */
#include <config.h>

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "tests/unit/support/api-world.h"

#define RUNS(program)      OPTION("Service", "ExecStart", program)
#define FLEET(name, value) "," OPTION("X-Fleet", name, value)
#define REQUIRES(unit)     OPTION("Unit", "Requires", unit) "," RUNS("/bin/a")
#define ITEM(name, options) \
    "{\"name\":\"" name "\",\"apply\":true,\"desiredState\":\"launched\",\"options\":[" options "]}"
#define WEB "web@.service"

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
    assert_has(world,
               "[\"unit big.service: the rollback overfills host-a: 1.3G of 1G memory are reserved there; ");
}

static void a_loaded_unit_warns_of_an_overfilled_machine(void **state)
{
    struct world *world = *state;

    send_apply(world, "tick.service", "loaded", RUNS("/bin/a") FLEET("ReserveMemory", "100M"), false);
    applies(world, "other.service", RUNS("/bin/a") FLEET("ReserveMemory", "800M"));
    place(world, "tick.service", ID_A);
    place(world, "other.service", ID_A);
    send_apply(world, "tick.service", "loaded", RUNS("/bin/a") FLEET("ReserveMemory", "200M"), false);
    assert_lacks(world, "overfills");
    send_apply(world, "tick.service", "loaded", RUNS("/bin/a") FLEET("ReserveMemory", "900M"), false);
    assert_has(world, "the new revision overfills host-a: 1.6G of 1G memory");
}

static void two_requests_store_no_cycle(void **state)
{
    struct world *world = *state;

    world->mood = MOOD_WAIT;
    ask_raw(world, &(struct ask){"POST", V1 "/units",
                                 .body = "{\"units\":[{\"name\":\"a.service\",\"options\":[" RUNS("/bin/a")
                                     FLEET("MachineOf", "b.service") "]}]}"});
    ask_raw(world, &(struct ask){"POST", V1 "/units",
                                 .body = "{\"units\":[{\"name\":\"b.service\",\"options\":[" RUNS("/bin/a")
                                     FLEET("MachineOf", "a.service") "]}]}"});
    for (int i = 0; i < 4; i++) {
        world_resume(world);
        api_tick(world->api, world->now_ms);
    }
    assert_has(world, "MachineOf forms a cycle");
    assert_null(registry_unit(world->registry, "b.service"));
}

/* ---- POST /plan ---- */

static void begin_plan(struct world *world, const char *body)
{
    world->status = 0;
    ask_raw(world, &(struct ask){"POST", V1 "/plan", .body = body, .content_type = "application/json",
                                 .content_type_count = 1});
}

static void turn(struct world *world, uint64_t after_ms)
{
    const unsigned questions = world->scheduler.questions;

    world->now_ms += after_ms;
    api_tick(world->api, world->now_ms);
    assert_in_range(world->scheduler.questions - questions, 0, 1);
}

static void plans(struct world *world, const char *body, const char *usage)
{
    begin_plan(world, body);
    while (world->asked_count > 0)
        unit_answers(world, usage, "no response");
    while (world->status == 0 && api_deadline_ms(world->api) <= world->now_ms)
        turn(world, 0);
}

static void runs_on(struct world *world, const char *name, const char *options, const char *machine_id)
{
    applies(world, name, options);
    place(world, name, machine_id);
}

static void a_plan_judges_units_voters_and_the_brake(void **state)
{
    struct world *world = *state;
    unsigned proposals;

    runs_on(world, "small.service", RUNS("/bin/a"), ID_B);
    proposals = world->proposals;
    plans(world, "{\"lose\":[\"" ID_B "\"]}", NULL);
    assert_has(world,
               "\"moves\":[{\"cause\":\"\",\"from\":\"" ID_B "\",\"reason\":\"it fits\",\"to\":\"" ID_A "\"");
    assert_has(world, "\"ok\":true");
    assert_has(world, "\"unreserved\":{\"count\":1,\"overfilled\":[],\"unmeasured\":1}");
    plans(world, "{\"lose\":[\"" ID_A "\"]}", NULL);
    assert_has(world, "\"voters\":{\"count\":1,\"majority\":false,\"remaining\":0}");
    assert_has(world, "\"ok\":false");
    plans(world, "{\"drain\":[\"" ID_A "\"]}", NULL);
    assert_has(world, "\"ok\":true");
    assert_int_equal(world->proposals, proposals);

    add_machine(world, "cccccccccccccccccccccccccccccccc", "host-c", "10.0.0.3", 3);
    plans(world, "{\"lose\":[\"" ID_B "\",\"cccccccccccccccccccccccccccccccc\"]}", NULL);
    assert_has(world, "\"brake\":true");
    assert_has(world, "\"ok\":false");
    runs_on(world, "big.service", RUNS("/bin/a") FLEET("ReserveMemory", "1G"), ID_B);
    plans(world, "{\"lose\":[\"" ID_B "\"]}", NULL);
    assert_has(world, "\"unplaced\":[{\"cause\":\"room\"");
    assert_has(world, "\"ok\":false");
}

static void a_plan_warns_if_measured_memory_would_not_fit(void **state)
{
    struct world *world = *state;

    runs_on(world, "a.service", RUNS("/bin/a"), ID_A);
    runs_on(world, "b.service", RUNS("/bin/a"), ID_B);
    begin_plan(world, "{\"drain\":[\"" ID_B "\"]}");
    unit_answers(world, "{\"units\":{\"b.service\":{\"usedMemory\":600000000},\"x.service\":7}}", NULL);
    unit_answers(world, "{\"units\":{\"a.service\":{\"usedMemory\":500000000}}}", NULL);
    turn(world, 0);
    assert_has(world, "\"overfilled\":[{\"machineID\":\"" ID_A "\",\"memory\":1073741824,"
                      "\"neededMemory\":1100000000}],\"unmeasured\":0");
    assert_has(world, "\"ok\":true");
    plans(world, "{\"drain\":[\"" ID_B "\"]}", "{\"units\":{\"b.service\":{\"usedMemory\":-1}}}");
    assert_has(world, "\"overfilled\":[]");
}

static void each_loss_takes_a_turn_until_the_time_is_over(void **state)
{
    struct world *world = *state;

    runs_on(world, "big.service", RUNS("/bin/a") FLEET("ReserveMemory", "1G"), ID_B);
    plans(world, "{\"loseAny\":true}", NULL);
    assert_has(world,
               "\"name\":\"host-b\",\"ok\":false,\"overfilled\":0,\"reason\":\"big.service: too large\"");
    assert_has(world, "\"untried\":[]");

    begin_plan(world, "{\"loseAny\":true}");
    while (world->asked_count > 0)
        unit_answers(world, NULL, "no response");
    turn(world, 0);
    turn(world, 10000);
    assert_has(world, "\"untried\":[\"host-b\"]");

    ask(world, "PATCH", V1 "/machines",
        "[{\"op\":\"add\",\"path\":\"/" ID_A "/metadata/zone\",\"value\":\"x\"},"
        "{\"op\":\"add\",\"path\":\"/" ID_B "/metadata/zone\",\"value\":\"x\"}]");
    plans(world, "{\"loseAnyBy\":\"zone\"}", NULL);
    assert_has(world, "\"machines\":2,\"majority\":false,\"moves\":0,\"name\":\"zone=x\"");
    plans(world, "{\"lose\":[\"zone=x\"]}", NULL);
    assert_has(world, "\"lost\":[\"" ID_A "\",\"" ID_B "\"]");
}

static void a_plan_waits_for_a_leader_that_cannot_tell_yet(void **state)
{
    struct world *world = *state;

    world->scheduler.expected = ID_B;
    plans(world, "{}", NULL);
    assert_int_equal(world->status, 0);
    turn(world, 10000);
    assert_error(world, 503, "the leader is still placing units");
    plans(world, "{}", NULL);
    world->scheduler.expected = NULL;
    turn(world, 1000);
    assert_has(world, "\"ok\":true");

    begin_plan(world, "{\"loseAny\":true}");
    api_yield(world->api);
    assert_int_equal(world->status, 503);
    assert_int_equal(world->asked_count, 0);
    assert_int_equal(api_deadline_ms(world->api), UINT64_MAX);
}

static void a_plan_checks_its_question(void **state)
{
    struct world *world = *state;

    plans(world,
          "{\"units\":[{\"name\":\"a.service\",\"apply\":true,\"desiredState\":\"launched\"," PLAIN "}]}",
          NULL);
    assert_has(world, "\"action\":\"created\"");
    assert_null(registry_unit(world->registry, "a.service"));
    plans(world, "{\"units\":[{\"name\":\"a.service\"," PLAIN "}]}", NULL);
    assert_error(world, 400, "unit a.service: a plan needs");
    plans(world, "{\"lose\":[7]}", NULL);
    assert_error(world, 400, "unable to decode body");
    plans(world, "{\"drain\":[\"host-c\"]}", NULL);
    assert_error(world, 404, "machine host-c does not exist");
    plans(world, "{\"lose\":[\"zone=x\"]}", NULL);
    assert_error(world, 404, "no machine has the metadata zone=x");
    plans(world, "{\"loseAnyBy\":\"zone\"}", NULL);
    assert_error(world, 404, "no machine has the metadata key zone");
}

static void a_dry_run_follows_requires(void **state)
{
    struct world *world = *state;

    applies(world, "db.service", RUNS("/bin/a"));
    applies(world, "app.service", REQUIRES("db.service"));
    applies(world, WEB, REQUIRES("app.service") FLEET("Replicas", "3"));
    place(world, "db.service", ID_A);
    place(world, "app.service", ID_A);
    place(world, "web@1.service", ID_A);
    place(world, "web@2.service", ID_A);
    place(world, "web@3.service", ID_B);
    ask(world, "POST", V1 "/units",
        "{\"dryRun\":true,\"units\":[" ITEM("db.service", RUNS("/bin/b")) "," ITEM(
            WEB, REQUIRES("app.service") FLEET("Replicas", "3")) "]}");
    assert_has(world, "\"restarts\":2");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_dry_run_counts_restarts, setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_dry_run_finds_units_without_a_machine, setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_port_must_be_valid_for_each_new_instance, setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_launched_handler_becomes_loaded, setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_rollback_warns_of_an_overfilled_machine, setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_plan_judges_units_voters_and_the_brake, setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_plan_warns_if_measured_memory_would_not_fit, setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_loaded_unit_warns_of_an_overfilled_machine, setup, world_teardown),
        cmocka_unit_test_setup_teardown(two_requests_store_no_cycle, setup, world_teardown),
        cmocka_unit_test_setup_teardown(each_loss_takes_a_turn_until_the_time_is_over, setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_plan_waits_for_a_leader_that_cannot_tell_yet, setup,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(a_plan_checks_its_question, setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_dry_run_follows_requires, setup, world_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
