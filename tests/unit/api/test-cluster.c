/* SPDX-License-Identifier: Apache-2.0 */
/* What other schedulers ask: GET /cluster and POST /placements. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <jansson.h>

#include "base/alloc.h"
#include "protocol/limits.h"
#include "tests/unit/support/api-world.h"

#define XFLEET(name, value) OPTION("X-Fleet", name, value)
#define PACKED                                                                                           \
    "{\"desiredState\":\"launched\",\"options\":[" XFLEET("Scheduler", "packer") "," XFLEET("Conflicts", \
                                                                                            "a*") "]}"

static void raise_level(struct world *world)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.level = FEATURE_LEVEL;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    world_apply(world, &command);
}

static uint64_t get(struct world *world, const char *query)
{
    return ask_raw(world, &(struct ask){.method = "GET", .path = V1 "/cluster", .query = query});
}

/* ---- GET /cluster ---- */

static void test_the_whole_state(void **state)
{
    struct world *world = *state;

    raise_level(world);
    add_machine(world, ID_A, "node1", "10.0.0.1", 1);
    put(world, "one.service", PACKED, 201);
    put(world, "two.service",
        "{\"options\":[" OPTION("Service", "MemoryMax", "64M") "," XFLEET("ReserveCPU", "150%") "]}", 201);
    get(world, "");
    assert_int_equal(world->status, 200);
    assert_has(
        world,
        "{\"index\":4,\"machines\":[{\"freeCpuPercent\":150,\"freeMemory\":1024,\"hostname\":\"node1\","
        "\"id\":\"" ID_A "\",\"installedMemory\":4096,\"reservedCpuPercent\":50,\"reservedMemory\":1024,"
        "\"state\":\"ready\"}],\"units\":[{\"desiredState\":\"launched\",\"generation\":3,");
    assert_has(world, "\"name\":\"one.service\",\"options\":[{\"name\":\"Scheduler\",\"value\":\"packer\"},"
                      "{\"name\":\"Conflicts\",\"value\":\"a*\"}],\"scheduler\":\"packer\",\"waits\":true}");
    assert_has(world, "\"name\":\"two.service\",\"options\":[{\"name\":\"ReserveCPU\",\"value\":\"150%\"}],"
                      "\"reservedCpuPercent\":150,\"reservedMemory\":67108864}]}");
    place(world, "one.service", ID_A);
    get(world, "scheduler=packer");
    assert_has(world, "\"machineID\":\"" ID_A "\",\"name\":\"one.service\"");
    assert_lacks(world, "waits");
    assert_lacks(world, "two.service");
    get(world, "scheduler=pack");
    assert_has(world, "\"units\":[]}");
}

/* The request waits for a newer state. If that comes at once, so does the answer, after a pause. */
static void test_waiting_for_a_newer_state(void **state)
{
    struct world *world = *state;

    change_something(world, 3);
    assert_int_equal(get(world, "after=2&waitMs=5000"), 1);
    assert_int_equal(world->answers, 0);
    assert_int_equal(api_deadline_ms(world->api), 1050);
    world->now_ms = 1050;
    api_tick(world->api, world->now_ms);
    assert_has(world, "{\"index\":3,");

    assert_int_equal(get(world, "after=3&waitMs=5000"), 2);
    assert_int_equal(api_deadline_ms(world->api), 6050);
    api_tick(world->api, 6049);
    assert_int_equal(world->answers, 1);
    world->now_ms = 3000;
    change_something(world, 1);
    assert_true(api_deadline_ms(world->api) <= world->now_ms);
    api_tick(world->api, world->now_ms);
    assert_int_equal(world->answers, 2);
    assert_has(world, "{\"index\":4,");
}

