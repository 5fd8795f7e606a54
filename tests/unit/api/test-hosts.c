/* SPDX-License-Identifier: Apache-2.0 */
/* Tests GET /status/NAME, GET /journal/NAME, and the requests about several units: which hosts are asked,
 * and how their answers are put together. */
#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "protocol/limits.h"
#include "tests/unit/support/api-world.h"

#define ID_C       "cccccccccccccccccccccccccccccccc"
#define GLOBAL     "\"options\":[" OPTION("X-Fleet", "Global", "true") "," OPTION("A", "B", "c") "]"
#define LAUNCHED   "\"desiredState\":\"launched\""
#define ENTRY(t)   "{\"__REALTIME_TIMESTAMP\":\"" #t "\",\"MESSAGE\":\"m" #t "\"}"
#define UNIT(text) "{\"unit\":{\"activeState\":\"" text "\"},\"processes\":[],\"journal\":[]}"

static uint64_t get(struct world *world, const char *path, const char *query)
{
    return ask_raw(world, &(struct ask){.method = "GET", .path = path, .query = query});
}

/* There are three machines. g.service is on all of them, a.service on A, idle.service on none. */
static void populate(struct world *world)
{
    add_machine(world, ID_A, "node1", "10.0.0.1", 1);
    add_machine(world, ID_B, "node2", "10.0.0.2", 2);
    add_machine(world, ID_C, "node3", "10.0.0.3", 3);
    put(world, "g.service", "{" LAUNCHED "," GLOBAL "}", 201);
    put(world, "a.service", "{" LAUNCHED "," PLAIN "}", 201);
    put(world, "idle.service", "{" PLAIN "}", 201);
    place(world, "a.service", ID_A);
}

static void test_refused(void **state)
{
    static const struct {
        const char *path, *query;
        unsigned status;
        const char *text;
    } cases[] = {
        {V1 "/status/nosuch.service", "", 404, "unit does not exist\""},
        {V1 "/journal/nosuch.service", "", 404, "unit does not exist\""},
        {V1 "/status/a.service", "machineID=x", 404, "machine does not exist\""},
        {V1 "/status/a.service", "lines=-1", 400, "\\\"lines\\\" must be a whole number"},
        {V1 "/journal/a.service", "lines=ten", 400, "\\\"lines\\\" must be a whole number"},
        {V1 "/journal/a.service", "lines=99999999999999999999", 400, "\\\"lines\\\" must be a whole number"},
        {V1 "/journal/a.service", "waitMs=1s", 400, "\\\"waitMs\\\" must be a whole number"},
        {V1 "/journal/a.service", "cursor=x", 400,
         "\\\"cursor\\\" is invalid: use one that this API has returned"},
        {V1 "/journal/a.service", "cursor=" ID_A, 400,
         "\\\"cursor\\\" is invalid: use one that this API has returned"},
        {V1 "/journal/a.service", "cursor=:" ID_A, 400,
         "\\\"cursor\\\" is invalid: use one that this API has returned"},
        {V1 "/journal/a.service", "stale=yes", 503, "no leader"},
    };
    struct world *world = *state;

    populate(world);
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        assert_int_equal(get(world, cases[i].path, cases[i].query), 0);
        assert_error(world, cases[i].status, cases[i].text);
    }
    ask(world, "POST", V1 "/status/a.service", "{}");
    assert_error(world, 405, "only GET supported");
    assert_int_equal(world->asked_last, 0);
    world->leads = false;
    assert_int_equal(get(world, V1 "/status/a.service", ""), 0);
    assert_error(world, 503, "no leader");
}

static void test_status(void **state)
{
    struct world *world = *state;

    populate(world);
    fake_scheduler_report(&world->scheduler, "a.service", ID_A, "active", true);
    assert_true(get(world, V1 "/status/a.service", "lines=3") != 0);
    assert_int_equal(world->asked_count, 1);
    assert_string_equal(world->asked[0].machine_id, ID_A);
    assert_string_equal(world->asked[0].unit, "a.service");
    assert_int_equal(world->asked[0].request.question, FLEET__HOST_QUESTION__HOST_QUESTION_STATUS);
    assert_int_equal(world->asked[0].request.lines, 3);
    assert_int_equal(world->asked[0].request.max_bytes, UNIT_ANSWER_MAX);
    unit_answers(world,
                 "{\"unit\":{\"activeState\":\"active\",\"mainPID\":7},\"processes\":[{\"pid\":7}],"
                 "\"journal\":[],\"secret\":1}",
                 NULL);
    assert_int_equal(world->status, 200);
    assert_has(world, "\"machines\":[{\"fleet\":{\"generation\":7,\"hash\":\"abc\",\"launched\":true,"
                      "\"result\":\"done\"},\"hostname\":\"node1\",\"journal\":[],\"machineID\":\"" ID_A
                      "\",\"machineIP\":\"10.0.0.1\",\"machineState\":\"ready\",\"processes\":[{\"pid\":7}],"
                      "\"unit\":{\"activeState\":\"active\",\"mainPID\":7}}]");
    assert_has(world, "\"name\":\"a.service\"");
    assert_has(world, "\"desiredState\":\"launched\"");
    assert_lacks(world, "secret");

    /* No host has the unit, so none is asked. */
    assert_int_equal(get(world, V1 "/status/idle.service", ""), 0);
    assert_lacks(world, "machines");
    assert_has(world, "\"desiredState\":\"inactive\"");
}

