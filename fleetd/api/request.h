/* SPDX-License-Identifier: Apache-2.0 */
/* One API request from its arrival to its answer, and the state of the API. Every handler uses this.
 *
 *      api_handle() --route--> begin() --+--> api_answer() --> barrier           refusals, dry runs
 *                                        +--> api_propose() --> applied()        changes
 *                                        +--> barrier --> answer()               reads, waits, orders
 *
 * A deposed leader that does not know it yet would answer from an outdated registry. So an answer is sent
 * only after a barrier that began after the request had arrived, or with the result of a proposal. Handlers
 * need not care. Answers with status 429, 503 and 504 are sent at once, because they claim nothing.
 *
 * api_handle() charges every request to its client's budget (fleetd/security/quota.h) before a handler runs,
 * and answer() is called from the queue of reads (read_queue.h).
 *
 * A change of units may have to wait for its turn (unit_turns.h) before it is decided. A handler answers
 * once, at any of these steps; the request stays in memory while one of its functions runs. If the request
 * ends while the store still works on it, only its ticket remains. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>
#include <uthash.h>

#include "base/err.h"
#include "base/name_map.h"
#include "base/str.h"
#include "fleetd/api/api.h"
#include "fleetd/api/pages.h"
#include "fleetd/api/read_queue.h"
#include "fleetd/filestore/catalog/catalog.h"
#include "fleetd/http/json.h"
#include "fleetd/security/audit.h"
#include "fleetd/security/quota.h"
#include "pki/pki.h"

#define CONTENT_TYPE_JSON "application/json"
#define API_RESTARTS_MAX  64u /* Restarts that are remembered (restart_compat.h). */

#define API_TOO_MANY_READS \
    "too many reads: viewers and schedulers have used up their part of the leader's time; retry later"

struct api_request;
struct api_ticket;
struct api_turn;
struct api_backup;
struct api_cluster_pages;
struct api_overview;
struct api_pull;
struct api_releases;
struct api_wait;

enum api_kind {
    API_LOCAL,  /* Needs neither leader nor registry. begin() answers. */
    API_READ,   /* answer() is called when the registry is known to be current. begin() may be NULL. */
    API_WAIT,   /* Like API_READ, but with a deadline of its own, which may be far away. */
    API_CHANGE, /* begin() proposes a command, or answers. */
    API_ORDER,  /* Like API_WAIT, but hosts act on it once: the request is never repeated. */
};

/* The lists of waiting requests (api_request_enlist()). A kind of request has its own list only if other
 * events must find it, or if it has its own place in api_tick(). */
enum api_list { API_SLEEPERS, API_FOLLOWERS, API_PIPES, API_OVERVIEW_READERS, API_PLANS, API_LIST_COUNT };

/* Whether the role "releaser" may use a method, and where the request names its units (releases/scope.h). */
enum api_scope {
    SCOPE_NONE,    /* The role may not use it. */
    SCOPE_ITEM,    /* The path names one unit. */
    SCOPE_BODY,    /* The member "units" of the body names them. */
    SCOPE_HANDLER, /* The handler leaves out, or refuses, all other units. */
};

typedef uint64_t api_due_ms(const struct api_request *request); /* UINT64_MAX: never. */

/* The functions of a handler. As in sd-bus, one that returns a negative errno has not answered: the client
 * gets the text in 'err' (api_answer_failure()). Otherwise it has answered, or a later step will. */
typedef int api_begin(struct api_request *request, const Fleet__ApiRequest *message, struct err *err);
typedef int api_step(struct api_request *request, struct err *err);

/* The option with which a unit may use a route without a role (units/grants.h). */
enum api_grant {
    GRANT_NONE,
    GRANT_CREDENTIAL,
    GRANT_NOTICE,
    GRANT_PROBLEMS,
    GRANT_DATA,
    GRANT_MACHINES,
    GRANT_METRICS,
    GRANT_CLAIM
};

struct api_method {
    const char *name;
    enum pki_role needs; /* The role that a caller needs. */
    enum api_kind kind;
    api_begin *begin;
    api_step *answer;
    enum api_scope releasers;
};

struct api_request {
    struct api *api;
    uint64_t handle;
    const struct api_method *method;
    enum api_grant grant;
    uint64_t work_ms;          /* See api_route_work_ms(). */
    char *name;                /* The last element of an item's path, or NULL. */
    struct strlist query;      /* Key, value, key, value... */
    bool stale;                /* Answer from this host's registry, without a barrier. */
    uint64_t waited_ms;        /* The time that the request has spent with other leaders, or without one. */
    uint64_t devices_until_ms; /* The end of its wait in units/devices.h; 0: it has not waited. */
    struct access_caller caller;
    struct quota_client client;
    struct quota_claim claim; /* One of QUOTA_REQUESTS. */
    char *via;                /* The host that has passed the request on (api_handle()), or NULL. */
    char *peer, *verb, *path; /* The client's address, method and path, for the journal. */
    char *outcome;            /* Why the request has failed, for the journal; NULL: it has not. */
    bool first_fleet;         /* The client is the first fleet's. */
    bool first_fleet_stop;    /* The first fleet's client stops a running unit (restart_compat.h). */
    uint8_t request_id[REQUEST_ID_SIZE];
    bool has_request_id;

