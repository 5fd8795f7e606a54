/* SPDX-License-Identifier: Apache-2.0 */
/* Tests changes that a client repeats with an idempotency key, and requests while an older version leads. */
#include <config.h>

#include "tests/unit/support/wire-world.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "fleetd/api/older_leader.h"
#include "fleetd/api/request_id.h"
#include "protocol/limits.h"

#define KEY          "Idempotency-Key: 0123456789abcdef\n"
#define OTHER_KEY    "Idempotency-Key: 0123456789abcdeg\n"
#define RETRY        "Fleet-Retry-Since: 1\n"
#define POST         "POST @/units\n"
#define CREATE(name) "\n{\"units\":[{\"name\":\"" name "\",\"ifAbsent\":true," PLAIN "}]}"
#define FLEET_OPTION(name, value) \
    "\"options\":[" OPTION("Service", "Type", "oneshot") "," OPTION("X-Fleet", name, value) "]"
#define SUBMIT(options) \
    POST "\n{\"units\":[{\"name\":\"a.service\"," PLAIN "},{\"name\":\"b.service\"," options "}]}"

static void expect(struct wire *wire, const char *text, unsigned status, const char *piece)
{
    _cleanup_(freep) char *request = wire_request(text, V1);
    _cleanup_(wire_answer_done) struct wire_answer answer = wire_exchange(wire, request, strlen(request));

    if (answer.status != status || strstr(answer.body, piece) == NULL)
        fail_msg("%s\nwanted %u with %s, got %s", text, status, piece, answer.bytes);
}

static bool exists(const struct wire *wire, const char *name)
{
    return registry_unit(wire->world->registry, name) != NULL;
}

static void test_retry_is_applied_once_although_the_unit_is_gone(void **state)
{
    struct wire *wire = *state;

    expect(wire, POST KEY CREATE("a.service"), 200, "\"created\":true");
    expect(wire, POST KEY RETRY CREATE("a.service"), 200, "\"a.service\"");
    expect(wire, "DELETE @/units/a.service", 204, "");
    expect(wire, POST KEY RETRY CREATE("a.service"), 200, "\"a.service\"");
    assert_false(exists(wire, "a.service"));

    expect(wire, POST OTHER_KEY RETRY CREATE("a.service"), 200, "\"created\":true"); /* It had not arrived. */
    expect(wire, POST KEY CREATE("b.service"), 200, "\"created\":true");             /* Another body. */
    assert_true(exists(wire, "a.service") && exists(wire, "b.service"));
}

static void test_forgotten_retry_is_not_applied(void **state)
{
    struct wire *wire = *state;

    expect(wire, POST KEY CREATE("a.service"), 200, "");
    expect(wire, "DELETE @/units/a.service", 204, "");
    change_something(wire->world, REQUESTS_REMEMBERED_MAX);
    expect(wire, POST KEY RETRY CREATE("a.service"), 504, "outcome unknown");
    expect(wire, POST KEY "Fleet-Retry-Since: 0\n" CREATE("a.service"), 504, "outcome unknown");
    assert_false(exists(wire, "a.service"));
}

static void test_wrong_headers(void **state)
{
    struct wire *wire = *state;

    expect(wire, POST "Idempotency-Key: short\n" CREATE("a.service"), 400, "16 to 255 characters");
    expect(wire, POST RETRY CREATE("a.service"), 400, "needs the header Idempotency-Key");
    expect(wire, POST KEY "Fleet-Retry-Since: -1\n" CREATE("a.service"), 400, "must be a number");
    expect(wire, "POST @/orders\n" KEY "\n{}", 400, "an action is not recorded");
    assert_int_equal(wire->asked, 0);
}

static bool has_same_id(const struct http_request *a, const struct http_request *b)
{
    struct request_id x, y;

    assert_int_equal(request_id_of(a, &x, NULL), 0);
    assert_int_equal(request_id_of(b, &y, NULL), 0);
    return memcmp(x.bytes, y.bytes, sizeof x.bytes) == 0;
}

static void test_id_is_bound_to_caller_and_request(void **state)
{
    static const struct access_caller root = {.kind = ACCESS_LOCAL};
    static const struct access_caller others[] = {{.kind = ACCESS_LOCAL, .uid = 1000},
                                                  {.kind = ACCESS_OPEN},
                                                  {.kind = ACCESS_CLIENT, .name = "ci", .serial = "1"},
                                                  {.kind = ACCESS_CLIENT, .name = "ci", .serial = "2"}};
    const struct http_request first = {
        .method = "PUT", .path = "/a", .body = "{}", .caller = &root, .idempotency_key = "0123456789abcdef"};
    struct http_request second = first, third = first;

    second.peer = "another process on another host";
    second.retry_since = "5";
    assert_true(has_same_id(&first, &second));
    for (size_t i = 0; i < ARRAY_SIZE(others); i++) {
        second.caller = &others[i];
        assert_false(has_same_id(&first, &second) || has_same_id(&second, &third));
        third.caller = &others[i];
    }
    second = third = first;
    second.path = "/b";
    third.method = "DELETE";
    assert_false(has_same_id(&first, &second) || has_same_id(&first, &third));
    second = third = first;
    second.query = &(struct http_query){"force", "yes"};
    second.query_count = 1;
    third.idempotency_key = NULL;
    assert_false(has_same_id(&first, &second) || has_same_id(&third, &third));
}

static void test_older_leader_gets_no_newer_options(void **state)
{
    struct wire *wire = *state;

    wire->level = 1;
    expect(wire, SUBMIT(FLEET_OPTION("RunOnce", "yes")), 409,
           "unit b.service: a job (fleetctl run, RunOnce=)");
    expect(wire, SUBMIT(FLEET_OPTION("Announce", "80")), 409, "fleet 2.6.0 or newer");
    expect(wire, SUBMIT(FLEET_OPTION("Labels", "a=b")), 409, "fleet 2.5.0 or newer");
    expect(wire, SUBMIT("\"apply\":true," PLAIN), 409, "fleet 2.4.0 or newer");
    expect(wire, POST "\n{\"units\":[{\"name\":\"t@.service\",\"replicas\":2}]}", 409,
           "fleet 2.3.0 or newer");
    expect(wire,
           "PUT @/units/b.service\nContent-Type: application/json\n\n{" FLEET_OPTION("ExpireSec", "1h") "}",
           409, "fleet 2.6.0 or newer");
    assert_int_equal(wire->asked, 0);
    expect(wire, SUBMIT(FLEET_OPTION("Global", "true")), 200, "b.service");
    expect(wire, POST "\n{\"units\":[7,{\"name\":7,\"options\":[7]}]}", 400, "");
    expect(wire, "GET @/units/c.service", 404, "unit does not exist");
}

static void test_older_leader_lacks_a_route(void **state)
{
    char unknown[] = "{\"error\":{\"code\":404,\"message\":\"\"}}";
    Fleet__ApiReply reply = FLEET__API_REPLY__INIT;

    reply.status = 404;
    reply.body = (ProtobufCBinaryData){.len = strlen(unknown), .data = (uint8_t *)unknown};
    assert_true(older_leader_lacks_route(&reply));
    reply.status = 405;
    assert_false(older_leader_lacks_route(&reply));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        WIRE_TEST(test_retry_is_applied_once_although_the_unit_is_gone),
        WIRE_TEST(test_forgotten_retry_is_not_applied),
        WIRE_TEST(test_wrong_headers),
        cmocka_unit_test(test_id_is_bound_to_caller_and_request),
        WIRE_TEST(test_older_leader_gets_no_newer_options),
        cmocka_unit_test(test_older_leader_lacks_a_route),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
