/* SPDX-License-Identifier: Apache-2.0 */
/* The client's end of a stream (docs/design/streams.md). */
#pragma once

#include "fleetctl/client/api.h"
#include "protocol/channel.h"

/* Returns a channel for the standard streams. The caller frees it with free(). */
struct channel *ctl_stream_new(channel_io *io, void *io_data);

/* The usual I/O. Its data is the ctl_api that has the stream. */
channel_io ctl_stream_io;

/* Asks for a stream with this body of POST /streams, and attaches the channel. Repeats for up to 'retry_ms'
 * while the leader or the machine cannot be reached. Fails like ctl_api_call(). */
int ctl_stream_open(struct channel *channel, struct ctl_api *api, const json_t *body, uint64_t retry_ms,
                    struct err *err);

/* Fails with -EPIPE if the reader of the output is gone, or with -EIO if a standard stream has failed. */
int ctl_stream_check(const struct channel *channel, struct err *err);

static inline bool ctl_stream_is_complete(const struct channel *channel)
{
    return flow_is_complete(&channel->flows[FLOW_OUTPUT]) && flow_is_complete(&channel->flows[FLOW_ERROR]);
}
