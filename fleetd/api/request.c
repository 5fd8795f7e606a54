/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/request.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/parse.h"
#include "base/utf8.h"
#include "fleetd/api/unit_turns.h"
#include "fleetd/filestore/catalog/commands.h"
#include "fleetd/http/json.h"
#include "protocol/api_reasons.h"
#include "protocol/limits.h"

/* The user agent of the first fleet's client (tests/COMPATIBILITY.md §0.4). */
#define FIRST_FLEET_AGENT "google-api-go-client/"

/* Links a proposal or barrier to its request. The store returns it with the result, perhaps when the
 * request, or even the API, is gone. */
struct api_ticket {
    struct api *api;             /* NULL: it was freed. */
    struct api_request *request; /* NULL: it was answered or cancelled. */
    struct api_turn *turn;       /* The turn of the proposed change. */
    struct quota_claim claim; /* Taken over from a request that has ended: the store is still busy for it. */
    struct api_ticket *prev, *next;
};

static struct api_ticket *ticket_new(struct api_request *request)
{
    struct api_ticket *ticket = NEW0(struct api_ticket);

    assert(request->ticket == NULL);
    ticket->api = request->api;
    ticket->request = request;
    request->ticket = ticket;
    DL_APPEND(request->api->tickets, ticket);
    return ticket;
}

/* Frees the ticket. Returns its request, or NULL if that is gone. */
static struct api_request *ticket_redeem(struct api_ticket *ticket)
{
    struct api_request *request = ticket->request;

    api_turn_end(ticket->turn);
    quota_release(&ticket->claim);
    if (ticket->api != NULL)
        DL_DELETE(ticket->api->tickets, ticket);
    if (request != NULL)
        request->ticket = NULL;
    free(ticket);
    return request;
}

static void request_free(struct api_request *request)
{
    strlist_done(&request->query);
    free(request->name);
    free(request->peer);
    free(request->verb);
    free(request->path);
    free(request->via);
    free(request->outcome);
    free((char *)request->deferred.body);
    free(request);
}

void *api_work_new(struct api_request *request, size_t size, void (*work_free)(void *work))
{
    request->work = xcalloc(1, size);
    request->work_free = work_free;
    return request->work;
}

void api_request_end_work(struct api_request *request)
{
    if (request->work_free != NULL)
        request->work_free(request->work);
    request->work_free = NULL;
}

void api_request_delist(struct api_request *request)
{
    if (request->list != NULL)
        DL_DELETE(*request->list, request);
    request->list = NULL;
}

/* Removes the request from the API's lists. */
static void request_unlink(struct api_request *request)
{
    HASH_DEL(request->api->requests, request);
    api_request_delist(request);
    read_queue_remove(&request->api->reads, &request->read);
    if (request->ticket != NULL) {
        request->ticket->request = NULL;
        request->ticket->claim = request->claim;
    } else {
        quota_release(&request->claim);
    }
    request->ticket = NULL;
    api_turn_end(TAKE_PTR(request->turn));
    api_request_end_work(request);
}

struct api_request *api_request_new(struct api *api, const Fleet__ApiRequest *message, const char *via,
                                    api_done *done, void *data)
{
    struct api_request *request = NEW0(struct api_request);

    request->api = api;
    request->handle = ++api->last_handle;
    request->refused = api_answer_refused;
    request->done = done;
    request->done_data = data;
    access_from_wire(message->caller, &request->caller);
    request->client = quota_client_of(&request->caller, message->peer, via);
    request->via = xstrdup(via);
    request->peer = xstrdup(message->peer);
    request->verb = xstrdup(message->method);
    request->path = xstrdup(message->path);
    request->first_fleet = str_has_prefix(message->user_agent, FIRST_FLEET_AGENT);
    for (size_t i = 0; i < message->n_query; i++) {
        strlist_add(&request->query, message->query[i]->key);
        strlist_add(&request->query, message->query[i]->value);
    }
    request->waited_ms = message->waited_ms;
    request->has_request_id = message->request_id.len == REQUEST_ID_SIZE;
    if (request->has_request_id)
        memcpy(request->request_id, message->request_id.data, REQUEST_ID_SIZE);
    HASH_ADD(hh, api->requests, handle, sizeof request->handle, request);
    return request;
}