static void test_those_who_do_not_answer(void **state)
{
    struct world *world = *state;

    populate(world);
    fake_scheduler_report(&world->scheduler, "g.service", ID_B, "active", true);
    world->scheduler.lost = ID_C;
    world->scheduler.lost_had = "g.service";
    world->mute = ID_B;
    assert_true(get(world, V1 "/status/g.service", "") != 0);
    assert_int_equal(world->asked_count, 1);
    unit_answers(world, NULL, "it did not respond within 6 s");
    assert_has(world, "{\"error\":\"it did not respond within 6 s\",\"hostname\":\"node1\"");
    /* The last report is in the answer. */
    assert_has(world, "\"error\":\"its fleetd is too old for this query: upgrade it\"");
    assert_has(world,
               "\"unit\":{\"activeState\":\"active\",\"loadState\":\"loaded\",\"subState\":\"running\"}");
    assert_has(world,
               "\"error\":\"it does not respond: lost, no heartbeat for 34 s\",\"hostname\":\"node3\"");

    /* No machine answers: the answer comes at once. */
    world->scheduler.expected = ID_A;
    assert_int_equal(get(world, V1 "/journal/g.service", "waitMs=9000"), 0);
    assert_has(world, "\"error\":\"it has not connected to the leader yet\"");
    assert_lacks(world, "entries");
}

static void test_answers_that_make_no_sense(void **state)
{
    static const char *const answers[] = {"",
                                          "7",
                                          "{",
                                          "{\"unit\":7}",
                                          "{\"unit\":[],\"journal\":7}",
                                          "{\"entries\":{},\"cursor\":7,\"more\":\"x\"}",
                                          "{\"entries\":[7,null,{\"__REALTIME_TIMESTAMP\":{}}]}"};
    struct world *world = *state;

    populate(world);
    world->hosts_lie = true;
    for (size_t i = 0; i < ARRAY_SIZE(answers); i++) {
        assert_true(get(world, V1 "/status/a.service", "") != 0);
        unit_answers(world, answers[i], NULL);
        assert_int_equal(world->status, 200);
        assert_true(get(world, V1 "/journal/a.service", "") != 0);
        unit_answers(world, answers[i], NULL);
        assert_int_equal(world->status, 200);
    }
    assert_true(get(world, V1 "/status/a.service", "") != 0);
    unit_answers(world, "{", NULL);
    assert_has(world, "\"error\":\"its response is invalid: ");
}

static void test_too_large(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *large = xmalloc(UNIT_ANSWER_MAX + 10);

    populate(world);
    memset(large, ' ', UNIT_ANSWER_MAX + 9);
    large[UNIT_ANSWER_MAX + 9] = '\0';
    assert_true(get(world, V1 "/status/a.service", "") != 0);
    unit_answers(world, large, NULL);
    assert_has(world, "\"error\":\"its response has 262153 bytes, the limit is 262144\"");
}

static void add_machines(struct world *world, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        char id[MACHINE_ID_SIZE];

        snprintf(id, sizeof id, "%032x", i);
        add_machine(world, id, "node", "10.1.0.1", 100 + i);
    }
}

/* The answers of many machines fit into one message. */
static void test_many_machines(void **state)
{
    struct world *world = *state;

    populate(world);
    add_machines(world, 100);
    assert_true(get(world, V1 "/status/g.service", "") != 0);
    assert_int_equal(world->asked_count, API_HOSTS_ASKED_MAX);
    assert_true(world->asked[0].request.max_bytes * API_HOSTS_ASKED_MAX <= API_HOSTS_ASKED_BYTES_MAX);
    while (world->asked_count > 0)
        unit_answers(world, UNIT("active"), NULL);
    assert_int_equal(world->status, 200);
    assert_has(world, "\"machinesLeftOut\":39,");
    assert_true(get(world, V1 "/status/g.service", "machineID=" ID_C) != 0);
    assert_int_equal(world->asked_count, 1);
    unit_answers(world, UNIT("active"), NULL);
    assert_lacks(world, "machinesLeftOut");
}

static void test_journal(void **state)
{
    struct world *world = *state;

    populate(world);
    assert_true(get(world, V1 "/journal/g.service", "lines=5&fields=all") != 0);
    assert_int_equal(world->asked_count, 3);
    assert_int_equal(world->asked[0].request.question, FLEET__HOST_QUESTION__HOST_QUESTION_JOURNAL);
    assert_true(world->asked[0].request.all_fields);
    unit_answers(world, "{\"entries\":[" ENTRY(20) "," ENTRY(40) "],\"cursor\":\"s=1;i=2\",\"more\":false}",
                 NULL);
    unit_answers(world,
                 "{\"entries\":[" ENTRY(10) "," ENTRY(30) "," ENTRY(40) "],\"cursor\":\"s=b\",\"more\":true}",
                 NULL);
    assert_int_equal(world->answers, 3); /* Only the machines of populate(). */
    unit_answers(world, NULL, "its session has just ended");
    /* Ordered by time, with the machine. */
    assert_has(world,
               "\"cursor\":\"" ID_A ":s=1;i=2," ID_B
               ":s=b\",\"entries\":[{\"MESSAGE\":\"m10\",\"_MACHINE_ID\":\"" ID_B
               "\",\"__REALTIME_TIMESTAMP\":\"10\"},{\"MESSAGE\":\"m20\",\"_MACHINE_ID\":\"" ID_A "\"");
    assert_has(world,
               "\"MESSAGE\":\"m40\",\"_MACHINE_ID\":\"" ID_A
               "\",\"__REALTIME_TIMESTAMP\":\"40\"},{\"MESSAGE\":\"m40\",\"_MACHINE_ID\":\"" ID_B "\"");
    assert_has(world, "\"error\":\"its session has just ended\",\"hostname\":\"node3\"");
    assert_has(world, "\"more\":true,");
}

