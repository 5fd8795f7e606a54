/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/http/server_state.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"

#define ACCEPTS_PER_TURN 16u
#define ACCEPT_PAUSE_MS  100u

/* ---- running ---- */

void http_run(struct listener *l)
{
    struct http_server *server = l->server;

    server->run_depth++;
    l->resumed = false;
    MHD_run(l->daemon);
    server->run_depth--;
    if (server->closing && !server->closed && server->run_depth == 0)
        server->close_now(server);
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    http_run(poll->data);
}

static void on_timer(uv_timer_t *timer)
{
    http_run(timer->data);
}

/* libmicrohttpd does not get the listening socket. Once it has run out of descriptors, it either spins, or
 * accepts nobody until a client has left and it has been run twice. */
void http_accept(struct listener *l)
{
    for (unsigned i = 0; i < ACCEPTS_PER_TURN && !l->draining && l->client_count < HTTP_CONNECTIONS_MAX;
         i++) {
        struct sockaddr_storage from = {0};
        socklen_t size = sizeof from;
        const int fd = accept4(l->fd, (struct sockaddr *)&from, &size, SOCK_CLOEXEC | SOCK_NONBLOCK);

        if (fd < 0 && (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM)) {
            if (l->paused_until_ms == 0)
                log_warn("Cannot accept a connection to the API: %s. Clients wait", strerror(errno));
            l->paused_until_ms = server_now_ms(l->server) + ACCEPT_PAUSE_MS;
        }
        if (fd < 0)
            return;
        l->paused_until_ms = 0;
        /* On failure it closes 'fd'. */
        (void)MHD_add_connection(l->daemon, fd, (struct sockaddr *)&from, size);
        http_run(l); /* Now the connection is counted. */
    }
}

static void on_caller(uv_poll_t *poll, int status, int events)
{
    http_accept(((struct acceptor *)poll->data)->listener);
}

/* Watches the listening socket only while a client can be accepted. Returns the rest of a pause, or
 * UINT64_MAX. */
static uint64_t watch_socket(struct listener *l)
{
    const uint64_t now_ms = server_now_ms(l->server);
    const bool is_paused = now_ms < l->paused_until_ms;

    if (l->acceptor == NULL)
        return UINT64_MAX;
    if (is_paused || l->client_count >= HTTP_CONNECTIONS_MAX)
        uv_poll_stop(&l->acceptor->poll);
    else if (!uv_is_active((uv_handle_t *)&l->acceptor->poll))
        uv_poll_start(&l->acceptor->poll, UV_READABLE, on_caller);
    return is_paused ? l->paused_until_ms - now_ms : UINT64_MAX;
}

void http_on_prepare(uv_prepare_t *prepare)
{
    struct http_server *server = prepare->data;
    struct listener *l, *next;

    DL_FOREACH_SAFE (server->listeners, l, next) {
        const uint64_t pause_ms = watch_socket(l);
        MHD_UNSIGNED_LONG_LONG timeout_ms;

        if (l->draining && l->client_count == 0)
            http_listener_close(l);
        else if (l->resumed)
            uv_timer_start(&l->timer, on_timer, 0, 0);
        else if (MHD_get_timeout(l->daemon, &timeout_ms) == MHD_YES && timeout_ms < pause_ms)
            uv_timer_start(&l->timer, on_timer, timeout_ms, 0);
        else if (pause_ms != UINT64_MAX)
            uv_timer_start(&l->timer, on_timer, pause_ms, 0);
        else
            uv_timer_stop(&l->timer);
    }
}

/* ---- begin ---- */

__attribute__((format(printf, 2, 0))) static void on_mhd_log(void *cls, const char *format, va_list ap)
{
    _cleanup_(freep) char *text = NULL;

    if (!log_debug_on())
        return;
    text = xvasprintf(format, ap);
    text[strcspn(text, "\n")] = '\0';
    log_debug("HTTP: %s", text);
}

static struct MHD_Daemon *start_daemon(struct listener *l)
{
    const unsigned flags =
        MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_ERROR_LOG | MHD_USE_NO_LISTEN_SOCKET;

