/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/queries.h"

#include "base/alloc.h"
#include "fleetd/agent/containers/pull.h"
#include "protocol/limits.h"

/* A pull, or its result, waits this long for the leader's next request. */
#define KEEP_MS     5000u
#define WAIT_MS_MAX 60000u

struct tag_query {
    char *key; /* The image and the arguments of the pull. */
    struct image_pull *pull;
    struct image_pull *outdated; /* An earlier pull, which ends its download first; or NULL. */
    struct tag_request {
        uint64_t id, until_ms;
    } requests[HOST_QUESTIONS_MAX];
    size_t request_count;
    uint64_t expires_ms; /* Without requests. */
    struct tag_query *prev, *next;
};

static void query_free(struct agent *agent, struct tag_query *query)
{
    DL_DELETE(agent->podman.queries, query);
    image_pull_free(query->pull);
    image_pull_free(query->outdated);
    free(query->key);
    free(query);
}

static struct tag_query *join(struct agent *agent, const Fleet__HostRequest *request)
{
    _cleanup_(podman_options_done) struct podman_options options = {0};
    _cleanup_(freep) char *arguments = NULL, *key = NULL;
    struct tag_query *query;

    for (size_t i = 0; i < request->n_pull_arguments; i++)
        strlist_add(&options.pull_arguments, request->pull_arguments[i]);
    arguments = strlist_join(&options.pull_arguments, " ");
    key = xasprintf("%s %s", request->image, arguments);
    DL_FOREACH (agent->podman.queries, query)
        if (streq(query->key, key))
            break;
    if (query == NULL) {
        query = NEW0(struct tag_query);
        query->key = TAKE_PTR(key);
        DL_APPEND(agent->podman.queries, query);
    } else if (request->cursor[0] == '\0') {
        return query;
    } else if (query->outdated == NULL) {
        query->outdated = query->pull;
    } else {
        image_pull_free(query->pull);
    }
    query->pull = image_pull_new(agent, &(struct image_request){.source = request->image,
                                                                .resolves = true,
                                                                .options = &options,
                                                                .registry_auth = request->registry_auth,
                                                                .wake = agent_wake_prepare,
                                                                .data = agent});
    return query;
}

void agent_resolve_tag(struct agent *agent, const Fleet__HostRequest *request)
{
    const uint64_t wait_ms = request->wait_ms < WAIT_MS_MAX ? request->wait_ms : WAIT_MS_MAX;
    struct tag_query *query;

    if (agent->podman.version[0] == '\0') {
        agent->callbacks->on_tag(request->id, NULL, NULL, "it has no Podman with Quadlet", agent->data);
        return;
    }
    query = join(agent, request);
    if (query->request_count < ARRAY_SIZE(query->requests)) /* The leader has no more at a time. */
        query->requests[query->request_count++] =
            (struct tag_request){request->id, uv_now(agent->loop) + wait_ms};
    agent_wake_prepare(agent);
}

void agent_forget_tag_requests(struct agent *agent)
{
    for (struct tag_query *query = agent->podman.queries; query != NULL; query = query->next) {
        query->request_count = 0;
        agent_wake_prepare(agent);
    }
}

static uint64_t advance(struct agent *agent, struct tag_query *query)
{
    const uint64_t now_ms = uv_now(agent->loop);
    const size_t count = query->request_count;
    uint64_t next_ms = UINT64_MAX;
    const char *text;
    enum prepare_result result;

    if (query->outdated != NULL && image_pull_advance(query->outdated, &text) != PREPARE_WAITING)
        image_pull_free(TAKE_PTR(query->outdated));
    result = image_pull_advance(query->pull, &text);
    query->request_count = 0;
    for (size_t i = 0; i < count; i++) {
        const struct tag_request request = query->requests[i];

        if (result == PREPARE_WAITING && now_ms < request.until_ms) {
            query->requests[query->request_count++] = request;
            next_ms = request.until_ms < next_ms ? request.until_ms : next_ms;
        } else {
            agent->callbacks->on_tag(request.id,
                                     result == PREPARE_DONE ? image_pull_digest(query->pull) : NULL,
                                     result == PREPARE_DONE ? &image_pull_image(query->pull)->volumes : NULL,
                                     result == PREPARE_FAILED ? text : NULL, agent->data);
        }
        query->expires_ms = result == PREPARE_WAITING ? now_ms + KEEP_MS : now_ms;
    }
    if (query->request_count > 0)
        return next_ms;
    if (now_ms < query->expires_ms)
        return query->expires_ms;
    query_free(agent, query);
    return UINT64_MAX;
}

uint64_t tag_queries_advance(struct agent *agent)
{
    uint64_t next_ms = UINT64_MAX;
    struct tag_query *query, *next;

    DL_FOREACH_SAFE (agent->podman.queries, query, next) {
        const uint64_t due_ms = advance(agent, query);

        next_ms = due_ms < next_ms ? due_ms : next_ms;
    }
    return next_ms;
}

void tag_queries_close(struct agent *agent)
{
    while (agent->podman.queries != NULL)
        query_free(agent, agent->podman.queries);
}
