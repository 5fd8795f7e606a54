/* SPDX-License-Identifier: Apache-2.0 */
/* The HTTP server's state, and the functions of its parts that other parts call. Only files of this directory
 * include it.
 *
 *      server.c       the server: its settings, its sockets, its end
 *      event_loop.c   one libmicrohttpd daemon for each listening socket, run by our loop
 *      connections.c  the connections, and their time limit
 *      request.c      a request from its first line to the handler
 *      response.c     its response, now or later, and clients that go away
 *
 * Each part that owns a libuv handle counts it in server->handles. The last handle to be closed frees the
 * server. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <microhttpd.h>
#include <uthash.h>
#include <uv.h>

#include "base/err.h"
#include "base/str.h"
#include "fleetd/http/server.h"
#include "fleetd/http/url.h"
#include "fleetd/security/quota.h"

struct listener;
struct client;

/* A request moves down this list only. States before REQUEST_ANSWERED may jump to it: the server itself
 * refuses the request. */
enum request_state {
    REQUEST_STARTED, /* Its first line has arrived. */
    REQUEST_BODY,    /* Its headers have arrived; the body is being received. */
    /* The handler works on it. When on_request() has returned, libmicrohttpd has the connection suspended. */
    REQUEST_HANDED,
    REQUEST_ANSWERED, /* 'response' is to be queued, or is queued. */
    REQUEST_GONE,     /* The client has gone: close the connection. */
};

/* Waits for the client of a suspended request to hang up. Freed when libuv has closed the handle. */
struct watch {
    uv_poll_t poll;
    struct http_server *server;
    struct exchange *exchange; /* NULL when it is stopped. */
};

struct exchange {
    struct http_request request;
    enum request_state state;
    bool in_handler; /* on_request() is running. */
    /* The server's own response, which is sent when the body has been skipped. Status 0: there is none. */
    unsigned refusal_status;
    char *refusal;
    struct quota_claim body_claim, response_claim;
    struct client *client;
    struct MHD_Connection *connection;
    char *target, *content_type, *user_agent;
    uintptr_t target_at; /* libmicrohttpd's address of it, for has_raw_nul(). */
    struct url url;
    struct strbuf body;
    uint64_t body_size; /* Also counts bytes that were dropped. */
    struct watch *watch;
    struct MHD_Response *response;
    unsigned status;
    struct exchange *prev, *next;
};

struct client {
    struct listener *listener;
    int fd;
    struct peer peer;
    struct quota_client who;
    struct quota_claim claim;  /* For this connection. */
    char *excess;              /* Why the connection is beyond the client's budget; NULL: it is not. */
    uint64_t reading_since_ms; /* UINT64_MAX: the server owes a response. */
    struct client *prev, *next;
};

/* The peer of a connection that libmicrohttpd was given. Version 0.9 makes the connection at once, 1.0 in
 * its next run. */
struct adoption {
    int fd;
    struct peer peer;
    UT_hash_handle hh;
};

/* Watches a listening socket. Freed when libuv has closed the handle. */
struct acceptor {
    uv_poll_t poll;
    struct http_server *server;
    struct listener *listener;
};

struct listener {
    struct http_server *server;
    struct MHD_Daemon *daemon;
    int fd;                     /* -1: it does not listen, or not any more. */
    struct acceptor *acceptor;  /* For 'fd', or NULL. */
    uint64_t paused_until_ms;   /* accept() has lacked resources; 0: not since its last success. */
    enum pki_role role;         /* Of all clients over TCP. */
    bool adopts;                /* Its connections come from http_server_adopt(). */
    struct adoption *adoptions; /* Those that are no connection yet, by descriptor. */
    uv_poll_t poll;             /* libmicrohttpd's epoll descriptor. */
    uv_timer_t timer;           /* MHD_get_timeout(). */
    bool resumed;               /* MHD_run() is due, although MHD_get_timeout() does not tell. */
    bool draining;              /* Accepts no clients any more; closed after the last one. */
    uint64_t timeout_ms;
    struct client *clients;
    unsigned client_count, excess_count;
    struct quota quota; /* Of connections. */
    struct listener *prev, *next;
};

