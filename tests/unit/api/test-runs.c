/* SPDX-License-Identifier: Apache-2.0 */
/* GET /runs: ended runs, those that go on, and the queue. */
#include <config.h>

#include "base/alloc.h"
#include "raftstore/registry/state.h"
#include "tests/unit/support/api-world.h"

#define JOB(state)                                                                                   \
    "{\"desiredState\":\"" state "\",\"options\":[" OPTION("Service", "Type", "oneshot") "," OPTION( \
        "Service", "ExecStart", "/bin/true") "," OPTION("X-Fleet", "RunOnce",                        \
                                                        "yes") "," OPTION("X-Fleet", "Labels",       \
                                                                          "app=shop") "]}"
#define SERVICE "{\"desiredState\":\"launched\"," PLAIN "}"
#define FIRST   "0123456789abcdef"
#define RUNS    V1 "/runs"

static void test_an_ended_run(void **state)
{
    struct world *world = *state;

    put(world, "a.service", JOB("launched"), 201);
    put(world, "b.service", SERVICE, 201);
    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    place(world, "a.service", ID_A);
    record_run(world, "a.service", FIRST, FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED, 0);
    ask(world, "GET", RUNS, NULL);
    assert_has(world, "{\"runs\":[{\"begin\":2000,\"cpuUsec\":70,\"end\":5000,\"exitStatus\":0,\"hash\":\"");
    assert_has(world, "\"invocationID\":\"30313233343536373839616263646566\",\"labels\":{\"app\":\"shop\"},"
                      "\"machineID\":\"" ID_A "\",\"name\":\"a.service\",\"peakMemory\":4096,\"place\":null,"
                      "\"planned\":1000,\"reason\":\"\",\"result\":\"succeeded\",\"run\":1}]}");
}

static void test_a_run_that_goes_on(void **state)
{
    struct world *world = *state;
    struct scheduler_run *run;

    put(world, "a.service", JOB("launched"), 201);
    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    place(world, "a.service", ID_A);
    record_run(world, "a.service", FIRST, FLEET__RUN_RESULT__RUN_RESULT_FAILED, 3);
    fake_scheduler_report(&world->scheduler, "a.service", ID_A, "activating", true);
    run = &world->scheduler.reports[0].details.present_run;
    memcpy(run->invocation, "ABCDEFGHIJKLMNOP", INVOCATION_SIZE);
    run->begin_wall_ms = 7000;
    ask(world, "GET", RUNS, NULL);
    assert_has(world, "\"exitStatus\":3,");
    assert_has(world, "\"result\":\"failed\",\"run\":1},{\"begin\":7000,\"cpuUsec\":null,\"end\":null,"
                      "\"exitStatus\":null,");
    assert_has(world, "\"invocationID\":\"4142434445464748494a4b4c4d4e4f50\"");
    assert_has(world, "\"result\":\"running\",\"run\":2}]");
}

static void test_the_queue(void **state)
{
    struct world *world = *state;

    put(world, "b.service", JOB("launched"), 201);
    put(world, "a.service", JOB("launched"), 201);
    put(world, "c.service", JOB("inactive"), 201);
    world->scheduler.queue[world->scheduler.queue_count++] =
        (struct plan_pending){.unit = "b.service", .reason = (char *)"no memory", .place = 1};
    fake_scheduler_status(&world->scheduler, "a.service", OUTCOME_WAITING, "", "it still runs on node2");
    ask(world, "GET", RUNS, NULL);
    assert_has(world, "\"name\":\"a.service\",\"peakMemory\":null,\"place\":null,\"planned\":null,"
                      "\"reason\":\"it still runs on node2\",\"result\":\"waiting\",\"run\":null}");
    assert_has(world, "\"name\":\"b.service\",\"peakMemory\":null,\"place\":1,\"planned\":null,"
                      "\"reason\":\"no memory\",");
    assert_lacks(world, "c.service");
}