static void test_follow(void **state)
{
    struct world *world = *state;

    populate(world);
    assert_true(get(world, V1 "/journal/g.service",
                    "waitMs=99999&lines=100&cursor=" ID_A ":here," ID_B ":there") != 0);
    assert_int_equal(world->asked_count, 3);
    assert_string_equal(world->asked[0].cursor, "here");
    assert_string_equal(world->asked[1].cursor, "there");
    assert_string_equal(world->asked[2].cursor, "");
    assert_int_equal(world->asked[0].request.wait_ms, API_JOURNAL_WAIT_MS_MAX);
    assert_true(world->asked[0].timeout_ms > API_JOURNAL_WAIT_MS_MAX);
    assert_int_equal(world->asked[0].request.lines, 100);
    assert_int_equal(world->asked[2].request.lines, 10); /* New to a client that follows the journal. */

    /* A host without new entries does not end the request. The first one with entries does, and the others
     * keep their place. */
    unit_answers(world, "{\"entries\":[],\"cursor\":\"here\"}", NULL);
    assert_int_equal(world->answers, 3);
    unit_answers(world, "{\"entries\":[" ENTRY(10) "],\"cursor\":\"further\"}", NULL);
    assert_int_equal(world->answers, 4);
    assert_int_equal(world->asks_cancelled, 1);
    assert_has(world, "\"cursor\":\"" ID_A ":here," ID_B ":further\",");

    /* A new host tells its place. */
    assert_true(get(world, V1 "/journal/g.service", "waitMs=9000&cursor=" ID_B ":there") != 0);
    unit_answers(world, "{\"entries\":[],\"cursor\":\"a\"}", NULL);
    assert_has(world, "\"cursor\":\"" ID_A ":a," ID_B ":there\",");
    assert_int_equal(world->asked_count, 0);

    /* A place that a client could not send back is not accepted. */
    assert_true(get(world, V1 "/journal/a.service", "cursor=" ID_A ":here") != 0);
    unit_answers(world, "{\"entries\":[],\"cursor\":\"x," ID_B ":y\"}", NULL);
    assert_has(world, "\"cursor\":\"" ID_A ":here\",");
}

/* A lost machine, or a unit that has moved, ends the wait. */
static void test_follow_elsewhere(void **state)
{
    struct world *world = *state;

    populate(world);
    assert_true(get(world, V1 "/journal/g.service", "waitMs=9000&cursor=" ID_A ":a," ID_B ":b," ID_C ":c") !=
                0);
    unit_answers(world, NULL, "its session has just ended");
    assert_has(world, "\"error\":\"its session has just ended\",\"hostname\":\"node1\"");
    assert_has(world, "\"cursor\":\"" ID_A ":a," ID_B ":b," ID_C ":c\",");
    assert_int_equal(world->asked_count, 0);

    assert_true(get(world, V1 "/journal/a.service", "waitMs=9000&cursor=" ID_A ":a") != 0);
    api_unit_changed(world->api, "a.service");
    api_unit_changed(world->api, "");
    assert_int_equal(world->asked_count, 1);
    fake_scheduler_report(&world->scheduler, "a.service", ID_B, "active", true);
    api_unit_changed(world->api, "g.service");
    assert_int_equal(world->asked_count, 1);
    api_unit_changed(world->api, "a.service");
    assert_int_equal(world->asked_count, 0);
    assert_has(world, "\"cursor\":\"" ID_A ":a\",");

    /* A request for one machine does not end then. */
    assert_true(get(world, V1 "/journal/a.service", "waitMs=9000&machineID=" ID_A "&cursor=" ID_A ":a") != 0);
    api_unit_changed(world->api, "a.service");
    assert_int_equal(world->asked_count, 1);
    ask(world, "DELETE", V1 "/units/a.service", NULL);
    api_unit_changed(world->api, "a.service");
    assert_error(world, 404, "unit does not exist");
    assert_int_equal(world->asked_count, 0);
}

#define FOLLOW_ALL "waitMs=25000&cursor=" ID_A ":a," ID_B ":b," ID_C ":c"

/* A new leader, or one whose host has just restarted fleetd, cannot ask every host at first. It asks the
 * others as soon as they call, not with the client's next request. */
static void test_follow_hosts_that_come_back(void **state)
{
    struct world *world = *state;

    populate(world);
    world->scheduler.expected = ID_B;
    assert_true(get(world, V1 "/journal/g.service", FOLLOW_ALL) != 0);
    assert_int_equal(world->asked_count, 2);
    api_unit_changed(world->api, "g.service");
    assert_int_equal(world->asked_count, 2);
    world->scheduler.expected = NULL;
    api_unit_changed(world->api, "g.service");
    assert_int_equal(world->asked_count, 3);
    assert_string_equal(world->asked[2].machine_id, ID_B);
    assert_string_equal(world->asked[2].cursor, "b");
    assert_int_equal(api_deadline_ms(world->api), UINT64_MAX);
    api_unit_changed(world->api, "g.service");
    assert_int_equal(world->asked_count, 3);
    unit_answers(world, "{\"entries\":[" ENTRY(10) "],\"cursor\":\"d\"}", NULL);
    assert_has(world, "\"cursor\":\"" ID_A ":d," ID_B ":b," ID_C ":c\",");
    assert_lacks(world, "error");

    /* The only host of a unit. */
    world->scheduler.expected = ID_A;
    assert_true(get(world, V1 "/journal/a.service", "waitMs=25000&cursor=" ID_A ":a") != 0);
    assert_int_equal(world->asked_count, 0);
    world->scheduler.expected = NULL;
    api_unit_changed(world->api, "a.service");
    assert_int_equal(world->asked_count, 1);
    unit_answers(world, "{\"entries\":[],\"cursor\":\"a\"}", NULL);
    assert_lacks(world, "error");
}

/* The client learns soon which host does not answer, whatever the reason. */
static void test_follow_without_a_host(void **state)
{
    struct world *world = *state;
    uint64_t due_ms;

    populate(world);
    for (size_t i = 0; i < 2; i++) {
        world->scheduler.expected = i == 0 ? ID_B : NULL;
        world->mute = i == 1 ? ID_B : NULL;
        assert_true(get(world, V1 "/journal/g.service", FOLLOW_ALL) != 0);
        due_ms = api_deadline_ms(world->api);
        assert_true(due_ms > world->now_ms && due_ms < world->now_ms + 25000 / 2);
        api_tick(world->api, due_ms - 1);
        assert_int_equal(world->asked_count, 2);
        api_tick(world->api, due_ms);
        assert_int_equal(world->asked_count, 0);
        assert_has(world, i == 0
                              ? "\"error\":\"it has not connected to the leader yet\",\"hostname\":\"node2\""
                              : "\"error\":\"its fleetd is too old for this query: upgrade it\"");
        assert_has(world, "\"cursor\":\"" ID_A ":a," ID_B ":b," ID_C ":c\",");
        assert_int_equal(api_deadline_ms(world->api), UINT64_MAX);
    }
}

