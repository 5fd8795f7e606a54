/* SPDX-License-Identifier: Apache-2.0 */
/* The protocol between fleetctl and the process at the other end of its stream (docs/design/streams.md). It
 * carries three flows of bytes, each between two descriptors, and a few numbers.
 *
 * A sender keeps each byte until the receiver has written it out, and keeps at most CHANNEL_WINDOW. So the
 * stream can always be read, a blocked flow holds up nothing else, and a new stream can continue a broken
 * one. The end of a flow is a frame: a broken stream is never taken for it. */
#pragma once

#include <poll.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define CHANNEL_PROTOCOL "fleet-stream/1" /* For the header "Upgrade". */

#define STREAM_CHECKS_MAX   64u /* In one StreamChecks message. */
#define CHANNEL_WINDOW      ((size_t)2 * 1024 * 1024)
#define CHANNEL_WINDOW_MIN  ((size_t)64 * 1024)
#define CHANNEL_HEADER_SIZE 10u /* A frame's type, its flow or note, and 64 bits in big-endian order. */
#define CHANNEL_OTHERS_MAX  8u
#define CHANNEL_EXIT_FAILED 125 /* The exit status if fleet itself has failed. */

enum flow_id { FLOW_INPUT, FLOW_OUTPUT, FLOW_ERROR, FLOW_COUNT }; /* The client sends only the first. */

enum note_id {
    NOTE_EXIT,    /* To the client: the exit status. Output may follow. */
    NOTE_SIGNAL,  /* A signal for the process. */
    NOTE_RESIZE,  /* The terminal's rows << 16 | columns. */
    NOTE_JOB_END, /* To a relay: the job has ended, so its pipes have the last output. */
    NOTE_PING,
    NOTE_UNIT_END,    /* To the client: the command is killed, because the unit's main process has ended. */
    NOTE_WRITER_LEFT, /* To the client: the output ends although a process still has it open. */
    NOTE_COUNT,
};

struct flow {
    int fd;         /* Borrowed; -1: the flow pauses. */
    int error;      /* The negative errno with which 'fd' has failed. The flow then pauses. */
    size_t window;  /* The sender may lower it, down to CHANNEL_WINDOW_MIN. */
    bool has_ended; /* No byte follows 'end'. */
    /* The rest is the channel's own. Offsets count from the flow's first byte. */
    uint64_t begin, end; /* Of the bytes in 'ring'. */
    uint64_t told;       /* The sender has sent, or the receiver has confirmed, all bytes before it. */
    uint64_t drain_end;  /* See channel_drain(); 0: it was not called. */
    bool is_resumed, is_end_sent; /* On the present stream. */
    uint8_t ring[CHANNEL_WINDOW];
};

struct channel_note {
    bool is_set;
    uint64_t value;
};

/* Headers, and then bytes of a flow, on their way to or from the stream. */
struct channel_frames {
    uint8_t headers[(FLOW_COUNT + NOTE_COUNT + 1) * CHANNEL_HEADER_SIZE];
    size_t header_size, body_size;
    struct flow *flow;
};

/* Like read() or write(), but returns a negative errno. */
typedef ssize_t channel_io(int fd, void *bytes, size_t size, bool writes, void *data);

struct channel {
    bool is_client;
    int fd;         /* The stream; borrowed, and not blocking. -1: there is none. */
    channel_io *io; /* For all descriptors. The owner may replace it. */
    void *io_data;
    struct channel_note sending[NOTE_COUNT], received[NOTE_COUNT];
    struct channel_frames out, in;
    uint64_t heard_ms, ping_ms;
    struct flow flows[FLOW_COUNT];
};

channel_io channel_plain_io;

/* It has no descriptors yet. The caller frees it with free(), and ignores SIGPIPE. */
struct channel *channel_new(bool is_client);

/* Continues the flows on this stream, which may be -1. */
void channel_attach(struct channel *channel, int fd);

/* Waits up to 'wait_ms' for its own descriptors and for 'others', and moves what it can. After an error the
 * channel has no stream: -ECONNRESET, -ETIMEDOUT if the peer is silent for a minute, or -EPROTO. */
int channel_turn(struct channel *channel, struct pollfd *others, size_t count, uint64_t wait_ms);

/* A note replaces an earlier one of its kind that was not sent, or not taken, yet. */
void channel_send_note(struct channel *channel, enum note_id id, uint64_t value);
bool channel_take_note(struct channel *channel, enum note_id id, uint64_t *ret);

/* Ends output and error behind the bytes that their descriptors have now, even if a writer is left. */
void channel_drain(struct channel *channel);

/* Whether the receiver has written out the whole flow. */
static inline bool flow_is_complete(const struct flow *flow)
{
    return flow->has_ended && flow->begin == flow->end;
}
