/* SPDX-License-Identifier: Apache-2.0 */
/* The cluster port with more peers than it can serve at once: who gets a handshake, who must call again, and
 * whose message is written first. */
#include <config.h>

#include <arpa/inet.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "net/conn_state.h"
#include "net/tls_alert.h"
#include "tests/unit/support/port-world.h"

static int callers[HANDSHAKES_MAX];
static uint64_t busy_ms;

static int connect_from(struct fixture *f, const char *from)
{
    struct sockaddr_in own = {.sin_family = AF_INET}, server;
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    inet_pton(AF_INET, from, &own.sin_addr);
    uv_ip4_addr("127.0.0.1", (int)server_port(f), &server);
    assert_int_equal(bind(fd, (struct sockaddr *)&own, sizeof own), 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&server, sizeof server), 0);
    return fd;
}

/* Fills the ordinary lane with callers that have begun TLS, and are dated as if they had entered then. */
static void fill_lane(struct fixture *f, const char *from, uint64_t entered_ms)
{
    struct lane *lane = &f->server->lanes[LANE_ORDINARY];

    port_set_greeting_ms(f->server, DEADLINE_MS);
    for (size_t i = 0; i < ARRAY_SIZE(callers); i++) {
        callers[i] = connect_from(f, from);
        assert_int_equal(send(callers[i], "\x16", 1, 0), 1);
    }
    WAIT(f, lane->count == HANDSHAKES_MAX);
    for (struct conn *conn = lane->conns; conn != NULL; conn = conn->lane_next)
        conn->entered_ms = entered_ms;
}

static void close_callers(void)
{
    for (size_t i = 0; i < ARRAY_SIZE(callers); i++)
        close(callers[i]);
}

static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    busy_ms = conn_busy_ms(conn);
    end_callbacks.on_close(conn, reason, refusal, data);
}

static bool gets_through(struct fixture *f, Fleet__Purpose purpose, enum conn_rank rank)
{
    struct conn_callbacks callbacks = end_callbacks;
    struct end end = {0};

    callbacks.on_close = on_close;
    end.conn = port_dial(f->client, port_listening(f->server), purpose, 1, &callbacks, &end);
    if (purpose == FLEET__PURPOSE__PURPOSE_SESSION)
        conn_set_rank(end.conn, rank);
    WAIT(f, end.opened || end.closed);
    if (!end.closed)
        conn_close(end.conn, "done");
    WAIT(f, end.closed);
    return end.opened > 0;
}

static bool session_gets_through(struct fixture *f, enum conn_rank rank)
{
    return gets_through(f, FLEET__PURPOSE__PURPOSE_SESSION, rank);
}

static void test_a_full_lane_keeps_its_callers_and_names_a_pause(void **state)
{
    struct fixture *f = *state;

    fill_lane(f, "127.0.0.1", UINT64_MAX / 2);
    assert_false(port_is_busy(f->server));
    assert_false(session_gets_through(f, CONN_RANK_ORDINARY));
    assert_in_range(busy_ms, 1, 100);

    f->server->load.booked_us = UINT64_MAX / 2; /* As after thousands of callers. */
    assert_false(session_gets_through(f, CONN_RANK_ORDINARY));
    assert_int_equal(busy_ms, TLS_BUSY_MS_MAX);
    assert_true(port_is_busy(f->server));
    assert_int_equal(f->server->lanes[LANE_ORDINARY].count, HANDSHAKES_MAX);
    close_callers();
}

static void test_consensus_and_urgent_sessions_pass_a_full_lane(void **state)
{
    struct fixture *f = *state;

    fill_lane(f, "127.0.0.1", UINT64_MAX / 2);
    assert_true(gets_through(f, FLEET__PURPOSE__PURPOSE_RAFT, CONN_RANK_CONSENSUS));
    assert_true(gets_through(f, FLEET__PURPOSE__PURPOSE_IDENTIFY, CONN_RANK_CONSENSUS));
    assert_true(session_gets_through(f, CONN_RANK_CONSENSUS));
    assert_true(session_gets_through(f, CONN_RANK_URGENT));
    assert_false(session_gets_through(f, CONN_RANK_ORDINARY));
    close_callers();
}