void api_request_hold(struct api_request *request)
{
    assert(!request->held);
    request->held = true;
}

void api_request_release(struct api_request *request)
{
    request->held = false;
    if (request->answered)
        request_free(request);
}

const struct registry *api_registry(const struct api_request *request)
{
    return request->api->backend.registry(request->api->data);
}

const struct scheduler *api_scheduler(const struct api_request *request)
{
    return request->api->backend.scheduler(request->api->data);
}

uint64_t api_now_ms(const struct api *api)
{
    return api->backend.now_ms(api->data);
}

uint64_t api_wall_ms(const struct api *api)
{
    return api->backend.wall_ms(api->data);
}

int api_read_body(const Fleet__ApiRequest *message, const struct http_json_member *members, size_t count,
                  json_t **body, struct err *err)
{
    int r = http_json_parse_object(message->body.data, message->body.len, body, err);

    if (r >= 0)
        r = http_json_read(*body, members, count, err);
    return r < 0 ? err_prefix(err, r, "unable to decode body") : 0;
}

int api_check_list(const json_t *list, const char *what, size_t max, struct err *err)
{
    if (json_array_size(list) == 0)
        return err_set(err, -EINVAL, "no %s are given", what);
    if (json_array_size(list) > max)
        return err_set(err, -E2BIG, "%zu %s are given, the limit for one request is %zu",
                       json_array_size(list), what, max);
    return 0;
}

const char *api_query(const struct api_request *request, const char *key)
{
    for (size_t i = 0; i + 1 < request->query.count; i += 2)
        if (streq(request->query.items[i], key))
            return request->query.items[i + 1];
    return "";
}

size_t api_query_count(const struct api_request *request, const char *key)
{
    size_t count = 0;

    for (size_t i = 0; i + 1 < request->query.count; i += 2)
        count += streq(request->query.items[i], key);
    return count;
}

int api_query_number(const struct api_request *request, const char *key, uint64_t otherwise, uint64_t *ret,
                     struct err *err)
{
    const char *text = api_query(request, key);

    *ret = otherwise;
    if (text[0] == '\0')
        return 0;
    if (strlen(text) > 18 || parse_uint64(text, 0, UINT64_MAX, ret) < 0)
        return err_set(err, -EINVAL, "\"%s\" must be a whole number, not \"%.40s\"", key, text);
    return 0;
}

uint64_t api_time_left_ms(const struct api_request *request, uint64_t asked_ms)
{
    return asked_ms > request->waited_ms ? asked_ms - request->waited_ms : 0;
}

int api_query_wait_ms(const struct api_request *request, uint64_t otherwise, uint64_t *ret, struct err *err)
{
    const int r = api_query_number(request, "waitMs", otherwise, ret, err);

    *ret = api_time_left_ms(request, MIN(*ret, API_WAIT_MS_MAX));
    return r;
}

/* Whether another leader will handle the request. The client's host sends it again if this host did not
 * lead any more, so it is not logged here. If it fails in the end, the client's host logs it. */
static bool goes_on_elsewhere(const struct api_request *request, unsigned status)
{
    return status == 503 && request->via != NULL;
}

static bool changes(const struct api_request *request)
{
    return request->method != NULL &&
           (request->method->kind == API_CHANGE || request->method->kind == API_ORDER);
}

