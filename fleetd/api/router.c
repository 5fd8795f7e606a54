/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/router.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>
#include <uthash.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/heap.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/api/metrics.h"
#include "fleetd/api/monitoring/problems.h"
#include "fleetd/api/older_leader.h"
#include "fleetd/api/request_id.h"
#include "fleetd/http/json.h"
#include "fleetd/security/audit.h"
#include "fleetd/security/user_name.h"
#include "protocol/api_headers.h"
#include "protocol/api_reasons.h"
#include "protocol/limits.h"
#include "raftstore/registry/registry.h"

#define JSON_TYPE "application/json"
#define RETRY_MS  50u

/* The time in which a request that a leader has refused is tried again: long enough for an election. */
#define REFUSED_MS 4000u

_Static_assert(API_BRIEF_WORK_MS < ROUTER_CHANGE_MS, "the leader responds before the deadline");

/* A request waits while this many bytes are queued for the leader. More than CONN_QUEUE_MAX would end the
 * session. */
#define QUEUED_PRIVILEGED_MAX   (5u * 1024 * 1024)
#define QUEUED_UNPRIVILEGED_MAX (1u * 1024 * 1024)

struct pending {
    uint64_t id;
    struct http_request *request;
    Fleet__ApiRequest message; /* Borrows from the request, 'labels' and 'request_id'. */
    Fleet__Caller caller;
    char user_name[PKI_ID_SIZE];
    Fleet__Label *labels, **label_list;
    struct request_id request_id;
    uint64_t deadline_ms; /* On the loop's clock. */
    uint64_t extra_ms;    /* The deadline is later by this time while the leader has it. */
    bool lasting;         /* It has its own deadline once the leader has it. */
    bool once;            /* An order: never send it to a second leader. */
    bool sent;            /* To the present leader. */
    bool congested;       /* It waits because the session is busy. */
    /* The JSON error with which the leader has refused the request; NULL: none. */
    char *refusal;
    bool uncertain;      /* An earlier attempt may have been applied. */
    uint64_t version;    /* The registry's version before that. */
    uint64_t arrived_ms; /* On the loop's clock. */
    UT_hash_handle hh;
};

struct router {
    uv_loop_t *loop;
    struct router_callbacks callbacks;
    void *data;
    struct pending *pending; /* Ordered by arrival. */
    uint64_t last_id;
    uint64_t alone_wall_ms; /* Since when this host has no session to a leader; 0: it has one. */
    struct audit_refusals refusals;
    uv_timer_t timer;
    void (*closed)(void *data);
    void *closed_data;
};

/* ---- answers ---- */

static void reply_reason(struct http_request *request, unsigned status, const char *reason, const char *text)
{
    _cleanup_(http_json_decrefp) json_t *body = json_error_with_reason(status, reason, "", text);
    size_t size;
    _cleanup_(freep) char *dump = http_json_print(body, &size);

    http_reply(request, status, JSON_TYPE, dump, size);
}

static void reply_error(struct http_request *request, unsigned status, const char *text)
{
    reply_reason(request, status, "", text);
}

/* Describes a request that this host itself logs. The leader logs the others. */
static struct audit_event event_of(const struct http_request *request, unsigned status, const char *outcome)
{
    return (struct audit_event){.caller = request->caller,
                                .peer = request->peer,
                                .method = request->method,
                                .path = request->path,
                                .status = status,
                                .outcome = outcome};
}

static void pending_free(struct router *router, struct pending *pending)
{
    HASH_DEL(router->pending, pending);
    pending->request->owner = NULL;
    free(pending->refusal);
    free(pending->labels);
    free(pending->label_list);
    free(pending);
}

/* An empty list of problems must always mean that all is well. So the lack of a leader is one, and no error.
 */
static void reply_no_leader(const struct router *router, struct http_request *request, const char *why)
{
    _cleanup_(strlist_done) struct strlist stopped = {0};
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    _cleanup_(freep) char *dump = NULL;
    size_t size;

    if (router->callbacks.add_stopped != NULL)
        router->callbacks.add_stopped(&stopped, router->data);
    strlist_sort(&stopped);
    body = api_problems_without_leader(why, router->alone_wall_ms != 0 ? router->alone_wall_ms : wall_ms(),
                                       &stopped);
    dump = http_json_print(body, &size);
    http_reply(request, 200, JSON_TYPE, dump, size);
}

static bool asks_for_problems(const struct http_request *request)
{
    return streq(request->path, "/fleet/v1/problems") || streq(request->path, "/v1-alpha/problems");
}

