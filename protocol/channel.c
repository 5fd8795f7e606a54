/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "protocol/channel.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/times.h"

#define PING_MS    5000u
#define SILENT_MS  60000u
#define CHUNK_SIZE ((size_t)256 * 1024)
#define PIPE_SIZE  ((size_t)1024 * 1024) /* The most that an unprivileged process can ask for. */

enum frame_type {
    FRAME_RESUME,  /* The receiver's first frame: it has all bytes before this offset. */
    FRAME_WRITTEN, /* The receiver has written out all bytes before this offset. */
    FRAME_DATA,    /* This many bytes follow. */
    FRAME_END,
    FRAME_NOTE,
};

static bool sends(const struct channel *channel, unsigned id)
{
    return channel->is_client == (id == FLOW_INPUT);
}

ssize_t channel_plain_io(int fd, void *bytes, size_t size, bool writes, void *data)
{
    const ssize_t n = writes ? write(fd, bytes, size) : read(fd, bytes, size);

    return n >= 0 ? n : errno == EINTR ? -EAGAIN : -errno;
}

/* Moves up to 'size' bytes between 'fd' and the ring at '*offset', and advances that. */
static ssize_t move(const struct channel *channel, int fd, bool writes, struct flow *flow, uint64_t *offset,
                    size_t size)
{
    const size_t at = *offset % CHANNEL_WINDOW;
    const ssize_t n =
        channel->io(fd, flow->ring + at, MIN(size, CHANNEL_WINDOW - at), writes, channel->io_data);

    if (n <= 0)
        return n;
    /* Only long flows use up the user's quota of pipe buffers (pipe(7)). */
    if (*offset < PIPE_SIZE && *offset + (size_t)n >= PIPE_SIZE)
        fcntl(fd, F_SETPIPE_SZ, (int)PIPE_SIZE);
    *offset += (size_t)n;
    return n;
}

/* ---- the flows' descriptors ---- */

static bool wants_io(const struct flow *flow, bool is_sender)
{
    if (flow->fd < 0 || flow->error != 0)
        return false;
    return is_sender ? flow->is_resumed && !flow->has_ended && flow->end - flow->begin < flow->window
                     : flow->begin < flow->end;
}

static void read_flow(const struct channel *channel, struct flow *flow)
{
    const size_t space = flow->window - (flow->end - flow->begin);
    const ssize_t n = move(channel, flow->fd, false, flow, &flow->end, MIN(space, CHUNK_SIZE));

    flow->has_ended = n == 0 || (flow->drain_end != 0 && (n == -EAGAIN || flow->end >= flow->drain_end));
    if (n < 0 && n != -EAGAIN)
        flow->error = (int)n;
}

static void write_flow(const struct channel *channel, struct flow *flow)
{
    const ssize_t n = move(channel, flow->fd, true, flow, &flow->begin, flow->end - flow->begin);

    if (n < 0 && n != -EAGAIN)
        flow->error = (int)n;
}

void channel_drain(struct channel *channel)
{
    for (struct flow *flow = &channel->flows[FLOW_OUTPUT]; flow <= &channel->flows[FLOW_ERROR]; flow++) {
        const int capacity = fcntl(flow->fd, F_GETPIPE_SZ);

        flow->has_ended = flow->has_ended || flow->fd < 0 || flow->error != 0;
        if (flow->drain_end == 0)
            flow->drain_end = flow->end + (capacity > 0 ? (size_t)capacity : PIPE_SIZE);
    }
}

/* ---- sending ---- */

static void add_header(struct channel_frames *out, enum frame_type type, unsigned id, uint64_t value)
{
    uint8_t *header = out->headers + out->header_size;

    out->header_size += CHANNEL_HEADER_SIZE;
    assert(out->header_size <= sizeof out->headers);
    header[0] = (uint8_t)type;
    header[1] = (uint8_t)id;
    memcpy(header + 2, &(uint64_t){htobe64(value)}, sizeof value);
}