static void audit_request(struct api_request *request, unsigned status)
{
    struct api *api = request->api;
    /* A unit's budget counts only proposals (credentials/unit_budget.h). */
    const bool is_free = changes(request) && request->caller.unit[0] != '\0' && !request->proposed;
    _cleanup_(freep) char *left = NULL;
    struct audit_event event = {
        .caller = &request->caller,
        .peer = request->peer,
        .via = request->via,
        .method = request->verb,
        .path = request->path,
        .request_id = request->has_request_id ? request->request_id : NULL,
        .status = status,
        .outcome = request->outcome != NULL ? request->outcome : "done",
    };

    if (status == 0) {
        left = xasprintf("%s; the client has disconnected",
                         request->outcome != NULL ? request->outcome : "under way");
        event.outcome = left;
    }
    if (status == 403 || status == 429 || (is_free && status >= 400 && status != 503))
        audit_refusal(&api->refusals, &request->client, &event, api_now_ms(api));
    else if (changes(request) && !is_free && !goes_on_elsewhere(request, status))
        audit_change(&event);
}

static void answer_now(struct api_request *request, const struct api_answer *given)
{
    struct api_answer answer = *given;
    char *screened = request->screen != NULL ? request->screen(request, &answer) : NULL;

    assert(!request->answered);
    request->answered = true;
    audit_request(request, answer.status);
    request_unlink(request);
    request->done(&answer, request->done_data);
    free(screened);
    if (!request->held)
        request_free(request);
}

/* Whether the answer may come from the outdated registry of a deposed leader. */
static bool needs_barrier(const struct api_request *request, unsigned status)
{
    return !request->current && !request->stale && request->method != NULL &&
           request->method->kind != API_LOCAL && status != 429 && status != 503 && status != 504;
}

static void on_deferred(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                        void *data)
{
    struct api_request *request = ticket_redeem(data);

    if (request == NULL)
        return;
    if (outcome == STORE_APPLIED)
        answer_now(request, &request->deferred);
    else
        api_answer_no_leader(request, reason);
}

int api_answer(struct api_request *request, unsigned status, const char *content_type, const char *body,
               size_t size)
{
    struct api_answer answer = {.status = status,
                                .content_type = content_type,
                                .body = body,
                                .size = size,
                                .final = request->forgotten,
                                .effectless = !changes(request),
                                .privileged = request->client.class != QUOTA_UNPRIVILEGED};

    if (!needs_barrier(request, status)) {
        answer_now(request, &answer);
        return 0;
    }
    assert(request->deferred.status == 0);
    answer.body = size > 0 ? xmemdup(body, size) : NULL;
    request->deferred = answer;
    request->api->backend.barrier(on_deferred, ticket_new(request), request->api->data);
    return 0;
}

int api_answer_empty(struct api_request *request, unsigned status)
{
    return api_answer(request, status, NULL, NULL, 0);
}

static int answer_json(struct api_request *request, unsigned status, json_t *object)
{
    size_t size;
    _cleanup_(freep) char *text = http_json_print(object, &size);

    json_decref(object);
    return api_answer(request, status, CONTENT_TYPE_JSON, text, size);
}

int api_answer_json(struct api_request *request, json_t *object)
{
    if (request->stale) {
        json_object_set_new(object, "stale", json_true());
        http_json_set_count(object, "applied", registry_version(api_registry(request)));
    }
    return answer_json(request, 200, object);
}

int api_answer_reason(struct api_request *request, unsigned status, const char *reason, const char *detail,
                      const char *text)
{
    free(request->outcome);
    request->outcome = xstrdup(text);
    return answer_json(request, status, json_error_with_reason(status, reason, detail, text));
}

int api_answer_no_leader(struct api_request *request, const char *why)
{
    _cleanup_(freep) char *text = xasprintf(API_NO_LEADER_PREFIX "%s", why);

    return api_answer_reason(request, 503, API_REASON_NO_LEADER, "", text);
}

int api_answer_error(struct api_request *request, unsigned status, const char *format, ...)
{
    _cleanup_(freep) char *text = NULL;
    va_list ap;

    va_start(ap, format);
    text = xvasprintf(format, ap);
    va_end(ap);
    return api_answer_reason(request, status,
                             status == 404 && request->method != NULL ? API_REASON_NOT_FOUND : "", "", text);
}