struct http_server {
    uv_loop_t *loop;
    char *server_header;
    const struct http_callbacks *callbacks;
    void *data;
    unsigned timeout_s;
    bool others_read;
    uv_prepare_t prepare;
    uv_timer_t sweep; /* Closes clients that are too slow; runs while there are clients. */
    struct listener *listeners;
    /* The one for adopted connections; NULL: there was none yet. */
    struct listener *adopted;
    struct exchange *exchanges;
    struct quota quota;    /* Of bodies. */
    unsigned handles;      /* Open handles of libuv. */
    unsigned client_count; /* Of all listeners. */
    uint64_t answered[HTTP_STATUSES];
    unsigned run_depth;                            /* How many MHD_run() are on the stack. */
    bool closing, closed;                          /* Requested; begun. */
    void (*close_now)(struct http_server *server); /* Closes it; not while MHD_run() is on the stack. */
    void (*on_done)(void *data);
    void *done_data;
};

static inline uint64_t server_now_ms(const struct http_server *server)
{
    return uv_now(server->loop);
}

/* A handle was closed. Frees the server if it was the last one. */
void http_maybe_done(struct http_server *server);

/* ---- event_loop.c ---- */

/* 'fd' < 0: for adopted connections. On failure returns NULL, and 'fd' stays the caller's. */
struct listener *http_listener_new(struct http_server *server, int fd, struct err *err);
/* Lets libmicrohttpd work. This may close the server, and free the listener. */
void http_run(struct listener *l);
/* Accepts some of the clients that wait. This may close the server, too. */
void http_accept(struct listener *l);
/* Runs just before the loop sleeps: sets the timers as libmicrohttpd needs them. */
void http_on_prepare(uv_prepare_t *prepare);
/* Closes the listening socket. Connected clients are still served. */
void http_stop_accepting(struct listener *l);
/* Closes the connections, too. The listener is freed when libuv has closed its handles. */
void http_listener_close(struct listener *l);

/* ---- connections.c ---- */

/* For MHD_OPTION_NOTIFY_CONNECTION: 'cls' is the listener, '*context' becomes the client. */
void http_on_connection(void *cls, struct MHD_Connection *connection, void **context,
                        enum MHD_ConnectionNotificationCode code);
/* Records the peer of 'fd' before libmicrohttpd is given the descriptor. If libmicrohttpd drops the
 * connection silently, the next one with this number replaces the entry. */
void http_adoption_begin(struct listener *l, int fd, const struct peer *peer);
void http_adoption_end(struct listener *l, struct adoption *adoption);

/* ---- request.c ---- */

/* For MHD_OPTION_URI_LOG_CALLBACK: the request line has arrived. The result is *con_cls of
 * http_on_access(). */
void *http_on_target(void *cls, const char *target, struct MHD_Connection *connection);
/* For MHD_start_daemon(). */
enum MHD_Result http_on_access(void *cls, struct MHD_Connection *connection, const char *url,
                               const char *method, const char *version, const char *data, size_t *size,
                               void **con_cls);
/* For MHD_OPTION_NOTIFY_COMPLETED: frees the request. */
void http_on_completed(void *cls, struct MHD_Connection *connection, void **con_cls,
                       enum MHD_RequestTerminationCode code);

/* ---- response.c ---- */

/* Creates the response, with a copy of 'body'. 'content_type' NULL: no such header. */
void http_set_response(struct exchange *p, unsigned status, const char *content_type, const void *body,
                       size_t size);
/* The same with the API's JSON body for errors. */
void http_set_error(struct exchange *p, unsigned status, const char *message);
/* Gives the response to libmicrohttpd. Returns the value for http_on_access(). */
enum MHD_Result http_send_response(struct exchange *p);
/* For a suspended request: abandons it when its client goes away. */
void http_watch_start(struct exchange *p);
/* Nobody waits for the response any more. Calls the handler last, because on_gone() may do anything, even
 * close the server. */
void http_abandon(struct exchange *p);