static void test_a_wait_ends(void **state)
{
    struct world *world = *state;
    uint64_t handle;

    assert_int_not_equal(get(world, "after=9"), 0);
    assert_int_equal(api_deadline_ms(world->api), 31000); /* The default. */
    api_tick(world->api, 31000);
    assert_has(world, "{\"index\":0,\"machines\":[],\"units\":[]}");
    assert_int_equal(get(world, "after=9&waitMs=0"), 0);
    assert_int_not_equal(get(world, "after=9&waitMs=999999999"), 0);
    assert_int_equal(api_deadline_ms(world->api), 1000 + API_WAIT_MS_MAX);
    api_yield(world->api);
    assert_int_equal(world->status, 503);
    handle = get(world, "after=9");
    api_cancel(world->api, handle);
    assert_int_equal(api_deadline_ms(world->api), UINT64_MAX);
    get(world, "after=-1");
    assert_error(world, 400, "\\\"after\\\" must be a whole number, not \\\"-1\\\"");
    get(world, "waitMs=1s");
    assert_error(world, 400, "\\\"waitMs\\\" must be a whole number");
}

/* Units with long options, so that there are several pages. */
static void add_many(struct world *world, unsigned count)
{
    _cleanup_(freep) char *value = xmalloc(20001), *body = NULL;

    memset(value, 'x', 20000);
    value[20000] = '\0';
    body = xasprintf("{\"options\":[" XFLEET("Description", "%s") "]}", value);
    for (unsigned i = 0; i < count; i++) {
        char name[32];

        snprintf(name, sizeof name, "u%03u.service", i);
        put(world, name, body, 201);
    }
}

/* Reads the last answer's units into 'seen'. Returns the token of the next page; "": this is the last one. */
static char *take_page(struct world *world, json_int_t index, json_t *seen)
{
    json_t *json = json_loads(world->body, 0, NULL), *unit;
    const char *token = json_string_value(json_object_get(json, "nextPageToken"));
    char *ret = xstrdup(token != NULL ? token : "");
    size_t i;

    assert_int_equal(world->status, 200);
    assert_true(strlen(world->body) <= API_PAGE_SIZE_MAX + 1024);
    assert_int_equal(json_integer_value(json_object_get(json, "index")), index);
    json_array_foreach (json_object_get(json, "units"), i, unit) {
        assert_null(json_object_get(seen, json_string_value(json_object_get(unit, "name"))));
        json_object_set(seen, json_string_value(json_object_get(unit, "name")), unit);
    }
    json_decref(json);
    return ret;
}

/* What changes between two pages is in neither. */
static void test_pages_are_of_one_moment(void **state)
{
    struct world *world = *state;
    json_t *seen = json_object();
    char *token, *query;
    unsigned pages = 1;

    add_many(world, 120);
    get(world, "");
    token = take_page(world, 120, seen);
    while (token[0] != '\0') {
        put(world, "z-new.service", "{\"options\":[" XFLEET("Description", "new") "]}",
            pages == 1 ? 201 : 409);
        query = xasprintf("nextPageToken=%s", token);
        free(token);
        get(world, query);
        free(query);
        token = take_page(world, 120, seen);
        pages++;
    }
    free(token);
    assert_int_equal(pages, 3);
    assert_int_equal(json_object_size(seen), 120);
    json_decref(seen);
}

static void test_pages_are_forgotten(void **state)
{
    struct world *world = *state;
    json_t *seen = json_object();
    char *token, *query;

    add_many(world, 60);
    get(world, "");
    token = take_page(world, 60, seen);
    query = xasprintf("nextPageToken=%s", token);
    get(world, query);
    assert_int_equal(world->status, 200);
    assert_int_equal(api_deadline_ms(world->api), 31000);
    api_tick(world->api, 31000);
    get(world, query);
    assert_error(world, 404, "the page token has expired: start again from the first page");
    get(world, "");
    for (unsigned i = 0; i < API_CLUSTER_PAGES_MAX; i++)
        get(world, "");
    free(token);
    json_object_clear(seen);
    token = take_page(world, 60, seen);
    free(query);
    query = xasprintf("nextPageToken=%s", token);
    get(world, query);
    assert_int_equal(world->status, 200);
    api_yield(world->api);
    get(world, query);
    assert_int_equal(world->status, 404);
    free(query);
    free(token);
    json_decref(seen);
}