static void test_a_global_unit(void **state)
{
    struct world *world = *state;

    put(world, "g.service",
        "{\"desiredState\":\"launched\",\"options\":[" OPTION("X-Fleet", "Global", "yes") "]}", 201);
    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    add_machine(world, ID_B, "host-b", "10.0.0.2", 2);
    world->scheduler.global_run = (struct registry_run){
        .result = RUN_SUCCEEDED, .machine_id = (char *)ID_B, .hash = (char *)"abc", .reason = (char *)""};
    ask(world, "GET", RUNS, NULL);
    assert_has(world, "\"machineID\":\"" ID_B "\",\"name\":\"g.service\"");
    assert_has(world, "\"result\":\"succeeded\",\"run\":null}]");
    assert_lacks(world, ID_A);
}

static void test_a_timer(void **state)
{
    struct world *world = *state;
    struct report_details *details;

    put(world, "a.service", JOB("inactive"), 201);
    put(world, "a.timer",
        "{\"desiredState\":\"launched\",\"options\":[" OPTION("Timer", "OnCalendar", "daily") "]}", 201);
    put(world, "b.timer",
        "{\"desiredState\":\"launched\",\"options\":[" OPTION("Timer", "OnCalendar", "daily") "]}", 201);
    put(world, "c.timer",
        "{\"desiredState\":\"inactive\",\"options\":[" OPTION("Timer", "OnCalendar", "daily") "]}", 201);
    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    place(world, "a.timer", ID_A);
    record_run(world, "a.service", FIRST, FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED, 0);
    fake_scheduler_report(&world->scheduler, "a.timer", ID_A, "active", true);
    details = &world->scheduler.reports[0].details;
    details->timer = (struct registry_timer){.planned_wall_ms = 5000, .triggered_wall_ms = 5001};
    details->timer_next_wall_ms = 9000;
    fake_scheduler_status(&world->scheduler, "b.timer", OUTCOME_UNPLACED, "", "no machine");
    assert_get(
        world, V1 "/timers", NULL,
        "{\"timers\":[{\"activates\":\"a.service\",\"last\":5001,\"machineID\":\"" ID_A
        "\",\"name\":\"a.timer\",\"next\":9000,\"planned\":5000,\"reason\":\"\",\"result\":\"succeeded\"},"
        "{\"activates\":\"b.service\",\"last\":null,\"machineID\":\"\",\"name\":\"b.timer\",\"next\":null,"
        "\"planned\":null,\"reason\":\"no machine\",\"result\":\"\"}]}");

    put(world, "a.service", JOB("launched"), 204);
    place(world, "a.service", ID_A);
    world->run_reason = "exit status 3";
    record_run(world, "a.service", "fedcba9876543210", FLEET__RUN_RESULT__RUN_RESULT_FAILED, 3);
    ask(world, "GET", V1 "/timers", NULL);
    assert_has(world, "\"reason\":\"exit status 3\",\"result\":\"failed\"");
}

static uint64_t post(struct world *world, const char *body)
{
    return ask_raw(world, &(struct ask){.method = "POST", .path = V1 "/journals", .body = body});
}

