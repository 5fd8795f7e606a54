/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/health/url_watch.h"

#include <assert.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/health/url_fetch.h"
#include "fleetd/agent/ports/port_map.h"
#include "protocol/url_probe.h"

#define REQUESTS_MAX                                                                       \
    4u /* At a time. A slow page holds up no other one, and a small server is not flooded. \
        */

struct watched_url {
    struct url_watch *watch;
    char *text;
    struct url_response response;
    struct url_fetch *request; /* NULL: none is under way. */
    uint64_t asked_ms;         /* When the last request began. */
    uint64_t since_ms;         /* When its time to serve began. */
    uint64_t due_ms;           /* Of the next request; UINT64_MAX: one is under way. */
};

struct url_watch {
    uv_timer_t timer;
    char *address;
    struct visit site; /* Each visit begins as a copy of this one. Its routes have the order of 'urls'. */
    struct time_to_serve time;
    uint64_t watch_ms;   /* UpdateWatchSec= */
    uint64_t confirm_ms; /* When the first page is requested once more. */
    void (*on_change)(void *data);
    void *data;
    size_t count;
    struct watched_url urls[];
};

static void on_timer(uv_timer_t *timer);

static void wake(struct url_watch *watch)
{
    uv_timer_start(&watch->timer, on_timer, 0, 0);
}

/* A URL that had served gets a whole time to serve again. */
static bool has_become_worse(unsigned before, unsigned now)
{
    return (url_status_is_page(before) && !url_status_is_page(now)) ||
           (url_status_is_served(before) && !url_status_is_served(now));
}

static void on_response(unsigned status, void *data)
{
    struct watched_url *url = data;
    struct url_watch *watch = url->watch;
    const struct url_response before = url->response;
    const uint64_t now_ms = uv_now(watch->timer.loop);

    url->request = NULL;
    if (has_become_worse(before.status, status))
        url->since_ms = now_ms;
    url->response = (struct url_response){
        .status = (uint16_t)status,
        .is_late =
            !url_status_is_page(status) && now_ms - url->since_ms >= url_patience_ms(watch->time, status),
        .is_slow = now_ms - url->asked_ms > URL_RESPONSE_SLOW_MS,
        .has_served = before.has_served || url_status_is_served(status),
    };
    url->due_ms = now_ms + url_pause_ms(watch->time, url->response, now_ms - url->since_ms);
    if (url_status_is_page(status) && now_ms < watch->confirm_ms)
        url->due_ms = MIN(url->due_ms, watch->confirm_ms);
    else if (url_status_is_page(status) && !url_status_is_page(before.status) && url->response.is_slow)
        url->due_ms = now_ms; /* A first page is often slower than the next. */
    wake(watch);
    if (!url_response_equals(before, url->response))
        watch->on_change(watch->data);
}

static void ask(struct url_watch *watch, size_t index)
{
    struct watched_url *url = &watch->urls[index];
    _cleanup_(visit_done) struct visit visit = {.forwarded_for = URL_PROBE_SOURCE};

    for (size_t i = 0; i < watch->site.route_count; i++) {
        const struct visit_route *route = &watch->site.routes[i];

        visit_add_route(&visit, route->is_https, route->name, route->path, route->port);
    }
    strlist_copy(&visit.foreign, &watch->site.foreign);
    visit_begin(&visit, index);
    url->asked_ms = uv_now(watch->timer.loop);
    url->due_ms = UINT64_MAX;
    url->request = url_fetch_start(watch->timer.loop, watch->address, &visit, on_response, url);
}

/* The URL whose request is due first; NULL: none, or too many are under way. */
static struct watched_url *find_next(struct url_watch *watch)
{
    struct watched_url *next = NULL;
    unsigned open = 0;

    for (size_t i = 0; i < watch->count; i++) {
        struct watched_url *url = &watch->urls[i];

        open += url->request != NULL;
        if (url->due_ms != UINT64_MAX && (next == NULL || url->due_ms < next->due_ms))
            next = url;
    }
    return open < REQUESTS_MAX ? next : NULL;
}

/* A URL that has hung for a whole request is late at the end of its time, and not only after the next one.
 * Returns when that is. */
static uint64_t review_hanging(struct watched_url *url, uint64_t now_ms)
{
    const uint64_t end_ms = url->since_ms + url_patience_ms(url->watch->time, URL_STATUS_TIMED_OUT);

    if (url->response.status != URL_STATUS_TIMED_OUT || url->response.is_late)
        return UINT64_MAX;
    if (now_ms < end_ms)
        return end_ms;
    url->response.is_late = true;
    url->watch->on_change(url->watch->data);
    return UINT64_MAX;
}

