/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/http/server_state.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "protocol/api_headers.h"
#include "protocol/limits.h"

/* The body of a refused request is read up to this size, and dropped, so that the client reads the response.
 */
#define HTTP_SWALLOW_MAX (4ull * API_BODY_MAX)

_Static_assert(2 * HTTP_CONNECTION_MEMORY <= API_HEAD_MAX, "all that a head may hold fits, encoded");

/* ---- responses of the server itself ---- */

static void drop_body(struct exchange *p)
{
    quota_release(&p->body_claim);
    strbuf_done(&p->body);
}

/* Decides that the handler will not see the request. The first reason counts. */
static void refuse(struct exchange *p, unsigned status, const char *text)
{
    if (p->refusal_status != 0)
        return;
    p->refusal_status = status;
    p->refusal = xstrdup(text);
    drop_body(p);
}

static void refuse_too_large(struct exchange *p)
{
    _cleanup_(freep) char *text = xasprintf("the request body is larger than %u KiB", API_BODY_MAX / 1024);

    refuse(p, MHD_HTTP_CONTENT_TOO_LARGE, text);
}

static enum MHD_Result send_refusal(struct exchange *p)
{
    if (p->refusal_status == MHD_HTTP_MOVED_PERMANENTLY) {
        http_set_response(p, p->refusal_status, NULL, "", 0);
        MHD_add_response_header(p->response, MHD_HTTP_HEADER_LOCATION, p->url.location);
    } else {
        http_set_error(p, p->refusal_status, p->refusal);
    }
    return http_send_response(p);
}

/* ---- the head ---- */

static struct client *client_of(struct MHD_Connection *connection)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT);

    return info != NULL ? info->socket_context : NULL;
}

void *http_on_target(void *cls, const char *target, struct MHD_Connection *connection)
{
    struct exchange *p = NEW0(struct exchange);

    p->client = client_of(connection);
    p->connection = connection;
    /* Unchanged: libmicrohttpd decodes "%00" and "%2F" in its own way. */
    p->target = xstrdup(target);
    p->target_at = (uintptr_t)target;
    p->client->reading_since_ms = server_now_ms(p->client->listener->server);
    DL_APPEND(p->client->listener->server->exchanges, p);
    return p;
}

static enum MHD_Result on_header(void *cls, enum MHD_ValueKind kind, const char *key, const char *value)
{
    struct exchange *p = cls;

    if (value == NULL)
        value = "";
    if (strcasecmp(key, MHD_HTTP_HEADER_CONTENT_TYPE) == 0 && p->request.content_type_count++ == 0)
        p->content_type = xstrdup(value);
    else if (strcasecmp(key, MHD_HTTP_HEADER_USER_AGENT) == 0 && p->user_agent == NULL)
        p->user_agent = xstrdup(value);
    else if (strcasecmp(key, MHD_HTTP_HEADER_ORIGIN) == 0)
        p->request.has_origin = true;
    return MHD_YES;
}

static uint64_t announced_size(struct MHD_Connection *connection)
{
    const char *text =
        MHD_lookup_connection_value(connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_CONTENT_LENGTH);

    return text != NULL ? strtoull(text, NULL, 10) : 0; /* libmicrohttpd has checked the number. */
}

/* Whether the request line has a NUL byte. libmicrohttpd 0.9.75 accepts it, and cuts the target short
 * there. It keeps the whole line in one piece, "METHOD\\0TARGET\\0VERSION", so if the version does not
 * follow the target directly, there was a NUL. A newer version, which refuses the NUL itself, might keep
 * the parts elsewhere: then their distance is greater than its buffer. */
static bool has_raw_nul(const struct exchange *p, const char *version)
{
    uintptr_t behind = p->target_at + strlen(p->target) + 1, at = (uintptr_t)version;

    return at > behind && at - behind < HTTP_CONNECTION_MEMORY;
}

/* Returns the first such header, or NULL. It is valid as long as the request. */
static const char *header_of(const struct exchange *p, const char *name)
{
    return MHD_lookup_connection_value(p->connection, MHD_HEADER_KIND, name);
}

static bool has_header(const struct exchange *p, const char *name)
{
    return header_of(p, name) != NULL;
}

/* Fills in the request, except its body. Refuses a target that is wrong or unclean. */
static void read_head(struct exchange *p, const char *method, const char *version)
{
    struct err err = {0};
    const int r = url_parse(p->target, &p->url, &err);

    MHD_get_connection_values(p->connection, MHD_HEADER_KIND, on_header, p);
    p->request.method = method;
    p->request.path = p->url.path;
    p->request.query = (const struct http_query *)p->url.query;
    p->request.query_count = p->url.query_count;
    p->request.content_type = p->content_type;
    p->request.user_agent = p->user_agent != NULL ? p->user_agent : "";
    p->request.host = header_of(p, MHD_HTTP_HEADER_HOST);
    p->request.upgrade = header_of(p, MHD_HTTP_HEADER_UPGRADE);
    p->request.idempotency_key = header_of(p, API_HEADER_KEY);
    p->request.retry_since = header_of(p, API_HEADER_RETRY);
    p->request.peer = p->client->peer.text;
    p->request.caller = &p->client->peer.caller;
    if (has_raw_nul(p, version))
        refuse(p, MHD_HTTP_BAD_REQUEST, "NUL byte in the URL");
    else if (r < 0)
        refuse(p, MHD_HTTP_BAD_REQUEST, err_text(&err, r));
    else if (p->url.location != NULL)
        refuse(p, MHD_HTTP_MOVED_PERMANENTLY, "");
}

