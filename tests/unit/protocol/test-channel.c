/* SPDX-License-Identifier: Apache-2.0 */
/* Two channels on a socket pair. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/socket.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/file.h"
#include "protocol/channel.h"

#define TURNS_MAX 100000u

static uint32_t numbers[CHANNEL_WINDOW / 2], copied[ARRAY_SIZE(numbers)]; /* Two windows. */
static struct channel *client, *server;

/* Splits headers and bodies. */
static ssize_t short_io(int fd, void *bytes, size_t size, bool writes, void *data)
{
    static unsigned calls;
    const size_t limit = ++calls % 3 == 0 ? 7 : 50001;

    return calls % 5 == 0 ? -EAGAIN : channel_plain_io(fd, bytes, MIN(size, limit), writes, NULL);
}

static void replace_stream(void)
{
    int ends[2];

    closep(&client->fd);
    closep(&server->fd);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
    channel_attach(client, ends[0]);
    channel_attach(server, ends[1]);
}

static void turn(void)
{
    assert_int_equal(channel_turn(client, NULL, 0, 0), 0);
    assert_int_equal(channel_turn(server, NULL, 0, 0), 0);
}

static int setup(void **state)
{
    const int fd = memfd_create("input", 0);

    for (uint32_t i = 0; i < ARRAY_SIZE(numbers); i++)
        numbers[i] = i;
    client = channel_new(true);
    server = channel_new(false);
    client->flows[FLOW_INPUT].fd = fd;
    replace_stream();
    return pwrite(fd, numbers, sizeof numbers, 0) != sizeof numbers;
}

static int teardown(void **state)
{
    free(client);
    free(server);
    return 0;
}

static void test_a_flow_continues_on_new_streams(void **state)
{
    struct flow *flow = &server->flows[FLOW_INPUT];

    flow->fd = memfd_create("copy", 0);
    client->io = server->io = short_io;
    for (unsigned i = 1; i < TURNS_MAX && !flow_is_complete(flow); i++) {
        if (i % 13 == 0)
            replace_stream();
        turn();
    }
    assert_true(flow_is_complete(flow));
    assert_int_equal(pread(flow->fd, copied, sizeof copied, 0), sizeof copied);
    assert_memory_equal(numbers, copied, sizeof copied);
}

static void test_a_blocked_flow_holds_up_no_note_and_never_ends(void **state)
{
    uint64_t value;

    for (unsigned i = 0; i < 200; i++)
        turn();
    assert_int_equal(lseek(client->flows[FLOW_INPUT].fd, 0, SEEK_CUR), CHANNEL_WINDOW);
    channel_send_note(client, NOTE_SIGNAL, SIGTERM);
    turn();
    assert_true(channel_take_note(server, NOTE_SIGNAL, &value) && value == SIGTERM);
    close(client->fd);
    assert_int_equal(channel_turn(server, NULL, 0, 0), -ECONNRESET);
    assert_false(server->flows[FLOW_INPUT].has_ended);
}

static void test_invalid_frames(void **state)
{
    static const uint8_t frames[][CHANNEL_HEADER_SIZE] = {
        {0, FLOW_INPUT, [9] = 1},  {1, FLOW_INPUT, [9] = 1}, {2, FLOW_INPUT},  {2, FLOW_OUTPUT, [6] = 1},
        {3, FLOW_OUTPUT, [9] = 1}, {3, FLOW_COUNT},          {5, FLOW_OUTPUT},
    };

    for (size_t i = 0; i < ARRAY_SIZE(frames); i++) {
        replace_stream();
        file_write_all(server->fd, frames[i], sizeof frames[i]);
        assert_int_equal(channel_turn(client, NULL, 0, 0), -EPROTO);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_flow_continues_on_new_streams, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_blocked_flow_holds_up_no_note_and_never_ends, setup, teardown),
        cmocka_unit_test_setup_teardown(test_invalid_frames, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
