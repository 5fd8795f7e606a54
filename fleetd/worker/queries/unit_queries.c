/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/queries/unit_queries.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/heap.h"
#include "base/str.h"
#include "fleetd/http/json.h"
#include "fleetd/worker/move/query.h"
#include "fleetd/worker/pipe/query.h"
#include "fleetd/worker/queries/unit_answers.h"
#include "protocol/decode.h"
#include "protocol/limits.h"
#include "protocol/pipe.h"

/* A question, with a thread of its own. The thread owns 'text', 'pipe' and 'err' until it has put the
 * question on the list of finished ones. */
struct unit_query {
    struct unit_queries *queries;
    Fleet__HostRequest *request;
    bool user;
    int cancel_fd; /* -1: the thread was not started. */
    int stream_fd; /* Of a move's task; or -1. */
    bool cancelled;
    pthread_t thread;
    char *text; /* NULL: there is 'pipe', or 'err' says why not. */
    size_t size;
    Fleet__PipeReply *pipe;
    struct err err;
    bool is_inhibited; /* As in HostReply. */
    struct unit_query *prev, *next;
    struct unit_query *done_next;
};

struct unit_queries {
    bool user;
    unit_queries_reply *reply;
    void *data;
    uv_async_t async;
    struct unit_query *running;
    unsigned count;
    pthread_mutex_t lock; /* Protects 'done'. */
    struct unit_query *done;
    bool closing;
    void (*closed)(void *data);
    void *closed_data;
};

/* ---- in the thread ---- */

static int answer(struct unit_query *query)
{
    _cleanup_(http_json_decrefp) json_t *json = NULL;
    size_t max = UNIT_ANSWER_MAX;
    int r = query->request->question == FLEET__HOST_QUESTION__HOST_QUESTION_MOVE
                ? move_query(query->request, query->stream_fd, query->cancel_fd, &json, &query->err)
                : unit_answer(query->request, query->user, query->cancel_fd, &json, &max, &query->err);

    if (r < 0)
        return r;
    query->text = http_json_print(json, &query->size);
    if (query->size > max) {
        free(TAKE_PTR(query->text));
        return err_set(&query->err, -E2BIG, "its response has %zu bytes, the limit is %zu", query->size, max);
    }
    return 0;
}

/* The loop owns the query from now on. */
static void hand_back(struct unit_query *query)
{
    struct unit_queries *queries = query->queries;

    pthread_mutex_lock(&queries->lock);
    LL_PREPEND2(queries->done, query, done_next);
    pthread_mutex_unlock(&queries->lock);
    uv_async_send(&queries->async);
}

static void *run(void *data)
{
    struct unit_query *query = data;
    const int r =
        query->request->question == FLEET__HOST_QUESTION__HOST_QUESTION_PIPE
            ? pipe_query(PIPE_DIRECTORY, query->request->pipe, query->cancel_fd, &query->pipe, &query->err)
            : answer(query);

    query->is_inhibited =
        r == -EAGAIN && query->request->question == FLEET__HOST_QUESTION__HOST_QUESTION_REBOOT;
    if (r < 0 && query->err.text[0] == '\0')
        err_set(&query->err, r, "%s", err_text(&query->err, r));
    hand_back(query);
    return NULL;
}

/* ---- on the loop ---- */

static void query_free(struct unit_query *query)
{
    decode_free(query->request);
    closep(&query->cancel_fd);
    closep(&query->stream_fd);
    free(query->text);
    if (query->pipe != NULL)
        decode_free(query->pipe);
    free(query);
}

static void send_reply(struct unit_query *query)
{
    Fleet__HostReply reply = FLEET__HOST_REPLY__INIT;

    reply.id = query->request->id;
    reply.inhibited = query->is_inhibited;
    if (query->text != NULL)
        reply.json = (ProtobufCBinaryData){.len = query->size, .data = (uint8_t *)query->text};
    else if (query->pipe != NULL)
        reply.pipe = query->pipe;
    else
        reply.error = query->err.text;
    query->queries->reply(&reply, query->queries->data);
}

