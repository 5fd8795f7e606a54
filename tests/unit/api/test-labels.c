/* SPDX-License-Identifier: Apache-2.0 */
/* The parameter label= of the API's lists, and the labels in their objects. */
#include <config.h>

#include "base/alloc.h"
#include "tests/unit/support/api-world.h"

#define LABELLED(labels)                                                                                   \
    "{\"desiredState\":\"inactive\",\"options\":[" OPTION("Service", "ExecStart", "/bin/true") "," OPTION( \
        "X-Fleet", "Labels", labels) "]}"

static void put_units(struct world *world)
{
    put(world, "api.service", LABELLED("app=shop tier=back"), 201);
    put(world, "db.service", "{" PLAIN "}", 201);
    put(world, "web@.service", LABELLED("app=shop tier=front number=%i"), 201);
    put(world, "web@1.service", LABELLED("app=shop tier=front number=%i"), 201);
}

/* Asserts which units the list has, as letters: a(pi), d(b), t(emplate), 1. */
static void assert_listed(struct world *world, const char *path, const char *query, const char *units)
{
    static const struct {
        char letter;
        const char *name;
    } all[] = {{'a', "\"name\":\"api.service\""},
               {'d', "\"name\":\"db.service\""},
               {'t', "\"name\":\"web@.service\""},
               {'1', "\"name\":\"web@1.service\""}};

    ask_raw(world, &(struct ask){.method = "GET", .path = path, .query = query});
    assert_int_equal(world->status, 200);
    for (size_t i = 0; i < ARRAY_SIZE(all); i++)
        assert_int_equal(strstr(world->body, all[i].name) != NULL, strchr(units, all[i].letter) != NULL);
}

static void test_units(void **state)
{
    struct world *world = *state;

    put_units(world);
    assert_listed(world, V1 "/units", NULL, "adt1");
    assert_listed(world, V1 "/units", "label=app=shop", "at1");
    assert_listed(world, V1 "/units", "label=app=shop&label=tier=front", "t1");
    assert_listed(world, V1 "/units", "label=app,tier!=front", "a");
    assert_listed(world, V1 "/units", "label=!app", "d");
    assert_listed(world, V1 "/units", "label=number=1", "1");
    assert_listed(world, V1 "/units", "label=app=nosuch", "");
    assert_has(world, "{}");
    ask(world, "GET", V1 "/units/web@1.service", NULL);
    assert_has(world, "\"labels\":{\"app\":\"shop\",\"number\":\"1\",\"tier\":\"front\"}");
    ask(world, "GET", V1 "/units/web@.service", NULL);
    assert_has(world, "\"number\":\"%i\"");
    ask(world, "GET", V1 "/units/db.service", NULL);
    assert_lacks(world, "labels");
}

/* Of the units that are left out, no page knows. */
static void test_pages(void **state)
{
    struct world *world = *state;
    char token[128];

    put_units(world);
    api_set_token_limit(world->api, 1);
    assert_listed(world, V1 "/units", "label=tier=front", "t");
    assert_int_equal(sscanf(world->body, "{\"nextPageToken\":\"%127[^\"]", token), 1);
    _cleanup_(freep) char *next = xasprintf("label=tier=front&nextPageToken=%s", token);
    assert_listed(world, V1 "/units", next, "1");
}

static void test_states(void **state)
{
    struct world *world = *state;

    put_units(world);
    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    fake_scheduler_report(&world->scheduler, "api.service", ID_A, "active", true);
    fake_scheduler_report(&world->scheduler, "db.service", ID_A, "active", true);
    fake_scheduler_report(&world->scheduler, "gone.service", ID_A, "active", true);
    assert_listed(world, V1 "/state", "label=app=shop", "a");
    assert_has(world, "\"labels\":{\"app\":\"shop\",\"tier\":\"back\"}");
    assert_listed(world, V1 "/state", "label=app!=shop", "d");
    assert_lacks(world, "gone.service"); /* It was destroyed. */
    assert_listed(world, V1 "/state", NULL, "ad");
    assert_has(world, "gone.service");
    ask(world, "GET", V1 "/state/api.service", NULL);
    assert_has(world, "\"tier\":\"back\"");
}

static void test_rollouts(void **state)
{
    struct world *world = *state;

    put_units(world);
    for (int i = 0; i < 2; i++) {
        const char *program = i == 0 ? "/bin/true" : "/bin/false";
        _cleanup_(freep) char *body = xasprintf(
            "{\"units\":[{\"name\":\"r.service\",\"apply\":true,\"desiredState\":\"launched\",\"options\":["
            "{\"section\":\"Service\",\"name\":\"ExecStart\",\"value\":\"%s\"}," OPTION("X-Fleet", "Labels",
                                                                                        "app=shop") "]}]}",
            program);

        ask(world, "POST", V1 "/units", body);
        assert_int_equal(world->status, 200);
    }
    ask_raw(world, &(struct ask){.method = "GET", .path = V1 "/rollouts", .query = "label=app=shop"});
    assert_has(world, "\"labels\":{\"app\":\"shop\"}");
    assert_get(world, V1 "/rollouts", "label=app!=shop", "{}");
}

static void test_refused(void **state)
{
    static const char *const paths[] = {V1 "/units", V1 "/state", V1 "/rollouts"};
    static const char *const queries[] = {"label=", "label==", "label=app=x&label=app="};
    struct world *world = *state;

    for (size_t i = 0; i < ARRAY_SIZE(paths); i++)
        for (size_t j = 0; j < ARRAY_SIZE(queries); j++) {
            ask_raw(world, &(struct ask){.method = "GET", .path = paths[i], .query = queries[j]});
            assert_error(world, 400, "label: ");
        }
}

int main(void)
{
#define LABEL_TEST(name) cmocka_unit_test_setup_teardown(name, world_setup_newest, world_teardown)
    const struct CMUnitTest tests[] = {
        LABEL_TEST(test_units),    LABEL_TEST(test_pages),   LABEL_TEST(test_states),
        LABEL_TEST(test_rollouts), LABEL_TEST(test_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
