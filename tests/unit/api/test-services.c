/* SPDX-License-Identifier: Apache-2.0 */
/* GET /services, and what is refused of Announce= and Needs=. */
#include <config.h>

#include "tests/unit/support/api-world.h"

#define UNIT(...)       "{\"desiredState\":\"inactive\",\"options\":[" __VA_ARGS__ "]}"
#define ANNOUNCE(ports) OPTION("X-Fleet", "Announce", ports)
#define NEEDS(service)  OPTION("X-Fleet", "Needs", service)
#define LABEL(label)    OPTION("X-Fleet", "Labels", label)

static void test_list(void **state)
{
    struct world *world = *state;

    put(world, "web@1.service", UNIT(ANNOUNCE("http:80 443") "," LABEL("app=shop")), 201);
    put(world, "web@2.service", UNIT(ANNOUNCE("http:80")), 201);
    put(world, "db.service", UNIT(ANNOUNCE("53/udp")), 201);
    put(world, "other.service", UNIT(LABEL("app=shop")), 201);
    fake_scheduler_report(&world->scheduler, "db.service", ID_B, "failed", true);
    fake_scheduler_report(&world->scheduler, "web@1.service", ID_A, "active", true);
    fake_scheduler_report(&world->scheduler, "web@2.service", ID_B, "active", true);
    ask(world, "GET", V1 "/services", NULL);
    assert_has(world, "{\"address\":\"\",\"dnsName\":\"db.fleet.internal\",\"instances\":[],\"name\":\"db\","
                      "\"ports\":[{\"name\":\"\","
                      "\"port\":53,\"protocol\":\"udp\"}],\"units\":[\"db.service\"]}");
    assert_has(world,
               "\"ports\":[{\"name\":\"http\",\"port\":80,\"protocol\":\"tcp\"},{\"name\":\"\",\"port\":443,"
               "\"protocol\":\"tcp\"}],\"units\":[\"web@1.service\",\"web@2.service\"]");
    assert_has(world, "\"machineID\":\"" ID_B "\"");
    assert_lacks(world, "other");
    /* The name of a port is a service of its own, with the ports of that name. */
    assert_has(world, "\"name\":\"http\",\"ports\":[{\"name\":\"http\",\"port\":80,\"protocol\":\"tcp\"}],"
                      "\"units\":[\"web@1.service\",\"web@2.service\"]");
    ask_raw(world, &(struct ask){.method = "GET", .path = V1 "/services", .query = "label=app=shop"});
    assert_has(world, "\"units\":[\"web@1.service\"]");
    assert_lacks(world, ID_B);
    assert_lacks(world, "\"db\"");
}

#define ITEM(name, ...) "{\"name\":\"" name "\",\"options\":[" __VA_ARGS__ "]}"
#define CIRCLE          "unresolvable requirements: Needs forms a cycle: "

static void test_circles(void **state)
{
    struct world *world = *state;

    ask(world, "POST", V1 "/units",
        "{\"units\":[" ITEM("a.service", ANNOUNCE("80") "," NEEDS("b")) "," ITEM(
            "b.service", ANNOUNCE("80") "," NEEDS("a")) "]}");
    assert_error(world, 400, "unit a.service: " CIRCLE "a waits for b for a\"");
    put(world, "a.service", UNIT(ANNOUNCE("80") "," NEEDS("b")), 201);
    put(world, "b@1.service", UNIT(ANNOUNCE("80") "," NEEDS("c")), 201);
    put(world, "client.service", UNIT(NEEDS("a")), 201);
    ask(world, "PUT", V1 "/units/c.service", UNIT(ANNOUNCE("80") "," NEEDS("a")));
    assert_error(world, 400, "unit c.service: " CIRCLE "c waits for a for b for c\"");
    put(world, "c.service", UNIT(ANNOUNCE("80")), 201);
    /* A circle can go through the name of a port. */
    put(world, "x.service", UNIT(ANNOUNCE("redis:80") "," NEEDS("y")), 201);
    ask(world, "PUT", V1 "/units/y.service", UNIT(ANNOUNCE("80") "," NEEDS("redis")));
    assert_error(world, 400, "unit y.service: " CIRCLE "y waits for redis for y\"");
}

static void test_names(void **state)
{
    struct world *world = *state;

    ask(world, "PUT", V1 "/units/my.app.service", UNIT(ANNOUNCE("80")));
    assert_error(world, 400, "Announce: my.app.service cannot have a DNS name");
    ask(world, "PUT", V1 "/units/web.service", UNIT(ANNOUNCE("http")));
    assert_error(world, 400, "Announce=\\\"http\\\": expected a port");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_list, world_setup_newest, world_teardown),
        cmocka_unit_test_setup_teardown(test_circles, world_setup_newest, world_teardown),
        cmocka_unit_test_setup_teardown(test_names, world_setup_newest, world_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
