/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/http/tls_proxy.h"

#include <assert.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetd/http/tls_proxy_state.h"

/* ---- the thread ---- */

static void on_sweep(uv_timer_t *timer)
{
    struct tls_proxy *tls_proxy = timer->data;
    uint64_t now = now_ms(), wall = wall_ms();
    struct tls_proxy_listener *listener;
    struct tls_proxy_conn *conn, *next;

    DL_FOREACH (tls_proxy->listeners, listener)
        tls_proxy_listener_resume(listener);
    DL_FOREACH_SAFE (tls_proxy->conns, conn, next)
        tls_proxy_conn_sweep(conn, now, wall);
    if (tls_proxy->conns == NULL) {
        uv_timer_stop(timer);
        tls_proxy->sweeping = false;
    }
}

static void on_handshaker_closed(void *data)
{
}

static void stop(struct tls_proxy *tls_proxy)
{
    struct tls_proxy_conn *conn, *next_conn;
    struct tls_proxy_listener *listener, *next_listener;

    tls_proxy->stopping = true;
    DL_FOREACH_SAFE (tls_proxy->listeners, listener, next_listener)
        tls_proxy_listener_close(listener);
    DL_FOREACH_SAFE (tls_proxy->conns, conn, next_conn)
        tls_proxy_conn_close(conn);
    tls_handshaker_close(tls_proxy->handshaker, on_handshaker_closed, tls_proxy);
    uv_close((uv_handle_t *)&tls_proxy->sweep, NULL);
    uv_close((uv_handle_t *)&tls_proxy->wake, NULL);
}

static void carry_out(struct tls_proxy *tls_proxy, const struct tls_proxy_command *command)
{
    struct tls_proxy_listener *listener;

    switch (command->kind) {
    case TLS_PROXY_ADD: tls_proxy_listener_add(tls_proxy, command->fd); break;
    case TLS_PROXY_REMOVE:
        DL_SEARCH_SCALAR(tls_proxy->listeners, listener, fd, command->fd);
        if (listener != NULL)
            tls_proxy_listener_close(listener);
        break;
    case TLS_PROXY_CREDENTIALS:
        tls_credentials_unref(tls_proxy->credentials);
        tls_proxy->credentials = command->credentials;
        break;
    case TLS_PROXY_STOP: stop(tls_proxy); break;
    }
}

static void on_wake(uv_async_t *wake)
{
    struct tls_proxy *tls_proxy = wake->data;
    struct tls_proxy_command *commands, *command, *next;

    uv_mutex_lock(&tls_proxy->lock);
    commands = tls_proxy->commands;
    tls_proxy->commands = NULL;
    uv_mutex_unlock(&tls_proxy->lock);
    DL_FOREACH_SAFE (commands, command, next) {
        carry_out(tls_proxy, command);
        free(command);
    }
}

static void run(void *data)
{
    struct tls_proxy *tls_proxy = data;
    int r;

    (void)setpriority(PRIO_PROCESS, (id_t)gettid(), TLS_THREAD_NICE); /* Linux: of this thread only. */
    tls_proxy->handshaker = tls_handshaker_new(&tls_proxy->thread_loop, TLS_THREAD_NICE);
    uv_run(&tls_proxy->thread_loop, UV_RUN_DEFAULT); /* Returns when everything is closed. */
    r = uv_loop_close(&tls_proxy->thread_loop);
    assert(r == 0);
    tls_credentials_unref(tls_proxy->credentials);
    uv_mutex_lock(&tls_proxy->lock);
    tls_proxy->ended = true;
    uv_mutex_unlock(&tls_proxy->lock);
    uv_async_send(&tls_proxy->reports);
}

/* ---- the daemon's side ---- */

static void on_reports_closed(uv_handle_t *handle)
{
    struct tls_proxy *tls_proxy = handle->data;
    void (*done)(void *) = tls_proxy->done;
    void *data = tls_proxy->done_data;

    uv_mutex_destroy(&tls_proxy->lock);
    free(tls_proxy);
    if (done != NULL)
        done(data);
}