    api_done *done;
    void *done_data;
    /* May change the answer just before it is sent. Returns its new body for the caller to free, or NULL. */
    char *(*screen)(const struct api_request *request, struct api_answer *answer);
    bool held; /* A function of the handler is running: do not free the request. */
    bool answered;
    struct api_ticket *ticket; /* While the store works on the request. */
    struct api_turn *turn;     /* Until the change is proposed, or the request is answered without one. */
    bool proposed;
    bool current;               /* The answer needs no barrier any more. */
    bool forgotten;             /* It was sent before, and the registry has forgotten the outcome. */
    struct api_answer deferred; /* The answer that waits for its barrier; status 0: none. Owns its body. */
    struct read_entry read;
    struct api_request **list, *prev, *next; /* The list in which the request waits; NULL: none. */
    api_due_ms *due_ms;
    void (*on_due)(struct api_request *request);
    api_step *compute; /* The work for which 'read' is queued, or the request sleeps. */
    api_step *applied;
    /* Answers if the registry refuses the change: api_answer_refused(), or the handler's own function. */
    int (*refused)(struct api_request *request, const struct registry_result *result);
    uint64_t version;              /* Of the registry after the change, for applied(). */
    void *work;                    /* The handler's data. */
    void (*work_free)(void *work); /* Frees it. */
    UT_hash_handle hh;
};

struct api_restart {
    char *unit; /* NULL: free. */
    uint64_t generation, since_ms;
};

struct api {
    struct api_backend backend;
    void *data;
    unsigned token_limit;
    bool closing;
    uint64_t last_handle;
    struct api_request *requests; /* Open requests, a hash by handle; the oldest first. */
    struct api_ticket *tickets;
    struct api_wait *waits;      /* Ordered by deadline. */
    struct api_wait *ready;      /* Answered with the next tick. */
    struct name_map wait_names;  /* Unit -> struct api_wait_name. */
    struct name_map turn_queues; /* Unit -> struct api_turn_queue. */
    struct api_turn *turns_due;  /* Begin with the next tick. */
    size_t turn_bytes;           /* The size of all requests that wait for their turn. */
    struct quota quota;
    struct quota_meter changes; /* Of unprivileged clients. */
    struct read_queue reads;
    struct audit_refusals refusals;
    struct api_restart restarts[API_RESTARTS_MAX];
    unsigned next_restart;
    struct catalog *catalog;
    struct name_map certificates;  /* credentials/certificates.h */
    uint64_t certificates_version; /* Of the registry that they were read from. */
    struct budget certificates_time;
    struct name_map unit_changes;  /* The budgets of units: for credentials, and for notices. */
    struct name_map asked_devices; /* Of recent requests: name -> until when (units/devices.h). */
    uint64_t devices_patience_ms;  /* Until then, requests wait for the newest of those. */
    struct api_backup *backups;    /* API_BACKUPS_MAX of them, or NULL. */
    struct api_pull *pulls;        /* Those whose clients are to ask again. */
    struct api_releases *releases; /* releases/memory.h; NULL: this leader has seen none. */
    struct api_request *lists[API_LIST_COUNT];
    struct api_cluster_pages *cluster_pages;
    struct api_overview *overview; /* NULL: it has had no reader lately. */
    char *cluster_metrics;         /* The latest text of /metrics/cluster; NULL: none. */
    uint64_t cluster_metrics_ms;
    uint64_t cluster_pause_ms; /* Until then, no request gets a newer state that it has waited for. */
};

/* ---- for handlers: reading the request ---- */

const struct registry *api_registry(const struct api_request *request);
const struct scheduler *api_scheduler(const struct api_request *request);
uint64_t api_now_ms(const struct api *api);
uint64_t api_wall_ms(const struct api *api);
/* Allocates the handler's data, all zero. 'work_free' is called when the request is answered or cancelled. */
void *api_work_new(struct api_request *request, size_t size, void (*work_free)(void *work));
/* The result borrows 'servers'. */
struct catalog_view api_catalog_view(const struct api *api, struct store_server servers[RAFT_SERVERS_MAX]);

/* Parses the body, which must be an object, and reads its 'members'. Their values are borrowed from *body,
 * which the caller frees, also after a failure. */
int api_read_body(const Fleet__ApiRequest *message, const struct http_json_member *members, size_t count,
                  json_t **body, struct err *err);
/* Refuses a list of 'what' ("units") that is empty (-EINVAL), or longer than 'max' (-E2BIG). */
int api_check_list(const json_t *list, const char *what, size_t max, struct err *err);

/* The first value of a query parameter; "" if there is none. */
const char *api_query(const struct api_request *request, const char *key);
size_t api_query_count(const struct api_request *request, const char *key);
/* Reads a whole number from the query. -EINVAL with a text: it is something else. */
int api_query_number(const struct api_request *request, const char *key, uint64_t otherwise, uint64_t *ret,
                     struct err *err);