static void pending_fail(struct router *router, struct pending *pending, const char *why)
{
    struct http_request *request = pending->request;
    const bool uncertain = pending->uncertain;
    const unsigned status = uncertain ? 504 : pending->congested ? 429 : 503;
    _cleanup_(freep) char *text = NULL, *refusal = TAKE_PTR(pending->refusal);

    if (status == 429)
        why = "too many requests wait to be sent to the leader; retry later";
    if (pending->message.request_id.len > 0) {
        struct audit_event event =
            event_of(request, status, uncertain ? "its outcome is not known here" : why);

        event.request_id = pending->request_id.bytes;
        audit_change(&event);
    }
    pending_free(router, pending);
    if (status == 503 && asks_for_problems(request)) {
        reply_no_leader(router, request, why);
        return;
    }
    if (refusal != NULL && !uncertain) { /* The leader gave a better reason, a full disk for example. */
        http_reply(request, 503, JSON_TYPE, refusal, strlen(refusal));
        return;
    }
    if (uncertain)
        text = xasprintf("outcome unknown: the leader was lost before it responded (%s); check the result "
                         "before you retry",
                         why);
    else
        text = xasprintf("%s%s", status == 503 ? API_NO_LEADER_PREFIX : "", why);
    reply_reason(request, status, status == 503 ? API_REASON_NO_LEADER : "", text);
}

static const char *trouble(struct router *router)
{
    const char *why = router->callbacks.trouble(router->data);

    return why[0] != '\0' ? why : "the connection to it was just lost";
}

/* ---- waiting ---- */

/* Refuses a change that an older leader would accept without understanding it. Returns whether it did. */
static bool refuse_by_level(struct router *router, struct pending *pending)
{
    struct http_request *request = pending->request;
    struct err err = {0};
    struct audit_event event;

    if (older_leader_check(&pending->message, router->callbacks.level(router->data), &err) >= 0)
        return false;
    event = event_of(request, 409, err.text);
    audit_change(&event);
    pending_free(router, pending);
    reply_error(request, 409, err.text);
    return true;
}

/* Sends the request if that is possible now. Returns false if it was refused instead, and is freed. */
static bool pending_send(struct router *router, struct pending *pending)
{
    const bool privileged = pki_role_includes(pending->request->caller->role, PKI_ROLE_OPERATOR);
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;

    pending->congested = router->callbacks.queued(router->data) >
                         (privileged ? QUEUED_PRIVILEGED_MAX : QUEUED_UNPRIVILEGED_MAX);
    if (pending->congested)
        return true;
    if (refuse_by_level(router, pending))
        return false;
    if (!pending->uncertain)
        pending->version = router->callbacks.version(router->data);
    pending->message.sent_version = pending->uncertain ? pending->version : 0;
    pending->message.waited_ms = uv_now(router->loop) - pending->arrived_ms;
    message.message_case = FLEET__SESSION_UP__MESSAGE_API_REQUEST;
    message.api_request = &pending->message;
    pending->sent = router->callbacks.send(&message, router->data);
    return true;
}

static void on_timer(uv_timer_t *timer);

/* Checks the waiting requests in 'ms' milliseconds at the latest. */
static void check_within(struct router *router, uint64_t ms)
{
    if (!uv_is_active((uv_handle_t *)&router->timer) || uv_timer_get_due_in(&router->timer) > ms)
        uv_timer_start(&router->timer, on_timer, ms, 0);
}

/* A refusal ends the attempts early. One that is under way still gets its answer, or the outcome of a request
 * that was refused again and again would be unknown. */
static uint64_t end_of(const struct pending *pending)
{
    const uint64_t latest_ms = pending->arrived_ms + ROUTER_CHANGE_MS;
    const bool awaits_outcome =
        pending->sent && pending->refusal != NULL && pending->message.request_id.len > 0;

    return (awaits_outcome && latest_ms > pending->deadline_ms ? latest_ms : pending->deadline_ms) +
           (pending->sent ? pending->extra_ms : 0);
}

static void on_timer(uv_timer_t *timer)
{
    struct router *router = timer->data;
    struct pending *pending, *next;
    uint64_t now = uv_now(router->loop), next_ms = UINT64_MAX;
    bool unsent = false;

    HASH_ITER (hh, router->pending, pending, next) {
        if (pending->sent && pending->lasting)
            continue;
        if (now >= end_of(pending)) {
            pending->uncertain = pending->uncertain || (pending->sent && pending->message.request_id.len > 0);
            pending_fail(router, pending,
                         pending->sent ? "the last known leader does not respond" : trouble(router));
            continue;
        }
        if (!pending->sent && !pending_send(router, pending))
            continue;
        unsent = unsent || !pending->sent;
        if (end_of(pending) < next_ms)
            next_ms = end_of(pending);
    }
    if (unsent)
        check_within(router, RETRY_MS);
    else if (next_ms != UINT64_MAX)
        check_within(router, next_ms - now);
}

