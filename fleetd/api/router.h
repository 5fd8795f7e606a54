/* SPDX-License-Identifier: Apache-2.0 */
/* Passes the API requests of this host's clients to the leader, and the answers back. Without a leader a
 * request waits for a short time. If the leader is lost, the request goes to the next leader with the same
 * request id, so a change is made only once. A client can repeat a change in the same way (request_id.h).
 *
 * This host itself answers reads with stale=yes, /status, /metrics, wrong paths and methods, the
 * description of the API, and clients that lack the role (fleetd/security/access.h). For all other
 * requests the leader gets the client's identity, and decides. */
#pragma once

#include <uv.h>

#include "fleetd/api/api.h"
#include "fleetd/http/server.h"
#include "protocol/fleet.pb-c.h"

/* The time that a request may take from its arrival. Then it is answered with 503, or with 504 if its
 * outcome is unknown. The time for reads is shorter, because the client can use this host's registry
 * instead (stale=yes). A wait has its own deadline, and continues as long as there is a leader. */
#define ROUTER_CHANGE_MS 8000u
#define ROUTER_READ_MS   3000u
/* GET /problems waits longer before it reports that there is no leader: an election is no problem. */
#define ROUTER_PROBLEMS_MS 5000u

struct router;

struct router_callbacks {
    bool (*send)(const Fleet__SessionUp *message,
                 void *data);           /* To the leader. Returns false without a session. */
    size_t (*queued)(void *data);       /* Bytes that wait to be sent to the leader. */
    const char *(*trouble)(void *data); /* Why there is no session. */
    /* Adds the units that the end of this host's lease keeps stopped. May be NULL. */
    void (*add_stopped)(struct strlist *units, void *data);
    bool (*member)(void *data); /* Whether this host belongs to a cluster. */
    /* The latest version of the registry that this host knows; 0: none. */
    uint64_t (*version)(void *data);
    /* The cluster's feature level is at most this. FEATURE_LEVEL unless an older version leads. */
    unsigned (*level)(void *data);
    /* Whether this caller has the role 'needed', as far as this host knows. 'here': this host answers the
     * request itself, so the leader will not check. Returns -EACCES with the reason. */
    int (*admit)(const struct access_caller *caller, enum pki_role needed, bool here, struct err *err,
                 void *data);
    /* Checks the header "Host" of a request on TCP without TLS. Returns -EACCES with the reason. */
    int (*check_host)(const char *header, struct err *err, void *data);
    /* Answers from this host's registry, like api_handle(). */
    uint64_t (*local)(const Fleet__ApiRequest *request, api_done *done, void *done_data, void *data);
    /* Takes over a request for a stream that the leader has granted. */
    void (*open_stream)(struct http_request *request, const Fleet__ApiReply *grant, void *data);
    char *(*status)(void *data);  /* The body of GET /status. The caller owns it. */
    char *(*metrics)(void *data); /* The body of GET /metrics. The caller owns it. */
};

struct router *router_new(uv_loop_t *loop, const struct router_callbacks *callbacks, void *data);

/* Whether the client has the role 'needed' for a request that this host answers itself. Otherwise answers
 * and logs the refusal. */
bool router_admits(struct router *router, struct http_request *request, enum pki_role needed);

/* The same for a bundle, which has no answer of its own: each of its requests is checked again. */
bool router_admits_bundle(struct router *router, struct http_request *request);

/* For http_callbacks.on_head: checks the client's role before its body is read, and logs a refusal. */
int router_head(struct router *router, const struct http_request *request, struct err *err);

void router_request(struct router *router, struct http_request *request);
void router_gone(struct router *router, struct http_request *request);
void router_reply(struct router *router, const Fleet__ApiReply *reply);
void router_connected(struct router *router);        /* The session is open: sends the waiting requests. */
void router_disconnected(struct router *router);     /* Requests without an answer wait again. */
bool router_has_leader(const struct router *router); /* The session is open. */

/* Answers all requests with 503. 'done' is called when the router is freed. */
void router_close(struct router *router, void (*done)(void *data), void *data);