/* Only the machine of the run is asked, although the unit is on no machine any more. */
static void test_the_journal_of_a_run(void **state)
{
    static const struct {
        const char *body, *message;
        unsigned status;
    } refused[] = {
        {"{\"units\":[\"a.service\"],\"run\":0}", "\\\"run\\\" must be the number of a run", 400},
        {"{\"units\":[\"a.service\"],\"run\":\"x\"}", "\\\"run\\\" must be the number of a run", 400},
        {"{\"units\":[\"a.service\",\"b.service\"],\"run\":1}", "\\\"run\\\" applies to one unit", 400},
        {"{\"units\":[\"a.service\"],\"run\":3}", "unit a.service: only runs 1 to 2 are recorded\"", 404},
        {"{\"units\":[\"a.service\"],\"run\":-3}", "unit a.service: only runs", 404},
        {"{\"units\":[\"b.service\"],\"run\":-1}", "unit b.service has not run yet, or is not a job\"", 404},
    };
    struct world *world = *state;

    put(world, "a.service", JOB("launched"), 201);
    put(world, "b.service", SERVICE, 201);
    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    add_machine(world, ID_B, "host-b", "10.0.0.2", 2);
    record_run(world, "a.service", FIRST, FLEET__RUN_RESULT__RUN_RESULT_FAILED, 1);
    record_run(world, "a.service", "ABCDEFGHIJKLMNOP", FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED, 0);
    for (size_t i = 0; i < ARRAY_SIZE(refused); i++) {
        assert_int_equal(post(world, refused[i].body), 0);
        assert_error(world, refused[i].status, refused[i].message);
    }
    assert_true(post(world, "{\"units\":[\"a.service\"],\"run\":-1}") != 0);
    assert_int_equal(world->asked_count, 1);
    assert_string_equal(world->asked[0].machine_id, ID_A);
    assert_int_equal(world->asked[0].request.question, FLEET__HOST_QUESTION__HOST_QUESTION_RUNS);
    unit_answers(world, "{\"entries\":[],\"cursor\":\"c\"}", NULL);
    assert_has(world, "\"run\":2");
    ask_raw(world, &(struct ask){.method = "GET", .path = V1 "/journal/a.service"});
    assert_int_equal(world->asked_count, 1);
    assert_int_equal(world->asked[0].request.question, FLEET__HOST_QUESTION__HOST_QUESTION_RUNS);
    unit_answers(world, "{\"entries\":[],\"cursor\":\"c\"}", NULL);
    assert_int_equal(world->status, 200);
}

static void test_the_journal_of_a_run_whose_machine_was_lost(void **state)
{
    struct world *world = *state;
    Fleet__Placement placement = FLEET__PLACEMENT__INIT;
    const struct registry_run *run;

    put(world, "a.service", JOB("launched"), 201);
    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    add_machine(world, ID_B, "host-b", "10.0.0.2", 2);
    place(world, "a.service", ID_A);
    placement.unit = (char *)"a.service";
    world->registry->wall_ms = registry_unit(world->registry, "a.service")->placed_wall_ms + 5000;
    registry_run_interrupt(world->registry, &placement);
    place(world, "a.service", ID_B);
    run = registry_run(registry_unit(world->registry, "a.service"), 1);
    assert_true(post(world, "{\"units\":[\"a.service\"],\"run\":1}") != 0);
    assert_int_equal(world->asked_count, 1);
    assert_string_equal(world->asked[0].machine_id, ID_A);
    assert_int_equal(world->asked[0].request.search->since_usec, run->begin_wall_ms * 1000);
    assert_int_equal(world->asked[0].request.search->until_usec, run->end_wall_ms * 1000);
    unit_answers(world, "{\"entries\":[],\"cursor\":\"c\"}", NULL);
    assert_has(world, "\"run\":1");
}

