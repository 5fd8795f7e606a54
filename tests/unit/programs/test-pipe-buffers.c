/* SPDX-License-Identifier: Apache-2.0 */
/* The buffers of a job's relay: requests may be lost or repeated, and no byte is lost or doubled. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "programs/pipe/buffers.h"

static int send_input(struct pipe_buffers *buffers, uint64_t offset, const char *text, bool end)
{
    Fleet__PipeRequest request = FLEET__PIPE_REQUEST__INIT;

    request.input_offset = offset;
    request.input = (ProtobufCBinaryData){.len = strlen(text), .data = (uint8_t *)text};
    request.input_end = end;
    return pipe_buffers_take(buffers, &request);
}

static void test_repeated_input_counts_once(void **state)
{
    _cleanup_(freep) struct pipe_buffers *buffers = NEW0(struct pipe_buffers);

    assert_int_equal(send_input(buffers, 0, "abc", false), 0);
    pipe_buffer_drop(&buffers->input, 2); /* The job has read them. */
    assert_int_equal(send_input(buffers, 0, "abcde", false), 0);
    assert_int_equal(send_input(buffers, 0, "a", true), 0);
    assert_int_equal(send_input(buffers, 6, "g", true), -ERANGE);
    assert_false(buffers->input_ended);
    assert_int_equal(send_input(buffers, 5, "f", true), 0);
    assert_int_equal(send_input(buffers, 6, "g", false), 0);
    assert_true(buffers->input_ended);
    assert_int_equal(buffers->input.size, 4);
    assert_memory_equal(buffers->input.bytes, "cdef", 4);
}

static void test_input_that_does_not_fit_has_not_ended(void **state)
{
    _cleanup_(freep) struct pipe_buffers *buffers = NEW0(struct pipe_buffers);
    Fleet__PipeRequest request = FLEET__PIPE_REQUEST__INIT;

    buffers->input.size = PIPE_BUFFER_SIZE - 1;
    assert_int_equal(send_input(buffers, PIPE_BUFFER_SIZE - 1, "ab", true), 0);
    assert_int_equal(buffers->input.size, PIPE_BUFFER_SIZE);
    assert_false(buffers->input_ended);
    request.input_more = true;
    assert_false(pipe_buffers_have_news(buffers, &request));
    pipe_buffer_drop(&buffers->input, PIPE_BULK_MAX);
    assert_true(pipe_buffers_have_news(buffers, &request));
}

static void test_output_stays_until_it_is_confirmed(void **state)
{
    _cleanup_(freep) struct pipe_buffers *buffers = NEW0(struct pipe_buffers);
    Fleet__PipeRequest request = FLEET__PIPE_REQUEST__INIT;
    Fleet__PipeReply reply = FLEET__PIPE_REPLY__INIT;

    buffers->output.size = 5;
    memcpy(buffers->output.bytes, "abcde", 5);
    buffers->error.size = 3;
    memcpy(buffers->error.bytes, "xyz", 3);
    assert_false(pipe_buffers_have_news(buffers, &request)); /* The client has no space. */
    request.max_bytes = 4;
    for (int attempt = 0; attempt < 2; attempt++) {
        assert_int_equal(pipe_buffers_take(buffers, &request), 0);
        pipe_buffers_reply(buffers, &request, &reply);
        assert_true(reply.more && reply.output.len == 2 && reply.error.len == 2);
        assert_memory_equal(reply.output.data, "ab", 2);
    }
    request.output_offset = request.error_offset = 2;
    assert_int_equal(pipe_buffers_take(buffers, &request), 0);
    pipe_buffers_reply(buffers, &request, &reply);
    assert_true(!reply.more && reply.output.len == 3 && reply.error.len == 1);
    assert_memory_equal(reply.output.data, "cde", 3);
    assert_memory_equal(reply.error.data, "z", 1);
    request.output_offset = 1;
    assert_int_equal(pipe_buffers_take(buffers, &request), -ERANGE);
    request.output_offset = 6;
    assert_int_equal(pipe_buffers_take(buffers, &request), -ERANGE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_repeated_input_counts_once),
        cmocka_unit_test(test_input_that_does_not_fit_has_not_ended),
        cmocka_unit_test(test_output_stays_until_it_is_confirmed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
