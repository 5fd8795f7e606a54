/* SPDX-License-Identifier: Apache-2.0 */
/* The refusals of POST /streams and /pipe. tests/lab/test_streams.py opens streams. */
#include <config.h>

#include "tests/unit/support/api-world.h"

#include "base/alloc.h"
#include "fleetd/api/queries/streams.h"
#include "fleetd/security/quota.h"

static void test_older_machines_are_named(void **state)
{
    ask(*state, "POST", V1 "/streams", "{\"unit\":\"a.service\"}");
    assert_error(
        *state, 409,
        "streams need fleet 3.0.0 or newer on all machines (fleetctl list-machines shows the older ones)");
}

static void test_bad_requests_reach_no_machine(void **state)
{
    static const char *const cases[][2] = {
        {"{}", "\"code\":400"},
        {"{\"unit\":\"a\"}", "\"code\":400"},
        {"{\"unit\":\"a.timer\"}", "not a service"},
        {"{\"unit\":\"a.service\"}", "does not exist"},
        {"{\"unit\":\"a.service\",\"command\":[1]}", "list of strings"},
        {"{\"unit\":\"a.service\",\"command\":[\"a\\u0000b\"]}", "\"code\":400"},
        {"{\"unit\":\"a.service\",\"pipeID\":\"../x\"}", "hex digits"},
        {"{\"service\":\"a\",\"port\":65558}", "at most 65535"},
        {"{\"service\":\"a\",\"port\":22}", "no unit announces"},
        {"{\"port\":22}", "not the name of a service"},
    };
    struct world *world = *state;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        ask(world, "POST", V1 "/streams", cases[i][0]);
        assert_has(world, cases[i][1]);
    }
    assert_int_equal(world->asked_count, 0);
}

static void test_a_pipe_waits_for_a_free_query(void **state)
{
    static const char body[] = "{\"unit\":\"a.service\",\"id\":\"" ID_A "\",\"machineID\":\"" ID_A "\"}";
    const size_t limit = quota_limit(QUOTA_HOST_QUERIES)->ordinary;
    struct world *world = *state;

    add_machine(world, ID_A, "node1", "10.0.0.1", 1);
    for (size_t i = 0; i < limit + 2; i++)
        ask_raw(world, &(struct ask){.method = "POST", .path = V1 "/pipe", .body = body});
    assert_int_equal(world->answers, 0);
    unit_answers(world, NULL, "no relay");
    for (unsigned i = 0; i < 1000 && world->answers == 1; i++) {
        world->now_ms = api_deadline_ms(world->api);
        api_tick(world->api, world->now_ms);
    }
    assert_int_equal(world->asked_count, limit);
    assert_has(world, "too many open queries"); /* The last request's turn has not come. */
}

#define ID_TWIN "aaaaaaaa000000000000000000000000" /* Any holder of a token can choose its id. */

static int setup_global_unit(void **state)
{
    const int r = world_setup_newest(state);
    struct world *world = *state;

    add_machine(world, ID_A, "node1", "10.0.0.1", 1);
    add_machine(world, ID_TWIN, "twin", "10.0.0.2", 2);
    put(world, "a.service",
        "{\"desiredState\":\"launched\",\"options\":[" OPTION("Service", "ExecStart", "/bin/work") "," OPTION(
            "X-Fleet", "Global", "yes") "]}",
        201);
    fake_scheduler_report(&world->scheduler, "a.service", ID_TWIN, "active", true);
    fake_scheduler_report(&world->scheduler, "a.service", ID_A, "active", true);
    return r;
}

/* Returns the machine that is asked; "": none. */
static const char *exec_on(struct world *world, const char *machine)
{
    _cleanup_(freep) char *body = xasprintf("{\"unit\":\"a.service\",\"machine\":\"%s\"}", machine);
    const size_t before = world->asked_count;

    ask_raw(world, &(struct ask){"POST", V1 "/streams", .body = body, .via = ID_A});
    return world->asked_count > before ? world->asked[before].machine_id : "";
}

static void test_an_ambiguous_machine_is_refused(void **state)
{
    struct world *world = *state;

    assert_string_equal(exec_on(world, "aaaaaaaa"), "");
    assert_error(world, 400, "\\\"aaaaaaaa\\\" matches more than one machine");
    assert_string_equal(exec_on(world, "aaaaaaaaa"), ID_A);
    assert_string_equal(exec_on(world, ID_TWIN), ID_TWIN);
    assert_string_equal(exec_on(world, "node1"), ID_A);
    assert_string_equal(exec_on(world, "node2"), "");
    assert_has(world, "not active on node2");
}

static void test_a_stray_report_attracts_no_command(void **state)
{
    struct world *world = *state;

    world->scheduler.stray = ID_TWIN;
    assert_string_equal(exec_on(world, ""), ID_A);
    assert_string_equal(exec_on(world, "twin"), "");
}

static void test_the_far_end_learns_of_a_lost_right(void **state)
{
    static const struct access_caller root = {.kind = ACCESS_LOCAL, .role = PKI_ROLE_ADMIN};
    Fleet__StreamCheck check = FLEET__STREAM_CHECK__INIT;
    struct world *world = *state;
    Fleet__Caller caller;

    world->secure = true;
    access_to_wire(&root, &caller);
    check.machine_id = (char *)ID_TWIN;
    assert_non_null(api_stream_refusal(world->api, &check));
    check.caller = &caller;
    assert_null(api_stream_refusal(world->api, &check));
    check.key = (char *)ID_A ID_A;
    assert_string_equal(api_stream_refusal(world->api, &check),
                        "the client's machine was removed or replaced");
    check.key = (char *)"";
    set_setting(world, "host_role", "viewer");
    assert_string_equal(api_stream_refusal(world->api, &check), "the client has lost its role");
    check.for_viewers = true;
    assert_null(api_stream_refusal(world->api, &check));
    set_setting(world, "host_role", "none");
    assert_string_equal(api_stream_refusal(world->api, &check), "the client has lost its role");
    set_setting(world, "host_role", "admin");
    remove_machine(world, ID_TWIN);
    assert_string_equal(api_stream_refusal(world->api, &check),
                        "the client's machine was removed or replaced");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_older_machines_are_named),
        TEST(test_a_pipe_waits_for_a_free_query),
        cmocka_unit_test_setup_teardown(test_bad_requests_reach_no_machine, world_setup_newest,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(test_an_ambiguous_machine_is_refused, setup_global_unit,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(test_a_stray_report_attracts_no_command, setup_global_unit,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(test_the_far_end_learns_of_a_lost_right, setup_global_unit,
                                        world_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
