/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/api.h"

#include <stdlib.h>
#include <sys/param.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/api/admin/backup.h"
#include "fleetd/api/authorize.h"
#include "fleetd/api/credentials/certificates.h"
#include "fleetd/api/images/pull.h"
#include "fleetd/api/overview/overview.h"
#include "fleetd/api/placement/cluster.h"
#include "fleetd/api/queries/fan_out.h"
#include "fleetd/api/queries/output.h"
#include "fleetd/api/queries/pipe.h"
#include "fleetd/api/releases/memory.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/releases/screen.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/unit_turns.h"
#include "fleetd/api/units/restart_compat.h"
#include "fleetd/api/units/wait.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"

#define SMALL_BODY_MAX (16u * 1024) /* It is parsed in a fraction of a millisecond. */

/* For each unprivileged client. Each change is a proposal, and a line in the journal. */
static const struct budget_rate change_rate = {.burst = 200, .refill_ms = 4000};

/* ---- requests ---- */

/* Whether this host's registry can answer. Until a leader has told the host how much of its log is
 * committed, it knows only the log's servers, and an empty list of units would be wrong. */
static bool knows_enough(const struct api_request *request, const char **ret_why)
{
    const struct api *api = request->api;
    struct store_server servers[RAFT_SERVERS_MAX];
    bool keeps_log;

    if (api->backend.leads(api->data) || registry_version(api_registry(request)) > 0)
        return true;
    keeps_log = api->backend.servers(servers, RAFT_SERVERS_MAX, api->data) > 0;
    *ret_why = keeps_log ? "it has not reached a leader since it started (\"fleetctl list-members\" shows "
                           "which machines are needed)"
                         : "it keeps no copy of the cluster's data";
    return keeps_log && request->method->answer == api_members_get;
}

/* Whether the request was sent before, and so long ago that the registry has forgotten its outcome. */
static bool is_forgotten(const struct api_request *request, const Fleet__ApiRequest *message)
{
    return message->sent_version != 0 && request->has_request_id && api_earlier(request) == NULL &&
           message->sent_version < registry_remembers_since(api_registry(request));
}

static void call_begin(struct api_request *request, const Fleet__ApiRequest *message)
{
    struct err err = {0};
    const int r = request->method->begin(request, message, &err);

    if (r < 0)
        api_answer_failure(request, r, &err);
}

static void begin_change(struct api_request *request, const Fleet__ApiRequest *message)
{
    if (is_forgotten(request, message)) {
        request->forgotten = true;
        api_answer_error(request, 504,
                         "outcome unknown: the leader was lost before it responded, and the registry "
                         "remembers only the last %u changes; check the result before you retry",
                         REQUESTS_REMEMBERED_MAX);
        return;
    }
    call_begin(request, message);
    if (!api_turn_waits(request->turn))
        api_turn_end(TAKE_PTR(request->turn));
}

static void begin_again(struct api_request *request, const Fleet__ApiRequest *message)
{
    api_request_end_work(request);
    api_request_hold(request);
    begin_change(request, message);
    api_request_release(request);
}

/* Runs the part of the handler that needs no barrier. Returns whether its answer() is to follow a barrier. */
static bool request_begin(struct api_request *request, const Fleet__ApiRequest *message)
{
    const struct api_method *method = request->method;

    if (method->kind == API_CHANGE) {
        begin_change(request, message);
        return false;
    }
    if (method->begin != NULL)
        call_begin(request, message);
    if (request->answered || request->deferred.status != 0 || method->kind == API_LOCAL)
        return false;
    if (request->stale)
        api_request_call(request, method->answer);
    return !request->stale;
}

static void request_start(struct api_request *request, const Fleet__ApiRequest *message)
{
    struct api *api = request->api;
    const uint64_t begin_ms = api_now_ms(api);
    struct err err = {0};
    const char *why;
    bool reads;
    int r;

    if (request->method->kind != API_LOCAL && !request->stale && !api->backend.leads(api->data)) {
        api_answer_no_leader(request, "this machine is not the leader");
        return;
    }
    if (request->stale && !knows_enough(request, &why)) {
        api_answer_error(request, 503, "this machine has no cluster state without a leader: %s", why);
        return;
    }
    r = api_check_scope(request, message, &err);
    if (r < 0)
        api_answer_failure(request, r, &err);
    reads = r >= 0 && request_begin(request, message);
    read_queue_charge(&api->reads, &request->client, begin_ms, api_now_ms(api));
    if (reads)
        api_request_read(request);
}