static void on_reports(uv_async_t *async)
{
    struct tls_proxy *tls_proxy = async->data;
    struct tls_proxy_client *clients, *client, *next;
    bool ended;

    uv_mutex_lock(&tls_proxy->lock);
    clients = tls_proxy->clients;
    tls_proxy->clients = NULL;
    ended = tls_proxy->ended;
    uv_mutex_unlock(&tls_proxy->lock);
    DL_FOREACH_SAFE (clients, client, next) {
        if (tls_proxy->closing)
            close(client->fd);
        else
            tls_proxy->on_arrival(client->fd, &client->peer, tls_proxy->data);
        free(client);
    }
    if (ended && !uv_is_closing((uv_handle_t *)async)) {
        uv_thread_join(&tls_proxy->thread); /* The thread has ended. */
        uv_close((uv_handle_t *)async, on_reports_closed);
    }
}

static void command(struct tls_proxy *tls_proxy, struct tls_proxy_command what)
{
    struct tls_proxy_command *copy = xmemdup(&what, sizeof what);

    uv_mutex_lock(&tls_proxy->lock);
    DL_APPEND(tls_proxy->commands, copy);
    uv_mutex_unlock(&tls_proxy->lock);
    uv_async_send(&tls_proxy->wake);
}

struct tls_proxy *tls_proxy_new(uv_loop_t *loop, tls_proxy_arrival *on_arrival, void *data)
{
    struct tls_proxy *tls_proxy = NEW0(struct tls_proxy);
    sigset_t all, before;
    int r;

    tls_proxy->loop = loop;
    tls_proxy->on_arrival = on_arrival;
    tls_proxy->on_sweep = on_sweep;
    tls_proxy->data = data;
    atomic_init(&tls_proxy->connections, 0);
    r = uv_loop_init(&tls_proxy->thread_loop);
    if (r == 0)
        r = uv_mutex_init(&tls_proxy->lock);
    if (r == 0)
        r = uv_async_init(loop, &tls_proxy->reports, on_reports);
    if (r == 0)
        r = uv_async_init(&tls_proxy->thread_loop, &tls_proxy->wake, on_wake);
    if (r == 0)
        r = uv_timer_init(&tls_proxy->thread_loop, &tls_proxy->sweep);
    tls_proxy->reports.data = tls_proxy->wake.data = tls_proxy->sweep.data = tls_proxy;
    sigfillset(&all); /* The main loop handles signals. */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    if (r == 0)
        r = uv_thread_create(&tls_proxy->thread, run, tls_proxy);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (r < 0)
        abort(); /* There is no memory, or no descriptor, at the start of fleetd. */
    return tls_proxy;
}

void tls_proxy_set_credentials(struct tls_proxy *tls_proxy, struct tls_credentials *credentials)
{
    command(tls_proxy, (struct tls_proxy_command){.kind = TLS_PROXY_CREDENTIALS,
                                                  .credentials = tls_credentials_ref(credentials)});
}

void tls_proxy_add(struct tls_proxy *tls_proxy, int fd)
{
    command(tls_proxy, (struct tls_proxy_command){.kind = TLS_PROXY_ADD, .fd = fd});
}

void tls_proxy_remove(struct tls_proxy *tls_proxy, int fd)
{
    shutdown(fd, SHUT_RDWR); /* The thread closes it later; it does not listen any more. */
    command(tls_proxy, (struct tls_proxy_command){.kind = TLS_PROXY_REMOVE, .fd = fd});
}

void tls_proxy_close(struct tls_proxy *tls_proxy, void (*done)(void *data), void *data)
{
    assert(!tls_proxy->closing);
    tls_proxy->closing = true;
    tls_proxy->done = done;
    tls_proxy->done_data = data;
    command(tls_proxy, (struct tls_proxy_command){.kind = TLS_PROXY_STOP});
}

unsigned tls_proxy_connections(const struct tls_proxy *tls_proxy)
{
    return atomic_load(&tls_proxy->connections);
}