/* The last lines on the old machine are read, too. If the unit returns there, nothing is read twice. */
static void test_follow_a_unit_that_moves(void **state)
{
    const struct access_caller viewer = {.kind = ACCESS_LOCAL, .role = PKI_ROLE_VIEWER};
    const char *query = "waitMs=25000&cursor=" ID_A ":a," ID_B ":b";
    struct world *world = *state;

    populate(world);
    assert_true(get(world, V1 "/journal/a.service", query) != 0);
    assert_int_equal(world->asked_count, 2);
    assert_string_equal(world->asked[1].cursor, "b");
    unit_answers(world, "{\"entries\":[" ENTRY(10) "],\"cursor\":\"c\"}", NULL);
    assert_has(world, "\"cursor\":\"" ID_A ":c," ID_B ":b\",");

    /* Nobody waits for a machine that the unit has left. */
    world->scheduler.expected = ID_B;
    assert_true(get(world, V1 "/journal/a.service", query) != 0);
    assert_int_equal(world->asked_count, 1);
    assert_int_equal(api_deadline_ms(world->api), UINT64_MAX);
    unit_answers(world, "{\"entries\":[" ENTRY(10) "],\"cursor\":\"c\"}", NULL);
    assert_has(world, "\"cursor\":\"" ID_A ":c," ID_B ":b\",");
    assert_lacks(world, "error");

    /* A viewer may not read there, but loses no place. */
    world->scheduler.expected = NULL;
    assert_true(ask_raw(world, &(struct ask){.method = "GET",
                                             .path = V1 "/journal/a.service",
                                             .query = query,
                                             .caller = &viewer}) != 0);
    assert_int_equal(world->asked_count, 1);
    unit_answers(world, "{\"entries\":[" ENTRY(10) "],\"cursor\":\"c\"}", NULL);
    assert_has(world, "\"cursor\":\"" ID_A ":c," ID_B ":b\",");
}

/* The unit's entries from before the move are still there. */
static void test_the_journal_of_a_machine_that_a_unit_has_left(void **state)
{
    const struct access_caller viewer = {.kind = ACCESS_LOCAL, .role = PKI_ROLE_VIEWER};
    struct world *world = *state;

    populate(world);
    assert_true(get(world, V1 "/journal/a.service", "machineID=" ID_B) != 0);
    assert_int_equal(world->asked_count, 1);
    unit_answers(world, "{\"entries\":[" ENTRY(1) "],\"cursor\":\"b\"}", NULL);
    assert_has(world, "\"MESSAGE\":\"m1\",\"_MACHINE_ID\":\"" ID_B "\"");
    assert_int_equal(get(world, V1 "/status/a.service", "machineID=" ID_B),
                     0); /* The registry is empty now. */
    assert_int_equal(ask_raw(world, &(struct ask){.method = "GET",
                                                  .path = V1 "/journal/a.service",
                                                  .query = "machineID=" ID_B,
                                                  .caller = &viewer}),
                     0);
    assert_has(world, "{\"more\":false,\"name\":\"a.service\"}"); /* No host was asked. */
}

static void test_past_machines(void **state)
{
    const struct access_caller viewer = {.kind = ACCESS_LOCAL, .role = PKI_ROLE_VIEWER};
    struct world *world = *state;

    populate(world);
    place(world, "a.service", ID_B);
    assert_true(get(world, V1 "/journal/a.service", "past=yes") != 0);
    assert_int_equal(world->asked_count, 2);
    unit_answers(world, "{\"entries\":[" ENTRY(2) "],\"cursor\":\"b\"}", NULL);
    unit_answers(world, "{\"entries\":[" ENTRY(1) "],\"cursor\":\"a\"}", NULL);
    assert_has(world, "\"MESSAGE\":\"m1\",\"_MACHINE_ID\":\"" ID_A "\"");
    assert_lacks(world, "notAsked");

    /* On no machine. */
    put(world, "a.service", "{\"desiredState\":\"inactive\"}", 204);
    assert_int_equal(ask_raw(world, &(struct ask){.method = "GET",
                                                  .path = V1 "/journal/a.service",
                                                  .query = "past=yes",
                                                  .caller = &viewer}),
                     0);
    assert_has(world, "requires the operator role\",\"hostname\":\"node2\"");
    world->scheduler.expected = ID_A;
    assert_true(get(world, V1 "/journal/a.service", "past=yes") != 0);
    assert_int_equal(world->asked_count, 1);
    unit_answers(world, "{\"entries\":[],\"cursor\":\"b\"}", NULL);
    assert_has(world,
               "\"notAsked\":[{\"error\":\"it has not connected to the leader yet\",\"hostname\":\"node1\"");
}

static void test_the_journal_of_a_destroyed_unit(void **state)
{
    struct ask ask = {.method = "POST", .path = V1 "/journals", .body = "{\"units\":[\"a.service\"]}"};
    struct world *world = *state;

    populate(world);
    ask_raw(world, &(struct ask){.method = "DELETE", .path = V1 "/units/a.service"});
    assert_int_equal(ask_raw(world, &ask), 0);
    assert_error(world, 404, "unit a.service does not exist");
    ask.query = "past=yes";
    assert_true(ask_raw(world, &ask) != 0);
    assert_int_equal(world->asked_count, 1);
    assert_string_equal(world->asked[0].machine_id, ID_A);
    unit_answers(world, "{\"entries\":[" ENTRY(1) "],\"cursor\":\"a\"}", NULL);
    assert_has(world, "\"MESSAGE\":\"m1\"");
    ask.body = "{\"units\":[\"never.service\"]}";
    assert_int_equal(ask_raw(world, &ask), 0);
    assert_error(world, 404, "unit never.service does not exist");
}