static void wait_for_leader(struct router *router, struct pending *pending)
{
    /* The end of the longest wait. */
    uint64_t end_ms = pending->arrived_ms + API_WAIT_MS_MAX + ROUTER_CHANGE_MS;

    pending->sent = false;
    if (pending->lasting) /* It may be old already, and now needs a leader again. */
        pending->deadline_ms = uv_now(router->loop) + ROUTER_CHANGE_MS;
    if (pending->deadline_ms > end_ms)
        pending->deadline_ms = end_ms;
    check_within(router, RETRY_MS);
}

/* ---- requests ---- */

static void fill_message(struct pending *pending)
{
    struct http_request *request = pending->request;
    Fleet__ApiRequest *message = &pending->message;

    fleet__api_request__init(message);
    pending->labels = xcalloc(request->query_count, sizeof *pending->labels);
    pending->label_list = xcalloc(request->query_count, sizeof *pending->label_list);
    for (size_t i = 0; i < request->query_count; i++) {
        fleet__label__init(&pending->labels[i]);
        pending->labels[i].key = (char *)request->query[i].key;
        pending->labels[i].value = (char *)request->query[i].value;
        pending->label_list[i] = &pending->labels[i];
    }
    message->id = pending->id;
    message->method = (char *)request->method;
    message->path = (char *)request->path;
    message->query = pending->label_list;
    message->n_query = request->query_count;
    message->body = (ProtobufCBinaryData){.len = request->body_size, .data = (uint8_t *)request->body};
    message->content_type = (char *)(request->content_type != NULL ? request->content_type : "");
    message->content_type_count = request->content_type_count;
    message->peer = (char *)request->peer;
    message->user_agent = (char *)request->user_agent;
    access_to_wire(request->caller, &pending->caller);
    if (request->caller->kind == ACCESS_LOCAL && request->caller->uid != 0 &&
        request->caller->unit[0] == '\0' && api_request_changes(message)) {
        user_name_find(request->caller->uid, pending->user_name);
        pending->caller.name = pending->user_name;
    }
    message->caller = &pending->caller;
    if (api_request_changes(message))
        message->request_id =
            (ProtobufCBinaryData){.len = REQUEST_ID_SIZE, .data = pending->request_id.bytes};
}

static uint64_t time_for(const struct http_request *request)
{
    if (!streq(request->method, "GET"))
        return ROUTER_CHANGE_MS;
    return asks_for_problems(request) ? ROUTER_PROBLEMS_MS : ROUTER_READ_MS;
}

static struct pending *pending_new(struct router *router, struct http_request *request,
                                   const struct request_id *id)
{
    struct pending *pending = NEW0(struct pending);

    pending->id = ++router->last_id;
    pending->request = request;
    request->owner = pending;
    pending->request_id = *id;
    fill_message(pending);
    pending->uncertain = id->is_retry && pending->message.request_id.len > 0;
    pending->version = id->since_version;
    pending->lasting = api_request_lasts(&pending->message);
    pending->extra_ms = api_route_work_ms(request->path, request->method);
    pending->once = api_request_is_order(&pending->message);
    pending->arrived_ms = uv_now(router->loop);
    pending->deadline_ms = pending->arrived_ms + time_for(request);
    HASH_ADD(hh, router->pending, id, sizeof pending->id, pending);
    return pending;
}

struct local_answer {
    unsigned status;
    char *content_type;
    char *body;
    size_t size;
};

static void on_local_answer(const struct api_answer *answer, void *data)
{
    struct local_answer *copy = data;

    copy->status = answer->status;
    copy->content_type = xstrdup(answer->content_type);
    copy->body = xmemdup(answer->body, answer->size);
    copy->size = answer->size;
}

/* Answers from this host's registry. Nothing is waited for, so the answer arrives inside the call. */
static void answer_here(struct router *router, struct pending *pending)
{
    struct http_request *request = pending->request;
    struct local_answer answer = {0};
    uint64_t handle = router->callbacks.local(&pending->message, on_local_answer, &answer, router->data);

    assert(handle == 0); /* 'answer' is on this stack. */
    pending_free(router, pending);
    http_reply(request, answer.status, answer.content_type, answer.body, answer.size);
    free(answer.content_type);
    free(answer.body);
}

