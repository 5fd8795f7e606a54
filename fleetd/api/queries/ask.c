/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/queries/ask.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/limits.h"

struct api_ask {
    const struct api *api;
    uint64_t id; /* The backend's. */
    struct quota_claim claim;
    api_host_done *done;
    void *data;
};

static void ask_free(struct api_ask *ask)
{
    quota_release(&ask->claim);
    free(ask);
}

static void on_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    const struct api_ask ask = *(struct api_ask *)data;

    ask_free(data);
    ask.done(reply, why, ask.data);
}

/* A query ends before its request does. Otherwise the client's host would blame the leader for a slow host.
 */
static uint64_t limit_timeout(const struct api_request *request, uint64_t timeout_ms)
{
    if (request->method->kind == API_WAIT || request->method->kind == API_ORDER)
        return timeout_ms;
    return MIN(timeout_ms, request->work_ms ?: API_BRIEF_WORK_MS);
}

int api_ask(struct api_request *request, const char *machine_id, Fleet__HostRequest *query,
            uint64_t timeout_ms, api_host_done *done, void *data, struct api_ask **ret, struct err *err)
{
    struct api *api = request->api;
    struct api_ask *ask = NEW0(struct api_ask);
    int r;

    *ask = (struct api_ask){.api = api, .done = done, .data = data};
    r = quota_take(&api->quota, QUOTA_HOST_QUERIES, machine_id, &request->client, 1, &ask->claim, err);
    if (r >= 0)
        ask->id = api->backend.ask(machine_id, query, limit_timeout(request, timeout_ms), on_reply, ask, err,
                                   api->data);
    if (ask->id == 0) {
        ask_free(ask);
        return r < 0 ? r : -EIO;
    }
    *ret = ask;
    return 0;
}

void api_ask_cancel(struct api_ask *ask)
{
    if (ask == NULL)
        return;
    ask->api->backend.ask_cancel(ask->id, ask->api->data);
    ask_free(ask);
}

/* ---- groups ---- */

json_t *ask_parse_object(const struct api_request *request, const Fleet__HostReply *reply)
{
    _cleanup_(http_json_decrefp) json_t *json = NULL;

    if (reply->json.len <= UNIT_ANSWER_MAX)
        json = json_loadb((const char *)reply->json.data, reply->json.len, 0, NULL);
    return json_is_object(json) ? TAKE_PTR(json) : NULL;
}

static void on_group_reply(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct ask_result *result = data;
    struct ask_group *group = result->group;

    result->ask = NULL;
    result->json = reply != NULL ? group->parse(group->request, reply) : NULL;
    if (result->json == NULL)
        result->error = xstrdup(reply == NULL ? why : "its response is invalid");
    if (--group->pending == 0)
        group->done(group->request);
}

void ask_group_add(struct ask_group *group, const char *machine_id, Fleet__HostRequest query,
                   uint64_t timeout_ms)
{
    struct ask_result *result = NAME_MAP_ENSURE(&group->results, machine_id, struct ask_result);
    struct err err = {0};

    if (result->group != NULL)
        return;
    result->group = group;
    if (api_ask(group->request, machine_id, &query, timeout_ms, on_group_reply, result, &result->ask, &err) >=
        0)
        group->pending++;
    else
        result->error = xstrdup(err_text(&err, -EIO));
}

const struct ask_result *ask_group_result(const struct ask_group *group, const char *machine_id)
{
    static const struct ask_result none;

    return name_map_get(&group->results, machine_id) ?: &none;
}

static void result_done(void *data)
{
    struct ask_result *result = data;

    api_ask_cancel(result->ask);
    json_decref(result->json);
    free(result->error);
}

void ask_group_done(struct ask_group *group)
{
    name_map_done(&group->results, result_done);
}