static void test_a_busy_owner_gets_fewer_callers(void **state)
{
    struct fixture *f = *state;

    port_set_backlog(f->server, HANDSHAKES_MAX);
    assert_false(session_gets_through(f, CONN_RANK_ORDINARY));
    assert_true(session_gets_through(f, CONN_RANK_URGENT));
    port_set_backlog(f->server, 0);
    assert_true(session_gets_through(f, CONN_RANK_ORDINARY));
}

static void on_other_work(uv_prepare_t *prepare)
{
    usleep(50000);
}

/* libuv 1.45 alone would need a turn for each caller. */
static void test_long_turns_accept_many_callers(void **state)
{
    struct fixture *f = *state;
    const struct lane *lane = &f->server->lanes[LANE_ARRIVED];
    static uv_prepare_t work;

    port_set_greeting_ms(f->server, DEADLINE_MS);
    for (size_t i = 0; i < ARRAY_SIZE(callers); i++)
        callers[i] = connect_from(f, "127.0.0.1");
    uv_prepare_init(&f->loop, &work);
    uv_prepare_start(&work, on_other_work);
    for (size_t turn = 0; turn < ARRAY_SIZE(callers) / 4 && lane->count < ARRAY_SIZE(callers); turn++)
        uv_run(&f->loop, UV_RUN_NOWAIT);
    uv_close((uv_handle_t *)&work, NULL);
    assert_int_equal(lane->count, ARRAY_SIZE(callers));
    close_callers();
}

static void test_only_a_leader_shakes_hands_with_a_seeker(void **state)
{
    struct fixture *f = *state;

    assert_false(session_gets_through(f, CONN_RANK_SEEKING));
    assert_int_equal(busy_ms, TLS_NOT_LEADER_MS);
    assert_false(port_is_busy(f->server));
    port_set_leads(f->server, true);
    assert_true(session_gets_through(f, CONN_RANK_SEEKING));
}

static void test_stalled_callers_lose_their_places(void **state)
{
    fill_lane(*state, "127.0.0.1", 0);
    assert_true(session_gets_through(*state, CONN_RANK_ORDINARY));
    close_callers();
}

static void test_one_address_cannot_hold_the_lane(void **state)
{
    fill_lane(*state, "127.0.0.2", UINT64_MAX / 2);
    assert_true(session_gets_through(*state, CONN_RANK_ORDINARY));
    close_callers();
}

static void test_a_crowd_displaces_only_its_own_callers(void **state)
{
    struct fixture *f = *state;
    const struct lane *lane = &f->server->lanes[LANE_ORDINARY];
    _cleanup_(closep) int slow = -1;

    port_set_greeting_ms(f->server, DEADLINE_MS);
    slow = connect_from(f, "127.0.0.2");
    assert_int_equal(send(slow, "\x16", 1, 0), 1);
    WAIT(f, lane->count == 1);
    fill_lane(f, "127.0.0.1", 0);
    assert_true(session_gets_through(f, CONN_RANK_ORDINARY));
    assert_non_null(strstr(lane->conns->peer, "127.0.0.2"));
    close_callers();
}

/* Lets the client's port call a plain socket. */
static size_t record_client_hello(struct fixture *f, uint8_t *bytes, size_t size)
{
    _cleanup_(closep) int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), fd = -1;
    struct sockaddr_in address;
    socklen_t address_size = sizeof address;
    struct end end = {0};
    char text[32];
    ssize_t got = -1;

    uv_ip4_addr("127.0.0.1", 0, &address);
    assert_int_equal(bind(listener, (struct sockaddr *)&address, sizeof address), 0);
    assert_int_equal(listen(listener, 1), 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&address, &address_size), 0);
    snprintf(text, sizeof text, "127.0.0.1:%u", ntohs(address.sin_port));
    dial_to(f, &end, text, 0);
    WAIT(f, conn_is_connected(end.conn));
    fd = accept(listener, NULL, NULL);
    got = recv(fd, bytes, size, 0);
    assert_true(got > 0);
    conn_close(end.conn, "done");
    WAIT(f, end.closed);
    return (size_t)got;
}