/* Charges the request to its client's budget. 'permitted': the client has the role for it. A request without
 * that role counts, too, because its refusal waits for a barrier. Returns -EAGAIN with the reason. */
static int request_charge(struct api_request *request, const Fleet__ApiRequest *message, bool permitted,
                          struct err *err)
{
    struct api *api = request->api;
    const uint64_t now_ms = api_now_ms(api);
    const enum api_kind kind = permitted && request->method != NULL ? request->method->kind : API_LOCAL;
    struct quota_client *client = &request->client;
    int r;

    if (api_admit(request, PKI_ROLE_OPERATOR, NULL) < 0) /* Whatever role it claims. */
        client->class = QUOTA_UNPRIVILEGED;
    else
        client->class = kind == API_ORDER ? QUOTA_ACTION : QUOTA_PRIVILEGED;
    r = quota_take(&api->quota, QUOTA_REQUESTS, "", client, 1, &request->claim, err);
    if (r < 0 || client->class != QUOTA_UNPRIVILEGED || kind == API_LOCAL)
        return r;
    if ((request->stale || message->body.len > SMALL_BODY_MAX) && !read_queue_has_time(&api->reads, now_ms))
        return err_set(err, -EAGAIN, API_TOO_MANY_READS);
    if (kind == API_CHANGE && !quota_meter_take(&api->changes, change_rate, client, now_ms))
        return err_set(err, -EAGAIN, "too many changes: the limit for %s is %u per second; retry later",
                       client->name, change_rate.burst * 1000 / change_rate.refill_ms);
    return 0;
}

static void request_route(struct api_request *request, const Fleet__ApiRequest *message)
{
    const char *name = NULL;
    unsigned status;
    struct err no_route = {0}, forbidden = {0}, excess = {0};
    bool permitted;

    request->method = api_route(message->path, message->method, &name, &status, &no_route);
    request->name = xstrdup(name);
    request->grant = api_route_grant(message->path, message->method);
    request->work_ms = api_route_work_ms(message->path, message->method);
    request->screen = api_is_releaser(request) ? api_screen_for_releaser : NULL;
    request->stale = request->method != NULL && api_asks_stale(request->method, message);
    permitted = api_admit(request, api_role_needed(message->path, message->method, &request->caller),
                          &forbidden) >= 0;
    if (request_charge(request, message, permitted, &excess) < 0)
        api_answer_error(request, 429, "%s", excess.text);
    else if (!permitted)
        api_answer_error(request, 403, "%s", forbidden.text);
    else if (request->method == NULL)
        api_answer_error(request, status, "%s", no_route.text);
    else if (message->body.len > API_BODY_MAX)
        api_answer_error(request, 413, "the body is %zu bytes, the limit is %u", message->body.len,
                         API_BODY_MAX);
    else if (request->api->closing)
        api_answer_no_leader(request, "fleetd is stopping");
    else
        request_start(request, message);
}

uint64_t api_handle(struct api *api, const Fleet__ApiRequest *message, const char *via, api_done *done,
                    void *data)
{
    struct api_request *request = api_request_new(api, message, via, done, data);
    uint64_t handle;

    api_request_hold(request);
    request_route(request, message);
    handle = request->answered ? 0 : request->handle;
    api_request_release(request);
    return handle;
}

void api_cancel(struct api *api, uint64_t handle)
{
    struct api_request *request;

    HASH_FIND(hh, api->requests, &handle, sizeof handle, request);
    if (request != NULL)
        api_request_cancel(request);
}

void api_unit_changed(struct api *api, const char *unit)
{
    api_wait_check(api, unit);
    api_output_check(api, unit);
    api_pipe_check(api, unit);
    api_hosts_check(api, unit);
    api_overview_note_change(api);
}

/* Answers a request that this host cannot finish. A change that was proposed, or an order that was sent,
 * may still be carried out. */
static void give_up(struct api_request *request, const char *why)
{
    if (!request->proposed)
        api_answer_no_leader(request, why);
    else if (request->method->kind == API_ORDER)
        api_answer_error(request, 504, "outcome unknown of %s: %s before all machines had responded",
                         request->outcome, why);
    else
        api_answer_error(request, 504, "outcome unknown: %s; check the result before you retry", why);
}

