/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/bundles.h"

#include <errno.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/api.h"
#include "fleetd/http/json.h"
#include "fleetd/http/url.h"
#include "protocol/api_headers.h"
#include "protocol/bundle.h"

#define JSON_TYPE  "application/json"
#define REPLY_HEAD "{\"responses\":["
#define REPLY_TAIL "]}"

struct part {
    const char *method; /* Static. */
    char *target, *body;
};

struct bundle {
    struct bundles *bundles;
    struct http_request *request;
    struct part *parts;
    size_t count, answered;
    struct http_request current; /* Of parts[answered]. Borrows from it, from 'url' and from 'request'. */
    struct url url;
    bool awaits_current;
    bool has_trouble;        /* Further requests would fail in the same way, or take as long. */
    struct strbuf responses; /* JSON objects, with commas between them. */
    uint64_t deadline_ms;    /* On the loop's clock. */
    uv_timer_t timer;        /* For the deadline. */
    uv_idle_t idle;          /* For the next step. */
    struct bundle *prev, *next;
};

static void bundle_free(struct bundle *bundle)
{
    if (bundle == NULL)
        return;
    for (size_t i = 0; i < bundle->count; i++) {
        free(bundle->parts[i].target);
        free(bundle->parts[i].body);
    }
    free(bundle->parts);
    url_done(&bundle->url);
    strbuf_done(&bundle->responses);
    free(bundle);
}
DEFINE_FREEP(struct bundle, bundle)

/* ---- reading ---- */

static int check_target(const char *method, const char *target, struct err *err)
{
    _cleanup_(url_done) struct url url = {0};
    int r;

    if (strlen(target) > BUNDLE_PATH_MAX)
        return err_set(err, -EINVAL, "\"path\" is longer than %u bytes", BUNDLE_PATH_MAX);
    r = url_parse(target, &url, err);
    if (r < 0)
        return r;
    if (url.location != NULL)
        return err_set(err, -EINVAL, "\"path\" is not clean: use %s", url.location);
    if (!api_route_fits_bundle(url.path, method))
        return err_set(err, -EINVAL, "%s %s cannot be in a bundle: send it alone", method, url.path);
    return 0;
}

static int read_part(const json_t *item, struct part *ret, struct err *err)
{
    static const char *const methods[] = {"GET", "POST", "PUT", "PATCH", "DELETE"};
    const char *method = "", *target = "", *body = "";
    const struct http_json_member members[] = {
        {"method", .text = &method}, {"path", .text = &target}, {"body", .text = &body}};
    int r;

    if (!json_is_object(item))
        return err_set(err, -EINVAL, "it is not an object");
    r = http_json_read(item, members, ARRAY_SIZE(members), err);
    if (r < 0)
        return r;
    if (STR_INDEX(methods, method) < 0)
        return err_set(err, -EINVAL, "\"method\" must be GET, POST, PUT, PATCH or DELETE");
    r = check_target(method, target, err);
    if (r < 0)
        return r;
    *ret = (struct part){methods[STR_INDEX(methods, method)], xstrdup(target), xstrdup(body)};
    return 0;
}

static int read_bundle(struct bundle *bundle, struct err *err)
{
    const struct http_request *request = bundle->request;
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    const json_t *items = NULL;
    uint64_t timeout_ms = 0;
    const struct http_json_member members[] = {
        {"requests", .array = &items}, {"timeoutMs", .count = &timeout_ms, .otherwise = BUNDLE_MS_DEFAULT}};
    int r;

    if (request->idempotency_key != NULL || request->retry_since != NULL)
        return err_set(err, -EINVAL,
                       "a bundle is not recorded, so it cannot have the header " API_HEADER_KEY
                       ": send the change alone");
    r = http_json_parse_object(request->body, request->body_size, &body, err);
    if (r >= 0)
        r = http_json_read(body, members, ARRAY_SIZE(members), err);
    if (r < 0)
        return err_prefix(err, r, "unable to decode body");
    if (json_array_size(items) == 0 || json_array_size(items) > BUNDLE_REQUESTS_MAX)
        return err_set(err, -EINVAL, "\"requests\" must have 1 to %u items", BUNDLE_REQUESTS_MAX);
    if (timeout_ms > BUNDLE_MS_MAX)
        return err_set(err, -EINVAL, "\"timeoutMs\" must be at most %u", BUNDLE_MS_MAX);
    bundle->deadline_ms = uv_now(bundle->bundles->loop) + timeout_ms;
    bundle->parts = xcalloc(json_array_size(items), sizeof *bundle->parts);
    for (; bundle->count < json_array_size(items); bundle->count++) {
        r = read_part(json_array_get(items, bundle->count), &bundle->parts[bundle->count], err);
        if (r < 0)
            return err_prefix(err, r, "request %zu", bundle->count + 1);
    }
    return 0;
}

/* ---- the end ---- */

static void on_closed(uv_handle_t *handle)
{
    bundle_free(handle->data);
}

static void on_idle_closed(uv_handle_t *handle)
{
    struct bundle *bundle = handle->data;

    uv_close((uv_handle_t *)&bundle->timer, on_closed);
}