/* One machine has a unit and a run of another unit, the other machine only a run. */
static void test_the_journals_of_jobs_and_services(void **state)
{
    static const char last[] = "ABCDEFGHIJKLMNOP";
    struct world *world = *state;
    const Fleet__HostRequest *both, *run;

    put(world, "a.service", JOB("launched"), 201);
    put(world, "b.service", SERVICE, 201);
    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    add_machine(world, ID_B, "host-b", "10.0.0.2", 2);
    place(world, "b.service", ID_A);
    record_run(world, "a.service", FIRST, FLEET__RUN_RESULT__RUN_RESULT_FAILED, 1);
    world->ran_on = ID_B;
    record_run(world, "a.service", last, FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED, 0);
    assert_true(post(world, "{\"units\":[\"a.service\",\"b.service\"]}") != 0);
    assert_int_equal(world->asked_count, 2);
    assert_string_equal(world->asked[0].machine_id, ID_A);
    both = &world->asked[0].request;
    assert_int_equal(both->question, FLEET__HOST_QUESTION__HOST_QUESTION_SEARCH);
    assert_int_equal(both->n_units, 1);
    assert_string_equal(both->units[0], "b.service");
    assert_int_equal(both->search->n_invocations, 1);
    assert_memory_equal(both->search->invocations[0].data, FIRST, INVOCATION_SIZE);
    run = &world->asked[1].request;
    assert_int_equal(run->question, FLEET__HOST_QUESTION__HOST_QUESTION_RUNS);
    assert_int_equal(run->search->n_invocations, 1);
    assert_memory_equal(run->search->invocations[0].data, last, INVOCATION_SIZE);
    unit_answers(world, "{\"entries\":[],\"cursor\":\"c\"}", NULL);
    unit_answers(world, "{\"entries\":[],\"cursor\":\"c\"}", NULL);
    assert_int_equal(world->status, 200);
}

/* The history of a unit that is gone says why. */
static void test_a_destroyed_unit(void **state)
{
    struct world *world = *state;

    put(world, "a.service", SERVICE, 201);
    ask(world, "DELETE", V1 "/units/a.service", NULL);
    ask(world, "GET", V1 "/history/a.service", NULL);
    assert_int_equal(world->status, 404);
    assert_has(world, "\"message\":\"unit does not exist: it was destroyed at ");
    assert_has(world, "\"detail\":\"it was destroyed at ");
    assert_has(world, "\"reason\":\"unit-destroyed\"");
    ask(world, "GET", V1 "/history/b.service", NULL);
    assert_error(world, 404, "unit does not exist\",\"reason\":\"not-found\"");
    ask(world, "GET", V1 "/no-such-path", NULL);
    assert_int_equal(world->status, 404);
    assert_lacks(world, "\"reason\"");
}

static void test_what_is_asked_for(void **state)
{
    struct world *world = *state;
    char token[256];

    put(world, "a.service", JOB("launched"), 201);
    put(world, "b.service", JOB("launched"), 201);
    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    place(world, "a.service", ID_A);
    record_run(world, "a.service", FIRST, FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED, 0);
    ask_raw(world,
            &(struct ask){.method = "GET", .path = RUNS, .query = "unitName=a.service&label=app=shop"});
    assert_has(world, "a.service");
    assert_lacks(world, "b.service");
    assert_get(world, RUNS, "label=app!=shop", "{}");
    assert_get(world, RUNS, "unitName=nosuch.service", "{}");

    api_set_token_limit(world->api, 1);
    ask(world, "GET", RUNS, NULL);
    assert_lacks(world, "b.service");
    assert_int_equal(sscanf(world->body, "{\"nextPageToken\":\"%255[^\"]", token), 1);
    _cleanup_(freep) char *next = xasprintf("nextPageToken=%s", token);
    ask_raw(world, &(struct ask){.method = "GET", .path = RUNS, .query = next});
    assert_has(world, "b.service");
    assert_lacks(world, "a.service");
}

int main(void)
{
#define RUN_TEST(name) cmocka_unit_test_setup_teardown(name, world_setup_newest, world_teardown)
    const struct CMUnitTest tests[] = {
        RUN_TEST(test_an_ended_run),
        RUN_TEST(test_a_run_that_goes_on),
        RUN_TEST(test_the_queue),
        RUN_TEST(test_the_journal_of_a_run),
        RUN_TEST(test_the_journal_of_a_run_whose_machine_was_lost),
        RUN_TEST(test_the_journals_of_jobs_and_services),
        RUN_TEST(test_a_destroyed_unit),
        RUN_TEST(test_a_global_unit),
        RUN_TEST(test_a_timer),
        RUN_TEST(test_what_is_asked_for),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