void api_yield(struct api *api)
{
    uint64_t last = api->last_handle; /* Later requests are kept. */

    api_backup_end_all(api);
    api_cluster_forget(api);
    api_releases_forget(api);
    free(TAKE_PTR(api->cluster_metrics));
    while (api->requests != NULL && api->requests->handle <= last)
        give_up(api->requests, "leadership was lost");
    api_overview_forget(api);
}

/* ---- time ---- */

static void turns_tick(struct api *api, uint64_t now_ms)
{
    api_turn_tick(api, begin_again);
}

static uint64_t reads_deadline_ms(const struct api *api)
{
    return read_queue_deadline_ms(&api->reads);
}

/* The work of a tick, in its order. A row has the two functions of a module, or a list of requests. */
static const struct timer {
    void (*tick)(struct api *api, uint64_t now_ms);
    uint64_t (*deadline_ms)(const struct api *api);
    enum api_list list;
    bool serves_one; /* The list gets one request in each turn of the loop. */
} timers[] = {
    {turns_tick, .deadline_ms = api_turn_deadline_ms},
    {api_wait_tick, .deadline_ms = api_wait_deadline_ms},
    {.list = API_FOLLOWERS},
    {.list = API_PIPES},
    {api_backup_tick, .deadline_ms = api_backup_deadline_ms},
    {.list = API_SLEEPERS},
    {api_cluster_tick, .deadline_ms = api_cluster_deadline_ms},
    {api_overview_tick, .deadline_ms = api_overview_deadline_ms},
    {.list = API_OVERVIEW_READERS},
    {api_reads_tick, .deadline_ms = reads_deadline_ms},
    {.list = API_PLANS, .serves_one = true},
};

/* Calls the requests that are due. One that sleeps again is appended to the list, and is not due then. */
static void list_tick(struct api *api, const struct timer *timer, uint64_t now_ms)
{
    struct api_request *request, *next;

    DL_FOREACH_SAFE (api->lists[timer->list], request, next)
        if (request->due_ms(request) <= now_ms) {
            request->on_due(request);
            if (timer->serves_one)
                return;
        }
}

void api_tick(struct api *api, uint64_t now_ms)
{
    for (const struct timer *timer = timers; timer < timers + ARRAY_SIZE(timers); timer++)
        if (timer->tick != NULL)
            timer->tick(api, now_ms);
        else
            list_tick(api, timer, now_ms);
}

uint64_t api_deadline_ms(const struct api *api)
{
    uint64_t first_ms = UINT64_MAX;

    for (const struct timer *timer = timers; timer < timers + ARRAY_SIZE(timers); timer++)
        if (timer->tick != NULL)
            first_ms = MIN(timer->deadline_ms(api), first_ms);
        else
            for (const struct api_request *r = api->lists[timer->list]; r != NULL; r = r->next)
                first_ms = MIN(r->due_ms(r), first_ms);
    return first_ms;
}

/* ---- begin and end ---- */

struct api *api_new(const struct api_backend *backend, void *data, unsigned token_limit)
{
    struct api *api = NEW0(struct api);

    api->backend = *backend;
    api->data = data;
    api->catalog = catalog_new();
    api_set_token_limit(api, token_limit);
    return api;
}

void api_set_token_limit(struct api *api, unsigned token_limit)
{
    if (token_limit == 0)
        token_limit = PAGE_LIMIT_DEFAULT;
    api->token_limit = token_limit < PAGE_LIMIT_MAX ? token_limit : PAGE_LIMIT_MAX;
}

struct catalog *api_catalog(const struct api *api)
{
    return api->catalog;
}

void api_free(struct api *api)
{
    if (api == NULL)
        return;
    api->closing = true;
    while (api->requests != NULL)
        give_up(api->requests, "fleetd is stopping");
    api_tickets_orphan(api);
    api_backup_end_all(api);
    api_cluster_forget(api);
    api_overview_forget(api);
    name_map_done(&api->asked_devices, NULL);
    api_pull_forget(api);
    api_releases_forget(api);
    api_certificates_forget(api);
    name_map_done(&api->unit_changes, NULL);
    api_restart_free(api);
    catalog_free(api->catalog);
    free(api->cluster_metrics);
    free(api);
}
