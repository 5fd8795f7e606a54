/* SPDX-License-Identifier: Apache-2.0 */
/* GET /services, and what is refused of Announce= and Needs=. */
#include <config.h>

#include "tests/unit/support/api-world.h"

#define UNIT(...)       "{\"desiredState\":\"inactive\",\"options\":[" __VA_ARGS__ "]}"
#define ANNOUNCE(ports) OPTION("X-Fleet", "Announce", ports)
#define NEEDS(service)  OPTION("X-Fleet", "Needs", service)
#define GLOBAL          OPTION("X-Fleet", "Global", "yes")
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

#define JOB OPTION("Service", "Type", "oneshot") "," OPTION("X-Fleet", "RunOnce", "yes")

static void test_cycles_through_jobs(void **state)
{
    struct world *world = *state;

    put(world, "migrate.service", UNIT(JOB "," NEEDS("db")), 201);
    ask(world, "PUT", V1 "/units/db.service", UNIT(ANNOUNCE("80") "," NEEDS("migrate.service")));
    assert_error(world, 400, "unit db.service: " CIRCLE "db waits for migrate.service for db\"");
    put(world, "a.service", UNIT(JOB "," NEEDS("b.service")), 201);
    ask(world, "PUT", V1 "/units/b.service", UNIT(JOB "," NEEDS("a.service")));
    assert_error(world, 400, "unit b.service: " CIRCLE "b.service waits for a.service for b.service\"");
}

static void test_a_needed_unit_must_be_a_job(void **state)
{
    struct world *world = *state;

    put(world, "db.service", UNIT(ANNOUNCE("80")), 201);
    ask(world, "PUT", V1 "/units/web.service", UNIT(NEEDS("db.service")));
    assert_error(
        world, 400,
        "unit web.service: Needs=db.service: that unit is not a job (RunOnce=yes); to wait for a service, "
        "write Needs=db\"");
    ask(world, "POST", V1 "/units",
        "{\"units\":[" ITEM("a.service", NEEDS("b.service")) "," ITEM("b.service", ANNOUNCE("80")) "]}");
    assert_error(world, 400, "unit a.service: Needs=b.service: that unit is not a job");
}

static void test_missing_needs_are_reported(void **state)
{
    struct world *world = *state;

    put(world, "db.service", UNIT(ANNOUNCE("sql:80")), 201);
    ask(world, "POST", V1 "/units",
        "{\"dryRun\":true,\"units\":[" ITEM(
            "web.service", NEEDS("db sql cache migrate.service migrate "
                                 "seed.service")) "," ITEM("cache.service",
                                                           ANNOUNCE("80")) "," ITEM("migrate.service",
                                                                                    JOB) "]}");
    assert_has(
        world,
        "\"warnings\":[\"Needs=migrate: no stored unit and no unit file announces this service, so the "
        "unit waits for it; for a job, write Needs=migrate.service\",\"Needs=seed.service: no stored "
        "unit and no unit file has this name; the unit waits until such a job has succeeded\"]");
}

static void test_a_change_at_once_cannot_wait(void **state)
{
    struct world *world = *state;

    put(world, "migrate.service", UNIT(JOB), 201);
    put(world, "web.service", "{\"desiredState\":\"launched\"," PLAIN "}", 201);
    ask(world, "POST", V1 "/units", "{\"units\":[" ITEM("web.service", NEEDS("migrate.service")) "]}");
    assert_error(world, 400, "unit web.service: this command replaces the unit at once");

    /* The stored file has the need already, and the running copies are held back. */
    put(world, "all.service", "{\"desiredState\":\"launched\",\"options\":[" GLOBAL "]}", 201);
    ask(world, "POST", V1 "/units",
        "{\"units\":[{\"name\":\"all.service\",\"apply\":true,\"desiredState\":\"launched\","
        "\"options\":[" GLOBAL "," NEEDS("migrate.service") "]}]}");
    assert_int_equal(world->status, 200);
    ask(world, "POST", V1 "/units",
        "{\"units\":[" ITEM("all.service", GLOBAL "," NEEDS("migrate.service") "," LABEL("a=b")) "]}");
    assert_error(world, 400, "unit all.service: this command replaces the unit at once");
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
        cmocka_unit_test_setup_teardown(test_cycles_through_jobs, world_setup_newest, world_teardown),
        cmocka_unit_test_setup_teardown(test_a_needed_unit_must_be_a_job, world_setup_newest, world_teardown),
        cmocka_unit_test_setup_teardown(test_missing_needs_are_reported, world_setup_newest, world_teardown),
        cmocka_unit_test_setup_teardown(test_a_change_at_once_cannot_wait, world_setup_newest,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(test_names, world_setup_newest, world_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