static void test_ends_early(void **state)
{
    struct world *world = *state;
    uint64_t handle;

    populate(world);
    handle = get(world, V1 "/status/g.service", "");
    assert_int_equal(world->asked_count, 3);
    api_cancel(world->api, handle);
    assert_int_equal(world->asked_count, 0);
    assert_int_equal(world->asks_cancelled, 3);

    assert_true(get(world, V1 "/status/g.service", "") != 0);
    api_yield(world->api);
    assert_error(world, 503, "no leader");
    assert_int_equal(world->asked_count, 0);

    assert_true(get(world, V1 "/status/a.service", "") != 0);
    ask(world, "DELETE", V1 "/units/a.service", NULL);
    unit_answers(world, UNIT("active"), NULL);
    assert_error(world, 404, "unit does not exist");
}

/* Without a leader: this host's own reports. */
static void test_stale(void **state)
{
    struct world *world = *state;

    populate(world);
    fake_scheduler_report(&world->scheduler, "a.service", ID_A, "failed", true);
    world->leads = world->scheduler.leads = false;
    assert_int_equal(get(world, V1 "/status/a.service", "stale=yes"), 0);
    assert_int_equal(world->status, 200);
    assert_has(world, "\"unit\":{\"activeState\":\"failed\"");
    assert_has(world, "\"stale\":true");
    assert_int_equal(world->asked_last, 0);
}

/* ---- several units ---- */

static uint64_t post(struct world *world, const char *path, const char *body)
{
    return ask_raw(world, &(struct ask){.method = "POST", .path = path, .body = body});
}

static void test_several_refused(void **state)
{
    static const struct {
        const char *path, *body;
        unsigned status;
        const char *text;
    } cases[] = {
        {V1 "/statuses", "", 400, "unable to decode body"},
        {V1 "/statuses", "{}", 400, "no units are given"},
        {V1 "/statuses", "{\"units\":[7]}", 400, "\\\"units\\\" must be names of units"},
        {V1 "/statuses", "{\"units\":[\"a b\"]}", 400, "unit \\\"a b\\\": "},
        {V1 "/orders", "{\"units\":[\"a.service\"]}", 400, "\\\"order\\\" must be one of reload"},
        {V1 "/orders", "{\"units\":[\"a.service\"],\"order\":\"stop\"}", 400,
         "\\\"order\\\" must be one of reload"},
        {V1 "/orders", "{\"units\":[\"a.service\"],\"order\":\"kill\",\"signal\":65}", 400,
         "\\\"signal\\\" must be"},
        {V1 "/orders", "{\"units\":[\"a.service\"],\"order\":\"kill\",\"whom\":\"you\"}", 400,
         "\\\"whom\\\" must be one"},
        {V1 "/orders", "{\"units\":[\"a.service\",\"no.service\"],\"order\":\"kill\"}", 404,
         "unit no.service does not exist\""},
        {V1 "/journals", "{\"units\":[\"no.service\"]}", 404, "unit no.service does not exist\""},
        {V1 "/journals", "{\"units\":[\"a.service\"],\"pattern\":\"(\"}", 400, "\\\"(\\\" is not a pattern"},
        {V1 "/journals", "{\"units\":[\"a.service\"],\"priorities\":256}", 400,
         "\\\"priorities\\\" has one bit"},
        {V1 "/journals", "{\"units\":[\"a.service\"],\"cursor\":\"x\"}", 400, "\\\"cursor\\\" is invalid"},
        {V1 "/properties", "{\"units\":[\"a.service\"],\"properties\":[7]}", 400,
         "\\\"properties\\\" must be names"},
    };
    struct world *world = *state;

    populate(world);
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        assert_int_equal(post(world, cases[i].path, cases[i].body), 0);
        assert_error(world, cases[i].status, cases[i].text);
    }
    assert_int_equal(world->asked_last, 0);
}

/* Every host is asked once, about all of its units. */
static void test_statuses(void **state)
{
    struct world *world = *state;

    populate(world);
    assert_true(post(world, V1 "/statuses",
                     "{\"units\":[\"a.service\",\"g.service\",\"a.service\",\"idle.service\",\"no.service\"],"
                     "\"lines\":3}") != 0);
    assert_int_equal(world->asked_count, 3);
    assert_int_equal(world->asked[0].request.question, FLEET__HOST_QUESTION__HOST_QUESTION_STATUSES);
    assert_int_equal(world->asked[0].request.lines, 3);
    assert_int_equal(world->asked[0].request.n_units, 2);
    assert_string_equal(world->asked[0].request.units[0], "a.service");
    assert_string_equal(world->asked[0].request.units[1], "g.service");
    assert_int_equal(world->asked[1].request.n_units, 1);
    assert_string_equal(world->asked[1].request.units[0], "g.service");
    unit_answers(world, "{\"units\":{\"a.service\":" UNIT("active") "}}",
                 NULL); /* There was no room for the other unit. */
    unit_answers(world, "{\"units\":{\"g.service\":{\"error\":\"its systemd does not say\"}}}", NULL);
    unit_answers(world, NULL, "it did not respond within 6 s");
    assert_int_equal(world->status, 200);
    assert_has(world, "\"left\":[\"g.service\"]");
    assert_has(world, "\"unknown\":[\"no.service\"]");
    assert_has(world, "\"machines\":[{\"hostname\":\"node1\",\"journal\":[],\"machineID\":\"" ID_A "\"");
    assert_has(world, "\"name\":\"idle.service\"");

    assert_true(post(world, V1 "/statuses", "{\"units\":[\"g.service\"]}") != 0);
    unit_answers(world, "{\"units\":{\"g.service\":" UNIT("active") "}}", NULL);
    unit_answers(world, "{\"units\":{\"g.service\":{\"error\":\"its systemd does not say\"}}}", NULL);
    unit_answers(world, NULL, "it did not respond within 6 s");
    assert_lacks(world, "left");
    assert_has(world, "\"error\":\"its systemd does not say\",\"hostname\":\"node2\"");
    assert_has(world, "\"error\":\"it did not respond within 6 s\",\"hostname\":\"node3\"");
}