static bool is_status(const struct http_request *request)
{
    return streq(request->path, "/fleet/v1/status") || streq(request->path, "/v1-alpha/status");
}

static void keep_retry_version(char **status)
{
    _cleanup_(http_json_decrefp) json_t *all = json_loads(*status, 0, NULL);

    free(*status);
    *status = xasprintf("{\"retrySince\":%" JSON_INTEGER_FORMAT "}",
                        json_integer_value(json_object_get(all, "retrySince")));
}

/* Answers /status and /metrics, which work without a cluster. Returns false for another path. */
static bool answer_about_host(struct router *router, struct http_request *request)
{
    _cleanup_(freep) char *body = NULL;

    if (streq(request->path, "/metrics")) { /* For any method, as in the first fleet (§4.3). */
        body = router->callbacks.metrics(router->data);
        http_reply(request, 200, METRICS_CONTENT_TYPE, body, strlen(body));
    } else if (!is_status(request)) {
        return false;
    } else if (streq(request->method, "GET")) {
        body = router->callbacks.status(router->data);
        if (request->caller->role == PKI_ROLE_RELEASER)
            keep_retry_version(&body);
        http_reply(request, 200, JSON_TYPE, body, strlen(body));
    } else {
        reply_error(request, 405, "only GET supported against this resource");
    }
    return true;
}

static bool is_about_host(const struct http_request *request)
{
    return streq(request->path, "/metrics") || is_status(request);
}

/* Checks the client's role, and logs a refusal. Returns 0, or -EACCES with the reason. */
static int check_access(struct router *router, const struct http_request *request, enum pki_role needed,
                        bool here, struct err *err)
{
    struct quota_client client;
    struct audit_event event;
    int r = router->callbacks.admit(request->caller, needed, here, err, router->data);

    if (r >= 0)
        r = access_check_origin(request->method, request->has_origin, err);
    if (r >= 0 && request->caller->kind == ACCESS_OPEN && request->host != NULL)
        r = router->callbacks.check_host(request->host, err, router->data);
    if (r >= 0)
        return 0;
    client = quota_client_of(request->caller, request->peer, NULL);
    event = event_of(request, 403, err->text);
    audit_refusal(&router->refusals, &client, &event, uv_now(router->loop));
    return r;
}

/* Checks each request before it is handled. Returns true if it was answered. */
static bool refuse(struct router *router, struct http_request *request, enum pki_role needed, bool here)
{
    struct err err = {0};

    if (check_access(router, request, needed, here, &err) >= 0)
        return false;
    reply_error(request, 403, err.text);
    return true;
}

int router_head(struct router *router, const struct http_request *request, struct err *err)
{
    return check_access(router, request, api_role_needed(request->path, request->method, request->caller),
                        is_about_host(request), err);
}

bool router_admits(struct router *router, struct http_request *request, enum pki_role needed)
{
    return !refuse(router, request, needed, true);
}

bool router_admits_bundle(struct router *router, struct http_request *request)
{
    return !refuse(router, request, api_role_needed(request->path, request->method, request->caller), false);
}

void router_request(struct router *router, struct http_request *request)
{
    const enum pki_role needed = api_role_needed(request->path, request->method, request->caller);
    struct pending *pending;
    struct request_id id;
    struct err err = {0};

    if (refuse(router, request, needed, is_about_host(request)))
        return;
    if (answer_about_host(router, request))
        return;
    if (!router->callbacks.member(router->data)) {
        request->no_server_header = true; /* The API is not available (§4.1). */
        reply_reason(request, 503, API_REASON_NO_CLUSTER,
                     "this host belongs to no cluster yet: \"fleetctl init\" creates one, \"fleetctl join "
                     "HOST:PORT --token-file FILE\" joins one");
        return;
    }
    if (request_id_of(request, &id, &err) < 0) {
        reply_error(request, 400, err.text);
        return;
    }
    if (str_has_suffix(request->path, "/pipe"))
        heap_keep_blocks();
    pending = pending_new(router, request, &id);
    if (pending->once && request->idempotency_key != NULL) {
        pending_free(router, pending);
        reply_error(request, 400, "an action is not recorded, so it cannot have the header " API_HEADER_KEY);
        return;
    }
    if (api_request_is_local(&pending->message)) {
        answer_here(router, pending);
        return;
    }
    if (pending_send(router, pending))
        check_within(router, pending->sent ? ROUTER_READ_MS : RETRY_MS);
}

