/* SPDX-License-Identifier: Apache-2.0 */
/* The gate as strangers crowd it: whoever comes from elsewhere is heard, and each has one question. The
 * connections are pretended. Joining itself: test-joining.c. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/leader/joining/join_server.h"
#include "protocol/limits.h"

#define CONNS 200u

struct conn {
    struct origin origin;
    bool closed;
    unsigned answers;
    const struct conn_callbacks *callbacks;
    void *data;
};

static struct world {
    struct join_server *join_server;
    struct conn conns[CONNS];
    unsigned count, checked;
    int refusal;
    void (*admit_done)(bool admitted, bool again, const char *why, void *data);
    void *admit_data;
} w;

/* ---- pretended ---- */

int conn_send(struct conn *conn, const void *bytes, size_t size)
{
    assert_false(conn->closed);
    conn->answers++;
    return 0;
}

void conn_close(struct conn *conn, const char *reason)
{
    assert_non_null(reason);
    conn->closed = true;
}

const char *conn_peer(const struct conn *conn)
{
    return "192.0.2.1:50000";
}

const struct origin *conn_origin(const struct conn *conn)
{
    return &conn->origin;
}

static int check(const Fleet__JoinRequest *request, const char *peer, struct join_server_pass *ret,
                 struct err *err, void *data)
{
    w.checked++;
    return w.refusal < 0 ? err_set(err, w.refusal, "no") : 0;
}

static void admit(const Fleet__RegisterMachine *machine, const struct join_server_pass *pass,
                  void (*done)(bool admitted, bool again, const char *why, void *done_data), void *done_data,
                  void *data)
{
    w.admit_done = done;
    w.admit_data = done_data;
}

static void fill(Fleet__JoinReply *reply, void *data)
{
}

/* ---- the world ---- */

static struct conn *comes_from(uint8_t host)
{
    struct conn *conn = &w.conns[w.count++];

    assert_true(w.count <= CONNS);
    conn->origin.network[0] = host;
    conn->callbacks = join_server_accept(w.join_server, conn, &conn->data);
    return conn;
}

static void host_queries(struct conn *conn)
{
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;
    Fleet__JoinRequest request = FLEET__JOIN_REQUEST__INIT;
    uint8_t bytes[64];
    size_t size;

    request.machine = &machine;
    size = fleet__join_request__pack(&request, bytes);
    conn->callbacks->on_message(conn, bytes, size, conn->data);
}

static int setup(void **state)
{
    static const struct join_server_callbacks callbacks = {.check = check, .admit = admit, .fill = fill};

    w = (struct world){.join_server = join_server_new(&callbacks, NULL)};
    return 0;
}

static int teardown(void **state)
{
    for (unsigned i = 0; i < w.count; i++)
        if (w.conns[i].callbacks != NULL)
            w.conns[i].callbacks->on_close(&w.conns[i], "the end", NULL, w.conns[i].data);
    join_server_free(w.join_server);
    return 0;
}

/* ---- tests ---- */

static void test_a_crowd_keeps_nobody_else_out(void **state)
{
    struct conn *one = comes_from(1), *other;

    for (unsigned i = 0; i < JOIN_SERVER_VISITORS_MAX + 20; i++)
        assert_non_null(comes_from(2)->callbacks); /* The first ones of these go. */
    other = comes_from(3);
    assert_non_null(other->callbacks);
    assert_false(one->closed || other->closed);
    assert_true(w.conns[1].closed);
    w.refusal = -EACCES;
    host_queries(one);
    host_queries(other);
    assert_int_equal(one->answers + other->answers, 2);
}

static void test_whoever_is_being_registered_stays(void **state)
{
    struct conn *one = comes_from(2);

    host_queries(one);
    for (unsigned i = 0; i < JOIN_SERVER_VISITORS_MAX; i++)
        comes_from(2);
    assert_false(one->closed);
    w.admit_done(true, false, "", w.admit_data);
    assert_int_equal(one->answers, 1);
}

static void test_one_question_each(void **state)
{
    struct conn *conn = comes_from(1);

    w.refusal = -EACCES;
    host_queries(conn);
    assert_int_equal(conn->answers, 1);
    assert_true(conn->closed);
}

/* Of one connection 512 KiB cost what is in proportion: protobuf-c alone would copy for a minute and a half.
 */
static void test_a_request_that_costs_too_much_ends_the_connection(void **state)
{
    struct conn *conn = comes_from(1);
    size_t size = JOIN_FRAME_MAX / 4 * 4;
    _cleanup_(freep) uint8_t *bytes = xmalloc(size);

    for (size_t i = 0; i < size; i += 4)
        memcpy(bytes + i, "\x0a\x02\x32\x00", 4); /* 'machine' again, with one more empty label. */
    conn->callbacks->on_message(conn, bytes, size, conn->data);
    assert_true(conn->closed);
    assert_int_equal(w.checked, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_crowd_keeps_nobody_else_out, setup, teardown),
        cmocka_unit_test_setup_teardown(test_whoever_is_being_registered_stays, setup, teardown),
        cmocka_unit_test_setup_teardown(test_one_question_each, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_request_that_costs_too_much_ends_the_connection, setup,
                                        teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