/* The only place that translates errnos into HTTP statuses. */
static unsigned status_of(int code)
{
    switch (code) {
    case -EINVAL: return 400;
    case -EACCES: return 403;
    case -ENOENT: return 404;
    case -EBUSY:
    case -EEXIST:
    case -EPROTO: /* The feature level is too low. */
    case -ESTALE: return 409;
    case -E2BIG:
    case -EMSGSIZE: return 413;
    case -EAGAIN: return 429;
    case -ENOSPC: return 507;
    default: return 500;
    }
}

void api_answer_failure(struct api_request *request, int code, const struct err *err)
{
    api_answer_error(request, status_of(code), "%s", err_text(err, code));
}

int api_answer_refused(struct api_request *request, const struct registry_result *result)
{
    return api_answer_error(request, status_of(result->status), "%s", result->text);
}

int api_answer_done(struct api_request *request, struct err *err)
{
    return api_answer_empty(request, 204);
}

void api_request_call(struct api_request *request, api_step *step)
{
    struct err err = {0};
    const int r = step(request, &err);

    if (r < 0)
        api_answer_failure(request, r, &err);
}

int api_request_page(const struct api_request *request, struct api_page *page, struct err *err)
{
    size_t tokens = api_query_count(request, "nextPageToken");
    uint64_t size;
    int r = api_query_number(request, "pageSize", 0, &size, err);

    if (tokens > 1)
        r = err_set(err, -EINVAL, "too many values for page token");
    else if (r == 0)
        r = api_page_begin(page, tokens > 0 ? api_query(request, "nextPageToken") : NULL,
                           request->api->token_limit, err);
    if (r >= 0 && size > 0)
        page->capacity = size;
    return r;
}

struct ordered_cursor api_page_units(const struct api_request *request, struct api_page *page)
{
    _cleanup_(freep) char *from = api_page_skip(page);

    return registry_index_seek(api_registry(request), INDEX_ALL, "", from);
}

const struct registry_result *api_earlier(const struct api_request *request)
{
    return request->has_request_id ? registry_request(api_registry(request), request->request_id) : NULL;
}

void api_request_ensure_id(struct api_request *request)
{
    if (!request->has_request_id &&
        getrandom(request->request_id, REQUEST_ID_SIZE, 0) != (ssize_t)REQUEST_ID_SIZE)
        abort();
    request->has_request_id = true;
}

static void answer_result(struct api_request *request, const struct registry_result *result,
                          api_step *applied)
{
    request->version = result->version;
    if (result->status == 0)
        api_request_call(request, applied);
    else
        request->refused(request, result);
}

int api_answer_earlier(struct api_request *request, api_step *applied)
{
    answer_result(request, api_earlier(request), applied);
    return 0;
}

static void on_proposed(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                        void *data)
{
    struct api_request *request = ticket_redeem(data);

    if (request == NULL)
        return;
    request->current = true;
    if (outcome == STORE_REFUSED) {
        api_answer_error(request, 503, "nothing was changed: %s", reason);
    } else if (outcome == STORE_UNKNOWN) {
        api_answer_error(request, 504, "outcome unknown: %s; check the result before you retry", reason);
    } else {
        bool was_held = request->held;

        request->held = true;
        answer_result(request, result, request->applied);
        assert(request->answered || request->list != NULL);
        if (!was_held)
            api_request_release(request);
    }
}

/* The name of a local user is only a claim of its host, and may differ from host to host. */
static char *describe_caller(const struct access_caller *caller)
{
    _cleanup_(freep) char *name = utf8_plain(caller->name, SIZE_MAX);

    if (caller->unit[0] != '\0')
        return xasprintf(USER_UNIT_PREFIX "%s", caller->unit);
    if (caller->kind != ACCESS_LOCAL || caller->uid == 0 || name[0] == '\0')
        return access_describe(caller);
    return xasprintf("%s (uid %u)", name, caller->uid);
}

