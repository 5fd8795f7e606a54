/* SPDX-License-Identifier: Apache-2.0 */
/* A stream joins a socket on this machine to a socket on another one, over the cluster port
 * (docs/design/streams.md). The leader gives both machines the stream's id, and names each to the other. One
 * expects the stream, and then the other dials it.
 *
 * Bytes and their end flow in both directions, with backpressure. A stream may be idle or blocked for any
 * time. It breaks if a fleetd exits, or if the peer is silent for 20 s. To the socket's reader that looks
 * like the end of the bytes, so its protocol must mark the true end. */
#pragma once

#include "base/err.h"
#include "net/cluster_port.h"

#define STREAM_EXPECT_MS 30000u /* An expected stream ends if it is not dialled in this time. */

struct stream;

/* {0} is a new one. */
struct streams {
    struct port *port; /* Set before the first stream_dial(). */
    struct stream *all;
};

/* Neither is called inside stream_expect(), stream_dial() or stream_close(). */
struct stream_callbacks {
    /* The right peer is connected. Returns a stream socket, which the stream then owns; or a negative errno
     * with a text, which ends the stream. Must not call stream_close(). */
    int (*on_open)(void *data, struct err *err);
    /* The stream has ended or could not be opened, and is freed. */
    void (*on_end)(const char *why, void *data);
};

/* Accepts one connection with peer->id, and only from that machine with that key. 'peer' is copied. */
struct stream *stream_expect(struct streams *streams, const Fleet__StreamPeer *peer,
                             const struct stream_callbacks *callbacks, void *data);

/* Makes one attempt to connect to peer->address, where that machine must expect the stream already. */
struct stream *stream_dial(struct streams *streams, const Fleet__StreamPeer *peer,
                           const struct stream_callbacks *callbacks, void *data);

/* Breaks the stream. No callback follows. NULL does nothing. */
void stream_close(struct stream *stream);

/* For port_callbacks.on_accept, with PURPOSE_STREAM. */
int streams_accept(struct streams *streams, struct conn *conn, const Fleet__Hello *hello,
                   const struct conn_callbacks **ret, void **ret_data, struct err *err);

/* Ends the streams that were expected for too long; with UINT64_MAX, all that are expected. */
void streams_expire(struct streams *streams, uint64_t now_ms);
