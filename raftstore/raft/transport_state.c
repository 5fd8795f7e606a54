/* SPDX-License-Identifier: Apache-2.0 */
/* Callbacks that are due in the next turn of the loop, and the end of a transport. Also finds the transport
 * of a raft_io. */
#include <config.h>

#include "raftstore/raft/transport_state.h"

#include <assert.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"

/* All on one thread. */
static struct transport *installed;

void transport_register(struct transport *net)
{
    LL_PREPEND(installed, net);
}

void transport_unregister(struct transport *net)
{
    LL_DELETE(installed, net);
}

struct transport *transport_of(struct raft_io *io)
{
    struct transport *net;

    LL_FOREACH (installed, net) {
        if (net->io == io)
            return net;
    }
    assert(false);
    return NULL;
}

static void on_idle_closed(uv_handle_t *handle)
{
    struct transport *net = handle->data;

    net->idle_closed = true;
    transport_unregister(net);
    net->close_cb(net->io); /* This may free 'net'. */
}

void transport_maybe_closed(struct transport *net)
{
    if (net->closing && net->io_closed && net->links == NULL && net->inquiries == NULL &&
        !uv_is_active((uv_handle_t *)&net->idle) && !uv_is_closing((uv_handle_t *)&net->idle))
        uv_close((uv_handle_t *)&net->idle, on_idle_closed);
}

static void on_idle(uv_idle_t *idle)
{
    struct transport *net = idle->data;
    struct completion *completion, *due = TAKE_PTR(net->completions);

    net->completions_end = &net->completions;
    while ((completion = due) != NULL) {
        due = completion->next;
        completion->cb(completion->req, completion->status);
        free(completion);
    }
    if (net->completions == NULL)
        uv_idle_stop(idle);
    transport_maybe_closed(net);
}

void transport_io_closed(struct raft_io *io)
{
    struct transport *net = transport_of(io);

    if (net->io_closed)
        return;
    net->io_closed = true;
    uv_idle_start(&net->idle, on_idle);
}

void transport_complete(struct transport *net, struct raft_io_send *req, raft_io_send_cb cb, int status)
{
    struct completion *completion;

    /* Nobody waits for the result, and 'req' may be freed at any time (raft_transfer). */
    if (cb == NULL)
        return;
    completion = NEW0(struct completion);
    completion->req = req;
    completion->cb = cb;
    completion->status = status;
    *net->completions_end = completion;
    net->completions_end = &completion->next;
    uv_idle_start(&net->idle, on_idle);
}
