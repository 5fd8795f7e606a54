/* SPDX-License-Identifier: Apache-2.0 */
/* GET /usage: what the hosts answer, beside what their units reserve. */
#include <config.h>

#include <stdio.h>

#include "protocol/limits.h"
#include "tests/unit/support/api-world.h"

#define GIB           ((uint64_t)1024 * 1024 * 1024)
#define LAUNCHED      "\"desiredState\":\"launched\""
#define LIMITED(text) "{" LAUNCHED ",\"options\":[" OPTION("Service", "MemoryMax", text) "]}"

/* a.service and quarter.service are on A, g.service is on both, and so is plain.service, which reserves
 * nothing. */
static void populate(struct world *world)
{
    add_machine(world, ID_A, "node1", "10.0.0.1", 1);
    add_machine(world, ID_B, "node2", "10.0.0.2", 2);
    put(world, "a.service", LIMITED("100M"), 201);
    put(world, "quarter.service", LIMITED("25%"), 201);
    put(world, "stopped.service", "{\"options\":[" OPTION("Service", "MemoryMax", "100M") "]}", 201);
    put(world, "g.service",
        "{" LAUNCHED
        ",\"options\":[" OPTION("X-Fleet", "Global", "true") "," OPTION("X-Fleet", "ReserveCPU", "50%") "]}",
        201);
    put(world, "plain.service", "{" LAUNCHED "," PLAIN "}", 201);
    place(world, "a.service", ID_A);
    place(world, "quarter.service", ID_A);
    place(world, "plain.service", ID_A);
    world->scheduler.capacity = (struct machine_capacity){.known = true,
                                                          .installed = 4000000000,
                                                          .memory = 2 * GIB,
                                                          .other_memory = GIB,
                                                          .cpu = 400,
                                                          .other_cpu = 10};
}

static uint64_t get(struct world *world, const char *query)
{
    return ask_raw(world, &(struct ask){.method = "GET", .path = V1 "/usage", .query = query});
}

static void test_reserved_and_used(void **state)
{
    struct world *world = *state;

    populate(world);
    assert_true(get(world, "") != 0);
    assert_int_equal(world->asked_count, 2);
    assert_int_equal(world->asked[0].request.question, FLEET__HOST_QUESTION__HOST_QUESTION_USAGE);
    assert_true(world->asked[0].timeout_ms <= 1000);
    unit_answers(world,
                 "{\"otherMemory\":1000,\"otherCpuPercent\":5,\"otherTasks\":50,\"secret\":1,\"units\":{"
                 "\"a.service\":{\"usedMemory\":300,\"peakMemory\":400,\"usedCpuPercent\":20,\"cpuUsec\":7,"
                 "\"tasks\":2,\"secret\":1},"
                 "\"old.service\":{\"usedMemory\":30,\"tasks\":1}}}",
                 NULL);
    assert_int_equal(world->answers, 5); /* Only those of populate(). */
    unit_answers(world, "{\"otherMemory\":1,\"otherTasks\":1,\"units\":{}}", NULL);
    assert_int_equal(world->status, 200);
    assert_has(world, "{\"cpuPercent\":400,\"hostname\":\"node1\",\"machineID\":\"" ID_A
                      "\",\"memory\":2147483648,\"otherCpuPercent\":10,\"otherMemory\":1073741824,"
                      "\"reservedCpuPercent\":50,\"reservedMemory\":1104857600,\"tasks\":53,\"units\":["
                      "{\"cpuUsec\":7,\"name\":\"a.service\",\"peakMemory\":400,\"reservedCpuPercent\":0,"
                      "\"reservedMemory\":104857600,\"tasks\":2,\"usedCpuPercent\":20,\"usedMemory\":300},"
                      "{\"name\":\"g.service\",\"reservedCpuPercent\":50,\"reservedMemory\":0},"
                      "{\"name\":\"quarter.service\",\"reservedCpuPercent\":0,\"reservedMemory\":1000000000},"
                      "{\"name\":\"old.service\",\"tasks\":1,\"usedMemory\":30}],"
                      "\"usedCpuPercent\":25,\"usedMemory\":1330}");
    /* That host has measured only once. */
    assert_has(world, "\"tasks\":1,\"units\":[{\"name\":\"g.service\",\"reservedCpuPercent\":50,"
                      "\"reservedMemory\":0}],\"usedMemory\":1}");
    assert_lacks(world, "secret");
}