static void on_async_closed(uv_handle_t *handle)
{
    struct unit_queries *queries = handle->data;
    void (*closed)(void *) = queries->closed;
    void *closed_data = queries->closed_data;

    pthread_mutex_destroy(&queries->lock);
    free(queries);
    closed(closed_data);
}

static void close_if_idle(struct unit_queries *queries)
{
    if (queries->closing && queries->running == NULL && !uv_is_closing((uv_handle_t *)&queries->async))
        uv_close((uv_handle_t *)&queries->async, on_async_closed);
}

static void finish(struct unit_query *query)
{
    struct unit_queries *queries = query->queries;

    if (query->cancel_fd >= 0)
        pthread_join(query->thread, NULL);
    DL_DELETE(queries->running, query);
    queries->count--;
    if (!query->cancelled)
        send_reply(query);
    query_free(query);
}

static void on_async(uv_async_t *async)
{
    struct unit_queries *queries = async->data;
    struct unit_query *done, *query, *next;

    pthread_mutex_lock(&queries->lock);
    done = TAKE_PTR(queries->done);
    pthread_mutex_unlock(&queries->lock);
    LL_FOREACH_SAFE2 (done, query, next, done_next)
        finish(query);
    close_if_idle(queries);
}

static int start(struct unit_query *query)
{
    int r;

    query->cancel_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (query->cancel_fd < 0)
        return -errno;
    r = pthread_create(&query->thread, NULL, run, query);
    if (r != 0)
        closep(&query->cancel_fd);
    return -r;
}

/* Refuses the question later, from the loop, because the reply must not come inside unit_queries_begin(). */
static void refuse(struct unit_query *query, int r, const char *why)
{
    query->cancel_fd = -1;
    err_set(&query->err, r, "%s", why);
    hand_back(query);
}

void unit_queries_begin_with_stream(struct unit_queries *queries, const Fleet__HostRequest *request,
                                    int stream_fd)
{
    struct unit_query *query = NEW0(struct unit_query);
    int r;

    assert(!queries->closing);
    if (request->question == FLEET__HOST_QUESTION__HOST_QUESTION_PIPE)
        heap_keep_blocks();
    query->queries = queries;
    query->user = queries->user;
    query->stream_fd = stream_fd;
    query->cancel_fd = -1;
    query->request = decode_copy(request);
    DL_APPEND(queries->running, query);
    /* The leader keeps the limit, but cancelled queries count here until their threads end. They must not
     * keep an action out. */
    if (++queries->count >
        (request->question == FLEET__HOST_QUESTION__HOST_QUESTION_ORDER ? 2 : 1) * HOST_QUESTIONS_MAX) {
        refuse(query, -EBUSY, "it is busy with too many queries: try again");
        return;
    }
    r = start(query);
    if (r < 0)
        refuse(query, r, "it cannot start a thread for the query: too many processes?");
}

void unit_queries_begin(struct unit_queries *queries, const Fleet__HostRequest *request)
{
    unit_queries_begin_with_stream(queries, request, -1);
}

static void cancel(struct unit_query *query)
{
    if (query->cancelled)
        return;
    query->cancelled = true;
    if (query->cancel_fd >= 0)
        eventfd_write(query->cancel_fd, 1);
}

void unit_queries_cancel(struct unit_queries *queries, uint64_t id)
{
    struct unit_query *query;

    DL_FOREACH (queries->running, query)
        if (query->request->id == id)
            cancel(query);
}

void unit_queries_cancel_all(struct unit_queries *queries)
{
    struct unit_query *query;

    DL_FOREACH (queries->running, query)
        cancel(query);
}

struct unit_queries *unit_queries_new(uv_loop_t *loop, bool user, unit_queries_reply *reply, void *data)
{
    struct unit_queries *queries = NEW0(struct unit_queries);

    queries->user = user;
    queries->reply = reply;
    queries->data = data;
    pthread_mutex_init(&queries->lock, NULL);
    uv_async_init(loop, &queries->async, on_async);
    queries->async.data = queries;
    return queries;
}

void unit_queries_close(struct unit_queries *queries, void (*done)(void *data), void *data)
{
    queries->closing = true;
    queries->closed = done;
    queries->closed_data = data;
    unit_queries_cancel_all(queries);
    close_if_idle(queries);
}