static void on_timer(uv_timer_t *timer)
{
    struct url_watch *watch = timer->data;
    const uint64_t now_ms = uv_now(timer->loop);
    struct watched_url *next;
    uint64_t due_ms;

    while ((next = find_next(watch)) != NULL && next->due_ms <= now_ms)
        ask(watch, (size_t)(next - watch->urls));
    due_ms = next != NULL ? next->due_ms : UINT64_MAX;
    for (size_t i = 0; i < watch->count; i++) {
        const uint64_t late_ms = review_hanging(&watch->urls[i], now_ms);

        due_ms = MIN(due_ms, late_ms);
    }
    if (due_ms != UINT64_MAX)
        uv_timer_start(timer, on_timer, due_ms - now_ms, 0);
}

void url_watch_restart(struct url_watch *watch, struct time_to_serve time)
{
    if (time.ms > watch->time.ms)
        watch->time = time;
    /* A program may give a page while it starts, and fail afterwards. That shows before its watch ends. */
    watch->confirm_ms = uv_now(watch->timer.loop) + watch->watch_ms / 4 * 3;
    for (size_t i = 0; i < watch->count; i++) {
        struct watched_url *url = &watch->urls[i];

        url_fetch_cancel(TAKE_PTR(url->request));
        url->response = (struct url_response){0};
        url->since_ms = url->due_ms = uv_now(watch->timer.loop);
    }
    wake(watch);
}

void url_watch_ask_again(struct url_watch *watch)
{
    for (size_t i = 0; i < watch->count; i++) {
        struct watched_url *url = &watch->urls[i];

        url->response.is_stale = true;
        if (url->request == NULL)
            url->due_ms = uv_now(watch->timer.loop);
    }
    wake(watch);
}

struct url_watch *url_watch_new(const struct url_watch_config *config)
{
    const struct publish_rules *rules = &config->requirements->publish;
    const size_t count = visit_url_count(rules);
    struct url_watch *watch = xcalloc(1, sizeof *watch + count * sizeof watch->urls[0]);

    assert(count <= PUBLISHED_URLS_MAX);
    watch->address = xstrdup(config->address);
    watch->on_change = config->on_change;
    watch->data = config->data;
    watch->watch_ms = config->requirements->update.watch_ms;
    watch->count = count;
    visit_add_unit(&watch->site, config->requirements);
    for (size_t i = 0; i < config->order->n_foreign; i++)
        strlist_add(&watch->site.foreign, config->order->foreign[i]);
    for (size_t i = 0; i < count; i++) {
        struct visit_route *route = &watch->site.routes[i];

        route->port = port_map_find(config->ports, route->port) ?: route->port;
        watch->urls[i] = (struct watched_url){.watch = watch, .text = published_url_text(&rules->urls[i])};
    }
    uv_timer_init(config->loop, &watch->timer);
    watch->timer.data = watch;
    url_watch_restart(watch, config->requirements->time_to_serve);
    return watch;
}

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

void url_watch_free(struct url_watch *watch)
{
    if (watch == NULL)
        return;
    for (size_t i = 0; i < watch->count; i++) {
        url_fetch_cancel(watch->urls[i].request);
        free(watch->urls[i].text);
    }
    visit_done(&watch->site);
    free(watch->address);
    uv_close((uv_handle_t *)&watch->timer, on_closed);
}

size_t url_watch_count(const struct url_watch *watch)
{
    return watch->count;
}

struct url_response url_watch_response(const struct url_watch *watch, size_t index)
{
    assert(index < watch->count);
    return watch->urls[index].response;
}

enum url_standing url_watch_standing(const struct url_watch *watch, uint64_t urls, char **ret_why)
{
    const struct watched_url *found = NULL;
    enum url_standing worst = URL_PASSED;

    for (size_t i = 0; i < watch->count; i++) {
        const enum url_standing standing = url_response_standing(watch->urls[i].response);

        if ((urls & UINT64_C(1) << i) != 0 && standing > worst) {
            worst = standing;
            found = &watch->urls[i];
        }
    }
    if (found != NULL && ret_why != NULL) {
        _cleanup_(freep) char *status = url_status_text(found->response.status);

        *ret_why = xasprintf("%s %s", found->text, status);
    }
    return worst;
}
