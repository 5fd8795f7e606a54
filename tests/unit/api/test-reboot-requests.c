/* SPDX-License-Identifier: Apache-2.0 */
/* GET and POST /reboots. */
#include <config.h>

#include "fleetd/api/router.h"
#include "raftstore/registry/reboots/reboots.h"
#include "tests/unit/support/api-world.h"

#define NEWEST(name) cmocka_unit_test_setup_teardown(name, world_setup_newest, world_teardown)

static void boots(struct world *world, const char *id, const char *hostname, uint64_t server_id,
                  const char *boot_id)
{
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.machine_id = (char *)id;
    body.hostname = (char *)hostname;
    body.server_id = server_id;
    body.boot_id = (char *)boot_id;
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    world_apply(world, &command);
}

/* host-a is the only voter. */
static struct world *two_machines(void **state)
{
    boots(*state, ID_A, "host-a", 1, ID_A);
    boots(*state, ID_B, "host-b", 2, ID_B);
    return *state;
}

static void post(struct world *world, const char *body, unsigned status)
{
    const unsigned answers = world->answers;

    ask_raw(world, &(struct ask){"POST", V1 "/reboots", .body = body});
    api_tick(world->api, world->now_ms);
    assert_int_equal(world->answers, answers + 1);
    assert_int_equal(world->status, status);
}

static void reboot_fails(struct world *world, const char *id)
{
    Fleet__RebootStep step = FLEET__REBOOT_STEP__INIT, *steps[] = {&step};
    Fleet__ChangeReboots body = FLEET__CHANGE_REBOOTS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    step.machine_id = (char *)id;
    step.if_version = registry_reboot(world->registry, id)->version;
    step.to = (Fleet__RebootState)REBOOT_FAILED;
    body.steps = steps;
    body.n_steps = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_REBOOTS;
    command.change_reboots = &body;
    world_apply(world, &command);
}

static void test_queue_list_and_cancel(void **state)
{
    struct world *world = two_machines(state);

    assert_get(world, V1 "/reboots", NULL, "{\"reboots\":[],\"state\":\"idle\"}");
    post(world, "{\"machines\":[\"" ID_B "\"],\"dryRun\":true}", 200);
    assert_int_equal(registry_reboots_open(world->registry), 0);
    post(world, "{\"machines\":[\"" ID_B "\",\"" ID_B "\"],\"parallel\":2,\"windowMs\":1000}", 200);
    assert_int_equal(registry_reboot(world->registry, ID_B)->until_wall_ms, world_wall_ms(world) + 1000);
    ask(world, "GET", V1 "/reboots", NULL);
    assert_has(world, "\"state\":\"running\"");
    ask(world, "GET", V1 "/machines", NULL);
    assert_has(world, "\"reboot\":\"queued\"");
    post(world, "{\"action\":\"cancel\",\"machines\":[\"" ID_A "\"]}", 404);
    post(world, "{\"action\":\"cancel\"}", 200);
    assert_has(world, "\"state\":\"cancelled\"");
}

static void test_downtime_is_refused_without_permission(void **state)
{
    struct world *world = two_machines(state);

    post(world, "{\"machines\":[\"" ID_A "\"]}", 409);
    assert_has(world, "it is the only voter");
    put(world, "db.service", "{\"desiredState\":\"launched\"," PLAIN "}", 201);
    place(world, "db.service", ID_B);
    post(world, "{\"machines\":[\"" ID_B "\"]}", 409);
    assert_has(world, "\"reason\":\"downtime\"");
    assert_int_equal(registry_reboots_open(world->registry), 0);
    post(world, "{\"all\":true,\"allowDowntime\":true}", 200);
    assert_has(world, "\"unit\":\"db.service\"");
    assert_int_equal(registry_reboots_open(world->registry), 2);
}

static void test_required_asks_the_hosts(void **state)
{
    struct world *world = two_machines(state);

    world->scheduler.missing = ID_A;
    ask_raw(world, &(struct ask){"POST", V1 "/reboots", .body = "{\"required\":true}"});
    unit_answers(world, NULL, "it did not respond");
    unit_answers(world, "{\"required\":true}", NULL);
    assert_has(world, "\"machines\":[\"" ID_B "\"]");
    assert_has(world, "it is not known whether it needs a reboot");
    assert_has(world, "\"unknown\":true");
}