/* There are more hosts than one request may ask: units on the others are left for the next one. */
static void test_several_units_of_many_hosts(void **state)
{
    struct world *world = *state;

    populate(world);
    add_machines(world, 100);
    assert_true(post(world, V1 "/statuses", "{\"units\":[\"a.service\",\"g.service\"]}") != 0);
    assert_int_equal(world->asked_count, 1);
    unit_answers(world, "{\"units\":{\"a.service\":" UNIT("active") "}}", NULL);
    assert_has(world, "\"left\":[\"g.service\"]");
    assert_has(world, "\"name\":\"a.service\"");
    assert_lacks(world, "machinesLeftOut");
    assert_true(post(world, V1 "/statuses", "{\"units\":[\"g.service\"]}") != 0);
    assert_int_equal(world->asked_count, API_HOSTS_ASKED_MAX);
    while (world->asked_count > 0)
        unit_answers(world, "{\"units\":{\"g.service\":" UNIT("active") "}}", NULL);
    assert_has(world, "\"machinesLeftOut\":39,\"name\":\"g.service\"");

    /* Journals are read together. */
    assert_true(post(world, V1 "/journals", "{\"units\":[\"a.service\",\"g.service\"]}") != 0);
    assert_int_equal(world->asked_count, API_HOSTS_ASKED_MAX);
    while (world->asked_count > 0)
        unit_answers(world, "{\"entries\":[],\"cursor\":\"x\"}", NULL);
    assert_has(world, "\"machinesLeftOut\":39,");

    /* An order goes to all hosts that have the unit. */
    assert_true(post(world, V1 "/orders", "{\"order\":\"reload\",\"units\":[\"g.service\"]}") != 0);
    assert_int_equal(world->asked_count, 103);
    while (world->asked_count > 0)
        unit_answers(world, "{\"units\":{\"g.service\":{}}}", NULL);
    assert_int_equal(world->status, 200);
    assert_lacks(world, "error");
}

static void test_orders(void **state)
{
    struct world *world = *state;

    populate(world);
    assert_true(
        post(world, V1 "/orders",
             "{\"order\":\"kill\",\"signal\":1,\"whom\":\"main\",\"units\":[\"a.service\",\"g.service\"]}") !=
        0);
    assert_int_equal(world->asked_count, 3);
    assert_int_equal(world->asked[0].request.question, FLEET__HOST_QUESTION__HOST_QUESTION_ORDER);
    assert_int_equal(world->asked[0].request.order, FLEET__UNIT_ORDER__UNIT_ORDER_KILL);
    assert_int_equal(world->asked[0].request.signal, 1);
    assert_string_equal(world->asked[0].request.whom, "main");
    assert_int_equal(world->asked[0].request.n_units, 2);
    unit_answers(
        world, "{\"units\":{\"a.service\":{},\"g.service\":{\"error\":\"No main process to kill\"}}}", NULL);
    unit_answers(world, "{}", NULL);
    unit_answers(world, NULL, "its fleetd is too old for this question");
    assert_int_equal(world->status, 200);
    assert_has(world, "\"error\":\"No main process to kill\",\"hostname\":\"node1\"");
    assert_has(
        world,
        "\"error\":\"it does not have the cluster's unit (see: fleetctl status)\",\"hostname\":\"node2\"");
    assert_has(world, "\"error\":\"its fleetd is too old for this question\",\"hostname\":\"node3\"");
    assert_lacks(world, "left"); /* No order is sent twice. */

    /* A host may have carried it out: another leader must not repeat it. */
    assert_true(post(world, V1 "/orders", "{\"order\":\"reload\",\"units\":[\"a.service\"]}") != 0);
    api_yield(world->api);
    assert_error(world, 504, "outcome unknown of reload a.service: leadership was lost before all machines");
    /* No host has got it yet. */
    world->mood = MOOD_REFUSE;
    assert_int_equal(post(world, V1 "/orders", "{\"order\":\"reload\",\"units\":[\"a.service\"]}"), 0);
    assert_error(world, 503, "no leader");
}

static void test_search(void **state)
{
    const Fleet__JournalSearch *search;
    struct world *world = *state;

    populate(world);
    assert_true(post(world, V1 "/journals",
                     "{\"units\":[\"a.service\",\"g.service\"],\"lines\":7,\"sinceUsec\":5,\"untilUsec\":9,"
                     "\"priorities\":15,"
                     "\"pattern\":\"err\",\"oldestFirst\":true,\"fields\":\"all\"}") != 0);
    assert_int_equal(world->asked_count, 3);
    assert_int_equal(world->asked[0].request.question, FLEET__HOST_QUESTION__HOST_QUESTION_SEARCH);
    assert_int_equal(world->asked[0].request.n_units, 2);
    assert_int_equal(world->asked[0].request.lines, 7);
    assert_true(world->asked[0].request.all_fields);
    search = world->asked[0].request.search;
    assert_int_equal(search->since_usec, 5);
    assert_int_equal(search->until_usec, 9);
    assert_int_equal(search->priorities, 15);
    assert_true(search->oldest_first);
    assert_string_equal(search->pattern, "err");
    unit_answers(world, "{\"entries\":[" ENTRY(20) "],\"cursor\":\"x\",\"more\":true}", NULL);
    unit_answers(world, "{\"entries\":[" ENTRY(10) "],\"cursor\":\"y\",\"searchedFrom\":3}", NULL);
    unit_answers(world, NULL, "its fleetd is too old for this question");
    assert_has(world, "\"hostname\":\"node1\",\"machineID\":\"" ID_A
                      "\",\"machineIP\":\"10.0.0.1\",\"machineState\":\"ready\",\"more\":true");
    assert_has(world, "\"searchedFrom\":3");
    assert_has(world, "\"cursor\":\"" ID_A ":x," ID_B ":y\"");

    /* If one followed unit is destroyed, the request goes on for the others. */
    assert_true(post(world, V1 "/journals",
                     "{\"units\":[\"a.service\",\"g.service\"],\"waitMs\":9000,\"cursor\":\"" ID_A ":a," ID_B
                     ":b," ID_C ":c\"}") != 0);
    ask(world, "DELETE", V1 "/units/a.service", NULL);
    api_unit_changed(world->api, "a.service");
    assert_int_equal(world->asked_count, 3);
    unit_answers(world, "{\"entries\":[" ENTRY(30) "],\"cursor\":\"z\"}", NULL);
    assert_has(world, "\"cursor\":\"" ID_A ":z," ID_B ":b," ID_C ":c\"");
}

