/* SPDX-License-Identifier: Apache-2.0 */
/* GET and POST /rebalance: the moves of the plan, and that only the next one can be made. */
#include <config.h>

#include <string.h>

#include "tests/unit/support/api-world.h"

#define ASK(unit, to) "{\"unit\":\"" unit "\",\"to\":\"" to "\"}"

/* web.service is on the first machine, and the plan moves it to the second one. */
static struct world *uneven(void **state)
{
    struct world *world = *state;

    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    add_machine(world, ID_B, "host-b", "10.0.0.2", 2);
    put(world, "web.service", "{\"desiredState\":\"launched\"," PLAIN "}", 201);
    put(world, "db.service", "{\"desiredState\":\"launched\"," PLAIN "}", 201);
    place(world, "web.service", ID_A);
    place(world, "db.service", ID_A);
    world->scheduler.moves[0] =
        (struct scheduler_move){"web.service", ID_A, ID_B, (char *)"it has less to do", true};
    world->scheduler.moves[1] = (struct scheduler_move){"db.service", ID_A, ID_B, (char *)"so has it", false};
    world->scheduler.move_count = 2;
    return world;
}

static const struct registry_unit *web(const struct world *world)
{
    return registry_unit(world->registry, "web.service");
}

static void test_the_plan(void **state)
{
    struct world *world = uneven(state);

    assert_get(world, V1 "/rebalance", NULL,
               "{\"more\":false,\"moves\":[{\"from\":\"" ID_A "\",\"handover\":true,\"reason\":\"it has less "
               "to do\",\"to\":\"" ID_B "\",\"unit\":\"web.service\"},{\"from\":\"" ID_A
               "\",\"handover\":false,\"reason\":\"so has it\",\"to\":\"" ID_B
               "\",\"unit\":\"db.service\"}],\"obstacle\":\"\"}");
    world->scheduler.obstacle = "host-c does not respond";
    assert_get(world, V1 "/rebalance", "max=1",
               "{\"more\":true,\"moves\":[{\"from\":\"" ID_A "\",\"handover\":true,\"reason\":\"it has less "
               "to do\",\"to\":\"" ID_B
               "\",\"unit\":\"web.service\"}],\"obstacle\":\"host-c does not respond\"}");
    world->scheduler.move_count = 0;
    world->scheduler.obstacle = NULL;
    assert_get(world, V1 "/rebalance", NULL, "{\"more\":false,\"moves\":[],\"obstacle\":\"\"}");
}

static void test_a_move(void **state)
{
    struct world *world = uneven(state);
    unsigned proposals;

    ask(world, "POST", V1 "/rebalance", ASK("web.service", ID_B));
    assert_int_equal(world->status, 204);
    assert_string_equal(web(world)->target, ID_B);
    assert_string_equal(web(world)->reason, "it has less to do (an unknown client)");
    assert_true(registry_in_handover(web(world))); /* host-a runs it until it is active on host-b. */
    proposals = world->proposals;
    ask(world, "POST", V1 "/rebalance", ASK("web.service", ID_B)); /* Asked twice, moved once. */
    assert_int_equal(world->status, 204);
    assert_int_equal(world->proposals, proposals);
}

static void test_a_move_without_a_handover(void **state)
{
    struct world *world = uneven(state);

    world->scheduler.moves[0] = world->scheduler.moves[1];
    ask(world, "POST", V1 "/rebalance", ASK("db.service", ID_B));
    assert_int_equal(world->status, 204);
    assert_false(registry_in_handover(registry_unit(world->registry, "db.service")));
}

static void test_only_the_next_move_can_be_made(void **state)
{
    struct world *world = uneven(state);

    ask(world, "POST", V1 "/rebalance", ASK("db.service", ID_B));
    assert_error(world, 409,
                 "the plan has changed: moving db.service to that machine is no longer the next step\"");
    world->scheduler.obstacle = "host-c does not respond";
    ask(world, "POST", V1 "/rebalance", ASK("web.service", ID_B));
    assert_error(world, 409, "no unit can be moved now: host-c does not respond\"");
    world->scheduler.obstacle = NULL;
    world->scheduler.move_count = 0;
    ask(world, "POST", V1 "/rebalance", ASK("web.service", ID_B));
    assert_error(world, 409, "the plan has changed");
    assert_string_equal(web(world)->target, ID_A);
}

static void test_bad_requests(void **state)
{
    struct world *world = uneven(state);

    ask(world, "POST", V1 "/rebalance", ASK("nothing.service", ID_B));
    assert_error(world, 404, "unit nothing.service does not exist\"");
    ask(world, "POST", V1 "/rebalance", NULL);
    assert_error(world, 400, "unable to decode body: EOF\"");
    ask(world, "POST", V1 "/rebalance", "{\"unit\":\"web.service\"}");
    assert_error(world, 400, "unable to decode body: \\\"unit\\\" and \\\"to\\\" are required");
    ask(world, "POST", V1 "/rebalance", "{\"unit\":7,\"to\":\"x\"}");
    assert_int_equal(world->status, 400);
    ask_raw(world, &(struct ask){.method = "GET", .path = V1 "/rebalance", .query = "max=-1"});
    assert_error(world, 400, "max must be a positive whole number\"");
    ask_raw(world, &(struct ask){.method = "GET", .path = V1 "/rebalance", .query = "max=0"});
    assert_int_equal(world->status, 400);
    ask(world, "PUT", V1 "/rebalance", "{}");
    assert_error(world, 405, "only GET and POST supported against this resource\"");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_the_plan),
        TEST(test_a_move),
        TEST(test_a_move_without_a_handover),
        TEST(test_only_the_next_move_can_be_made),
        TEST(test_bad_requests),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
