/* SPDX-License-Identifier: Apache-2.0 */
/* The buffers of a job's relay (relay.c), and the effect of a request on them. Pure.
 *
 * Output stays in its buffer until the client has confirmed it by a later offset, and input that the relay
 * has already is skipped. So a request may be lost or repeated at any point. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "protocol/fleet.pb-c.h"
#include "protocol/pipe.h"

/* One chunk is on its way while the next one is filled. */
#define PIPE_BUFFER_SIZE ((size_t)2 * PIPE_BULK_MAX)

struct pipe_buffer {
    uint64_t offset;    /* Of the first byte, in its stream. */
    size_t start, size; /* In 'bytes'. pipe_buffers_take() moves them to the front. */
    uint8_t bytes[PIPE_BUFFER_SIZE];
};

/* {0} is a new one. */
struct pipe_buffers {
    struct pipe_buffer input, output, error;
    bool input_ended; /* Nothing follows the bytes in 'input'. */
};

/* Removes the first 'size' bytes. */
void pipe_buffer_drop(struct pipe_buffer *buffer, size_t size);

/* Drops the output that the request confirms, and adds as much of its input as fits. Fails with -ERANGE, and
 * changes nothing, if an offset would leave a gap in a stream. */
int pipe_buffers_take(struct pipe_buffers *buffers, const Fleet__PipeRequest *request);

/* Whether the reply need not wait any longer. */
bool pipe_buffers_have_news(const struct pipe_buffers *buffers, const Fleet__PipeRequest *request);

/* Fills in the reply, which borrows from the buffers. */
void pipe_buffers_reply(struct pipe_buffers *buffers, const Fleet__PipeRequest *request,
                        Fleet__PipeReply *reply);