static void test_a_resume_leaves_a_removed_machine_out(void **state)
{
    struct world *world = two_machines(state);

    post(world, "{\"all\":true,\"allowDowntime\":true}", 200);
    reboot_fails(world, ID_B);
    remove_machine(world, ID_B);
    post(world, "{\"action\":\"resume\"}", 200);
    assert_has(world, "\"machines\":[\"" ID_A "\"]");
    assert_has(world, "\"reason\":\"it was removed from the cluster\",\"unknown\":false");
}

static void test_a_boot_before_the_request_does_not_count(void **state)
{
    struct world *world = two_machines(state);

    post(world, "{\"machines\":[\"" ID_B "\"]}", 200);
    boots(world, ID_B, "host-b", 2, "cccccccccccccccccccccccccccccccc");
    post(world, "{\"machines\":[\"" ID_B "\"]}", 409);
    assert_has(world, "\"reason\":\"settling\"");
    assert_has(world, "\"detail\":\"" ID_B "\"");
    post(world, "{\"all\":true,\"allowDowntime\":true}", 409);
    assert_null(registry_reboot(world->registry, ID_A));

    ask_raw(world, &(struct ask){"POST", V1 "/reboots", .body = "{\"required\":true}"});
    unit_answers(world, "{\"required\":false}", NULL);
    unit_answers(world, "{\"required\":true}", NULL);
    assert_has(world, "\"machines\":[]");
    assert_has(world, "right after its last reboot");
}

static void test_the_preview_lets_the_leader_work(void **state)
{
    const struct ask all = {"POST", V1 "/reboots", .body = "{\"all\":true,\"allowDowntime\":true}"};
    struct world *world = two_machines(state);

    api_cancel(world->api, ask_raw(world, &all));
    api_tick(world->api, world->now_ms);
    assert_int_equal(world->answers, 0);

    ask_raw(world, &all);
    assert_int_equal(api_deadline_ms(world->api), 0);
    remove_machine(world, ID_B);
    api_tick(world->api, world->now_ms);
    assert_error(world, 404, "machine " ID_B " does not exist");
    assert_int_equal(registry_reboots_open(world->registry), 0);
}

static void test_a_slow_preview_ends_before_the_client_gives_up(void **state)
{
    struct world *world = two_machines(state);

    ask_raw(world, &(struct ask){"POST", V1 "/reboots", .body = "{\"all\":true,\"allowDowntime\":true}"});
    world->now_ms += ROUTER_CHANGE_MS / 2;
    api_tick(world->api, world->now_ms);
    assert_has(world, "\"unchecked\":1");
    assert_int_equal(registry_reboots_open(world->registry), 2);
}

static void test_bad_requests(void **state)
{
    static const char *const bodies[] = {
        "{}",
        "{\"all\":true,\"required\":true}",
        "{\"all\":true,\"parallel\":0}",
        "{\"all\":true,\"windowMs\":99999999999999}",
        "{\"machines\":[1]}",
        "{\"action\":\"halt\"}",
        "{\"action\":\"cancel\",\"dryRun\":true}",
    };
    struct world *world = two_machines(state);

    for (size_t i = 0; i < ARRAY_SIZE(bodies); i++)
        post(world, bodies[i], 400);
    post(world, "{\"machines\":[\"nobody\"]}", 404);
}

static void test_an_older_feature_level_is_refused(void **state)
{
    post(two_machines(state), "{\"all\":true,\"allowDowntime\":true,\"dryRun\":true}", 409);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        NEWEST(test_queue_list_and_cancel),
        NEWEST(test_downtime_is_refused_without_permission),
        NEWEST(test_required_asks_the_hosts),
        NEWEST(test_bad_requests),
        NEWEST(test_a_resume_leaves_a_removed_machine_out),
        NEWEST(test_a_boot_before_the_request_does_not_count),
        NEWEST(test_the_preview_lets_the_leader_work),
        NEWEST(test_a_slow_preview_ends_before_the_client_gives_up),
        TEST(test_an_older_feature_level_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
