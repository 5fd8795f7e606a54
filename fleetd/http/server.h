/* SPDX-License-Identifier: Apache-2.0 */
/* The HTTP server: libmicrohttpd on our loop, for clients on Unix sockets and TCP. It knows no units: it
 * passes each request to one function as a struct http_request, and sends the response, now or later.
 *
 * Errors before the handler is called have the API's JSON body. Errors of libmicrohttpd itself (a broken
 * request line or header, 431, 414) have an HTML text, and end the connection. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uv.h>

#include "base/err.h"
#include "fleetd/http/peer.h"
#include "fleetd/security/access.h"

/* Connections of each listening socket. The next client waits in the backlog, and other sockets are not
 * affected. Adopted connections have the same limit; the next one is closed. Unprivileged clients get only
 * a part of the connections, and of the memory for bodies (fleetd/security/quota.h); then they get 429. */
#define HTTP_CONNECTIONS_MAX 512u

#define HTTP_CONNECTION_MEMORY (32u * 1024) /* For a request's head: 431, 414. */
#define HTTP_SMALL_BODY_MAX    (16u * 1024) /* Such a body needs no budget. One above API_BODY_MAX gets 413. */

/* Connections of one socket beyond their clients' budget, which wait for their 429. Further ones are closed.
 */
#define HTTP_EXCESS_CONNECTIONS_MAX 32u

/* A request must arrive in this time, and a connection may be idle for as long. A response has no time limit
 * here: the handler has its own deadline. */
#define HTTP_TIMEOUT_S 60u

struct http_server;

struct http_query {
    const char *key, *value; /* Decoded. The value is never NULL. */
};

/* A request, owned by the server until http_reply() or on_gone() ends it. */
struct http_request {
    const char *method;
    const char *path; /* Decoded, without the query. Unclean paths were redirected (301). */
    const struct http_query *query;
    size_t query_count;
    const char *content_type; /* The first such header, or NULL. */
    unsigned content_type_count;
    const char *user_agent; /* "" if there is none. */
    const char *host;       /* The header "Host"; NULL: there is none. */
    const char *upgrade;    /* The header "Upgrade"; NULL: there is none. */
    bool has_origin;        /* The request has the header "Origin". */
    /* The headers of protocol/api_headers.h; NULL: the request has none. */
    const char *idempotency_key, *retry_since;
    const void *body;
    size_t body_size;
    const char *peer; /* For the journal: "uid 0 pid 412" or "address:port". */
    const struct access_caller *caller;
    void *owner;           /* For the handler; NULL at first. */
    bool no_server_header; /* Set by the handler: respond without the header "Server". */
    /* Only for a request that a handler has made of a part of its own: http_reply() calls this instead. */
    void (*respond)(struct http_request *request, unsigned status, const void *body, size_t size);
};

struct http_callbacks {
    /* The head of a request with a body has arrived. A negative errno refuses it with 403 and the text: the
     * body is not stored, and on_request() is not called. May be NULL. */
    int (*on_head)(const struct http_request *request, struct err *err, void *data);
    /* A request has arrived. Respond with http_reply(), inside this call or later. */
    void (*on_request)(struct http_request *request, void *data);
    /* The client has gone, or the server closes, before http_reply() was called: forget the request now. The
     * end of a client is noticed at once: on a Unix socket by the hang-up, so a client that only shuts down
     * its sending side gets its response; on TCP by the FIN, which may also be a half close. */
    void (*on_gone)(struct http_request *request, void *data);
};

/* 'server_header' is the value of the header "Server"; NULL: none. 'callbacks' must outlive the server. */
struct http_server *http_server_new(uv_loop_t *loop, const char *server_header,
                                    const struct http_callbacks *callbacks, void *data);

/* Sets the time limit for the sockets that are added afterwards; the default is HTTP_TIMEOUT_S. */
void http_server_set_timeout(struct http_server *server, unsigned seconds);

/* Whether users who do not own a Unix socket (peer.h) may read. Holds for new connections; the default is
 * false. */
void http_server_set_others(struct http_server *server, bool read);

/* Serves a listening stream socket from http_listen_unix(), listen_tcp() or systemd. Owns 'fd' from
 * now on, even on failure. */
int http_server_add(struct http_server *server, int fd, struct err *err);

/* Sets the role of the added socket 'fd' for peer_read(); the default is PKI_ROLE_ADMIN. */
void http_server_set_role(struct http_server *server, int fd, enum pki_role role);

/* Checks that 'fd' is a listening stream socket, and makes it non-blocking. */
int http_check_listening(int fd, struct err *err);

/* Serves a connected stream socket that another part has accepted: one end of a socket pair. Owns 'fd'
 * from now on. 'peer' is the client behind it. Not to be called inside on_request() or on_gone(). */
void http_server_adopt(struct http_server *server, int fd, const struct peer *peer);

/* Closes the added socket 'fd'. Its connections live on. Not to be called inside on_request() or
 * on_gone(). */
void http_server_remove(struct http_server *server, int fd);

/* Sends the response and ends the request. 'body' is copied. 'content_type' NULL: no such header. */
void http_reply(struct http_request *request, unsigned status, const char *content_type, const void *body,
                size_t size);

/* Charges the client for the first 'size' bytes of a response that is still being collected. Returns false if
 * they exceed its budget. */
bool http_reserve_response(struct http_request *request, size_t size);

/* Responds with status 101, ends the request, and returns its connection, which the caller then owns. Not to
 * be called inside on_request(). After a negative errno the request is still open. */
int http_upgrade(struct http_request *request, const char *protocol);

/* For metrics: the number of responses with this status (less than HTTP_STATUSES), and of open
 * connections. */
#define HTTP_STATUSES 600u
uint64_t http_server_answered(const struct http_server *server, unsigned status);
unsigned http_server_connections(const struct http_server *server);

/* Closes all sockets, calls on_gone() for every request without a response, sends the responses that fit
 * into the sockets' buffers, and closes the connections. 'done' is called when all handles are closed and
 * the server is freed. Called inside on_request(), it takes effect when that has returned. */
void http_server_close(struct http_server *server, void (*done)(void *data), void *data);