/* What is left of the time that the client wants to wait. */
uint64_t api_time_left_ms(const struct api_request *request, uint64_t asked_ms);

/* Reads "waitMs" from the query, and returns what is left of it, up to API_WAIT_MS_MAX. -EINVAL. */
int api_query_wait_ms(const struct api_request *request, uint64_t otherwise, uint64_t *ret, struct err *err);

/* Begins the page that the request asks for. Fails with -EINVAL. */
int api_request_page(const struct api_request *request, struct api_page *page, struct err *err);
/* The registry's units from where a page of them begins (api_page_skip()). */
struct ordered_cursor api_page_units(const struct api_request *request, struct api_page *page);

/* ---- for handlers: answering ---- */

/* These return 0, so that a handler can end with them. */
int api_answer(struct api_request *request, unsigned status, const char *content_type, const char *body,
               size_t size);
int api_answer_empty(struct api_request *request, unsigned status);
int api_answer_json(struct api_request *request, json_t *object); /* Status 200; takes over 'object'. */
int api_answer_error(struct api_request *request, unsigned status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* An error with a reason for programs (protocol/api_reasons.h). 'detail' may be "". */
int api_answer_reason(struct api_request *request, unsigned status, const char *reason, const char *detail,
                      const char *text);
int api_answer_no_leader(struct api_request *request, const char *why); /* Status 503. */
/* Answers a check that has failed with a negative errno: with status 400, 403, 404, 409, 413, 429, 507 or
 * 500. */
void api_answer_failure(struct api_request *request, int code, const struct err *err);

/* Calls 'compute' when the queue of reads allows it, perhaps at once. It is for a costly answer after a wait.
 * If the request expires in the queue, it is answered with 429 instead. */
void api_request_queue(struct api_request *request, api_step *compute);

/* Keeps the request in a list until it ends, or until api_request_delist(). Each tick calls 'on_due' if the
 * time of 'due_ms' has come. That time may change while the request waits. */
void api_request_enlist(struct api_request *request, enum api_list list, api_due_ms *due_ms,
                        void (*on_due)(struct api_request *request));
void api_request_delist(struct api_request *request); /* Does nothing if the request is in no list. */

/* Keeps the request in a list until it is due, and then queues 'compute'. Returns 0. */
int api_request_sleep(struct api_request *request, enum api_list list, api_due_ms *due_ms, api_step *compute);

/* ---- for handlers: changing the registry ---- */

/* The result of this request if it was carried out before; NULL if it was not. The request is not checked
 * again. */
const struct registry_result *api_earlier(const struct api_request *request);

/* Whether the request may be decided now (unit_turns.h). If not, begin() must return: it is called again
 * later, with a copy of 'message', or the request was answered because too many are waiting. */
bool api_request_take_turn(struct api_request *request, const Fleet__ApiRequest *message,
                           const struct strlist *units);

/* Who sent the request, for the history of units: "uid 0 on node1", "client laptop". The caller owns it. */
char *api_describe_user(const struct api_request *request);

/* Gives the request a random id if it has none. */
void api_request_ensure_id(struct api_request *request);

/* Proposes a command with this body as the request's change, and returns 0. 'applied' is called only if the
 * registry has made the change, and answers. A refusal or an unknown outcome is answered here. */
int api_propose(struct api_request *request, ProtobufCMessage *body, api_step *applied);
/* The same without the commit: refuses the command for its size or its feature level, or calls 'passed'. */
int api_propose_dry_run(struct api_request *request, ProtobufCMessage *body, api_step *passed);

/* Answers in the same way with the result in api_earlier(). */
int api_answer_earlier(struct api_request *request, api_step *applied);

/* Records an event for a request that changes nothing in the registry. 'unit' may be "". */
void api_note_event(const struct api_request *request, enum registry_event_kind kind, const char *unit,
                    const char *reason);

/* Answers with the registry's refusal. */
int api_answer_refused(struct api_request *request, const struct registry_result *result);

/* An 'applied' for api_propose(): answers 204. */
api_step api_answer_done;

/* ---- for api.c: the life of a request ---- */

struct api_request *api_request_new(struct api *api, const Fleet__ApiRequest *message, const char *via,
                                    api_done *done, void *data);

/* Functions of the handler run between these two. The second one frees the request if it was answered. */
void api_request_hold(struct api_request *request);
void api_request_release(struct api_request *request);

/* Calls 'step', and answers if it fails. */
void api_request_call(struct api_request *request, api_step *step);

/* Calls the method's answer() after a barrier. */
void api_request_read(struct api_request *request);

/* Serves the queue of reads for one turn of the loop. */
void api_reads_tick(struct api *api, uint64_t now_ms);

/* Frees the handler's data. */
void api_request_end_work(struct api_request *request);

/* Frees the request without an answer. */
void api_request_cancel(struct api_request *request);

/* The API is being freed: the store's remaining results are ignored. */
void api_tickets_orphan(struct api *api);