/* ---- the output of jobs ---- */

#define JOB      \
    "{" LAUNCHED \
    ",\"options\":[" OPTION("Service", "Type", "oneshot") "," OPTION("X-Fleet", "RunOnce", "yes") "]}"
#define OUTPUT  "{\"units\":[\"job.service\"],\"identifier\":\"run-1\",\"waitMs\":9000"
#define LINE(t) "{\"__REALTIME_TIMESTAMP\":\"1\",\"MESSAGE\":\"" t "\"}"

static void end_run(struct world *world, const char *unit, const char *machine_id, Fleet__RunResult result,
                    unsigned exit_status, bool final)
{
    Fleet__Run run = FLEET__RUN__INIT, *runs[] = {&run};
    Fleet__RecordRuns body = FLEET__RECORD_RUNS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    uint8_t invocation[16] = {(uint8_t)machine_id[0], (uint8_t)exit_status};

    run.unit = (char *)unit;
    run.machine_id = (char *)machine_id;
    run.invocation = (ProtobufCBinaryData){.len = sizeof invocation, .data = invocation};
    run.result = result;
    run.exit_status = exit_status;
    run.generation = registry_unit(world->registry, run.unit)->generation;
    run.hash = (char *)registry_unit(world->registry, run.unit)->content->hash;
    run.final = final;
    body.runs = runs;
    body.n_runs = 1;
    command.body_case = FLEET__COMMAND__BODY_RECORD_RUNS;
    command.record_runs = &body;
    world_apply(world, &command);
    api_unit_changed(world->api, run.unit);
}

static void test_output(void **state)
{
    struct world *world = *state;
    uint64_t begin_ms;

    populate(world);
    put(world, "job.service", JOB, 201);

    /* It waits a moment, until there is a machine, and then for lines. */
    assert_true(post(world, V1 "/output", OUTPUT "}") != 0);
    begin_ms = api_deadline_ms(world->api);
    assert_true(begin_ms > world->now_ms && begin_ms < world->now_ms + 1000);
    world->now_ms = begin_ms;
    api_tick(world->api, begin_ms);
    assert_int_equal(world->asked_count, 0);
    assert_int_equal(api_deadline_ms(world->api), begin_ms + 9000);
    place(world, "job.service", ID_A);
    api_unit_changed(world->api, "job.service");
    assert_int_equal(world->asked_count, 1);
    assert_string_equal(world->asked[0].request.search->output, "run-1");
    assert_true(world->asked[0].request.search->oldest_first);
    assert_false(world->asked[0].request.search->sync);
    assert_int_equal(world->asked[0].request.wait_ms, 9000);
    unit_answers(world, "{\"entries\":[" LINE("one") "],\"cursor\":\"x\"}", NULL);
    assert_has(world, "\"MESSAGE\":\"one\"");
    assert_has(world, "\"ended\":false");
    assert_has(world, "\"waiting\":true"); /* Its machine has not said yet that it runs. */

    fake_scheduler_report(&world->scheduler, "job.service", ID_A, "activating", true);
    assert_true(post(world, V1 "/output", OUTPUT ",\"cursor\":\"" ID_A ":x\"}") != 0);
    unit_answers(world, "{\"entries\":[" LINE("one") "],\"cursor\":\"x\"}", NULL);
    assert_lacks(world, "\"waiting\":true");

    /* A run that was not the last one ends nothing. */
    assert_true(post(world, V1 "/output", OUTPUT ",\"cursor\":\"" ID_A ":x\"}") != 0);
    end_run(world, "job.service", ID_A, FLEET__RUN_RESULT__RUN_RESULT_INTERRUPTED, 1, false);
    assert_int_equal(world->asked_count, 1);

    /* After the end all that was written is read, also on the machine that the job has left. */
    end_run(world, "job.service", ID_A, FLEET__RUN_RESULT__RUN_RESULT_FAILED, 3, true);
    assert_int_equal(world->asked_count, 1);
    assert_int_equal(world->asked[0].request.wait_ms, 0);
    assert_string_equal(world->asked[0].cursor, "x");
    unit_answers(world, "{\"entries\":[" LINE("two") "],\"cursor\":\"y\"}", NULL);
    assert_has(world, "\"MESSAGE\":\"two\"");
    assert_has(world, "\"ended\":true");
    assert_has(world, "\"result\":\"failed\"");
    assert_has(world, "\"exitStatus\":3");

    /* Who asks later gets the same at once. */
    assert_true(post(world, V1 "/output", OUTPUT "}") != 0);
    assert_int_equal(world->asked[0].request.wait_ms, 0);
    unit_answers(world, "{\"entries\":[" LINE("one") "," LINE("two") "],\"cursor\":\"y\"}", NULL);
    assert_has(world, "\"ended\":true");
    ask(world, "DELETE", V1 "/units/job.service", NULL);
    assert_int_equal(post(world, V1 "/output", OUTPUT "}"), 0);
    assert_has(world, "\"state\":\"gone\"");
}

