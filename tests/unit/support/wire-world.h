/* SPDX-License-Identifier: Apache-2.0 */
/* A host without systemd, disk and other hosts. A client's bytes pass through the real HTTP server and
 * router, as encoded messages to the real API (api-world.h), and back. */
#pragma once

#include "tests/unit/support/api-world.h"

#include <uv.h>

#include "fleetd/api/router.h"

#define WIRE_HOST         ID_A /* It passes the requests on. */
#define WIRE_REQUESTS_MAX 64

struct wire_message {
    uint8_t *bytes;
    size_t size;
    struct wire_message *prev, *next;
};

struct wire_request {
    uint64_t id, handle;
};

struct wire {
    struct world *world;
    uv_loop_t loop;
    struct http_server *http;
    struct router *router;
    bool member, connected;         /* This host belongs to a cluster; it has a session to its leader. */
    struct wire_message *up, *down; /* Messages to the leader and back. */
    struct wire_request waiting[WIRE_REQUESTS_MAX];
    size_t waiting_count;
    unsigned asked;         /* Requests that the leader has got. */
    uint64_t version;       /* The registry's version that this host knows. */
    unsigned level;         /* The cluster's feature level, as far as this host knows. */
    unsigned forged_status; /* The status that the leader answers; 0: the real one. */
    bool http_closed, router_closed;
    char dir[64], path[96];
};

/* All bytes that one connection has received. */
struct wire_answer {
    char *bytes; /* Ends in a NUL that 'size' does not count. */
    size_t size;
    unsigned status; /* The status of the first answer; 0: none. */
    const char *head, *body;
};

int wire_setup(void **state);
int wire_teardown(void **state);

/* Opens or closes the session to the leader. */
void wire_connect(struct wire *wire, bool connected);

/* Sends these bytes on a new connection, and reads until the server has closed it. The caller frees the
 * answer with wire_answer_done(). */
struct wire_answer wire_exchange(struct wire *wire, const char *bytes, size_t size);
void wire_answer_done(struct wire_answer *answer);

/* Returns a header of the first answer, or NULL. The caller owns it. */
char *wire_header(const struct wire_answer *answer, const char *name);

/* Returns the bytes of a short request: "PUT /x\
 * Content-Type: y\
 * \
 * body" gets its version, a Host, a Content-Length if there is a body, and CRLFs. Every "@" after a space
 * in the first line is replaced by 'prefix'. The caller owns the result. */
char *wire_request(const char *request, const char *prefix);

#define WIRE_TEST(name) cmocka_unit_test_setup_teardown(name, wire_setup, wire_teardown)
