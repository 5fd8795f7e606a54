/* SPDX-License-Identifier: Apache-2.0 */
/* The API never answers what is not true: not as a deposed leader that does not know it, not to a repeated
 * request, and not while other requests change the same units. */
#include <config.h>

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "protocol/limits.h"
#include "tests/unit/support/api-world.h"

#define OTHER "\"options\":[" OPTION("Service", "ExecStart", "/bin/false") "]"

static uint64_t begin(struct world *world, const char *method, const char *path, const char *body)
{
    return ask_raw(world, &(struct ask){.method = method,
                                        .path = path,
                                        .body = body,
                                        .content_type = "application/json",
                                        .content_type_count = 1});
}

static void assert_unit(struct world *world, const char *name, const char *text, enum unit_state desired)
{
    const struct registry_unit *unit = registry_unit(world->registry, name);

    assert_non_null(unit);
    assert_non_null(strstr(unit->content->text, text));
    assert_int_equal(unit->desired, desired);
}

/* ---- a leader that does not lead any more ---- */

static const struct {
    const char *method, *path, *body;
    unsigned status;
} decided_by_what_there_is[] = {
    {"DELETE", V1 "/units/missing.service", "", 404},
    {"PUT", V1 "/units/missing.service", "{\"desiredState\":\"launched\"}", 409},
    {"PUT", V1 "/units/a.service", "{" PLAIN "}", 409},
    {"POST", V1 "/units", "{\"units\":[{\"name\":\"a.service\",\"ifAbsent\":true," PLAIN "}]}", 409},
    {"POST", V1 "/units", "{\"units\":[{\"name\":\"a.service\",\"ifHash\":\"1\"," PLAIN "}]}", 409},
    {"POST", V1 "/units", "{\"units\":[{\"name\":\"missing.service\",\"destroy\":true}]}", 404},
    {"POST", V1 "/units", "{\"dryRun\":true,\"units\":[{\"name\":\"a.service\"," OTHER "}]}", 200},
    {"DELETE", V1 "/machines/" ID_B, "", 404},
    {"POST", V1 "/availability", "{\"machines\":[\"" ID_B "\"],\"availability\":\"cordoned\"}", 404},
};

static void test_refusals_are_current(void **state)
{
    struct world *world = *state;

    put(world, "a.service", "{\"desiredState\":\"inactive\"," PLAIN "}", 201);
    for (size_t i = 0; i < ARRAY_SIZE(decided_by_what_there_is); i++) {
        unsigned barriers = world->barriers, proposals = world->proposals, answers = world->answers;

        world->mood = MOOD_WAIT;
        assert_int_not_equal(begin(world, decided_by_what_there_is[i].method,
                                   decided_by_what_there_is[i].path, decided_by_what_there_is[i].body),
                             0);
        assert_int_equal(world->barriers, barriers + 1);
        assert_int_equal(world->answers, answers);
        world_resume(world);
        assert_int_equal(world->answers, answers + 1);
        assert_int_equal(world->status, decided_by_what_there_is[i].status);

        /* Another leader may have newer data. */
        world->mood = MOOD_REFUSE;
        begin(world, decided_by_what_there_is[i].method, decided_by_what_there_is[i].path,
              decided_by_what_there_is[i].body);
        assert_error(world, 503, "no leader: no majority answers");
        assert_int_equal(world->proposals, proposals);
    }
}

/* Leadership is lost, or the client goes away, while an answer waits for its barrier. */
static void test_refusals_are_given_up(void **state)
{
    struct world *world = *state;
    uint64_t handle;

    world->mood = MOOD_WAIT;
    begin(world, "DELETE", V1 "/units/a.service", NULL);
    api_yield(world->api);
    assert_error(world, 503, "no leader: leadership was lost");
    handle = begin(world, "DELETE", V1 "/units/a.service", NULL);
    api_cancel(world->api, handle);
    world_resume(world);
    assert_int_equal(world->answers, 1);
}

/* ---- requests that are repeated ---- */

