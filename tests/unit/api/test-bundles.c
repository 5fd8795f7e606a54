/* SPDX-License-Identifier: Apache-2.0 */
/* POST /bundle through a real HTTP server. The router is a fake, whose paths say how it responds. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/socket.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "fleetd/api/api.h"
#include "fleetd/api/bundles.h"
#include "fleetd/http/json.h"
#include "fleetd/http/server_state.h"
#include "protocol/bundle.h"

#define GET(path)        "{\"method\":\"GET\",\"path\":\"/fleet/v1/" path "\"}"
#define POST(path)       "{\"method\":\"POST\",\"path\":\"/fleet/v1/" path "\"}"
#define BUNDLE(requests) "{\"requests\":[" requests "]}"
#define TURNS_MAX        20000u

struct world {
    uv_loop_t loop;
    struct http_server *server;
    struct bundles bundles;
    int client;
    struct access_caller caller;
    unsigned status; /* Of the bundle itself. */
    bool has_leader;
    struct http_request *held; /* The router has not responded to it. */
    struct strbuf routed;
    unsigned gone_count;
    uv_check_t check;
    bool has_polled; /* Since the latest request. */
};

static void route(struct http_request *part, void *data)
{
    struct world *world = data;
    const char *name = part->path + strlen("/fleet/v1/");
    const char *size = str_has_prefix(name, "bytes/") ? name + strlen("bytes/") : "0";
    _cleanup_(freep) char *body = xasprintf("%*s", (int)strtoul(size, NULL, 10), "");

    assert_null(world->held);
    assert_true(world->has_polled);
    /* The server's timer may bring the first request. From libuv 1.45 on, that runs after the poll. */
    world->has_polled = world->routed.size == 0;
    assert_int_equal(part->caller->role, world->caller.role);
    assert_string_equal(part->caller->name, "laptop");
    strbuf_addf(&world->routed, "%s %s", part->method, name);
    for (size_t i = 0; i < part->query_count; i++)
        strbuf_addf(&world->routed, " %s=%s", part->query[i].key, part->query[i].value);
    strbuf_addf(&world->routed, "%.*s%s;", (int)part->body_size, (const char *)part->body,
                part->has_origin ? " from a page" : "");
    world->has_leader &= !streq(name, "election");
    if (streq(name, "slow"))
        world->held = part;
    else
        http_reply(part, (unsigned)strtoul(name, NULL, 10) ?: 200, NULL, body, strlen(body));
}

static void forget(struct http_request *part, void *data)
{
    struct world *world = data;

    assert_ptr_equal(TAKE_PTR(world->held), part);
    world->gone_count++;
}

static bool has_leader(void *data)
{
    return ((struct world *)data)->has_leader;
}

static void on_request(struct http_request *request, void *data)
{
    bundles_request(&((struct world *)data)->bundles, request);
}

static void on_gone(struct http_request *request, void *data)
{
    bundles_client_gone(&((struct world *)data)->bundles, request);
}

static void on_closed(void *data)
{
}

static void on_check(uv_check_t *check)
{
    ((struct world *)check->data)->has_polled = true;
}

static void begin_as(struct world *world, enum pki_role role, const char *headers, const char *body)
{
    static const struct http_callbacks http = {.on_request = on_request, .on_gone = on_gone};
    static const struct bundle_callbacks router = {
        .request = route, .gone = forget, .has_leader = has_leader};
    const struct peer peer = {.text = "test", .caller = {.role = role, .name = "laptop"}};
    _cleanup_(freep) char *text = xasprintf(
        "POST /fleet/v1/bundle HTTP/1.1\r\nHost: a\r\nConnection: close\r\n%sContent-Length: %zu\r\n\r\n%s",
        headers, strlen(body), body);
    int ends[2];

    *world =
        (struct world){.caller = peer.caller, .has_leader = true, .check.data = world, .has_polled = true};
    assert_int_equal(uv_loop_init(&world->loop), 0);
    uv_check_init(&world->loop, &world->check);
    uv_check_start(&world->check, on_check);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
    world->bundles = (struct bundles){.loop = &world->loop, .callbacks = &router, .data = world};
    world->server = http_server_new(&world->loop, NULL, &http, world);
    world->client = ends[0];
    http_server_adopt(world->server, ends[1], &peer);
    assert_int_equal(file_write_all(world->client, text, strlen(text)), 0);
}

static void begin(struct world *world, const char *headers, const char *body)
{
    begin_as(world, PKI_ROLE_VIEWER, headers, body);
}

static void end(struct world *world)
{
    uv_close((uv_handle_t *)&world->check, NULL);
    closep(&world->client);
    http_server_close(world->server, on_closed, NULL);
    uv_run(&world->loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&world->loop), 0);
    assert_null(world->bundles.open);
    assert_null(world->held);
    strbuf_done(&world->routed);
}