static void add_receipt(struct channel_frames *out, unsigned id, struct flow *flow)
{
    if (!flow->is_resumed) {
        add_header(out, FRAME_RESUME, id, flow->end);
        flow->is_resumed = true;
    } else if (flow->begin - flow->told >= CHANNEL_WINDOW_MIN / 2) {
        add_header(out, FRAME_WRITTEN, id, flow->begin);
        flow->told = flow->begin;
    }
}

/* Chooses the next frames if the last ones are sent. Returns whether there is anything to send. */
static bool prepare_frames(struct channel *channel)
{
    struct channel_frames *out = &channel->out;
    struct flow *next = NULL;

    if (out->header_size + out->body_size > 0)
        return true;
    for (unsigned id = 0; id < NOTE_COUNT; id++)
        if (channel->sending[id].is_set)
            add_header(out, FRAME_NOTE, id, channel->sending[id].value);
    memset(channel->sending, 0, sizeof channel->sending);
    for (unsigned id = 0; id < FLOW_COUNT; id++) {
        struct flow *flow = &channel->flows[id];

        if (!sends(channel, id)) {
            add_receipt(out, id, flow);
        } else if (flow->is_resumed && flow->told < flow->end) {
            next = next == NULL || next == out->flow ? flow : next; /* They take turns. */
        } else if (flow->is_resumed && flow->has_ended && !flow->is_end_sent) {
            add_header(out, FRAME_END, id, flow->end);
            flow->is_end_sent = true;
        }
    }
    if (next != NULL) {
        out->flow = next;
        out->body_size = MIN(next->end - next->told, CHUNK_SIZE);
        add_header(out, FRAME_DATA, (unsigned)(next - channel->flows), out->body_size);
    }
    return out->header_size > 0;
}

static int send_frames(struct channel *channel)
{
    struct channel_frames *out = &channel->out;

    while (prepare_frames(channel)) {
        const ssize_t n =
            out->header_size > 0
                ? channel->io(channel->fd, out->headers, out->header_size, true, channel->io_data)
                : move(channel, channel->fd, true, out->flow, &out->flow->told, out->body_size);

        if (n <= 0)
            return n == -EAGAIN ? 0 : -ECONNRESET;
        if (out->header_size > 0) {
            out->header_size -= (size_t)n;
            memmove(out->headers, out->headers + n, out->header_size);
        } else {
            out->body_size -= (size_t)n;
        }
    }
    return 0;
}

/* ---- receiving ---- */

/* Returns false if the frame breaks the protocol. */
static bool take_header(struct channel *channel, const uint8_t *header)
{
    const unsigned type = header[0], id = header[1];
    struct flow *flow;
    uint64_t value;

    memcpy(&value, header + 2, sizeof value);
    value = be64toh(value);
    if (type == FRAME_NOTE) {
        if (id < NOTE_COUNT) /* A later version may have more. */
            channel->received[id] = (struct channel_note){true, value};
        return true;
    }
    if (id >= FLOW_COUNT || sends(channel, id) != (type == FRAME_RESUME || type == FRAME_WRITTEN))
        return false;
    flow = &channel->flows[id];
    if (type == FRAME_RESUME && !flow->is_resumed && value >= flow->begin && value <= flow->end) {
        flow->told = value;
        flow->is_resumed = true;
    } else if (type == FRAME_WRITTEN && value >= flow->begin && value <= flow->told) {
        flow->begin = value;
    } else if (type == FRAME_DATA && !flow->has_ended &&
               value <= CHANNEL_WINDOW - (flow->end - flow->begin)) {
        channel->in.flow = flow;
        channel->in.body_size = value;
    } else if (type == FRAME_END && value == flow->end) {
        flow->has_ended = true;
    } else {
        return false;
    }
    return true;
}

