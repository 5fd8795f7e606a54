/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/client/expected.h"

#include <string.h>

#include "base/alloc.h"
#include "protocol/bundle.h"

#define PREFIX "/fleet/v1/"

struct expected_item {
    char *method, *path, *body;
    bool lasts;
    bool is_packed; /* It is in the latest bundle. */
    unsigned bundle_count;
    unsigned status; /* 0: it is wanted. */
    char *response;
    uint64_t fresh_until_ms;
    bool is_gone; /* sweep() removes it. */
};

static void item_done(struct expected_item *item)
{
    free(item->method);
    free(item->path);
    free(item->body);
    free(item->response);
}

void expected_done(struct expected *expected)
{
    for (size_t i = 0; i < expected->count; i++)
        item_done(&expected->items[i]);
    free(expected->items);
    *expected = (struct expected){0};
}

static void sweep(struct expected *expected)
{
    size_t kept = 0;

    for (size_t i = 0; i < expected->count; i++)
        if (expected->items[i].is_gone)
            item_done(&expected->items[i]);
        else
            expected->items[kept++] = expected->items[i];
    expected->count = kept;
}

static struct expected_item *find(const struct expected *expected, const struct expected_request *request)
{
    for (size_t i = 0; i < expected->count; i++) {
        struct expected_item *item = &expected->items[i];

        if (streq(item->path, request->path) && streq(item->method, request->method) &&
            streq(item->body, request->body))
            return item;
    }
    return NULL;
}

static size_t size_of(const struct expected_request *request)
{
    return strlen(request->path) + strlen(request->body);
}

static bool fits(const struct expected_request *request)
{
    return strlen(PREFIX) + strlen(request->path) <= BUNDLE_PATH_MAX && size_of(request) < EXPECTED_BYTES_MAX;
}

void expected_add(struct expected *expected, const struct expected_request *request, bool lasts)
{
    if (expected->count == BUNDLE_REQUESTS_MAX - 1 || !fits(request) || expected_has(expected, request))
        return;
    GROW(expected->items, expected->capacity, expected->count + 1);
    expected->items[expected->count++] = (struct expected_item){.method = xstrdup(request->method),
                                                                .path = xstrdup(request->path),
                                                                .body = xstrdup(request->body),
                                                                .lasts = lasts};
}

bool expected_has(const struct expected *expected, const struct expected_request *request)
{
    return find(expected, request) != NULL;
}

/* ---- responses ---- */

static bool is_trouble(json_int_t status)
{
    return status < 200 || status == 429 || status >= 500;
}

static bool is_lasting(const struct expected_item *item)
{
    return item->lasts && item->status == 200;
}

static bool is_outdated(const struct expected_item *item, uint64_t now_ms)
{
    return item->status != 0 && !is_lasting(item) && now_ms >= item->fresh_until_ms;
}

static void set_response(struct expected_item *item, unsigned status, const char *body, uint64_t now_ms)
{
    free(item->response);
    item->response = xstrdup(body);
    item->status = status;
    item->fresh_until_ms = now_ms + EXPECTED_FRESH_MS;
}

unsigned expected_take(struct expected *expected, const struct expected_request *request, bool keeps,
                       uint64_t now_ms, struct strbuf *body)
{
    struct expected_item *item = find(expected, request);
    unsigned status;

    if (item == NULL || item->status == 0 || is_outdated(item, now_ms))
        return 0;
    status = item->status;
    strbuf_add(body, item->response);
    item->is_gone = !keeps && !is_lasting(item);
    sweep(expected);
    return status;
}

void expected_settle(struct expected *expected, const struct expected_request *request, bool keeps,
                     unsigned status, const char *body, uint64_t now_ms)
{
    struct expected_item *item = find(expected, request);

    if (item == NULL)
        return;
    set_response(item, status, body, now_ms);
    item->is_gone = is_trouble(status) || (!keeps && !is_lasting(item));
    sweep(expected);
}

void expected_outdate(struct expected *expected)
{
    for (size_t i = 0; i < expected->count; i++)
        expected->items[i].fresh_until_ms = 0;
}

void expected_drop(struct expected *expected)
{
    for (size_t i = 0; i < expected->count; i++)
        expected->items[i].is_gone = !is_lasting(&expected->items[i]);
    sweep(expected);
}

void expected_distrust(struct expected *expected)
{
    for (size_t i = 0; i < expected->count; i++)
        expected->items[i].status = 0;
}

/* ---- bundles ---- */

static void add_request(json_t *requests, const struct expected_request *request)
{
    json_array_append_new(requests,
                          json_pack("{s:s, s:s+, s:s*}", "method", request->method, "path", PREFIX,
                                    request->path, "body", request->body[0] != '\0' ? request->body : NULL));
}

json_t *expected_bundle(struct expected *expected, const struct expected_request *first, bool only_gets,
                        uint64_t now_ms)
{
    const struct expected_item *own = find(expected, first);
    /* A command that comes back to what it has expected needs the other outdated responses, too. */
    const bool renews = own != NULL && is_outdated(own, now_ms);
    json_t *requests = json_array();
    size_t size = size_of(first);

    add_request(requests, first);
    for (size_t i = 0; i < expected->count && fits(first); i++) {
        struct expected_item *item = &expected->items[i];
        const struct expected_request request = {item->method, item->path, item->body};
        const bool is_due = item->status == 0 || (renews && is_outdated(item, now_ms));

        item->is_packed = false;
        if (item == own || !is_due || item->bundle_count == EXPECTED_BUNDLES_MAX)
            continue;
        if ((only_gets && !streq(item->method, "GET")) || size + size_of(&request) > EXPECTED_BYTES_MAX)
            continue;
        size += size_of(&request);
        item->is_packed = true;
        item->bundle_count++;
        add_request(requests, &request);
    }
    if (json_array_size(requests) > 1)
        return requests;
    json_decref(requests);
    return NULL;
}

void expected_receive(struct expected *expected, const json_t *responses, uint64_t now_ms)
{
    bool has_trouble = json_array_size(responses) < 2;
    size_t next = 1;

    for (size_t i = 0; i < expected->count && next < json_array_size(responses) && !has_trouble; i++) {
        struct expected_item *item = &expected->items[i];
        const json_t *response = json_array_get(responses, next);
        const json_int_t status = json_integer_value(json_object_get(response, "status"));

        if (!item->is_packed)
            continue;
        next++;
        has_trouble = is_trouble(status);
        if (!has_trouble)
            set_response(item, (unsigned)status, json_string_value(json_object_get(response, "body")) ?: "",
                         now_ms);
    }
    for (size_t i = 0; i < expected->count && has_trouble; i++)
        expected->items[i].is_gone = expected->items[i].status == 0;
    sweep(expected);
}