char *api_describe_user(const struct api_request *request)
{
    const uint64_t leader = request->api->backend.leader_id(request->api->data);
    _cleanup_(freep) char *who = describe_caller(&request->caller);
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);

    for (size_t i = 0; i < count && request->caller.kind == ACCESS_LOCAL; i++)
        if (request->via != NULL ? streq(machines[i]->id, request->via) : machines[i]->server_id == leader)
            return xasprintf("%s on %s", who, machines[i]->hostname);
    return TAKE_PTR(who);
}

struct catalog_view api_catalog_view(const struct api *api, struct store_server servers[RAFT_SERVERS_MAX])
{
    return (struct catalog_view){.registry = api->backend.registry(api->data),
                                 .servers = servers,
                                 .server_count = api->backend.servers(servers, RAFT_SERVERS_MAX, api->data),
                                 .now_ms = api_now_ms(api)};
}

/* Answers the request if its command names a large file that is not on a majority of the voters. */
static bool has_its_files(struct api_request *request, const Fleet__Command *command, bool is_dry_run)
{
    struct store_server servers[RAFT_SERVERS_MAX];
    const struct catalog_view view = api_catalog_view(request->api, servers);
    struct err err = {0};
    const int r = is_dry_run ? catalog_check_dry_run(request->api->catalog, &view, command, &err)
                             : catalog_admit_command(request->api->catalog, &view, command, &err);

    if (r < 0)
        api_answer_error(request, r == -EAGAIN ? 503 : 409, "%s", err.text);
    return r >= 0;
}

/* Each case of Command.body has a message type of its own. */
static Fleet__Command command_with(ProtobufCMessage *body)
{
    Fleet__Command command = FLEET__COMMAND__INIT;
    unsigned found = 0;

    for (unsigned i = 0; i < fleet__command__descriptor.n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &fleet__command__descriptor.fields[i];

        if (field->descriptor != body->descriptor)
            continue;
        command.body_case = (Fleet__Command__BodyCase)field->id;
        memcpy((char *)&command + field->offset, &body, sizeof body);
        found++;
    }
    assert(found == 1);
    return command;
}

/* Refuses the command as the store would, if the cluster's feature level is too low. */
static int answer_dry_run(struct api_request *request, const Fleet__Command *command, api_step *passed)
{
    _cleanup_(freep) char *refusal =
        level_of_command(command) > registry_level(api_registry(request)) ? level_refusal(command) : NULL;

    request->version = registry_version(api_registry(request));
    return refusal != NULL
               ? api_answer_refused(request, &(struct registry_result){-EPROTO, request->version, refusal})
               : passed(request, NULL);
}

static int propose(struct api_request *request, ProtobufCMessage *body, api_step *applied, bool is_dry_run)
{
    Fleet__Command command = command_with(body);
    _cleanup_(freep) char *user = NULL;
    struct api_ticket *ticket;
    size_t size;

    if (registry_level(api_registry(request)) >= FEATURE_LEVEL_ROLLOUTS) {
        user = api_describe_user(request);
        if (command.body_case == FLEET__COMMAND__BODY_CHANGE_UNITS)
            command.change_units->user = user;
        if (command.body_case == FLEET__COMMAND__BODY_CHANGE_ROLLOUTS)
            command.change_rollouts->user = user;
    }
    if (registry_level(api_registry(request)) >= FEATURE_LEVEL_EVENTS)
        command.user = user;
    command.format = COMMAND_FORMAT;
    if (request->has_request_id)
        command.request_id = (ProtobufCBinaryData){.len = REQUEST_ID_SIZE, .data = request->request_id};
    size = (4 + fleet__command__get_packed_size(&command) + 7) / 8 * 8 + COMMAND_STAMP_MAX;
    if (size > COMMAND_MAX)
        return api_answer_error(
            request, 413,
            "the change is %zu bytes, the limit for one request is %u: split it into smaller requests", size,
            COMMAND_MAX);
    if (!has_its_files(request, &command, is_dry_run))
        return 0;
    if (is_dry_run)
        return answer_dry_run(request, &command, applied);
    request->applied = applied;
    request->proposed = true;
    ticket = ticket_new(request);
    ticket->turn = TAKE_PTR(request->turn);
    request->api->backend.propose(&command, on_proposed, ticket, request->api->data);
    return 0;
}