/* ---- POST /placements ---- */

#define ONE "{\"unit\":\"one.service\",\"machine\":\"node1\"}"

static void post(struct world *world, const char *body)
{
    ask(world, "POST", V1 "/placements", body);
}

static void test_placements(void **state)
{
    struct world *world = *state;

    raise_level(world);
    add_machine(world, ID_A, "node1", "10.0.0.1", 1);
    put(world, "one.service", PACKED, 201);
    place(world, "one.service", ID_A);
    post(world, "{\"index\":3,\"scheduler\":\"packer\",\"placements\":[" ONE
                ",{\"unit\":\"full.service\",\"machine\":\"\"}]}");
    assert_string_equal(world->body, "{\"index\":4,\"placements\":[{\"machineID\":\"" ID_A
                                     "\",\"placed\":true,\"unit\":\"one.service\"},"
                                     "{\"placed\":false,\"reason\":\"no room\",\"unit\":\"full.service\"}]}");
    assert_string_equal(world->wish, "packer by an unknown client at 3: one.service>node1 full.service>");
}

static void test_placements_that_make_no_sense(void **state)
{
    static const struct {
        const char *body, *error;
    } rows[] = {
        {"", "unable to decode body: "},
        {"{\"scheduler\":\"a\",\"placements\":[" ONE "]}", "\\\"index\\\" is missing"},
        {"{\"index\":0,\"placements\":[" ONE "]}", "\\\"scheduler\\\" is missing"},
        {"{\"index\":9,\"scheduler\":\"a\",\"placements\":[" ONE "]}",
         "the index is 9, but the cluster is only at 0"},
        {"{\"index\":0,\"scheduler\":\"a\",\"placements\":[]}", "no placements are given"},
        {"{\"index\":0,\"scheduler\":\"a\",\"placements\":[1]}", "placement 1: an object is expected"},
        {"{\"index\":0,\"scheduler\":\"a\",\"placements\":[" ONE ",{\"unit\":\"b\"}]}",
         "placement 2: \\\"machine\\\" is missing"},
        {"{\"index\":0,\"scheduler\":\"a\",\"placements\":[{\"machine\":\"b\"}]}",
         "placement 1: \\\"unit\\\" must be a name"},
    };
    struct world *world = *state;

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        post(world, rows[i].body);
        assert_error(world, 400, rows[i].error);
    }
    assert_null(world->wish);
}

/* The leader is lost, or the client goes, before the placements are decided. */
static void test_placements_without_an_outcome(void **state)
{
    static const struct ask ask = {.method = "POST",
                                   .path = V1 "/placements",
                                   .body = "{\"index\":0,\"scheduler\":\"packer\",\"placements\":[" ONE "]}"};
    struct world *world = *state;
    struct strlist refusals = {0};
    uint64_t handle;

    world->mood = MOOD_WAIT;
    assert_int_not_equal(ask_raw(world, &ask), 0);
    api_yield(world->api);
    assert_int_equal(world->status, 504); /* The client's host asks the next leader. */
    handle = ask_raw(world, &ask);
    api_cancel(world->api, handle);
    strlist_add(&refusals, "");
    api_placed(world->api, handle, &refusals);
    strlist_done(&refusals);
    assert_int_equal(world->answers, 1);
    world->scheduler.leads = false;
    world->mood = MOOD_APPLY;
    assert_int_equal(ask_raw(world, &ask), 0);
    assert_int_equal(world->status, 503);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_the_whole_state),
        TEST(test_waiting_for_a_newer_state),
        TEST(test_a_wait_ends),
        TEST(test_pages_are_of_one_moment),
        TEST(test_pages_are_forgotten),
        TEST(test_placements),
        TEST(test_placements_that_make_no_sense),
        TEST(test_placements_without_an_outcome),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