void router_gone(struct router *router, struct http_request *request)
{
    struct pending *pending = request->owner;
    Fleet__ApiCancel cancel = FLEET__API_CANCEL__INIT;
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;

    if (pending == NULL)
        return;
    if (pending->sent) {
        cancel.id = pending->id;
        message.message_case = FLEET__SESSION_UP__MESSAGE_API_CANCEL;
        message.api_cancel = &cancel;
        router->callbacks.send(&message, router->data);
    }
    pending_free(router, pending);
}

static void retry(struct router *router, struct pending *pending, const Fleet__ApiReply *reply)
{
    uint64_t until_ms = uv_now(router->loop) + REFUSED_MS;

    pending->uncertain = pending->uncertain || reply->status == 504;
    if (reply->status == 503 && pending->refusal == NULL && until_ms < pending->deadline_ms)
        pending->deadline_ms = until_ms;
    free(pending->refusal);
    pending->refusal = reply->body.len > 0 ? xstrndup((const char *)reply->body.data, reply->body.len) : NULL;
    pending->sent = false;
    check_within(router, RETRY_MS);
}

static void pass_on(struct router *router, struct http_request *request, const Fleet__ApiReply *reply)
{
    if (reply->status < 200 || reply->status > 599) {
        reply_error(request, 502, "the leader's response is invalid; the leader may run a newer version");
    } else if (router->callbacks.level(router->data) < FEATURE_LEVEL && older_leader_lacks_route(reply)) {
        /* The status stays: by it, clients fall back to older routes. */
        _cleanup_(freep) char *text =
            xasprintf("the leader runs an older version of fleet, which does not support %s %s: finish the "
                      "upgrade (fleetctl list-machines shows the older machines)",
                      request->method, request->path);

        reply_error(request, 404, text);
    } else if (reply->status == 200 && api_route_opens_stream(request->path, request->method)) {
        router->callbacks.open_stream(request, reply, router->data);
    } else {
        http_reply(request, reply->status, reply->content_type[0] != '\0' ? reply->content_type : NULL,
                   reply->body.data, reply->body.len);
    }
}

void router_reply(struct router *router, const Fleet__ApiReply *reply)
{
    struct pending *pending;
    struct http_request *request;

    HASH_FIND(hh, router->pending, &reply->id, sizeof reply->id, pending);
    if (pending == NULL)
        return;
    if (pending->lasting && reply->status == 503) {
        wait_for_leader(router, pending);
        return;
    }
    if (reply->status == 429 && pending->uncertain) { /* A client would conclude that nothing was done. */
        retry(router, pending, reply);
        return;
    }
    /* The host did not lead any more, or has lost leadership over this request. The next leader will know;
     * the request id makes this safe. */
    if ((reply->status == 503 || reply->status == 504) && !pending->once && !reply->final &&
        uv_now(router->loop) < pending->deadline_ms) {
        retry(router, pending, reply);
        return;
    }
    /* Status 503 promises that nothing was changed. */
    if (reply->status == 503 && (pending->uncertain || asks_for_problems(pending->request))) {
        pending_fail(router, pending, "the next leader is not ready");
        return;
    }
    request = pending->request;
    pending_free(router, pending);
    pass_on(router, request, reply);
}

bool router_has_leader(const struct router *router)
{
    return router->alone_wall_ms == 0;
}

void router_connected(struct router *router)
{
    router->alone_wall_ms = 0;
    on_timer(&router->timer);
}

void router_disconnected(struct router *router)
{
    struct pending *pending, *next;

    router->alone_wall_ms = wall_ms();
    HASH_ITER (hh, router->pending, pending, next) {
        if (!pending->sent)
            continue;
        pending->uncertain = pending->uncertain || pending->message.request_id.len > 0;
        if (pending->once)
            pending_fail(router, pending, trouble(router));
        else
            wait_for_leader(router, pending);
    }
}

/* ---- life ---- */

struct router *router_new(uv_loop_t *loop, const struct router_callbacks *callbacks, void *data)
{
    struct router *router = NEW0(struct router);

    router->loop = loop;
    router->callbacks = *callbacks;
    router->data = data;
    router->alone_wall_ms = wall_ms();
    uv_timer_init(loop, &router->timer);
    router->timer.data = router;
    return router;
}

static void on_timer_closed(uv_handle_t *handle)
{
    struct router *router = handle->data;
    void (*closed)(void *) = router->closed;
    void *closed_data = router->closed_data;

    free(router);
    closed(closed_data);
}

void router_close(struct router *router, void (*done)(void *data), void *data)
{
    struct pending *pending, *next;

    router->closed = done;
    router->closed_data = data;
    HASH_ITER (hh, router->pending, pending, next)
        pending_fail(router, pending, "fleetd is stopping");
    uv_close((uv_handle_t *)&router->timer, on_timer_closed);
}
