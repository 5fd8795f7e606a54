/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/dashboard/upstream.h"

#include <poll.h>
#include <pthread.h>
#include <time.h>

#include "base/alloc.h"
#include "base/str.h"
#include "fleetctl/client/api.h"

#define CONNECTIONS_MAX 3
#define WAITS_MAX       (CONNECTIONS_MAX - 1)
#define WAIT_MS_MAX     10000u /* A wait keeps its connection even if all its tabs have left. */
#define PAUSE_MS        1000u  /* For a wait that has no connection to wait on. */
#define MACHINES_MS     10000u /* Added to the request timeout, because fleetd may ask other machines. */

struct wait {
    char *key; /* Path and body. */
    unsigned reader_count;
    bool has_ended;
    struct dashboard_reply reply;
};

struct dashboard_upstream {
    const struct ctl_options *options;
    int stop_fd;
    struct ctl_api *clients[CONNECTIONS_MAX];
    pthread_mutex_t lock;   /* For the members below, and for each struct wait. */
    pthread_cond_t changed; /* A client is free, or a wait has ended. */
    bool is_busy[CONNECTIONS_MAX];
    struct wait *waits[WAITS_MAX]; /* Those in progress; NULL: a free place. */
};

int dashboard_upstream_new(const struct ctl_options *options, int stop_fd, struct dashboard_upstream **ret,
                           struct err *err)
{
    _cleanup_(dashboard_upstream_freep) struct dashboard_upstream *upstream = NEW0(struct dashboard_upstream);

    upstream->options = options;
    upstream->stop_fd = stop_fd;
    pthread_mutex_init(&upstream->lock, NULL);
    pthread_cond_init(&upstream->changed, NULL);
    for (size_t i = 0; i < CONNECTIONS_MAX; i++) {
        const int r = ctl_api_new(options, &upstream->clients[i], err);

        if (r < 0)
            return r;
        ctl_api_set_interrupt(upstream->clients[i], stop_fd);
    }
    *ret = TAKE_PTR(upstream);
    return 0;
}

void dashboard_upstream_free(struct dashboard_upstream *upstream)
{
    if (upstream == NULL)
        return;
    for (size_t i = 0; i < CONNECTIONS_MAX; i++)
        ctl_api_free(upstream->clients[i]);
    pthread_cond_destroy(&upstream->changed);
    pthread_mutex_destroy(&upstream->lock);
    free(upstream);
}

int dashboard_upstream_check(struct dashboard_upstream *upstream, struct err *err)
{
    return ctl_api_call(upstream->clients[0], "GET", "status", NULL, 0, NULL, err);
}

/* ---- one request ---- */

/* Returns the index of a client that is now the caller's, or -EBUSY after the request timeout. The first free
 * one is taken, so that no further connection is opened without need. */
static int take_client(struct dashboard_upstream *upstream)
{
    struct timespec until;
    int index = -EBUSY;

    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += (time_t)(upstream->options->request_timeout_ms / 1000 + 1);
    pthread_mutex_lock(&upstream->lock);
    do
        for (int i = 0; i < CONNECTIONS_MAX && index < 0; i++)
            if (!upstream->is_busy[i]) {
                upstream->is_busy[i] = true;
                index = i;
            }
    while (index < 0 &&
           pthread_cond_clockwait(&upstream->changed, &upstream->lock, CLOCK_MONOTONIC, &until) == 0);
    pthread_mutex_unlock(&upstream->lock);
    return index;
}

static void return_client(struct dashboard_upstream *upstream, int index)
{
    pthread_mutex_lock(&upstream->lock);
    upstream->is_busy[index] = false;
    pthread_cond_broadcast(&upstream->changed);
    pthread_mutex_unlock(&upstream->lock);
}

static struct dashboard_reply ask(struct ctl_api *client, const struct dashboard_call *call, uint64_t wait_ms)
{
    _cleanup_(json_decrefp) json_t *body = json_deep_copy(call->body), *answer = NULL;
    _cleanup_(strbuf_done) struct strbuf path = {0};
    struct err err = {0};
    unsigned status;
    int r;