static void turn(struct world *world, unsigned count)
{
    assert_true(count < TURNS_MAX);
    uv_run(&world->loop, UV_RUN_NOWAIT);
    uv_sleep(1);
}

/* Returns the statuses of the responses, or the message of an error. The caller owns the text. */
static char *read_outcome(struct world *world)
{
    _cleanup_(strbuf_done) struct strbuf response = {0};
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    struct strbuf outcome = {0};
    char buffer[65536];
    ssize_t size;
    json_t *item;
    size_t index;

    strbuf_add(&response, "");
    for (unsigned i = 0; (size = read(world->client, buffer, sizeof buffer)) != 0; i++) {
        strbuf_add_bytes(&response, buffer, size > 0 ? (size_t)size : 0);
        turn(world, i);
    }
    body = json_loads(strstr(response.text, "\r\n\r\n"), 0, NULL);
    json_array_foreach (json_object_get(body, "responses"), index, item)
        strbuf_addf(&outcome, "%d ", (int)json_integer_value(json_object_get(item, "status")));
    world->status = (unsigned)strtoul(response.text + strlen("HTTP/1.1"), NULL, 10);
    strbuf_add(&outcome, json_string_value(json_object_get(json_object_get(body, "error"), "message")) ?: "");
    return strbuf_take(&outcome);
}

static void check(const char *headers, const char *body, const char *routed, const char *expected)
{
    _cleanup_(freep) char *outcome = NULL;
    struct world world;

    begin(&world, headers, body);
    outcome = read_outcome(&world);
    assert_string_equal(outcome, expected);
    assert_string_equal(world.routed.text ?: "", routed);
    end(&world);
}

static void test_bad_bundles_run_nothing(void **state)
{
    static const char *const rows[][2] = {
        {"", "unable to decode body: EOF"},
        {BUNDLE(""), "\"requests\" must have 1 to 1024 items"},
        {"{\"requests\":[" GET("a") "],\"timeoutMs\":120001}", "\"timeoutMs\" must be at most 120000"},
        {BUNDLE(GET("a") ",7"), "request 2: it is not an object"},
        {BUNDLE("{\"path\":\"/fleet/v1/a\"}"),
         "request 1: \"method\" must be GET, POST, PUT, PATCH or DELETE"},
        {BUNDLE(GET("a/../b")), "request 1: \"path\" is not clean: use /fleet/v1/b"},
        {BUNDLE(POST("bundle")), "request 1: POST /fleet/v1/bundle cannot be in a bundle: send it alone"},
        {BUNDLE(POST("%73treams")), "request 1: POST /fleet/v1/streams cannot be in a bundle: send it alone"},
    };
    _cleanup_(strbuf_done) struct strbuf many = {0};
    _cleanup_(freep) char *large = xasprintf(BUNDLE(GET("%0*d")), (int)BUNDLE_PATH_MAX, 0);

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        check("", rows[i][0], "", rows[i][1]);
    for (unsigned i = 0; i < BUNDLE_REQUESTS_MAX; i++)
        strbuf_add(&many, i == 0 ? "{\"requests\":[1," : "1,");
    strbuf_add(&many, "1]}");
    check("", many.text, "", "\"requests\" must have 1 to 1024 items");
    check("", large, "", "request 1: \"path\" is longer than 8192 bytes");
    check("Idempotency-Key: 0123456789abcdef\r\n", BUNDLE(POST("a")), "",
          "a bundle is not recorded, so it cannot have the header Idempotency-Key: send the change alone");
}

static void test_only_the_routers_requests_fit(void **state)
{
    static const char *const alone[] = {"/fleet/v1/init",   "/fleet/v1/join",    "/v1-alpha/uploads",
                                        "/fleet/v1/pipe",   "/v1-alpha/streams", "/fleet/v1/viewer-streams",
                                        "/v1-alpha/bundle", "/metrics",          "/healthz"};

    for (size_t i = 0; i < ARRAY_SIZE(alone); i++)
        assert_false(api_route_fits_bundle(alone[i], "POST"));
    assert_true(api_route_fits_bundle("/fleet/v1/streams", "GET"));
}