static void bundle_close(struct bundle *bundle)
{
    struct bundles *bundles = bundle->bundles;

    DL_DELETE(bundles->open, bundle);
    if (bundle->awaits_current)
        bundles->callbacks->gone(&bundle->current, bundles->data);
    uv_timer_stop(&bundle->timer);
    uv_close((uv_handle_t *)&bundle->idle, on_idle_closed);
}

static void respond(struct bundle *bundle)
{
    _cleanup_(freep) char *body = xasprintf(REPLY_HEAD "%s" REPLY_TAIL, bundle->responses.text);
    struct http_request *request = bundle->request;

    bundle_close(bundle);
    http_reply(request, 200, JSON_TYPE, body, strlen(body));
}

void bundles_client_gone(struct bundles *bundles, const struct http_request *request)
{
    struct bundle *bundle;

    DL_SEARCH_SCALAR(bundles->open, bundle, request, request);
    if (bundle != NULL)
        bundle_close(bundle);
}

/* ---- one request after the other ---- */

static void on_idle(uv_idle_t *idle);

/* Returns false if the client's budget has no space for the response. The first one is kept all the same, so
 * that http_reply() refuses the bundle as it would refuse that request alone. */
static bool collect(struct bundle *bundle, const json_t *response)
{
    _cleanup_(strbuf_done) struct strbuf item = {0};
    bool fits;

    strbuf_add(&item, bundle->answered > 0 ? "," : "");
    http_json_append(&item, response);
    fits = http_reserve_response(bundle->request,
                                 strlen(REPLY_HEAD REPLY_TAIL) + bundle->responses.size + item.size);
    if (fits || bundle->answered == 0)
        strbuf_add_bytes(&bundle->responses, item.text, item.size);
    return fits;
}

/* The router is at work, so the next request must wait for the loop. That also gives other clients their
 * turn. A timer would not: libuv 1.44 runs one that its own callback starts with 0 before it polls. */
static void on_response(struct http_request *current, unsigned status, const void *body, size_t size)
{
    struct bundle *bundle = CONTAINER_OF(current, struct bundle, current);
    _cleanup_(http_json_decrefp) json_t *response = json_object();
    _cleanup_(freep) char *text = xstrndup(size > 0 ? body : "", size);

    http_json_set_count(response, "status", status);
    http_json_set_text(response, "body", text);
    bundle->has_trouble = !collect(bundle, response) || status == 429 || status >= 500;
    bundle->answered++;
    bundle->awaits_current = false;
    uv_idle_start(&bundle->idle, on_idle);
}

static void begin_next(struct bundle *bundle)
{
    const struct part *part = &bundle->parts[bundle->answered];
    struct http_request *current = &bundle->current;

    url_done(&bundle->url);
    (void)url_parse(part->target, &bundle->url, NULL); /* check_target() has accepted it. */
    *current = *bundle->request;
    current->method = part->method;
    current->path = bundle->url.path;
    current->query = (const struct http_query *)bundle->url.query;
    current->query_count = bundle->url.query_count;
    current->body = part->body;
    current->body_size = strlen(part->body);
    current->respond = on_response;
    bundle->awaits_current = true;
    bundle->bundles->callbacks->request(current, bundle->bundles->data);
}

/* Without a leader, each request would wait for one in its turn. */
static bool may_go_on(const struct bundle *bundle)
{
    const struct bundles *bundles = bundle->bundles;

    if (bundle->answered == bundle->count || bundle->has_trouble)
        return false;
    if (uv_now(bundles->loop) >= bundle->deadline_ms || bundle->responses.size >= BUNDLE_RESPONSE_BYTES)
        return false;
    return bundles->callbacks->has_leader(bundles->data);
}

static void on_idle(uv_idle_t *idle)
{
    struct bundle *bundle = idle->data;

    uv_idle_stop(idle);
    if (may_go_on(bundle))
        begin_next(bundle);
    else
        respond(bundle);
}

static void on_timer(uv_timer_t *timer)
{
    struct bundle *bundle = timer->data;

    if (bundle->answered > 0) /* The first request has no deadline. */
        respond(bundle);
}

static void refuse(struct http_request *request, unsigned status, const char *text)
{
    _cleanup_(http_json_decrefp) json_t *error = json_error(status, text);
    size_t size;
    _cleanup_(freep) char *body = http_json_print(error, &size);

    http_reply(request, status, JSON_TYPE, body, size);
}

void bundles_request(struct bundles *bundles, struct http_request *request)
{
    _cleanup_(bundle_freep) struct bundle *bundle = NEW0(struct bundle);
    struct err err = {0};
    int r;

    if (!streq(request->method, "POST")) {
        refuse(request, 405, "only POST supported against this resource");
        return;
    }
    bundle->bundles = bundles;
    bundle->request = request;
    r = read_bundle(bundle, &err);
    if (r < 0) {
        refuse(request, 400, err_text(&err, r));
        return;
    }
    uv_timer_init(bundles->loop, &bundle->timer);
    uv_idle_init(bundles->loop, &bundle->idle);
    bundle->timer.data = bundle->idle.data = bundle;
    uv_timer_start(&bundle->timer, on_timer, bundle->deadline_ms - uv_now(bundles->loop), 0);
    DL_APPEND(bundles->open, bundle);
    begin_next(TAKE_PTR(bundle));
}