/* The headers have arrived. */
static enum MHD_Result begin(struct exchange *p, const char *method, const char *version)
{
    const struct http_server *server = p->client->listener->server;
    const uint64_t size = announced_size(p->connection);
    const bool has_body = size > 0 || has_header(p, MHD_HTTP_HEADER_TRANSFER_ENCODING);
    struct err err = {0};

    p->state = REQUEST_BODY;
    if (p->client->excess != NULL)
        refuse(p, MHD_HTTP_TOO_MANY_REQUESTS, p->client->excess);
    if (size > API_BODY_MAX)
        refuse_too_large(p);
    read_head(p, method, version);
    if (p->refusal_status == 0 && has_body && !server->closing && server->callbacks->on_head != NULL &&
        server->callbacks->on_head(&p->request, &err, server->data) < 0)
        refuse(p, MHD_HTTP_FORBIDDEN, err.text);
    if (p->refusal_status != 0 && (size > HTTP_SWALLOW_MAX || has_header(p, MHD_HTTP_HEADER_EXPECT)))
        return send_refusal(p);
    return MHD_YES;
}

/* ---- the body ---- */

static enum MHD_Result add_body(struct exchange *p, const char *data, size_t size)
{
    struct http_server *server = p->client->listener->server;
    struct err err = {0};

    p->body_size += size;
    if (p->body_size > HTTP_SWALLOW_MAX)
        return MHD_NO;
    if (p->refusal_status != 0)
        return MHD_YES;
    if (p->body_size > API_BODY_MAX)
        refuse_too_large(p);
    else if (p->body_size > HTTP_SMALL_BODY_MAX &&
             quota_take(&server->quota, QUOTA_REQUEST_BYTES, "", &p->client->who,
                        p->body_size - p->body_claim.amount, &p->body_claim, &err) < 0)
        refuse(p, MHD_HTTP_TOO_MANY_REQUESTS, err.text);
    else
        strbuf_add_bytes(&p->body, data, size);
    return MHD_YES;
}

/* ---- the handler ---- */

static enum MHD_Result hand_over(struct exchange *p)
{
    struct http_server *server = p->client->listener->server;

    p->client->reading_since_ms = UINT64_MAX;
    p->request.no_server_header = server->closing; /* The API is closed. */
    if (server->closing)
        refuse(p, MHD_HTTP_SERVICE_UNAVAILABLE, "fleetd is shutting down");
    if (p->refusal_status != 0)
        return send_refusal(p);
    p->request.body = p->body.text != NULL ? p->body.text : "";
    p->request.body_size = p->body.size;
    p->state = REQUEST_HANDED;
    p->in_handler = true;
    server->callbacks->on_request(&p->request, server->data);
    p->in_handler = false;
    if (p->state == REQUEST_ANSWERED)
        return http_send_response(p);
    MHD_suspend_connection(p->connection);
    http_watch_start(p);
    return MHD_YES;
}

_Static_assert(sizeof(struct http_query) == sizeof(struct url_query), "one is shown as the other");
_Static_assert(offsetof(struct http_query, value) == offsetof(struct url_query, value),
               "the value has the same offset in both");

enum MHD_Result http_on_access(void *cls, struct MHD_Connection *connection, const char *url,
                               const char *method, const char *version, const char *data, size_t *size,
                               void **con_cls)
{
    struct exchange *p = *con_cls;
    enum MHD_Result r;

    if (p == NULL)
        return MHD_NO;
    switch (p->state) {
    case REQUEST_STARTED: return begin(p, method, version);
    case REQUEST_BODY:
        if (*size == 0)
            return hand_over(p);
        r = add_body(p, data, *size);
        *size = 0;
        return r;
    case REQUEST_HANDED: return MHD_YES; /* Impossible: the connection is suspended. */
    case REQUEST_ANSWERED: return p->response != NULL ? http_send_response(p) : MHD_YES;
    case REQUEST_GONE: break;
    }
    return MHD_NO;
}

void http_on_completed(void *cls, struct MHD_Connection *connection, void **con_cls,
                       enum MHD_RequestTerminationCode code)
{
    struct exchange *p = *con_cls;
    struct http_server *server;

    if (p == NULL)
        return;
    *con_cls = NULL;
    server = p->client->listener->server;
    assert(p->state != REQUEST_HANDED && p->watch == NULL);
    p->client->reading_since_ms = server_now_ms(server); /* For the next request. */
    DL_DELETE(server->exchanges, p);
    drop_body(p);
    if (p->response != NULL)
        MHD_destroy_response(p->response);
    url_done(&p->url);
    quota_release(&p->response_claim);
    free(p->refusal);
    free(p->content_type);
    free(p->user_agent);
    free(p->target);
    free(p);
}