    /* The logger comes first, because the options after it may log. */
    return MHD_start_daemon(
        flags, 0, NULL, NULL, http_on_access, l, MHD_OPTION_EXTERNAL_LOGGER, on_mhd_log, NULL,
        MHD_OPTION_CONNECTION_LIMIT, HTTP_CONNECTIONS_MAX, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
        (size_t)HTTP_CONNECTION_MEMORY, MHD_OPTION_CONNECTION_TIMEOUT, l->server->timeout_s,
        MHD_OPTION_URI_LOG_CALLBACK, http_on_target, l, MHD_OPTION_NOTIFY_COMPLETED, http_on_completed, l,
        MHD_OPTION_NOTIFY_CONNECTION, http_on_connection, l, MHD_OPTION_STRICT_FOR_CLIENT, 1, MHD_OPTION_END);
}

static void on_acceptor_closed(uv_handle_t *handle)
{
    struct acceptor *acceptor = handle->data;
    struct http_server *server = acceptor->server;

    free(acceptor);
    server->handles--;
    http_maybe_done(server);
}

static int acceptor_open(struct listener *l)
{
    _cleanup_(freep) struct acceptor *acceptor = NEW0(struct acceptor);
    const int r = uv_poll_init(l->server->loop, &acceptor->poll, l->fd);

    if (r < 0)
        return r;
    acceptor->poll.data = acceptor;
    acceptor->server = l->server;
    acceptor->listener = l;
    l->acceptor = TAKE_PTR(acceptor);
    l->server->handles++;
    return 0;
}

static void acceptor_close(struct listener *l)
{
    if (l->acceptor != NULL)
        uv_close((uv_handle_t *)&l->acceptor->poll, on_acceptor_closed);
    l->acceptor = NULL;
}

struct listener *http_listener_new(struct http_server *server, int fd, struct err *err)
{
    struct listener *l = NEW0(struct listener);
    const union MHD_DaemonInfo *info;
    int r;

    l->server = server;
    l->role = PKI_ROLE_ADMIN;
    l->fd = fd;
    l->timeout_ms = server->timeout_s * 1000ull;
    l->daemon = start_daemon(l);
    if (l->daemon == NULL) {
        free(l);
        err_set(err, -EIO, "cannot start libmicrohttpd on descriptor %d", fd);
        return NULL;
    }
    info = MHD_get_daemon_info(l->daemon, MHD_DAEMON_INFO_EPOLL_FD);
    r = fd >= 0 ? acceptor_open(l) : 0;
    if (r >= 0)
        r = info != NULL ? uv_poll_init(server->loop, &l->poll, info->epoll_fd) : -ENOTSUP;
    if (r < 0) {
        acceptor_close(l);
        MHD_stop_daemon(l->daemon);
        free(l);
        err_set(err, r, "cannot watch libmicrohttpd: %s", uv_strerror(r));
        return NULL;
    }
    uv_timer_init(server->loop, &l->timer);
    l->poll.data = l->timer.data = l;
    server->handles += 2;
    uv_poll_start(&l->poll, UV_READABLE, on_poll);
    watch_socket(l);
    DL_APPEND(server->listeners, l);
    return l;
}

/* ---- end ---- */

static void on_listener_poll_closed(uv_handle_t *handle)
{
    struct listener *l = handle->data;
    struct http_server *server = l->server;
    struct adoption *adoption, *next;

    server->handles -= 2; /* The timer was closed before. */
    HASH_ITER (hh, l->adoptions, adoption, next)
        http_adoption_end(l, adoption);
    free(l);
    http_maybe_done(server);
}

static void on_listener_timer_closed(uv_handle_t *handle)
{
    struct listener *l = handle->data;

    uv_close((uv_handle_t *)&l->poll, on_listener_poll_closed);
}

void http_stop_accepting(struct listener *l)
{
    if (l->draining)
        return;
    l->draining = true;
    acceptor_close(l);
    if (l->fd >= 0)
        close(l->fd);
    l->fd = -1;
}

void http_listener_close(struct listener *l)
{
    http_stop_accepting(l);
    DL_DELETE(l->server->listeners, l);
    /* Sends the responses that fit, and ends abandoned requests. The number of runs is limited, because a
     * client may keep sending requests. */
    l->server->run_depth++;
    for (int i = 0; i < 8; i++)
        MHD_run(l->daemon);
    l->server->run_depth--;
    uv_poll_stop(&l->poll);
    MHD_stop_daemon(l->daemon);
    l->daemon = NULL;
    assert(l->clients == NULL);
    uv_close((uv_handle_t *)&l->timer, on_listener_timer_closed);
}