static uint64_t version(const struct world *world)
{
    return registry_version(world->registry);
}

static void repeat(struct world *world, const char *id, uint64_t sent_version)
{
    ask_raw(world, &(struct ask){.method = "PUT",
                                 .path = V1 "/units/a.service",
                                 .body = "{\"desiredState\":\"inactive\"," PLAIN "}",
                                 .content_type = "application/json",
                                 .content_type_count = 1,
                                 .request_id = id,
                                 .sent_version = sent_version});
}

static void test_repeated(void **state)
{
    static const char id[REQUEST_ID_SIZE + 1] = "one and the same",
                                           later[REQUEST_ID_SIZE + 1] = "never heard of..";
    struct world *world = *state;
    uint64_t sent;

    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    sent = version(world);
    repeat(world, id, 0);
    assert_int_equal(world->status, 201);
    put(world, "a.service", "{\"desiredState\":\"inactive\"," OTHER "}", 201);
    change_something(world, 1000);
    repeat(world, id, sent);
    assert_int_equal(world->status, 201); /* The first outcome. */
    assert_unit(world, "a.service", "/bin/false", UNIT_STATE_INACTIVE);

    change_something(world, REQUESTS_REMEMBERED_MAX);
    repeat(world, id, sent);
    assert_error(world, 504, "outcome unknown: ");
    assert_true(world->final);
    assert_unit(world, "a.service", "/bin/false", UNIT_STATE_INACTIVE);

    /* A recent request that never arrived is carried out, like one that is sent for the first time. */
    repeat(world, later, registry_remembers_since(world->registry));
    assert_int_equal(world->status, 201);
    assert_false(world->final);
    repeat(world, "and another one.", 0);
    assert_int_equal(world->status, 204);
}

/* ---- requests that change the same unit at once ---- */

/* Sends the answers that are due, and begins requests whose turn has come. */
static void go_on(struct world *world)
{
    world_resume(world);
    api_tick(world->api, world->now_ms);
}

static void test_turns(void **state)
{
    struct world *world = *state;

    put(world, "a.service", "{\"desiredState\":\"inactive\"," PLAIN "}", 201);
    world->mood = MOOD_WAIT;
    world->proposals = world->answers = 0;
    begin(world, "DELETE", V1 "/units/a.service", NULL);
    begin(world, "PUT", V1 "/units/a.service", "{\"desiredState\":\"loaded\"," PLAIN "}");
    begin(world, "PUT", V1 "/units/b.service", "{\"desiredState\":\"loaded\"," PLAIN "}");
    begin(world, "PUT", V1 "/units/a.service", "{\"desiredState\":\"launched\"}");
    assert_int_equal(world->proposals, 2); /* A request for another unit need not wait. */
    assert_true(api_deadline_ms(world->api) == UINT64_MAX);
    world_resume(world);
    assert_int_equal(world->answers, 2);
    assert_true(api_deadline_ms(world->api) == 0);
    api_tick(world->api, world->now_ms);
    assert_int_equal(world->proposals, 3);
    go_on(world);
    assert_int_equal(world->status, 201); /* At that time the unit did not exist. */
    go_on(world);
    assert_int_equal(world->status, 204);
    assert_int_equal(world->answers, 4);
    assert_unit(world, "a.service", "/bin/true", UNIT_STATE_LAUNCHED);
    assert_true(api_deadline_ms(world->api) == UINT64_MAX);
}

/* An instance has its template's text only if it has none. */
static void test_turns_of_instances(void **state)
{
    struct world *world = *state;

    put(world, "a@.service", "{" PLAIN "}", 201);
    world->mood = MOOD_WAIT;
    begin(world, "PUT", V1 "/units/a@1.service", "{" OTHER "}");
    begin(world, "POST", V1 "/units",
          "{\"units\":[{\"name\":\"b.service\"," PLAIN
          "},{\"name\":\"a@1.service\",\"desiredState\":\"launched\"}]}");
    begin(world, "DELETE", V1 "/units/b.service", NULL);
    go_on(world);
    go_on(world);
    assert_int_equal(world->status, 200);
    assert_has(world, "\"created\":false");
    assert_unit(world, "a@1.service", "/bin/false", UNIT_STATE_LAUNCHED);
    go_on(world);
    assert_int_equal(world->status, 204);
    assert_null(registry_unit(world->registry, "b.service"));
}

