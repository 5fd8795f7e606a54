/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/placement/cluster.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "fleetd/api/placement/cluster_view.h"
#include "fleetd/api/routes.h"
#include "protocol/limits.h"

#define ID_SIZE         8
#define WAIT_DEFAULT_MS 30000u
#define PAGES_IDLE_MS   30000u

/* The state of a large cluster is long. While the cluster changes all the time, clients that ask for the next
 * state at once get it after a pause, not with every change. The pause grows with the time that an
 * answer takes. All answers are also limited by the queue of reads. */
#define PAUSE_MS     50u
#define PAUSE_FACTOR 3u

/* A request that waits for a newer state. */
struct api_cluster_wait {
    uint64_t after, earliest_ms, deadline_ms;
};

/* The pages of an answer, all of the same moment. */
struct api_cluster_pages {
    char id[2 * ID_SIZE + 1];
    struct strlist pages;
    struct quota_client client;
    bool of_viewer;
    uint64_t until_ms;
    struct api_cluster_pages *prev, *next;
};

/* ---- pages ---- */

static void pages_free(struct api *api, struct api_cluster_pages *pages)
{
    DL_DELETE(api->cluster_pages, pages);
    strlist_done(&pages->pages);
    free(pages);
}

void api_cluster_forget(struct api *api)
{
    while (api->cluster_pages != NULL)
        pages_free(api, api->cluster_pages);
}

static int answer_page(struct api_request *request, const char *page)
{
    return api_answer(request, 200, CONTENT_TYPE_JSON, page, strlen(page));
}

/* Chooses the pages to drop in favour of 'newest', the last of the list: the oldest of the same client, or of
 * a viewer. So viewers cannot keep a scheduler from reading on. */
static struct api_cluster_pages *least_needed(const struct api *api, const struct api_cluster_pages *newest)
{
    struct api_cluster_pages *pages;

    DL_FOREACH (api->cluster_pages, pages)
        if (pages != newest && quota_same_client(&pages->client, &newest->client))
            return pages;
    DL_FOREACH (api->cluster_pages, pages)
        if (pages->of_viewer)
            return pages;
    return api->cluster_pages;
}

/* Answers with the first page, and keeps the others. */
static int answer_state(struct api_request *request, struct err *err)
{
    struct api *api = request->api;
    struct api_cluster_pages *pages = NEW0(struct api_cluster_pages), *other;
    const uint64_t begin_ms = api_now_ms(api);
    uint8_t id[ID_SIZE];
    uint64_t end_ms;
    size_t count;

    if (getrandom(id, sizeof id, 0) != (ssize_t)sizeof id)
        abort();
    id_to_hex(id, sizeof id, pages->id);
    api_cluster_print(request, api_query(request, "scheduler"), pages->id, &pages->pages);
    end_ms = api_now_ms(api);
    api->cluster_pause_ms = end_ms + PAUSE_FACTOR * (end_ms - begin_ms);
    pages->until_ms = end_ms + PAGES_IDLE_MS;
    pages->client = request->client;
    pages->of_viewer = request->caller.role == PKI_ROLE_VIEWER;
    DL_APPEND(api->cluster_pages, pages);
    answer_page(request, pages->pages.items[0]);
    DL_COUNT(api->cluster_pages, other, count);
    if (pages->pages.count == 1)
        pages_free(api, pages);
    else if (count > API_CLUSTER_PAGES_MAX)
        pages_free(api, least_needed(api, pages));
    return 0;
}

static int answer_next_page(struct api_request *request, const char *token)
{
    struct api *api = request->api;
    struct api_cluster_pages *pages;

    DL_FOREACH (api->cluster_pages, pages)
        for (size_t i = 1; i < pages->pages.count; i++) {
            _cleanup_(freep) char *name = xasprintf("%s-%zu", pages->id, i);

            if (!streq(name, token))
                continue;
            pages->until_ms = api_now_ms(api) + PAGES_IDLE_MS;
            return answer_page(request, pages->pages.items[i]);
        }
    return api_answer_error(request, 404, "the page token has expired: start again from the first page");
}

/* ---- waiting ---- */

static uint64_t due_ms(const struct api_request *request)
{
    const struct api_cluster_wait *wait = request->work;
    const uint64_t pause_ms = request->api->cluster_pause_ms;
    const uint64_t next_ms = wait->earliest_ms > pause_ms ? wait->earliest_ms : pause_ms;
    const bool is_newer = registry_version(api_registry(request)) > wait->after;

    return is_newer && next_ms < wait->deadline_ms ? next_ms : wait->deadline_ms;
}

void api_cluster_tick(struct api *api, uint64_t now_ms)
{
    struct api_cluster_pages *pages, *next;

    DL_FOREACH_SAFE (api->cluster_pages, pages, next)
        if (pages->until_ms <= now_ms)
            pages_free(api, pages);
}

uint64_t api_cluster_deadline_ms(const struct api *api)
{
    uint64_t deadline_ms = UINT64_MAX;

    for (const struct api_cluster_pages *pages = api->cluster_pages; pages != NULL; pages = pages->next)
        if (pages->until_ms < deadline_ms)
            deadline_ms = pages->until_ms;
    return deadline_ms;
}

/* ---- requests ---- */

int api_cluster_begin(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    struct api_cluster_wait *wait = api_work_new(request, sizeof *wait, free);
    const uint64_t now_ms = api_now_ms(request->api);
    uint64_t wait_ms = 0;
    int r = api_query_number(request, "after", UINT64_MAX, &wait->after, err);

    if (r >= 0)
        r = api_query_wait_ms(request, WAIT_DEFAULT_MS, &wait_ms, err);
    if (r < 0)
        return r;
    if (wait->after == UINT64_MAX) /* Not given. */
        wait_ms = 0;
    wait->deadline_ms = now_ms + wait_ms;
    wait->earliest_ms = now_ms + (wait_ms < PAUSE_MS ? wait_ms : PAUSE_MS);
    return 0;
}

/* After the barrier. */
int api_cluster_get(struct api_request *request, struct err *err)
{
    struct api *api = request->api;
    const char *token = api_query(request, "nextPageToken");

    if (token[0] != '\0')
        return answer_next_page(request, token);
    if (due_ms(request) <= api_now_ms(api))
        return answer_state(request, err);
    return api_request_sleep(request, API_SLEEPERS, due_ms, answer_state);
}
