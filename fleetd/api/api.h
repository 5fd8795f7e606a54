/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's part of the HTTP API (tests/COMPATIBILITY.md §4 and fleet-api(7)). Requests arrive from this
 * host's clients or through other hosts' sessions. Each is checked, becomes at most one command, and is
 * answered when the command is applied. Reads are answered after a barrier, so they are current. The API
 * knows no sockets. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fleetd/scheduler/scheduler.h"
#include "fleetd/security/access.h"
#include "protocol/fleet.pb-c.h"
#include "raftstore/store.h"
#include "raftstore/voters.h"

struct api;
struct catalog;

/* The answer of a host, called once for every question that was not cancelled. 'reply' (borrowed) is NULL if
 * there is none; then 'why' has the reason. */
typedef void api_host_done(const Fleet__HostReply *reply, const char *why, void *data);

/* What the API uses of the daemon; unit tests have their own. */
struct api_backend {
    const struct registry *(*registry)(void *data);
    const struct scheduler *(*scheduler)(void *data);
    bool (*leads)(void *data);
    void (*propose)(const Fleet__Command *command, store_done *done, void *done_data, void *data);
    void (*barrier)(store_done *done, void *done_data, void *data);
    uint64_t (*now_ms)(void *data);
    uint64_t (*wall_ms)(void *data); /* Of the wall clock. */
    bool (*secure)(void *data);      /* Whether the cluster has an authority. */
    /* For GET /members: the servers, like store_servers(), and the leader's server id. */
    size_t (*servers)(struct store_server *servers, size_t max, void *data);
    uint64_t (*leader_id)(void *data);
    const char *(*machine_id)(void *data); /* Of this host; may be NULL. */
    /* The facts about the voters (raftstore/voters.h), borrowed for the moment; NULL if this host does not
     * lead. hand_over() gives leadership to one of the servers. */
    const struct voters_facts *(*voters)(void *data);
    int (*hand_over)(const uint64_t *server_ids, size_t count, struct err *err, void *data);
    /* Asks a host about units, for at most 'timeout_ms'. Returns an id for ask_cancel(), or 0 and a text
     * if the host cannot be asked; then 'done' is not called. 'done' is never called inside this call. */
    uint64_t (*ask)(const char *machine_id, Fleet__HostRequest *request, uint64_t timeout_ms,
                    api_host_done *done, void *done_data, struct err *err, void *data);
    void (*ask_cancel)(uint64_t id, void *data);
    /* scheduler_place(). api_placed() is called with the outcome, perhaps inside this call. */
    void (*place)(const struct scheduler_request *request, void *data);
    void (*note)(const struct registry_event *event, void *data); /* scheduler_note_event(); may be NULL. */
};

struct api_answer {
    unsigned status;          /* The HTTP status. */
    const char *content_type; /* NULL: no body. */
    const char *body;         /* Borrowed. */
    size_t size;
    bool final; /* With status 504: the outcome will stay unknown. */
    /* For a congested session: the request has had no effect, so status 429 may replace this answer. */
    bool effectless;
    bool privileged; /* The client is an operator or an administrator. */
};

typedef void api_done(const struct api_answer *answer, void *data);

struct api *api_new(const struct api_backend *backend, void *data, unsigned token_limit);
void api_free(struct api *api); /* Answers open requests first, like api_yield(). */
void api_set_token_limit(struct api *api, unsigned token_limit);
struct catalog *
api_catalog(const struct api *api); /* Of the file store. It is empty unless this host leads. */

/* Handles a request. This host must lead, unless the request may be answered from its own registry
 * (stale=yes); then the answer comes at once. 'done' is called exactly once, perhaps inside this call.
 * Returns a handle for api_cancel(), or 0 if 'done' was called already. 'request' is borrowed. 'via' is
 * the machine id of the host that has passed the request on, and vouches for the client's identity; NULL:
 * the client is connected to this host. */
uint64_t api_handle(struct api *api, const Fleet__ApiRequest *request, const char *via, api_done *done,
                    void *data);

/* The client has gone: 'done' will not be called. A proposed change stays proposed. */
void api_cancel(struct api *api, uint64_t handle);

/* EFFECT_SETTLED of the scheduler: 'unit' ("": any) has changed. Checks the requests that wait for it. */
void api_unit_changed(struct api *api, const char *unit);

/* EFFECT_ANSWER of the scheduler: for each placement of the request why it was refused, or "". */
void api_placed(struct api *api, uint64_t handle, const struct strlist *refusals);

/* This host does not lead any more: answers all open requests with 503 (nothing was changed) or 504 (the
 * outcome is unknown). */
void api_yield(struct api *api);

/* Answers requests whose deadline has passed. api_deadline_ms() is the time of the next call; UINT64_MAX:
 * never. */
void api_tick(struct api *api, uint64_t now_ms);
uint64_t api_deadline_ms(const struct api *api);

/* Whether any host can answer this request inside api_handle(): the path or method does not exist, the
 * request asks for the description of the API, or it has stale=yes. */
bool api_request_is_local(const Fleet__ApiRequest *request);

/* Whether this request changes the registry or units. Then it needs the leader, and a request id. */
bool api_request_changes(const Fleet__ApiRequest *request);

/* Whether the path is /uploads, which the client's host serves itself (fleetd/filestore/uploads.h). */
bool api_path_is_uploads(const char *path);

/* The same for /bundle (bundles.h). */
bool api_path_is_bundle(const char *path);

/* Whether the request's success turns its connection into a stream. */
bool api_route_opens_stream(const char *path, const char *method);

/* Whether the router serves the request, and responds with JSON. */
bool api_route_fits_bundle(const char *path, const char *method);

/* The role that this caller needs for a request. It is PKI_ROLE_VIEWER if there is no such route. */
enum pki_role api_role_needed(const char *path, const char *method, const struct access_caller *caller);

/* Checks the certificate of an ACCESS_CLIENT against the registry. */
enum access_certificate api_certificate(const struct registry *registry, const struct access_caller *caller,
                                        uint64_t wall_ms);
/* Does the same on a host that answers from its own registry. Without a leader ('leader_id' 0) the
 * registry may be outdated: then a certificate that it does not have may have been issued since. */
enum access_certificate api_certificate_here(const struct registry *registry, uint64_t leader_id,
                                             const struct access_caller *caller, uint64_t wall_ms);

/* The highest role that a host may claim for its clients (fleetd/security/access.h): PKI_ROLE_ADMIN if the
 * host has the cluster's data. */
enum pki_role api_host_role(const struct registry *registry, const struct store_server *servers, size_t count,
                            const char *machine_id);

/* Adds the devices that the machines are to look for, sorted: those of stored units and of recent requests.
 */
void api_device_names(struct api *api, struct strlist *ret);

/* Whether a request that changes the credential is under way. */
bool api_changes_credential(const struct api *api, const char *name);

/* The ordinary deadline of a change leaves this time for a query to a host. */
#define API_BRIEF_WORK_MS 5000u

/* How long the leader may wait for a host during this change; 0: at most API_BRIEF_WORK_MS. The request's
 * deadline is later by this time. */
uint64_t api_route_work_ms(const char *path, const char *method);

/* Whether the request has a deadline of its own, which may be far away. */
bool api_request_lasts(const Fleet__ApiRequest *request);

/* Whether hosts act on the request, which must not happen twice: a request that has reached a leader is
 * not sent again. */
bool api_request_is_order(const Fleet__ApiRequest *request);
