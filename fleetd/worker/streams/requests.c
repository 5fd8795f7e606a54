/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/streams/requests.h"

#include <errno.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/worker/pipe/message.h"
#include "protocol/channel.h"
#include "protocol/decode.h"
#include "protocol/pipe.h"
#include "raftstore/registry/feature_level.h"

#define HELPER_SOCKET "/run/fleet-stream.sock" /* As in data/fleet-stream.socket. */
#define CHECK_MS      5000u
/* Streams to ViewerPort=. Each has a process, and operators need the other slots. */
#define VIEWERS_MAX 32u

struct far_end {
    struct stream_requests *requests;
    Fleet__StreamRequest *request;
    struct stream *stream;
    struct far_end *prev, *next;
};

static void far_end_free(struct far_end *end)
{
    DL_DELETE(end->requests->all, end);
    decode_free(end->request);
    free(end);
}

/* Never blocks: the request fits into the buffer of a new socket. */
static int on_open(void *data, struct err *err)
{
    const Fleet__StreamRequest *request = ((struct far_end *)data)->request;
    const Fleet__PipeRequest *pipe = request->pipe;
    _cleanup_(closep) int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = HELPER_SOCKET};
    int r;

    if (pipe != NULL && !pipe_id_is_valid(pipe->id))
        return err_set(err, -EINVAL, "the stream has no valid pipe ID");
    if (pipe != NULL)
        snprintf(address.sun_path, sizeof address.sun_path, PIPE_DIRECTORY "/%s/" PIPE_SOCKET, pipe->id);
    if (fd < 0 || connect(fd, (const struct sockaddr *)&address, sizeof address) < 0)
        r = -errno;
    else
        r = pipe_message_send(fd, pipe != NULL ? &pipe->base : &request->base);
    if (r < 0)
        return err_set(err, r, "%s: %s%s", address.sun_path, strerror(-r),
                       pipe != NULL ? "" : "; check \"systemctl status fleet-stream.socket\" there");
    return TAKE_FD(fd);
}

static void on_end(const char *why, void *data)
{
    far_end_free(data);
}

/* The oldest stream gives way, so that idle ones shut no viewer out. */
static void limit_viewers(struct stream_requests *requests)
{
    struct far_end *oldest = NULL;
    unsigned count = 0;

    for (struct far_end *end = requests->all; end != NULL; end = end->next)
        if (end->request->for_viewers && count++ == 0)
            oldest = end;
    if (count <= VIEWERS_MAX)
        return;
    stream_close(oldest->stream);
    far_end_free(oldest);
}

void stream_request_expect(struct stream_requests *requests, struct streams *streams,
                           const Fleet__StreamRequest *request)
{
    static const struct stream_callbacks callbacks = {.on_open = on_open, .on_end = on_end};
    struct far_end *end = NEW0(struct far_end);

    end->requests = requests;
    end->request = decode_copy(request);
    end->stream = stream_expect(streams, request->peer, &callbacks, end);
    DL_APPEND(requests->all, end);
    limit_viewers(requests);
}

/* Sends one message. Returns the first stream that did not fit. */
static const struct far_end *send_checks(const struct far_end *end, struct uplink *uplink)
{
    Fleet__StreamCheck checks[STREAM_CHECKS_MAX], *list[STREAM_CHECKS_MAX];
    Fleet__StreamChecks message = FLEET__STREAM_CHECKS__INIT;

    for (message.checks = list; end != NULL && message.n_checks < STREAM_CHECKS_MAX; end = end->next) {
        Fleet__StreamCheck *check = &checks[message.n_checks];

        if (end->request->caller == NULL) /* An older leader has granted it. */
            continue;
        fleet__stream_check__init(check);
        check->id = end->request->peer->id;
        check->machine_id = end->request->peer->machine_id;
        check->key = end->request->peer->key;
        check->caller = end->request->caller;
        check->for_viewers = end->request->for_viewers;
        list[message.n_checks++] = check;
    }
    if (message.n_checks > 0)
        uplink_send(uplink, SESSION_UP(STREAM_CHECKS, .stream_checks = &message));
    return end;
}

void stream_requests_check(struct stream_requests *requests, struct uplink *uplink, uint64_t now_ms)
{
    if (now_ms < requests->check_ms || !uplink_is_open(uplink) ||
        uplink_leader_level(uplink) < FEATURE_LEVEL_STREAM_CHECKS)
        return;
    requests->check_ms = now_ms + CHECK_MS;
    for (const struct far_end *end = requests->all; end != NULL;)
        end = send_checks(end, uplink);
}

void stream_requests_end(struct stream_requests *requests, const Fleet__StreamEnd *refusal)
{
    struct far_end *end = requests->all;

    while (end != NULL && !streq(end->request->peer->id, refusal->id))
        end = end->next;
    if (end == NULL)
        return;
    log_notice("Ending a stream from machine %s to %s: %s", end->request->peer->machine_id,
               end->request->unit, refusal->reason);
    stream_close(end->stream);
    far_end_free(end);
}
