/* SPDX-License-Identifier: Apache-2.0 */
/* An input is the body of POST /bundle. A refused bundle runs nothing, and says why. Otherwise the router
 * gets its first requests unchanged and in order, none of which must go alone, and the one response has
 * exactly the router's responses.
 *
 * The router responds with the request's body. The last part of the path is the status, or "slow" for no
 * response; the client then leaves. */
#include <config.h>

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/api.h"
#include "fleetd/api/bundles.h"
#include "fleetd/http/json.h"
#include "fleetd/http/url.h"
#include "protocol/bundle.h"
#include "tests/fuzz/fuzz.h"

struct world {
    struct http_request request;
    json_t *sent;   /* NULL: the input is no object. */
    json_t *routed; /* The router's responses. */
    struct http_request *held;
    bool has_response;
};

bool __wrap_http_reserve_response(struct http_request *request, size_t size);

bool __wrap_http_reserve_response(struct http_request *request, size_t size)
{
    return true;
}

static const char *text_of(const json_t *object, const char *key)
{
    return json_string_value(http_json_get(object, key)) ?: "";
}

static void check_part(const struct http_request *part, const json_t *sent)
{
    _cleanup_(url_done) struct url url = {0};
    const int r = url_parse(text_of(sent, "path"), &url, NULL);

    assert(r == 0 && url.location == NULL);
    assert(streq(part->path, url.path) && part->query_count == url.query_count);
    assert(streq(part->method, text_of(sent, "method")));
    assert(part->body_size == json_string_length(http_json_get(sent, "body")));
    assert(memcmp(part->body, text_of(sent, "body"), part->body_size) == 0);
    assert(api_route_fits_bundle(part->path, part->method));
}

static void route(struct http_request *part, void *data)
{
    struct world *world = data;
    const size_t index = json_array_size(world->routed);
    const json_t *sent = json_array_get(http_json_get(world->sent, "requests"), index);
    const char *name = strrchr(part->path, '/') + 1;
    const unsigned status = (unsigned)(strtoul(name, NULL, 10) % 600) ?: 200;
    json_t *response;

    assert(world->held == NULL && !world->has_response && index < BUNDLE_REQUESTS_MAX);
    check_part(part, sent);
    if (streq(name, "slow")) {
        world->held = part;
        return;
    }
    response = json_pack("{s:i}", "status", (int)status);
    if (part->body_size > 0)
        json_object_set(response, "body", http_json_get(sent, "body"));
    json_array_append_new(world->routed, response);
    http_reply(part, status, NULL, part->body, part->body_size);
}

static void forget(struct http_request *part, void *data)
{
    struct world *world = data;

    assert(world->held == part);
    world->held = NULL;
}

static bool has_leader(void *data)
{
    return true;
}

static void on_response(struct http_request *request, unsigned status, const void *body, size_t size)
{
    struct world *world = CONTAINER_OF(request, struct world, request);
    _cleanup_(http_json_decrefp) json_t *reply = json_loadb(body, size, 0, NULL);

    assert(!world->has_response && world->held == NULL);
    world->has_response = true;
    if (status == 400) {
        assert(json_array_size(world->routed) == 0);
        assert(text_of(json_object_get(reply, "error"), "message")[0] != '\0');
        return;
    }
    assert(status == 200 && json_array_size(world->routed) > 0);
    assert(json_equal(json_object_get(reply, "responses"), world->routed));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct bundle_callbacks router = {
        .request = route, .gone = forget, .has_leader = has_leader};
    struct world world = {
        .request = {.method = "POST", .body = data, .body_size = size, .respond = on_response},
        .routed = json_array()};
    uv_loop_t loop;
    struct bundles bundles = {.loop = &loop, .callbacks = &router, .data = &world};
    int r = uv_loop_init(&loop);

    assert(r == 0);
    http_json_parse_object(data, size, &world.sent, NULL);
    bundles_request(&bundles, &world.request);
    for (unsigned i = 0; !world.has_response && world.held == NULL; i++) {
        assert(i <= BUNDLE_REQUESTS_MAX);
        uv_run(&loop, UV_RUN_NOWAIT);
    }
    bundles_client_gone(&bundles, &world.request);
    uv_run(&loop, UV_RUN_DEFAULT);
    r = uv_loop_close(&loop);
    assert(r == 0 && bundles.open == NULL && world.held == NULL);
    json_decref(world.sent);
    json_decref(world.routed);
    return 0;
}
