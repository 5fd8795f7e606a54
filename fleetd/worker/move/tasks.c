/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/move/tasks.h"

#include <sys/socket.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/worker/move/query.h"
#include "fleetd/worker/state.h"
#include "protocol/decode.h"
#include "protocol/move_task.h"

struct move_stream {
    struct worker *worker;
    Fleet__HostRequest *request;
    struct stream *stream;
    bool has_begun; /* The query replies. */
    struct move_stream *prev, *next;
};

static void refuse(struct worker *worker, uint64_t id, const char *why)
{
    Fleet__HostReply reply = FLEET__HOST_REPLY__INIT;

    reply.id = id;
    reply.error = (char *)why;
    if (worker->uplink != NULL)
        uplink_send(worker->uplink, SESSION_UP(HOST_REPLY, .host_reply = &reply));
}

static int on_open(void *data, struct err *err)
{
    struct move_stream *entry = data;
    int ends[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
        return err_set(err, -errno, "cannot create a socket: %s", strerror(errno));
    entry->has_begun = true;
    unit_queries_begin_with_stream(entry->worker->queries, entry->request, ends[0]);
    return ends[1];
}

/* 'why' is NULL if the leader expects no reply. */
static void on_end(const char *why, void *data)
{
    _cleanup_(freep) struct move_stream *entry = data;
    _cleanup_(freep) char *text = xasprintf("there is no connection between the machines: %s", why ?: "");

    DL_DELETE(entry->worker->move_streams, entry);
    if (!entry->has_begun && why != NULL)
        refuse(entry->worker, entry->request->id, text);
    decode_free(entry->request);
}

static void break_stream(struct move_stream *entry, const char *why)
{
    stream_close(entry->stream);
    on_end(why, entry);
}

void move_tasks_begin(struct worker *worker, const Fleet__HostRequest *request)
{
    static const struct stream_callbacks callbacks = {.on_open = on_open, .on_end = on_end};
    const Fleet__MoveTask *task = request->move;
    struct move_stream *entry;

    if (task == NULL || move_task_has_stream(task->kind) != (task->peer != NULL) ||
        worker->config->systemd_user) {
        refuse(worker, request->id, "its fleetd cannot do this task of a move");
        return;
    }
    worker->last_rounds.has_mirrors |= task->mirror_id != 0;
    for (entry = worker->move_streams; entry != NULL; entry = entry->next)
        if (move_query_queue(entry->request->move) == move_query_queue(task))
            break;
    if (entry != NULL && task->kind != MOVE_TASK_PROGRESS)
        break_stream(entry, "the move has a later task");
    if (task->peer == NULL) {
        unit_queries_begin(worker->queries, request);
        return;
    }
    entry = NEW0(struct move_stream);
    entry->worker = worker;
    entry->request = decode_copy(request);
    entry->stream = move_task_receives(task->kind)
                        ? stream_expect(&worker->streams, task->peer, &callbacks, entry)
                        : stream_dial(&worker->streams, task->peer, &callbacks, entry);
    DL_APPEND(worker->move_streams, entry);
}

void move_tasks_cancel_all(struct worker *worker)
{
    struct move_stream *entry, *next;

    DL_FOREACH_SAFE (worker->move_streams, entry, next)
        break_stream(entry, NULL);
}
