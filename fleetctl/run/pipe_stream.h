/* SPDX-License-Identifier: Apache-2.0 */
/* The stream that carries the bytes of "run --pipe". It has a connection of its own, and moves bytes while
 * pipe.c waits for the responses of POST /pipe. */
#pragma once

#include "fleetctl/client/api.h"
#include "fleetctl/run/streams.h"

struct pipe_stream;

/* Takes over 'request', the body of POST /streams. Returns NULL if the stream cannot be opened. Output for a
 * terminal goes through its sink. 'options' and the sinks are borrowed. */
struct pipe_stream *pipe_stream_open(const struct ctl_options *options, json_t *request, bool has_input,
                                     struct run_sink *output, struct run_sink *error);
void pipe_stream_free(struct pipe_stream *stream);

bool pipe_stream_is_open(const struct pipe_stream *stream);
/* Makes one attempt if the stream is broken. Fails with -ECONNRESET after a minute of such attempts. */
int pipe_stream_reopen(struct pipe_stream *stream, struct err *err);

/* Moves bytes while it waits; 'data' is the stream. Returns early when the output becomes complete. Fails
 * with -ENOTCONN when the stream breaks, with -EINTR, or like ctl_stream_check(). */
ctl_api_waiter pipe_stream_wait;

/* The job has ended: asks the relay for the rest of the output. */
void pipe_stream_finish(struct pipe_stream *stream);
bool pipe_stream_is_complete(const struct pipe_stream *stream);