/* The earlier request has ended, in whatever way. */
static void test_turns_end(void **state)
{
    struct world *world = *state;
    uint64_t first, second;

    world->mood = MOOD_WAIT;
    first = begin(world, "PUT", V1 "/units/a.service", "{\"desiredState\":\"loaded\"," PLAIN "}");
    second = begin(world, "PUT", V1 "/units/a.service", "{\"desiredState\":\"launched\"," PLAIN "}");
    begin(world, "PUT", V1 "/units/a.service", "{\"desiredState\":\"inactive\"}");
    api_cancel(world->api, second);
    api_cancel(world->api, first); /* It was proposed: its outcome is still awaited. */
    assert_true(api_deadline_ms(world->api) == UINT64_MAX);
    go_on(world);
    go_on(world);
    assert_int_equal(world->answers, 1);
    assert_int_equal(world->status, 204);
    assert_unit(world, "a.service", "/bin/true", UNIT_STATE_INACTIVE);

    /* A request without a change delays no other. The loss of leadership ends all others. */
    begin(world, "PUT", V1 "/units/a.service", "{" PLAIN "}");
    begin(world, "DELETE", V1 "/units/a.service", NULL);
    begin(world, "DELETE", V1 "/units/a.service", NULL);
    assert_int_equal(world->kept_count, 2);
    world->answers = 0;
    api_yield(world->api);
    assert_int_equal(world->answers, 3);
    assert_true(api_deadline_ms(world->api) == UINT64_MAX);
    world_resume(world);
    begin(world, "PUT", V1 "/units/a.service", "{\"desiredState\":\"loaded\"," PLAIN "}");
    begin(world, "DELETE", V1 "/units/a.service", NULL); /* Some wait when the API is freed. */
}

static void test_turns_are_limited(void **state)
{
    struct world *world = *state;
    size_t size = API_BODY_MAX - 100;
    _cleanup_(freep) char *body = xmalloc(size + 1);
    unsigned sent = 0;

    memset(body, ' ', size);
    memcpy(body, "{}", 2);
    body[size] = '\0';
    put(world, "a.service", "{\"desiredState\":\"inactive\"," PLAIN "}", 201);
    world->mood = MOOD_WAIT;
    begin(world, "DELETE", V1 "/units/a.service", NULL);
    world->answers = 0;
    while (world->answers == 0 && sent < 100) {
        begin(world, "PUT", V1 "/units/a.service", body);
        sent++;
    }
    assert_error(world, 503, "too many changes wait");
    assert_in_range(sent, API_TURN_BYTES_MAX / API_BODY_MAX, API_TURN_BYTES_MAX / size + 3);
}

/* Text and state are stored together, whatever has happened to the unit since the decision. */
static void test_put_is_whole(void **state)
{
    struct world *world = *state;
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeUnits units = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    put(world, "a.service", "{\"desiredState\":\"inactive\"," PLAIN "}", 201);
    world->mood = MOOD_WAIT;
    begin(world, "PUT", V1 "/units/a.service", "{\"desiredState\":\"loaded\"," PLAIN "}");
    change.name = (char *)"a.service";
    change.destroy = true;
    units.changes = list;
    units.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &units;
    world_apply(world, &command);
    world_resume(world);
    assert_int_equal(world->status, 204);
    assert_unit(world, "a.service", "/bin/true", UNIT_STATE_LOADED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_refusals_are_current),
        TEST(test_refusals_are_given_up),
        TEST(test_repeated),
        TEST(test_turns),
        TEST(test_turns_of_instances),
        TEST(test_turns_end),
        TEST(test_turns_are_limited),
        TEST(test_put_is_whole),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