static void test_hosts_that_do_not_answer(void **state)
{
    static const char *const answers[] = {"", "7", "{", "[]"};
    struct world *world = *state;

    populate(world);
    world->scheduler.lost = ID_B;
    assert_true(get(world, "") != 0);
    assert_int_equal(world->asked_count, 1);
    unit_answers(world, NULL, "it did not respond within 1 s");
    assert_has(world, "\"error\":\"it did not respond within 1 s\",\"hostname\":\"node1\"");
    assert_has(world,
               "\"error\":\"it does not respond: lost, no heartbeat for 34 s\",\"hostname\":\"node2\"");
    assert_has(world, "\"reservedMemory\":1104857600,"); /* That is known all the same. */
    for (size_t i = 0; i < ARRAY_SIZE(answers); i++) {
        assert_true(get(world, "") != 0);
        unit_answers(world, answers[i], NULL);
        assert_has(world, "\"error\":\"its response is invalid\"");
    }
    assert_true(get(world, "") != 0);
    unit_answers(world,
                 "{\"otherMemory\":-1,\"otherTasks\":\"x\",\"units\":{\"a.service\":7,\"\":{\"tasks\":[]}}}",
                 NULL);
    assert_int_equal(world->status, 200);
    world->mute = ID_A;
    assert_int_equal(get(world, ""), 0); /* Nobody is asked. */
    assert_has(world, "\"error\":\"its fleetd is too old for this query: upgrade it\"");
    world->leads = false;
    assert_int_equal(get(world, "stale=yes"), 0);
    assert_has(world, "\"error\":\"there is no leader to query it\"");
}

/* The sums stay those of all units. */
static void test_units_by_label(void **state)
{
    struct world *world = *state;

    populate(world);
    assert_true(get(world, "label=app") != 0);
    for (int i = 0; i < 2; i++)
        unit_answers(world, "{\"units\":{\"a.service\":{\"tasks\":2},\"old.service\":{\"tasks\":1}}}", NULL);
    assert_has(world, "\"reservedMemory\":1104857600,\"tasks\":3,\"usedMemory\":0}");
    assert_lacks(world, ".service");
    assert_true(get(world, "label=!app") != 0);
    for (int i = 0; i < 2; i++)
        unit_answers(world, "{\"units\":{\"old.service\":{\"tasks\":1}}}", NULL);
    assert_has(world, "a.service");
    assert_lacks(world, "old.service"); /* It was destroyed. */
    assert_int_equal(get(world, "label="), 0);
    assert_error(world, 400, "label: ");
}

/* Every machine is on exactly one page, and only the machines of the page are asked. */
static void test_pages(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *query = strdup("");

    populate(world);
    api_set_token_limit(world->api, 1);
    for (unsigned page = 0; page < 2; page++) {
        const char *token;

        assert_true(get(world, query) != 0);
        assert_int_equal(world->asked_count, 1);
        assert_string_equal(world->asked[0].machine_id, page == 0 ? ID_A : ID_B);
        unit_answers(world, "{}", NULL);
        token = strstr(world->body, "\"nextPageToken\":\"");
        assert_non_null(token);
        free(query);
        assert_true(asprintf(&query, "nextPageToken=%.*s", (int)strcspn(token + 17, "\""), token + 17) > 0);
    }
    assert_int_equal(get(world, query), 0);
    assert_lacks(world, "nextPageToken");
    assert_lacks(world, "machineID");
}

static void test_the_client_goes(void **state)
{
    struct world *world = *state;

    populate(world);
    api_cancel(world->api, get(world, ""));
    assert_int_equal(world->asks_cancelled, 2);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        TEST(test_reserved_and_used), TEST(test_hosts_that_do_not_answer),
        TEST(test_units_by_label),    TEST(test_pages),
        TEST(test_the_client_goes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