/* Reads all that has arrived, because poll() does not see the buffer of a TLS library. */
static int receive_frames(struct channel *channel, uint64_t now)
{
    struct channel_frames *in = &channel->in;

    for (;;) {
        const ssize_t n = in->body_size > 0
                              ? move(channel, channel->fd, false, in->flow, &in->flow->end, in->body_size)
                              : channel->io(channel->fd, in->headers + in->header_size,
                                            CHANNEL_HEADER_SIZE - in->header_size, false, channel->io_data);

        if (n <= 0)
            return n != -EAGAIN ? -ECONNRESET : now - channel->heard_ms > SILENT_MS ? -ETIMEDOUT : 0;
        channel->heard_ms = now;
        if (in->body_size > 0) {
            in->body_size -= (size_t)n;
            continue;
        }
        in->header_size = (in->header_size + (size_t)n) % CHANNEL_HEADER_SIZE;
        if (in->header_size == 0 && !take_header(channel, in->headers))
            return -EPROTO;
    }
}

/* ---- the channel ---- */

static int exchange_frames(struct channel *channel)
{
    const uint64_t now = now_ms();
    int r = receive_frames(channel, now);

    if (now - channel->ping_ms >= PING_MS) {
        channel->ping_ms = now;
        channel_send_note(channel, NOTE_PING, 0);
    }
    if (r == 0)
        r = send_frames(channel);
    if (r < 0)
        channel_attach(channel, -1);
    return r;
}

int channel_turn(struct channel *channel, struct pollfd *others, size_t count, uint64_t wait_ms)
{
    struct pollfd fds[FLOW_COUNT + 1 + CHANNEL_OTHERS_MAX] = {
        [FLOW_COUNT] = {.fd = channel->fd, .events = prepare_frames(channel) ? POLLIN | POLLOUT : POLLIN}};

    assert(count <= CHANNEL_OTHERS_MAX);
    for (unsigned id = 0; id < FLOW_COUNT; id++) {
        const struct flow *flow = &channel->flows[id];

        fds[id] = (struct pollfd){.fd = wants_io(flow, sends(channel, id)) ? flow->fd : -1,
                                  .events = sends(channel, id) ? POLLIN : POLLOUT};
        if (fds[id].fd >= 0 && flow->drain_end != 0)
            wait_ms = 0;
    }
    for (size_t i = 0; i < count; i++)
        fds[FLOW_COUNT + 1 + i] = (struct pollfd){.fd = others[i].fd, .events = others[i].events};
    poll(fds, FLOW_COUNT + 1 + count, (int)MIN(wait_ms, PING_MS));
    for (size_t i = 0; i < count; i++)
        others[i] = fds[FLOW_COUNT + 1 + i];
    for (unsigned id = 0; id < FLOW_COUNT; id++)
        if (fds[id].revents != 0 || (fds[id].fd >= 0 && channel->flows[id].drain_end != 0))
            (sends(channel, id) ? read_flow : write_flow)(channel, &channel->flows[id]);
    return channel->fd >= 0 ? exchange_frames(channel) : 0;
}

void channel_attach(struct channel *channel, int fd)
{
    int domain = 0;

    channel->fd = fd;
    channel->in = channel->out = (struct channel_frames){0};
    channel->heard_ms = channel->ping_ms = now_ms();
    for (unsigned id = 0; id < FLOW_COUNT; id++) {
        channel->flows[id].is_resumed = channel->flows[id].is_end_sent = false;
        channel->flows[id].told = 0;
    }
    /* TCP sizes its buffers itself. */
    if (getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &domain, &(socklen_t){sizeof domain}) == 0 && domain == AF_UNIX)
        setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &(int){2 * CHUNK_SIZE}, sizeof(int));
}

struct channel *channel_new(bool is_client)
{
    struct channel *channel = NEW0(struct channel);

    channel->is_client = is_client;
    channel->fd = -1;
    channel->io = channel_plain_io;
    for (unsigned id = 0; id < FLOW_COUNT; id++) {
        channel->flows[id].fd = -1;
        channel->flows[id].window = CHANNEL_WINDOW;
    }
    return channel;
}

void channel_send_note(struct channel *channel, enum note_id id, uint64_t value)
{
    channel->sending[id] = (struct channel_note){true, value};
}

bool channel_take_note(struct channel *channel, enum note_id id, uint64_t *ret)
{
    if (!channel->received[id].is_set)
        return false;
    channel->received[id].is_set = false;
    *ret = channel->received[id].value;
    return true;
}
