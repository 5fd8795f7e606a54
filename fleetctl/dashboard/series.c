/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/dashboard/series.h"

#include <pthread.h>
#include <sys/socket.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetctl/streams/stream.h"

#define SERVICE     "metrics"
#define VIEWER_PORT 7392
#define RESPONSE_MS 18000u /* The add-on gives up before this time, and the page after it. */
#define TURN_MS     1000u

struct dashboard_series {
    int stop_fd;
    pthread_mutex_t lock; /* For the members below. */
    struct ctl_api *api;
    struct channel *channel; /* NULL: there is no stream. */
    int own_fd, flows_fd; /* A pair of sockets. The channel copies between the second one and the stream. */
};

int dashboard_series_new(const struct ctl_options *options, int stop_fd, struct dashboard_series **ret,
                         struct err *err)
{
    struct ctl_api *api;
    const int r = ctl_api_new(options, &api, err);

    if (r < 0)
        return r;
    ctl_api_set_interrupt(api, stop_fd);
    *ret = NEW0(struct dashboard_series);
    (*ret)->api = api;
    (*ret)->stop_fd = stop_fd;
    pthread_mutex_init(&(*ret)->lock, NULL);
    return 0;
}

static void drop_stream(struct dashboard_series *series)
{
    if (series->channel == NULL)
        return;
    free(TAKE_PTR(series->channel));
    close(series->own_fd);
    close(series->flows_fd);
}

void dashboard_series_free(struct dashboard_series *series)
{
    if (series == NULL)
        return;
    drop_stream(series);
    ctl_api_free(series->api);
    pthread_mutex_destroy(&series->lock);
    free(series);
}

static int open_stream(struct dashboard_series *series, struct err *err)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:s, s:i}", "service", SERVICE, "port", VIEWER_PORT);
    const int r = ctl_api_upgrade(series->api, "viewer-streams", CHANNEL_PROTOCOL, body, err);
    int pair[2];

    if (r < 0)
        return r;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair) < 0)
        return err_set(err, -errno, "cannot create sockets: %m");
    series->own_fd = pair[0];
    series->flows_fd = pair[1];
    series->channel = ctl_stream_new(ctl_stream_io, series->api);
    for (int id = 0; id < FLOW_COUNT; id++)
        series->channel->flows[id].fd = series->flows_fd;
    channel_attach(series->channel, ctl_api_stream_fd(series->api));
    return 0;
}

static int read_line(struct dashboard_series *series, uint64_t deadline_ms, struct strbuf *line,
                     struct err *err)
{
    while (line->size == 0 || line->text[line->size - 1] != '\n') {
        struct pollfd fds[] = {{.fd = series->stop_fd, .events = POLLIN},
                               {.fd = series->own_fd, .events = POLLIN}};
        char bytes[16384];
        const ssize_t size = read(series->own_fd, bytes, sizeof bytes);

        if (size > 0)
            strbuf_add_bytes(line, bytes, (size_t)size);
        else if (ctl_stream_is_complete(series->channel) ||
                 channel_turn(series->channel, fds, ARRAY_SIZE(fds), TURN_MS) < 0)
            return err_set(err, -ECONNRESET, "the connection to " SERVICE ".service has broken");
        if (line->size > (size_t)API_REPLY_MAX)
            return err_set(err, -E2BIG, "the response of " SERVICE ".service is too large");
        if (fds[0].revents != 0 || now_ms() >= deadline_ms)
            return err_set(err, -ETIMEDOUT, SERVICE ".service has not responded in time");
    }
    return 0;
}

/* The caller owns *ret. After an error, there is no stream. */
static int exchange(struct dashboard_series *series, const char *request, uint64_t deadline_ms, char **ret,
                    struct err *err)
{
    _cleanup_(strbuf_done) struct strbuf line = {0};
    int r = series->channel == NULL ? open_stream(series, err) : 0;

    if (r >= 0 && dprintf(series->own_fd, "%s\n", request) < 0)
        r = err_set(err, -errno, "cannot send the queries: %m");
    if (r >= 0)
        r = read_line(series, deadline_ms, &line, err);
    if (r >= 0 && line.text[0] != '{') /* An error of fleet-stream. */
        r = err_set(err, -ECONNRESET, "%.*s", (int)line.size - 1, line.text);
    if (r < 0)
        drop_stream(series);
    else
        *ret = strbuf_take(&line);
    return r;
}

struct dashboard_reply dashboard_series_ask(struct dashboard_series *series, const json_t *queries)
{
    _cleanup_(freep) char *request = json_dumps(queries, JSON_COMPACT);
    const uint64_t deadline_ms = now_ms() + RESPONSE_MS;
    struct dashboard_reply reply = {.status = 200};
    struct err err = {0};
    int r = -ECONNRESET;

    pthread_mutex_lock(&series->lock);
    if (series->channel != NULL) /* It may have ended while it was idle. */
        r = exchange(series, request, deadline_ms, &reply.text, &err);
    if (r == -ECONNRESET)
        r = exchange(series, request, deadline_ms, &reply.text, &err);
    pthread_mutex_unlock(&series->lock);
    return r >= 0 ? reply
                  : dashboard_refuse(r == -ENOENT ? 404 : 502, DASHBOARD_UNREACHABLE, err_text(&err, r));
}
