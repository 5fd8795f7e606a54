/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "programs/pipe/buffers.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/param.h>

static uint64_t end_of(const struct pipe_buffer *buffer)
{
    return buffer->offset + buffer->size;
}

static bool contains(const struct pipe_buffer *buffer, uint64_t offset)
{
    return offset >= buffer->offset && offset <= end_of(buffer);
}

void pipe_buffer_drop(struct pipe_buffer *buffer, size_t size)
{
    assert(size <= buffer->size);
    buffer->offset += size;
    buffer->size -= size;
    buffer->start += size;
}

static void compact(struct pipe_buffer *buffer)
{
    if (buffer->start > 0)
        memmove(buffer->bytes, buffer->bytes + buffer->start, buffer->size);
    buffer->start = 0;
}

static void add_input(struct pipe_buffers *buffers, const Fleet__PipeRequest *request)
{
    struct pipe_buffer *input = &buffers->input;
    const uint64_t known = end_of(input) - request->input_offset;

    if (known < request->input.len) {
        const size_t size = MIN(request->input.len - known, PIPE_BUFFER_SIZE - input->size);

        memcpy(input->bytes + input->size, request->input.data + known, size);
        input->size += size;
    }
    buffers->input_ended = request->input_end && end_of(input) == request->input_offset + request->input.len;
}

int pipe_buffers_take(struct pipe_buffers *buffers, const Fleet__PipeRequest *request)
{
    if (!contains(&buffers->output, request->output_offset) ||
        !contains(&buffers->error, request->error_offset) || request->input_offset > end_of(&buffers->input))
        return -ERANGE;
    pipe_buffer_drop(&buffers->output, request->output_offset - buffers->output.offset);
    pipe_buffer_drop(&buffers->error, request->error_offset - buffers->error.offset);
    compact(&buffers->output);
    compact(&buffers->error);
    compact(&buffers->input);
    if (!buffers->input_ended)
        add_input(buffers, request);
    return 0;
}

bool pipe_buffers_have_news(const struct pipe_buffers *buffers, const Fleet__PipeRequest *request)
{
    return (request->max_bytes > 0 && buffers->output.size + buffers->error.size > 0) ||
           (request->input_more && PIPE_BUFFER_SIZE - buffers->input.size >= PIPE_BULK_MAX);
}

void pipe_buffers_reply(struct pipe_buffers *buffers, const Fleet__PipeRequest *request,
                        Fleet__PipeReply *reply)
{
    const size_t max = MIN(request->max_bytes, PIPE_BULK_MAX);
    /* Each stream gets at least half, so that neither holds up the other. */
    const size_t error_size = MIN(buffers->error.size, max - MIN(buffers->output.size, max / 2));
    const size_t output_size = MIN(buffers->output.size, max - error_size);

    reply->input_offset = end_of(&buffers->input);
    reply->input_space = (uint32_t)(PIPE_BUFFER_SIZE - buffers->input.size);
    reply->output = (ProtobufCBinaryData){.len = output_size, .data = buffers->output.bytes};
    reply->error = (ProtobufCBinaryData){.len = error_size, .data = buffers->error.bytes};
    reply->more = output_size < buffers->output.size || error_size < buffers->error.size;
}