    strbuf_add(&path, call->path);
    if (call->wait_ms > 0 && body != NULL)
        json_object_set_new(body, DASHBOARD_WAIT_KEY, json_integer((json_int_t)wait_ms));
    else if (call->wait_ms > 0)
        strbuf_addf(&path, "%c" DASHBOARD_WAIT_KEY "=%u", strchr(call->path, '?') != NULL ? '&' : '?',
                    (unsigned)wait_ms);
    r = ctl_api_call(client, call->method, path.text, body, wait_ms + MACHINES_MS, &answer, &err);
    status = ctl_api_status(client);
    if (r == 0)
        return dashboard_reply_json(status, answer);
    if (status >= 400 && r != -ENOTCONN && r != -ETIMEDOUT)
        return dashboard_reply_error(status, ctl_api_reason(client), ctl_api_detail(client),
                                     err_text(&err, r));
    return dashboard_refuse(502, DASHBOARD_UNREACHABLE, err_text(&err, r));
}

/* Whether the dashboard ends within this time. */
static bool stops_within(const struct dashboard_upstream *upstream, uint64_t ms)
{
    return poll(&(struct pollfd){.fd = upstream->stop_fd, .events = POLLIN}, 1, (int)ms) > 0;
}

static struct dashboard_reply pass_alone(struct dashboard_upstream *upstream,
                                         const struct dashboard_call *call, uint64_t wait_ms)
{
    const int index = take_client(upstream);
    struct dashboard_reply reply;

    if (index < 0)
        return dashboard_refuse(503, DASHBOARD_BUSY, "all connections to fleetd are busy: try again");
    reply = stops_within(upstream, 0)
                ? dashboard_refuse(502, DASHBOARD_UNREACHABLE, "fleetctl dashboard has ended")
                : ask(upstream->clients[index], call, wait_ms);
    return_client(upstream, index);
    return reply;
}

/* ---- waits ---- */

/* Returns the place of the wait with this key, else a free place, else NULL. Needs the lock. */
static struct wait **find_place(struct dashboard_upstream *upstream, const char *key)
{
    struct wait **free_place = NULL;

    for (struct wait **place = upstream->waits; place < upstream->waits + WAITS_MAX; place++)
        if (*place == NULL)
            free_place = place;
        else if (streq((*place)->key, key))
            return place;
    return free_place;
}

/* Returns the response of the wait at 'place'. Its first reader sends the request, and its last reader frees
 * it. Needs the lock, and releases it while it waits. */
static struct dashboard_reply read_wait(struct dashboard_upstream *upstream, struct wait **place,
                                        const struct dashboard_call *call)
{
    struct wait *wait = *place;
    struct dashboard_reply reply;

    if (wait->reader_count++ == 0) {
        pthread_mutex_unlock(&upstream->lock);
        reply = pass_alone(upstream, call, call->wait_ms < WAIT_MS_MAX ? call->wait_ms : WAIT_MS_MAX);
        pthread_mutex_lock(&upstream->lock);
        wait->reply = reply;
        wait->has_ended = true;
        *place = NULL;
        pthread_cond_broadcast(&upstream->changed);
    }
    while (!wait->has_ended)
        pthread_cond_wait(&upstream->changed, &upstream->lock);
    reply = wait->reply;
    if (--wait->reader_count > 0)
        return (struct dashboard_reply){reply.status, xstrdup(reply.text)};
    free(wait->key);
    free(wait);
    return reply;
}

static struct dashboard_reply pass_wait(struct dashboard_upstream *upstream,
                                        const struct dashboard_call *call)
{
    _cleanup_(freep) char *body = json_dumps(call->body, JSON_COMPACT | JSON_SORT_KEYS);
    _cleanup_(freep) char *key = xasprintf("%s %s", call->path, body != NULL ? body : "");
    struct dashboard_reply reply = {0};
    struct wait **place;

    pthread_mutex_lock(&upstream->lock);
    place = find_place(upstream, key);
    if (place != NULL && *place == NULL) {
        *place = NEW0(struct wait);
        (*place)->key = TAKE_PTR(key);
    }
    if (place != NULL)
        reply = read_wait(upstream, place, call);
    pthread_mutex_unlock(&upstream->lock);
    if (place != NULL)
        return reply;
    stops_within(upstream, call->wait_ms < PAUSE_MS ? call->wait_ms : PAUSE_MS);
    return pass_alone(upstream, call, 0);
}

struct dashboard_reply dashboard_upstream_pass(struct dashboard_upstream *upstream,
                                               const struct dashboard_call *call)
{
    return call->wait_ms > 0 ? pass_wait(upstream, call) : pass_alone(upstream, call, 0);
}
