/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/health/url_fetch.h"

#include <errno.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"

/* One request of a visit. It is freed when its handle has closed. */
struct exchange {
    uv_poll_t poll;
    int fd;
    bool is_sent;
    enum visit_step step;
    size_t size;
    char head[VISIT_HEAD_MAX + 1];
};

struct url_fetch {
    uv_timer_t timer;
    char *address;
    struct visit visit;
    struct exchange *exchange; /* NULL: none is open, and the timer ends the request with 'status'. */
    unsigned status;
    uint64_t end_ms;
    url_fetch_done *done;
    void *data;
};

/* ---- the connection ---- */

/* The port has the same offset in both families. */
union endpoint {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

/* Only an address of this host can be bound. */
static int connect_from_and_to(const char *address, unsigned port)
{
    _cleanup_(closep) int fd = -1;
    union endpoint own = {0};

    if (uv_ip4_addr(address, 0, &own.v4) != 0 && uv_ip6_addr(address, 0, &own.v6) != 0)
        return -EADDRNOTAVAIL;
    fd = socket(own.any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0 || bind(fd, &own.any, sizeof own) < 0)
        return -errno;
    own.v4.sin_port = htons((uint16_t)port);
    if (connect(fd, &own.any, sizeof own) < 0 && errno != EINPROGRESS)
        return -errno;
    return TAKE_FD(fd);
}

int url_fetch_connect(const char *address, unsigned port)
{
    const int fd = connect_from_and_to(address, port);

    return fd == -EADDRNOTAVAIL ? connect_from_and_to("127.0.0.1", port) : fd;
}

/* ---- the end ---- */

static void on_exchange_closed(uv_handle_t *handle)
{
    free(CONTAINER_OF((uv_poll_t *)handle, struct exchange, poll));
}

static void close_exchange(struct url_fetch *request)
{
    struct exchange *exchange = TAKE_PTR(request->exchange);

    if (exchange == NULL)
        return;
    uv_close((uv_handle_t *)&exchange->poll, on_exchange_closed);
    close(exchange->fd);
}

static void on_closed(uv_handle_t *handle)
{
    struct url_fetch *request = handle->data;

    visit_done(&request->visit);
    free(request->address);
    free(request);
}

void url_fetch_cancel(struct url_fetch *request)
{
    if (request == NULL)
        return;
    close_exchange(request);
    uv_close((uv_handle_t *)&request->timer, on_closed);
}

static void finish(struct url_fetch *request, unsigned status)
{
    url_fetch_cancel(request);
    request->done(status, request->data);
}

/* ---- the requests ---- */

static void on_timer(uv_timer_t *timer);
static void on_ready(uv_poll_t *poll, int error, int events);

static void begin_exchange(struct url_fetch *request)
{
    uv_loop_t *loop = request->timer.loop;
    const int fd = url_fetch_connect(request->address, request->visit.route->port);
    _cleanup_(freep) struct exchange *exchange = NEW0(struct exchange);

    if (fd < 0 || uv_poll_init(loop, &exchange->poll, fd) < 0) {
        if (fd >= 0)
            close(fd);
        request->status = URL_STATUS_REFUSED;
        uv_timer_start(&request->timer, on_timer, 0, 0);
        return;
    }
    exchange->fd = fd;
    exchange->poll.data = request;
    uv_poll_start(&exchange->poll, UV_WRITABLE, on_ready);
    request->exchange = TAKE_PTR(exchange);
    request->status = URL_STATUS_TIMED_OUT;
    uv_timer_start(&request->timer, on_timer, request->end_ms - MIN(uv_now(loop), request->end_ms), 0);
}

static void end_exchange(struct url_fetch *request)
{
    const enum visit_step step = request->exchange->step;

    close_exchange(request);
    if (step == VISIT_FOLLOWS)
        begin_exchange(request);
    else
        finish(request, step == VISIT_ENDS ? request->visit.status : URL_STATUS_CLOSED);
}

static void on_timer(uv_timer_t *timer)
{
    struct url_fetch *request = timer->data;

    if (request->exchange != NULL && request->exchange->step != VISIT_READS)
        end_exchange(request);
    else
        finish(request, request->status);
}

/* The request fits into the buffer of a new socket. */
static void send_request(struct url_fetch *request)
{
    struct exchange *exchange = request->exchange;
    _cleanup_(freep) char *text = visit_request(&request->visit);

    if (send(exchange->fd, text, strlen(text), MSG_NOSIGNAL) != (ssize_t)strlen(text)) {
        finish(request, URL_STATUS_REFUSED);
        return;
    }
    exchange->is_sent = true;
    uv_poll_start(&exchange->poll, UV_READABLE, on_ready);
}

/* Returns whether more may follow. The body is dropped. */
static bool receive(struct url_fetch *request)
{
    struct exchange *exchange = request->exchange;
    const size_t offset = exchange->step == VISIT_READS ? exchange->size : 0;
    const ssize_t n = read(exchange->fd, exchange->head + offset, VISIT_HEAD_MAX - offset);

    if (n <= 0)
        return n < 0 && errno == EAGAIN;
    if (exchange->step != VISIT_READS)
        return true;
    exchange->size += (size_t)n;
    exchange->step = visit_read(&request->visit, exchange->head);
    if (exchange->step != VISIT_READS)
        uv_timer_start(&request->timer, on_timer, VISIT_BODY_WAIT_MS, 0);
    return true;
}

/* After an error libuv polls no more, but a response may have arrived before the reset. */
static void on_ready(uv_poll_t *poll, int error, int events)
{
    struct url_fetch *request = poll->data;

    if (!request->exchange->is_sent && error < 0)
        finish(request, URL_STATUS_REFUSED);
    else if (!request->exchange->is_sent)
        send_request(request);
    else if (!receive(request) || error < 0)
        end_exchange(request);
}

struct url_fetch *url_fetch_start(uv_loop_t *loop, const char *address, struct visit *visit,
                                  url_fetch_done *done, void *data)
{
    struct url_fetch *request = NEW0(struct url_fetch);

    *request = (struct url_fetch){
        .address = xstrdup(address),
        .visit = *visit,
        .end_ms = uv_now(loop) + URL_RESPONSE_MAX_MS,
        .done = done,
        .data = data,
    };
    *visit = (struct visit){0};
    uv_timer_init(loop, &request->timer);
    request->timer.data = request;
    begin_exchange(request);
    return request;
}
