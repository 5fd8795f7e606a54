/* SPDX-License-Identifier: Apache-2.0 */
/* Streams between two ports on loopback: machine 1 expects, and machine 2 dials. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/file.h"
#include "base/times.h"
#include "fleetd/worker/streams/streams.h"
#include "programs/stream/environment_file.h"
#include "tests/unit/support/port-world.h"

#define MACHINE(n) "0000000000000000000000000000000" #n

struct side {
    int fd; /* 0: the stream has not opened. */
    char why[512];
};

static struct streams expecting, dialling;

static int on_open(void *data, struct err *err)
{
    int ends[2];

    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    ((struct side *)data)->fd = ends[0];
    assert_int_equal(file_write_all(ends[0], "early", 5), 0);
    shutdown(ends[0], SHUT_WR);
    return ends[1];
}

static void on_end(const char *why, void *data)
{
    struct side *side = data;

    snprintf(side->why, sizeof side->why, "%s", why);
}

static int on_accept(struct conn *conn, const Fleet__Hello *hello, const struct conn_callbacks **ret,
                     void **ret_data, char *leader_address, struct err *err, void *data)
{
    return streams_accept(&expecting, conn, hello, ret, ret_data, err);
}

static void begin(struct streams *streams, const char *id, const char *machine_id, const char *key,
                  struct side *side)
{
    static const struct stream_callbacks callbacks = {.on_open = on_open, .on_end = on_end};
    Fleet__StreamPeer peer = FLEET__STREAM_PEER__INIT;

    *side = (struct side){0};
    peer.id = (char *)id;
    peer.machine_id = (char *)machine_id;
    peer.key = (char *)key;
    peer.address = (char *)port_listening(expecting.port);
    (streams == &expecting ? stream_expect : stream_dial)(streams, &peer, &callbacks, side);
}

static void assert_refused(struct fixture *f, const char *id, const char *machine_id, const char *why)
{
    struct side near;

    begin(&dialling, id, machine_id, "", &near);
    WAIT(f, near.why[0] != '\0');
    assert_int_equal(near.fd, 0);
    assert_non_null(strstr(near.why, why));
}

static void assert_received(const struct side *side, const char *wanted)
{
    char text[16] = "";

    assert_true(side->fd > 0);
    file_read_all(side->fd, text, sizeof text - 1);
    assert_string_equal(text, wanted);
    close(side->fd);
}

static void check_streams(struct fixture *f, bool is_secure)
{
    const struct port_identity identity = identity_of(1);
    struct side near, far, foreign, former;

    dialling.port = f->client;
    expecting.port = port_new(&f->loop, &identity, &(struct port_callbacks){.on_accept = on_accept}, NULL);
    f->ports++;
    if (is_secure)
        secure_port(expecting.port, CLUSTER_OURS, 1);
    assert_int_equal(port_listen(expecting.port, "127.0.0.1:0", NULL), 0);
    begin(&expecting, "own", MACHINE(2), "", &far);
    begin(&expecting, "another machine's", MACHINE(3), "", &foreign);
    begin(&expecting, "another key's", MACHINE(2), "1234", &former);
    assert_refused(f, "unknown", MACHINE(1), "no such stream");
    assert_refused(f, "another machine's", MACHINE(1), "no such stream");
    assert_refused(f, "another key's", MACHINE(1), "no such stream");

    begin(&dialling, "own", MACHINE(1), "", &near);
    WAIT(f, near.why[0] != '\0' && far.why[0] != '\0');
    assert_received(&near, "early");
    assert_received(&far, "early");
    assert_refused(f, "own", MACHINE(1), "no such stream");

    begin(&expecting, "misdirected", MACHINE(2), "", &far);
    assert_refused(f, "misdirected", MACHINE(3), "another machine responds");
    WAIT(f, far.why[0] != '\0');
    assert_received(&far, "");

    assert_string_equal(foreign.why, "");
    streams_expire(&expecting, now_ms() + STREAM_EXPECT_MS);
    assert_null(expecting.all);
    assert_int_equal(foreign.fd + former.fd, 0);
    port_close(expecting.port, on_port_closed, f);
}

static void test_only_the_assigned_machine_joins(void **state)
{
    check_streams(*state, true);
}

static void test_without_tls(void **state)
{
    check_streams(*state, false);
}

static void test_environment_files(void **state)
{
    static const char *const cases[][2] = {
        {"# A=1\n;B=2\nno assignment\n=3\n", ""},
        {" A = one two \r\nB=\nC=it's # kept", "A=one two|B=|C=it's # kept"},
        {"A='1\n\\2' \"\\$\\n \"\nB=a\\\nb\\ ", "A=1\n\\2$\\n |B=ab "},
        {"A=\"open\\", "A=open\\"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(strlist_done) struct strlist variables = {0};
        _cleanup_(freep) char *joined = NULL;

        environment_file_parse(cases[i][0], &variables);
        joined = strlist_join(&variables, "|");
        assert_string_equal(joined, cases[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_only_the_assigned_machine_joins, setup_secure, teardown),
        cmocka_unit_test_setup_teardown(test_without_tls, setup, teardown),
        cmocka_unit_test(test_environment_files),
    };
    const int r = cmocka_run_group_tests(tests, NULL, NULL);

    port_world_done();
    return r;
}