/* Returns how many bytes the server sends in response. */
static ssize_t call_with(struct fixture *f, const uint8_t *hello, size_t size, bool leaves)
{
    _cleanup_(closep) int fd = connect_from(f, "127.0.0.1");
    char byte;

    WAIT(f, f->server->lanes[LANE_ARRIVED].count == 1);
    assert_int_equal(send(fd, hello, size, 0), size);
    if (leaves)
        assert_int_equal(shutdown(fd, SHUT_WR), 0);
    WAIT(f, f->server->lanes[LANE_ORDINARY].count == 1);
    if (leaves)
        WAIT(f, f->server->lanes[LANE_ORDINARY].count == 0);
    return recv(fd, &byte, 1, leaves ? MSG_DONTWAIT : 0);
}

static void test_a_caller_that_has_left_gets_no_handshake(void **state)
{
    uint8_t hello[2048];
    const size_t size = record_client_hello(*state, hello, sizeof hello);

    assert_true(call_with(*state, hello, size, true) <= 0);
    assert_int_equal(call_with(*state, hello, size, false), 1);
}

/* ---- a message to each of many peers ---- */

#define WRITES_IN_A_TURN 1000u
#define PEERS            (WRITES_IN_A_TURN + 10)

static unsigned received;

static void count_message(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
    received++;
}

static void ignore_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
}

static int accept_all(struct conn *conn, const Fleet__Hello *hello, const struct conn_callbacks **ret,
                      void **ret_data, char *leader_address, struct err *err, void *data)
{
    static const struct conn_callbacks callbacks = {.on_message = count_message, .on_close = ignore_close};

    *ret = &callbacks;
    return 0;
}

static void need_descriptors(rlim_t count)
{
    struct rlimit limit;

    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    if (limit.rlim_cur >= count)
        return;
    limit.rlim_cur = count;
    if (setrlimit(RLIMIT_NOFILE, &limit) < 0) {
        print_message("this test needs %u file descriptors\n", (unsigned)count);
        skip();
    }
}

/* The connection for consensus gets its message last, and is written in the first turn all the same. */
static void test_one_turn_writes_to_a_limited_number_of_peers(void **state)
{
    static struct end ends[PEERS];
    struct fixture *f = *state;
    struct end *voter = &ends[PEERS - 1];

    need_descriptors(2 * PEERS + 100);
    f->server->callbacks.on_accept = accept_all;
    for (struct end *end = ends; end <= voter; end++) {
        end->conn = port_dial(f->client, port_listening(f->server),
                              end == voter ? FLEET__PURPOSE__PURPOSE_RAFT : FLEET__PURPOSE__PURPOSE_SESSION,
                              1, &end_callbacks, end);
        WAIT(f, end->opened);
    }
    for (size_t i = 0; i < PEERS; i++)
        assert_int_equal(conn_send(ends[i].conn, "x", 1), 0);

    uv_run(&f->loop, UV_RUN_NOWAIT);
    for (size_t i = 0; i < PEERS; i++)
        assert_int_equal(conn_queued(ends[i].conn) == 0, i < WRITES_IN_A_TURN - 1 || &ends[i] == voter);
    assert_int_equal(uv_backend_timeout(&f->loop),
                     0); /* The loop does not sleep before it writes the rest. */

    uv_run(&f->loop, UV_RUN_NOWAIT);
    for (size_t i = 0; i < PEERS; i++)
        assert_int_equal(conn_queued(ends[i].conn), 0);
    WAIT(f, received == PEERS);
}

static int end_world(void **state)
{
    port_world_done();
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_full_lane_keeps_its_callers_and_names_a_pause, setup_secure,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_consensus_and_urgent_sessions_pass_a_full_lane, setup_secure,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_busy_owner_gets_fewer_callers, setup_secure, teardown),
        cmocka_unit_test_setup_teardown(test_long_turns_accept_many_callers, setup_secure, teardown),
        cmocka_unit_test_setup_teardown(test_only_a_leader_shakes_hands_with_a_seeker, setup_secure,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_stalled_callers_lose_their_places, setup_secure, teardown),
        cmocka_unit_test_setup_teardown(test_one_address_cannot_hold_the_lane, setup_secure, teardown),
        cmocka_unit_test_setup_teardown(test_a_crowd_displaces_only_its_own_callers, setup_secure, teardown),
        cmocka_unit_test_setup_teardown(test_a_caller_that_has_left_gets_no_handshake, setup_secure,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_one_turn_writes_to_a_limited_number_of_peers, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, end_world);
}
