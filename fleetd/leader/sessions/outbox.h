/* SPDX-License-Identifier: Apache-2.0 */
/* What the leader has yet to send to one host. A connection ends if more than CONN_QUEUE_MAX bytes wait in
 * it, and its heartbeats wait behind them. So the outbox keeps the rest, and refills the connection as it
 * drains. Messages of one priority keep their order. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "net/cluster_port.h"
#include "protocol/record_queue.h"

/* More than a host accepts in one share, together with the API's backlog. */
#define OUTBOX_BYTES_MAX ((size_t)768 * 1024 * 1024)

/* A pointer to a message that lasts until the end of the block: SESSION_DOWN(SHARE, .share = &share). */
#define SESSION_DOWN(kind, body)                                                                    \
    (&(const Fleet__SessionDown){.base = PROTOBUF_C_MESSAGE_INIT(&fleet__session_down__descriptor), \
                                 .message_case = FLEET__SESSION_DOWN__MESSAGE_##kind,               \
                                 body})

enum outbox_priority {
    OUTBOX_AT_ONCE, /* Small messages that never wait: heartbeats, short API replies, a refusal. */
    OUTBOX_NORMAL,
    OUTBOX_LAST, /* Large API replies. They wait for all other messages, also for service records. */
};

/* {.conn = conn} is an empty one. */
struct outbox {
    struct conn *conn;
    struct outbox_item *items, *first_last; /* 'first_last' is the first item with OUTBOX_LAST. */
    size_t bytes, last_bytes;               /* Of all items, and of those with OUTBOX_LAST. */
    struct record_queue records;            /* The owner adds to it, and calls outbox_flush(). */
};

/* Sends the message now or later. False: the connection has ended, or the host reads too slowly. */
bool outbox_send(struct outbox *outbox, const Fleet__SessionDown *message, enum outbox_priority priority);

/* Gives the connection as much as it should hold. Returns false like outbox_send(). */
bool outbox_flush(struct outbox *outbox);

/* The bytes of the waiting messages with OUTBOX_NORMAL. */
static inline size_t outbox_normal_bytes(const struct outbox *outbox)
{
    return outbox->bytes - outbox->last_bytes;
}

void outbox_done(struct outbox *outbox);
