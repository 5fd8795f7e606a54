/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/list_wait.h"

#include <sys/param.h>

#include "base/cleanup.h"
#include "fleetd/api/releases/scope.h"
#include "units/file.h"

#define WAIT_DEFAULT_MS 30000u
#define COMPARE_MS      1000u

struct list_wait {
    const struct waited_list *list;
    uint64_t due_ms, deadline_ms;
};

static uint64_t due_ms(const struct api_request *request)
{
    return ((const struct list_wait *)request->work)->due_ms;
}

static void postpone(const struct api_request *request, uint64_t now_ms)
{
    struct list_wait *wait = request->work;

    wait->due_ms = MIN(now_ms + COMPARE_MS, wait->deadline_ms);
}

/* One comparison serves all requests that wait with the same view and version of a list. */
static void postpone_equals(const struct api_request *request, uint64_t now_ms)
{
    for (const struct api_request *other = request->api->lists[API_SLEEPERS]; other != NULL;
         other = other->next)
        if (other->method == request->method && api_is_releaser(other) == api_is_releaser(request) &&
            streq(api_query(other, "after"), api_query(request, "after")) &&
            streq(api_query(other, "lost"), api_query(request, "lost")))
            postpone(other, now_ms);
}

static int answer_or_sleep(struct api_request *request, struct err *err)
{
    struct list_wait *wait = request->work;
    const uint64_t now_ms = api_now_ms(request->api);
    _cleanup_(strbuf_done) struct strbuf summary = {0};
    char version[UNIT_HASH_SIZE];
    json_t *json;
    int r;

    wait->list->summarize(request, &summary);
    unit_hash(summary.text ?: "", summary.size, version);
    if (streq(version, api_query(request, "after"))) {
        if (now_ms >= wait->deadline_ms)
            return api_answer_empty(request, 204);
        postpone(request, now_ms);
        postpone_equals(request, now_ms);
        return api_request_sleep(request, API_SLEEPERS, due_ms, answer_or_sleep);
    }
    r = wait->list->build(request, &json, err);
    if (r < 0)
        return r;
    http_json_set_text(json, "version", version);
    return api_answer_json(request, json);
}

int api_answer_list(struct api_request *request, const struct waited_list *list, struct err *err)
{
    struct list_wait *wait;
    uint64_t wait_ms;
    json_t *json;

    /* An older host would take the wait for a silent leader. */
    if (api_query_count(request, "after") == 0 || request->stale ||
        registry_level(api_registry(request)) < FEATURE_LEVEL_LIST_WAITS)
        return list->build(request, &json, err) ?: api_answer_json(request, json);
    if (api_query_wait_ms(request, WAIT_DEFAULT_MS, &wait_ms, err) < 0)
        return -EINVAL;
    wait = api_work_new(request, sizeof *wait, free);
    *wait = (struct list_wait){.list = list, .deadline_ms = api_now_ms(request->api) + wait_ms};
    return answer_or_sleep(request, err);
}