int api_propose(struct api_request *request, ProtobufCMessage *body, api_step *applied)
{
    return propose(request, body, applied, false);
}

int api_propose_dry_run(struct api_request *request, ProtobufCMessage *body, api_step *passed)
{
    return propose(request, body, passed, true);
}

void api_note_event(const struct api_request *request, enum registry_event_kind kind, const char *unit,
                    const char *reason)
{
    _cleanup_(freep) char *user = api_describe_user(request);
    const struct registry_event event = {
        .kind = kind, .unit = (char *)unit, .user = user, .reason = (char *)reason};

    if (request->api->backend.note != NULL)
        request->api->backend.note(&event, request->api->data);
}

/* ---- reads ---- */

static void serve_read(struct api_request *request)
{
    struct api *api = request->api;
    const uint64_t begin_ms = api_now_ms(api);
    const bool was_held = request->held;

    read_queue_remove(&api->reads, &request->read);
    request->held = true;
    api_request_call(request, request->compute);
    read_queue_charge(&api->reads, &request->client, begin_ms, api_now_ms(api));
    if (!was_held)
        api_request_release(request);
}

void api_request_queue(struct api_request *request, api_step *compute)
{
    struct api *api = request->api;
    const uint64_t now_ms = api_now_ms(api);

    request->compute = compute;
    read_queue_add(&api->reads, &request->read, &request->client, now_ms);
    if (request->client.class == QUOTA_ACTION || request->proposed ||
        read_queue_next(&api->reads, now_ms) == &request->read)
        serve_read(request);
}

void api_request_enlist(struct api_request *request, enum api_list list, api_due_ms *due_ms,
                        void (*on_due)(struct api_request *request))
{
    assert(request->list == NULL);
    request->list = &request->api->lists[list];
    request->due_ms = due_ms;
    request->on_due = on_due;
    DL_APPEND(*request->list, request);
}

static void wake(struct api_request *request)
{
    api_request_delist(request);
    api_request_queue(request, request->compute);
}

int api_request_sleep(struct api_request *request, enum api_list list, api_due_ms *due_ms, api_step *compute)
{
    request->compute = compute;
    api_request_enlist(request, list, due_ms, wake);
    return 0;
}

void api_reads_tick(struct api *api, uint64_t now_ms)
{
    struct read_entry *entry;

    read_queue_begin_turn(&api->reads);
    while ((entry = read_queue_expired(&api->reads, api_now_ms(api))) != NULL)
        api_answer_error(CONTAINER_OF(entry, struct api_request, read), 429, API_TOO_MANY_READS);
    while ((entry = read_queue_next(&api->reads, api_now_ms(api))) != NULL)
        serve_read(CONTAINER_OF(entry, struct api_request, read));
}

static void on_barrier(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                       void *data)
{
    struct api_request *request = ticket_redeem(data);

    if (request == NULL)
        return;
    if (outcome != STORE_APPLIED) {
        api_answer_no_leader(request, reason);
        return;
    }
    request->current = true;
    api_request_queue(request, request->method->answer);
}

void api_request_read(struct api_request *request)
{
    request->api->backend.barrier(on_barrier, ticket_new(request), request->api->data);
}

bool api_request_take_turn(struct api_request *request, const Fleet__ApiRequest *message,
                           const struct strlist *units)
{
    int r = api_turn_take(request, message, units);

    if (r < 0)
        api_answer_error(request, 503, "too many changes wait for earlier changes to the same units");
    return r > 0;
}

/* ---- the end ---- */

void api_request_cancel(struct api_request *request)
{
    if (request->proposed)
        audit_request(request, 0);
    request_unlink(request);
    request_free(request);
}

void api_tickets_orphan(struct api *api)
{
    for (struct api_ticket *ticket = api->tickets; ticket != NULL; ticket = ticket->next) {
        api_turn_end(TAKE_PTR(ticket->turn));
        quota_release(&ticket->claim);
        ticket->api = NULL;
    }
}
