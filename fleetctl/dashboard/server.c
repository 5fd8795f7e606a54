/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/dashboard/server.h"

#include <microhttpd.h>

#include "base/alloc.h"

#define CONNECTIONS_MAX 128u /* A browser opens up to six, and a proxy one for each request. */
#define HEAD_MAX        ((size_t)32 * 1024)
#define BODY_MAX        ((size_t)64 * 1024)
#define IDLE_S          60u

struct dashboard_server {
    struct MHD_Daemon *daemon;
};

struct exchange {
    struct dashboard_request request;
    struct dashboard_reply refusal; /* Status 0: none. The rest of the body is dropped. */
};

static const struct {
    const char *name, *value;
} headers[] = {
    /* Without a policy for Trusted Types, no script can turn a text into markup. */
    {"Content-Security-Policy",
     "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
     "frame-ancestors 'none'; base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'; "
     "trusted-types 'none'"},
    {"X-Content-Type-Options", "nosniff"},
    {"Cache-Control", "no-store"},
    /* With "no-referrer", a browser may send "Origin: null" for the page's own requests. */
    {"Referrer-Policy", "same-origin"},
    {"Cross-Origin-Opener-Policy", "same-origin"},
    {"Cross-Origin-Resource-Policy", "same-origin"},
};

static enum MHD_Result respond(struct MHD_Connection *connection, unsigned status, const char *content_type,
                               const void *bytes, size_t size)
{
    struct MHD_Response *response =
        MHD_create_response_from_buffer(size, (void *)bytes, MHD_RESPMEM_MUST_COPY);
    enum MHD_Result result = response != NULL ? MHD_YES : MHD_NO;

    for (size_t i = 0; i < ARRAY_SIZE(headers) && result == MHD_YES; i++)
        result = MHD_add_response_header(response, headers[i].name, headers[i].value);
    if (result == MHD_YES && size > 0)
        result = MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, content_type);
    if (result == MHD_YES)
        result = MHD_queue_response(connection, status, response);
    if (response != NULL)
        MHD_destroy_response(response);
    return result;
}

static enum MHD_Result respond_json(struct MHD_Connection *connection, const struct dashboard_reply *reply)
{
    return respond(connection, reply->status, "application/json", reply->text,
                   reply->text != NULL ? strlen(reply->text) : 0);
}

static enum MHD_Result on_parameter(void *data, enum MHD_ValueKind kind, const char *name, const char *value)
{
    strlist_add(data, name);
    strlist_add(data, value != NULL ? value : "");
    return MHD_YES;
}

static struct exchange *exchange_new(struct MHD_Connection *connection, const char *method, const char *path)
{
    struct exchange *exchange = NEW0(struct exchange);

    exchange->request = (struct dashboard_request){
        .method = method,
        .path = path,
        .host = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_HOST),
        .origin = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_ORIGIN),
        .content_type =
            MHD_lookup_connection_value(connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_CONTENT_TYPE),
        .key = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, DASHBOARD_KEY_HEADER),
    };
    MHD_get_connection_values(connection, MHD_GET_ARGUMENT_KIND, on_parameter, &exchange->request.query);
    return exchange;
}

static void on_completed(void *data, struct MHD_Connection *connection, void **context,
                         enum MHD_RequestTerminationCode code)
{
    struct exchange *exchange = TAKE_PTR(*context);

    if (exchange == NULL)
        return;
    strlist_done(&exchange->request.query);
    strbuf_done(&exchange->request.body);
    free(exchange->refusal.text);
    free(exchange);
}

static void add_to_body(struct exchange *exchange, const char *bytes, size_t size)
{
    if (exchange->refusal.status == 0 && size > BODY_MAX - exchange->request.body.size)
        exchange->refusal = dashboard_refuse(413, DASHBOARD_BAD_REQUEST, "the body is larger than 64 KiB");
    if (exchange->refusal.status == 0)
        strbuf_add_bytes(&exchange->request.body, bytes, size);
}

static enum MHD_Result finish(const struct dashboard *dashboard, struct MHD_Connection *connection,
                              const struct exchange *exchange)
{
    const struct dashboard_file *file = dashboard_file_for(&exchange->request);
    struct dashboard_reply reply;
    enum MHD_Result result;

    if (exchange->refusal.status != 0)
        return respond_json(connection, &exchange->refusal);
    if (file != NULL)
        return respond(connection, 200, file->content_type, file->bytes, file->size);
    reply = dashboard_answer(dashboard, &exchange->request);
    result = respond_json(connection, &reply);
    free(reply.text);
    return result;
}

/* libmicrohttpd calls this for the head of a request, for each piece of its body, and at its end. */
static enum MHD_Result on_request(void *data, struct MHD_Connection *connection, const char *path,
                                  const char *method, const char *version, const char *piece,
                                  size_t *piece_size, void **context)
{
    struct exchange *exchange = *context;

    if (exchange == NULL) {
        *context = exchange = exchange_new(connection, method, path);
        exchange->refusal = dashboard_admit(data, &exchange->request);
        return MHD_YES;
    }
    if (*piece_size == 0)
        return finish(data, connection, exchange);
    add_to_body(exchange, piece, *piece_size);
    *piece_size = 0;
    return MHD_YES;
}

int dashboard_server_new(const struct dashboard *dashboard, int fd, struct dashboard_server **ret,
                         struct err *err)
{
    struct MHD_Daemon *daemon = MHD_start_daemon(
        MHD_USE_THREAD_PER_CONNECTION | MHD_USE_INTERNAL_POLLING_THREAD | MHD_USE_POLL | MHD_USE_ITC, 0, NULL,
        NULL, on_request, (void *)dashboard, MHD_OPTION_LISTEN_SOCKET, fd, MHD_OPTION_CONNECTION_LIMIT,
        CONNECTIONS_MAX, MHD_OPTION_CONNECTION_MEMORY_LIMIT, HEAD_MAX, MHD_OPTION_CONNECTION_TIMEOUT, IDLE_S,
        MHD_OPTION_NOTIFY_COMPLETED, on_completed, NULL, MHD_OPTION_END);

    if (daemon == NULL)
        return err_set(err, -EIO, "libmicrohttpd cannot start: %m");
    *ret = NEW0(struct dashboard_server);
    (*ret)->daemon = daemon;
    return 0;
}

void dashboard_server_free(struct dashboard_server *server)
{
    if (server != NULL)
        MHD_stop_daemon(server->daemon);
    free(server);
}
