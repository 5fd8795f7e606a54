/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/api.h"

#include <stdlib.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/api/admin/backup.h"
#include "fleetd/api/authorize.h"
#include "fleetd/api/placement/cluster.h"
#include "fleetd/api/queries/fan_out.h"
#include "fleetd/api/queries/output.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/unit_turns.h"
#include "fleetd/api/units/restart_compat.h"
#include "fleetd/api/units/wait.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"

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
    *ret_why = keeps_log
                   ? "it has reached no leader since it was started (\"fleetctl list-members\" says which "
                     "hosts are needed)"
                   : "it keeps no copy of the cluster's data";
    return keeps_log && request->method->answer == api_members_get;
}

/* Whether the request was sent before, and so long ago that the registry has forgotten its outcome. */
static bool is_forgotten(const struct api_request *request, const Fleet__ApiRequest *message)
{
    return message->sent_version != 0 && request->has_request_id && api_earlier(request) == NULL &&
           message->sent_version < registry_remembers_since(api_registry(request));
}

static void begin_change(struct api_request *request, const Fleet__ApiRequest *message)
{
    if (is_forgotten(request, message)) {
        request->forgotten = true;
        api_answer_error(request, 504,
                         "outcome unknown: the leader was lost before it answered, and with more than %u "
                         "changes since then nobody remembers this one: look before you repeat it",
                         REQUESTS_REMEMBERED_MAX);
        return;
    }
    request->method->begin(request, message);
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

static void request_start(struct api_request *request, const Fleet__ApiRequest *message)
{
    struct api *api = request->api;
    const struct api_method *method = request->method;
    const char *why;

    if (method->kind != API_LOCAL && !request->stale && !api->backend.leads(api->data)) {
        api_answer_error(request, 503, "no leader: this host does not lead the cluster (any more)");
        return;
    }
    if (request->stale && !knows_enough(request, &why)) {
        api_answer_error(request, 503, "this host knows nothing of the cluster without a leader: %s", why);
        return;
    }
    if (method->kind == API_CHANGE) {
        begin_change(request, message);
        return;
    }
    if (method->begin != NULL)
        method->begin(request, message);
    if (request->answered || request->deferred.status != 0 || method->kind == API_LOCAL)
        return;
    if (request->stale)
        method->answer(request);
    else
        api_request_read(request);
}

static void request_route(struct api_request *request, const Fleet__ApiRequest *message)
{
    const char *name = NULL;
    unsigned status;
    struct err err = {0}, no_route = {0};

    request->method = api_route(message->path, message->method, &name, &status, &no_route);
    request->name = xstrdup(name);
    request->stale = request->method != NULL && api_asks_stale(request->method, message);
    if (api_admit(request, api_role_needed(message->path, message->method, &request->caller), &err) < 0)
        api_answer_error(request, 403, "%s", err.text);
    else if (request->method == NULL)
        api_answer_error(request, status, "%s", no_route.text);
    else if (message->body.len > API_BODY_MAX)
        api_answer_error(request, 413, "the body is %zu bytes, the limit is %u", message->body.len,
                         API_BODY_MAX);
    else if (request->api->closing)
        api_answer_error(request, 503, "no leader: fleetd is stopping");
    else if (HASH_COUNT(request->api->requests) > API_OPEN_MAX)
        api_answer_error(request, 503, "too many requests wait for their answer, the limit is %u",
                         API_OPEN_MAX);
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
    api_hosts_check(api, unit);
}

/* Answers a request that this host cannot finish. A change that was proposed, or an order that was sent,
 * may still be carried out. */
static void give_up(struct api_request *request, const char *why)
{
    if (!request->proposed)
        api_answer_error(request, 503, "no leader: %s", why);
    else if (request->method->kind == API_ORDER)
        api_answer_error(request, 504, "outcome unknown of %s: %s before all hosts had answered",
                         request->outcome, why);
    else
        api_answer_error(request, 504, "outcome unknown: %s; look before you repeat the request", why);
}

void api_yield(struct api *api)
{
    uint64_t last = api->last_handle; /* Later requests are kept. */

    api_backup_end_all(api);
    api_cluster_forget(api);
    while (api->requests != NULL && api->requests->handle <= last)
        give_up(api->requests, "leadership was lost");
}

void api_tick(struct api *api, uint64_t now_ms)
{
    api_turn_tick(api, begin_again);
    api_wait_tick(api, now_ms);
    api_hosts_tick(api, now_ms);
    api_backup_tick(api, now_ms);
    api_cluster_tick(api, now_ms);
}

uint64_t api_deadline_ms(const struct api *api)
{
    const uint64_t deadlines[] = {api_wait_deadline_ms(api), api_hosts_deadline_ms(api),
                                  api_backup_deadline_ms(api), api_cluster_deadline_ms(api)};
    uint64_t first = UINT64_MAX;

    if (api_turn_is_due(api))
        return 0; /* At once. */
    for (size_t i = 0; i < ARRAY_SIZE(deadlines); i++)
        if (deadlines[i] < first)
            first = deadlines[i];
    return first;
}

/* ---- begin and end ---- */

struct api *api_new(const struct api_backend *backend, void *data, unsigned token_limit)
{
    struct api *api = NEW0(struct api);

    api->backend = *backend;
    api->data = data;
    api_set_token_limit(api, token_limit);
    return api;
}

void api_set_token_limit(struct api *api, unsigned token_limit)
{
    if (token_limit == 0)
        token_limit = PAGE_LIMIT_DEFAULT;
    api->token_limit = token_limit < PAGE_LIMIT_MAX ? token_limit : PAGE_LIMIT_MAX;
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
    api_restart_free(api);
    free(api);
}
