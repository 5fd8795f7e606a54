/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/http/server_state.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/http/json.h"

#define RETRY_AFTER_S "1"

void http_set_response(struct exchange *p, unsigned status, const char *content_type, const void *body,
                       size_t size)
{
    struct MHD_Response *response =
        MHD_create_response_from_buffer(size, (void *)body, MHD_RESPMEM_MUST_COPY);
    const char *server_header =
        p->request.no_server_header ? NULL : p->client->listener->server->server_header;

    if (response == NULL)
        abort(); /* Out of memory. */
    if (server_header != NULL)
        MHD_add_response_header(response, MHD_HTTP_HEADER_SERVER, server_header);
    if (content_type != NULL)
        MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, content_type);
    if (status == MHD_HTTP_TOO_MANY_REQUESTS)
        MHD_add_response_header(response, MHD_HTTP_HEADER_RETRY_AFTER, RETRY_AFTER_S);
    if (p->client->excess != NULL)
        MHD_add_response_header(response, MHD_HTTP_HEADER_CONNECTION, "close");
    assert(status < HTTP_STATUSES);
    p->client->listener->server->answered[status]++;
    p->response = response;
    p->status = status;
    p->state = REQUEST_ANSWERED;
}

void http_set_error(struct exchange *p, unsigned status, const char *message)
{
    _cleanup_(http_json_decrefp) json_t *error = json_error(status, message);
    size_t size;
    _cleanup_(freep) char *body = http_json_print(error, &size);

    http_set_response(p, status, "application/json", body, size);
}

enum MHD_Result http_send_response(struct exchange *p)
{
    enum MHD_Result r;

    r = MHD_queue_response(p->connection, p->status, p->response);
    MHD_destroy_response(p->response);
    p->response = NULL;
    return r;
}

/* ---- waiting for the response ---- */

static void on_watch_closed(uv_handle_t *handle)
{
    struct watch *watch = handle->data;

    watch->server->handles--;
    http_maybe_done(watch->server);
    free(watch);
}

static void watch_stop(struct exchange *p)
{
    struct watch *watch = TAKE_PTR(p->watch);

    if (watch == NULL)
        return;
    watch->exchange = NULL;
    uv_close((uv_handle_t *)&watch->poll, on_watch_closed);
}

/* Lets libmicrohttpd call http_on_access() again, in its next run. */
static void resume(struct exchange *p)
{
    p->client->listener->resumed = true;
    MHD_resume_connection(p->connection);
}

void http_abandon(struct exchange *p)
{
    struct http_server *server = p->client->listener->server;

    assert(p->state == REQUEST_HANDED && !p->in_handler);
    watch_stop(p);
    p->state = REQUEST_GONE;
    resume(p); /* http_on_access() closes the connection. */
    server->callbacks->on_gone(&p->request, server->data);
}

static void on_watch(uv_poll_t *poll, int status, int events)
{
    struct watch *watch = poll->data;

    if (watch->exchange != NULL)
        http_abandon(watch->exchange);
}

/* libmicrohttpd removes a suspended connection from its epoll set, and so does not notice its end. On a
 * Unix socket EPOLLHUP means that the peer has closed; libuv always waits for it, and reports it as any
 * event that was requested. UV_PRIORITIZED (EPOLLPRI) never occurs by itself, so neither a half close nor
 * pipelined data wakes us. A TCP socket has EPOLLHUP only after a reset, so there the peer's FIN must do. */
void http_watch_start(struct exchange *p)
{
    struct http_server *server = p->client->listener->server;
    struct watch *watch = NEW0(struct watch);
    int events = UV_PRIORITIZED | (p->client->peer.is_unix ? 0 : UV_DISCONNECT);

    if (uv_poll_init(server->loop, &watch->poll, p->client->fd) < 0) {
        free(watch); /* Then the response finds out. */
        return;
    }
    watch->poll.data = watch;
    watch->server = server;
    watch->exchange = p;
    server->handles++;
    uv_poll_start(&watch->poll, events, on_watch);
    p->watch = watch;
}

static int claim_response(struct exchange *p, size_t size, struct err *err)
{
    if (size <= HTTP_SMALL_BODY_MAX || size <= p->response_claim.amount)
        return 0;
    return quota_take(&p->client->listener->server->quota, QUOTA_RESPONSE_BYTES, "", &p->client->who,
                      size - p->response_claim.amount, &p->response_claim, err);
}

bool http_reserve_response(struct http_request *request, size_t size)
{
    assert(request->respond == NULL);
    return claim_response(CONTAINER_OF(request, struct exchange, request), size, &(struct err){0}) >= 0;
}

/* Status 429 promises that a request has had no effect, and this one has run. */
static void withhold_response(struct exchange *p, const char *why)
{
    _cleanup_(freep) char *text = NULL;

    if (streq(p->request.method, "GET") || p->request.caller->role == PKI_ROLE_VIEWER) {
        http_set_error(p, MHD_HTTP_TOO_MANY_REQUESTS, why);
        return;
    }
    text = xasprintf("the request may have been applied, but its response is too large at present: %s", why);
    http_set_error(p, MHD_HTTP_GATEWAY_TIMEOUT, text);
}

static void reply_to_client(struct exchange *p, unsigned status, const char *content_type, const void *body,
                            size_t size)
{
    struct err err = {0};

    assert(p->state == REQUEST_HANDED);
    if (claim_response(p, size, &err) < 0)
        withhold_response(p, err.text);
    else
        http_set_response(p, status, content_type, body, size);
    if (p->in_handler)
        return; /* http_on_access() sends the response. */
    watch_stop(p);
    resume(p);
}

void http_reply(struct http_request *request, unsigned status, const char *content_type, const void *body,
                size_t size)
{
    if (request->respond != NULL)
        request->respond(request, status, body, size);
    else
        reply_to_client(CONTAINER_OF(request, struct exchange, request), status, content_type, body, size);
}

/* libmicrohttpd shuts a socket down before it closes it. So it gets another one under the same number. */
int http_upgrade(struct http_request *request, const char *protocol)
{
    struct exchange *p = CONTAINER_OF(request, struct exchange, request);
    _cleanup_(freep) char *head =
        xasprintf("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", protocol);
    _cleanup_(closep) int fd = fcntl(p->client->fd, F_DUPFD_CLOEXEC, 0),
                          substitute = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

    assert(p->state == REQUEST_HANDED && !p->in_handler);
    watch_stop(p);
    if (fd < 0 || substitute < 0 || dup3(substitute, p->client->fd, O_CLOEXEC) < 0)
        return -errno;
    if (send(fd, head, strlen(head), MSG_NOSIGNAL) != (ssize_t)strlen(head))
        shutdown(fd, SHUT_RDWR);
    p->client->listener->server->answered[MHD_HTTP_SWITCHING_PROTOCOLS]++;
    p->state = REQUEST_GONE;
    resume(p);
    return TAKE_FD(fd);
}
