/* SPDX-License-Identifier: Apache-2.0 */
/* Copies bytes in both directions between a local stream socket and a TCP connection, through TLS if there is
 * any. It has a thread of its own, so a stream takes no time from the loop. A side is read only after the
 * other side has taken the previous chunk.
 *
 * The pump of the side that has dialled begins with one extra byte, and the other pump sends nothing before
 * that. So no byte of the stream arrives together with a greeting. */
#pragma once

#include <stdbool.h>

#include <uv.h>

#include "net/tls_stream.h"

struct pump;

/* All are borrowed until pump_stop(), and nothing else may use them meanwhile. */
struct pump_ends {
    int local, network;
    struct tls_stream *tls; /* NULL: plain text. */
    bool dialled;
};

/* 'on_end' is called on the loop when both directions have ended, or the connection has failed. */
int pump_start(uv_loop_t *loop, const struct pump_ends *ends, void (*on_end)(const char *why, void *data),
               void *data, struct pump **ret);

/* Shuts both sockets down, waits for the thread, and frees the pump. NULL does nothing. */
void pump_stop(struct pump *pump);