/* A slow client asks after another user has started its job again, or has given the name to another one. */
static void test_output_of_own_launch(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *own = NULL, *destroy = NULL;
    const struct registry_unit *job;

    populate(world);
    put(world, "job.service", JOB, 201);
    job = registry_unit(world->registry, "job.service");
    own =
        xasprintf(OUTPUT ",\"hash\":\"%s\",\"launchedBy\":%" PRIu64 "}", job->content->hash, job->generation);
    destroy =
        xasprintf("{\"units\":[{\"name\":\"job.service\",\"destroy\":true,\"ifLaunchedBy\":%" PRIu64 "}]}",
                  job->generation);
    place(world, "job.service", ID_A);
    end_run(world, "job.service", ID_A, FLEET__RUN_RESULT__RUN_RESULT_FAILED, 9, true);

    put(world, "job.service", "{" LAUNCHED "}", 204);
    place(world, "job.service", ID_A);
    record_run(world, "job.service", "0123456789abcdef", FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED, 0);
    assert_true(post(world, V1 "/output", own) != 0);
    unit_answers(world, "{\"entries\":[],\"cursor\":\"y\"}", NULL);
    assert_has(world, "\"exitStatus\":9");
    assert_lacks(world, "\"succeeded\"");
    ask(world, "POST", V1 "/units", destroy);
    assert_error(world, 409, "unit job.service: it was started again in the meantime");

    ask(world, "DELETE", V1 "/units/job.service", NULL);
    put(world, "job.service", "{" LAUNCHED "," PLAIN "}", 201);
    assert_int_equal(post(world, V1 "/output", own), 0);
    assert_has(world, "\"state\":\"gone\"");
    assert_has(world, "\"ended\":true");
}

#define JOBS 80u /* Each on another machine. */

static size_t count_in(const char *text, const char *word)
{
    size_t count = 0;

    while ((text = strstr(text, word)) != NULL) {
        text += strlen(word);
        count++;
    }
    return count;
}

/* Asks for the output of the jobs from 'first' on, and returns how many hosts are asked. */
static size_t output_from(struct world *world, unsigned first, const char *cursor)
{
    struct strbuf body = {0};
    size_t count;

    strbuf_addf(&body, "{\"identifier\":\"run-1\",\"cursor\":\"%s\",\"waitMs\":9000,\"units\":[", cursor);
    for (unsigned i = first; i < JOBS; i++)
        strbuf_addf(&body, "%s\"job%u.service\"", i > first ? "," : "", i);
    strbuf_add(&body, "]}");
    assert_true(post(world, V1 "/output", body.text) != 0);
    strbuf_done(&body);
    count = world->asked_count;
    while (world->asked_count > 0)
        unit_answers(world, "{\"entries\":[" LINE("x") "],\"cursor\":\"here\"}", NULL);
    return count;
}

/* All jobs have ended on more machines than one request may ask. No output is lost, and none comes twice. */
static void test_output_of_many_machines(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *cursor = NULL;
    const char *begin;

    add_machines(world, JOBS);
    for (unsigned i = 0; i < JOBS; i++) {
        char name[32], id[MACHINE_ID_SIZE];

        snprintf(name, sizeof name, "job%u.service", i);
        snprintf(id, sizeof id, "%032x", i);
        put(world, name, JOB, 201);
        place(world, name, id);
        end_run(world, name, id, FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED, i, true);
    }
    assert_int_equal(output_from(world, 0, ""), API_HOSTS_ASKED_MAX);
    assert_int_equal(count_in(world->body, "\"ended\":true"), API_HOSTS_ASKED_MAX);
    begin = strstr(world->body, "\"cursor\":\"") + strlen("\"cursor\":\"");
    cursor = xstrndup(begin, strcspn(begin, "\""));
    assert_int_equal(output_from(world, API_HOSTS_ASKED_MAX, cursor), JOBS - API_HOSTS_ASKED_MAX);
    assert_int_equal(count_in(world->body, "\"ended\":true"), JOBS - API_HOSTS_ASKED_MAX);
    assert_int_equal(count_in(world->body, ":here"), JOBS); /* The places in all journals. */
}

static void test_output_refused(void **state)
{
    struct world *world = *state;

    ask(world, "POST", V1 "/output", "{\"units\":[\"a.service\"]}");
    assert_error(world, 400, "\\\"identifier\\\" must be");
    ask(world, "POST", V1 "/output", "{\"units\":[],\"identifier\":\"x\"}");
    assert_error(world, 400, "no units are given");
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        TEST(test_refused),
        TEST(test_status),
        TEST(test_those_who_do_not_answer),
        TEST(test_answers_that_make_no_sense),
        TEST(test_too_large),
        TEST(test_many_machines),
        TEST(test_journal),
        cmocka_unit_test_setup_teardown(test_past_machines, world_setup_newest, world_teardown),
        cmocka_unit_test_setup_teardown(test_the_journal_of_a_destroyed_unit, world_setup_newest,
                                        world_teardown),
        TEST(test_follow),
        TEST(test_follow_elsewhere),
        TEST(test_follow_hosts_that_come_back),
        TEST(test_follow_without_a_host),
        TEST(test_follow_a_unit_that_moves),
        TEST(test_the_journal_of_a_machine_that_a_unit_has_left),
        TEST(test_ends_early),
        TEST(test_stale),
        cmocka_unit_test_setup_teardown(test_output, world_setup_newest, world_teardown),
        cmocka_unit_test_setup_teardown(test_output_of_own_launch, world_setup_newest, world_teardown),
        cmocka_unit_test_setup_teardown(test_output_of_many_machines, world_setup_newest, world_teardown),
        TEST(test_output_refused),
        TEST(test_several_refused),
        TEST(test_statuses),
        TEST(test_several_units_of_many_hosts),
        TEST(test_orders),
        TEST(test_search),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