static void test_requests_run_in_turn_until_trouble(void **state)
{
    static const char *const rows[][3] = {
        {BUNDLE(GET("a?x=%40") "," GET("403") "," GET("404") "," POST("204")),
         "GET a x=@;GET 403;GET 404;POST 204;", "200 403 404 204 "},
        {BUNDLE("{\"method\":\"PUT\",\"path\":\"/fleet/v1/a\",\"body\":\"{\\\"n\\\":1}\"}," GET("b")),
         "PUT a{\"n\":1};GET b;", "200 200 "},
        {BUNDLE(GET("503") "," GET("a")), "GET 503;", "503 "},
        {BUNDLE(GET("a") "," GET("429") "," GET("b")), "GET a;GET 429;", "200 429 "},
        {BUNDLE(GET("election") "," GET("a")), "GET election;", "200 "},
        {BUNDLE(GET("bytes/1048576") "," GET("a")), "GET bytes/1048576;", "200 "},
        {"{\"timeoutMs\":0,\"requests\":[" GET("a") "," GET("b") "]}", "GET a;", "200 "},
        {"{\"timeoutMs\":2000,\"requests\":[" GET("a") "," GET("slow") "," GET("b") "]}", "GET a;GET slow;",
         "200 "},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        check("", rows[i][0], rows[i][1], rows[i][2]);
    check("Origin: http://a\r\n", BUNDLE(GET("a") "," POST("b")), "GET a from a page;POST b from a page;",
          "200 200 ");
}

/* The client's other connections leave it 50,000 bytes. */
static void test_a_budget_takes_back_no_response(void **state)
{
    static const struct {
        enum pki_role role;
        const char *body, *routed;
        unsigned status;
        const char *outcome;
    } rows[] = {
        {PKI_ROLE_VIEWER,
         BUNDLE(GET("bytes/20000") "," GET("bytes/20000") "," GET("bytes/20000") "," GET("a")),
         "GET bytes/20000;GET bytes/20000;GET bytes/20000;", 200, "200 200 "},
        {PKI_ROLE_RELEASER, BUNDLE(POST("204") "," GET("bytes/60000")), "POST 204;GET bytes/60000;", 200,
         "204 "},
        /* The last byte of the budget, and one more. */
        {PKI_ROLE_VIEWER, BUNDLE(GET("a") "," GET("bytes/49945")), "GET a;GET bytes/49945;", 200, "200 200 "},
        {PKI_ROLE_VIEWER, BUNDLE(GET("a") "," GET("bytes/49946")), "GET a;GET bytes/49946;", 200, "200 "},
        {PKI_ROLE_VIEWER, BUNDLE(GET("bytes/60000") "," GET("a")), "GET bytes/60000;", 429, "too many bytes"},
        {PKI_ROLE_RELEASER, BUNDLE(POST("bytes/60000") "," GET("a")), "POST bytes/60000;", 504,
         "the request may have been applied"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(freep) char *outcome = NULL;
        struct quota_claim others = {0};
        struct quota_client client;
        struct world world;

        begin_as(&world, rows[i].role, "", rows[i].body);
        client = quota_client_of(&world.caller, "test", NULL);
        assert_int_equal(quota_take(&world.server->quota, QUOTA_RESPONSE_BYTES, "", &client,
                                    quota_limit(QUOTA_RESPONSE_BYTES)->client - 50000, &others, NULL),
                         0);
        outcome = read_outcome(&world);
        if (world.status != rows[i].status ||
            !(world.status == 200 ? streq(outcome, rows[i].outcome)
                                  : str_has_prefix(outcome, rows[i].outcome)))
            fail_msg("row %zu: %u: %s", i, world.status, outcome);
        assert_string_equal(world.routed.text, rows[i].routed);
        quota_release(&others);
        end(&world);
    }
}

static void wait_until_held(struct world *world)
{
    for (unsigned i = 0; world->held == NULL; i++)
        turn(world, i);
}

static void test_the_first_request_has_no_deadline(void **state)
{
    _cleanup_(freep) char *outcome = NULL;
    struct world world;

    begin(&world, "", "{\"timeoutMs\":1,\"requests\":[" GET("slow") "," GET("a") "]}");
    wait_until_held(&world);
    for (unsigned i = 0; i < 10; i++)
        turn(&world, i);
    assert_non_null(world.held);
    http_reply(TAKE_PTR(world.held), 204, NULL, NULL, 0);
    outcome = read_outcome(&world);
    assert_string_equal(outcome, "204 ");
    end(&world);
}

static void test_the_end_of_client_or_server_cancels_the_request(void **state)
{
    for (int client_leaves = 0; client_leaves <= 1; client_leaves++) {
        struct world world;
        int kept;

        begin(&world, "", BUNDLE(GET("slow") "," GET("a")));
        wait_until_held(&world);
        kept = client_leaves ? -1 : dup(world.client);
        closep(&world.client);
        world.client = -1;
        for (unsigned i = 0; client_leaves && world.held != NULL; i++)
            turn(&world, i);
        assert_string_equal(world.routed.text, "GET slow;");
        end(&world);
        closep(&kept);
        assert_int_equal(world.gone_count, 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_bad_bundles_run_nothing),
        cmocka_unit_test(test_only_the_routers_requests_fit),
        cmocka_unit_test(test_requests_run_in_turn_until_trouble),
        cmocka_unit_test(test_a_budget_takes_back_no_response),
        cmocka_unit_test(test_the_first_request_has_no_deadline),
        cmocka_unit_test(test_the_end_of_client_or_server_cancels_the_request),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
