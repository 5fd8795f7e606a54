/* SPDX-License-Identifier: Apache-2.0 */
/* Which UDP sockets get a datagram for the machine's address. The test binds real ones, and sends nothing. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <uv.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/health/reach.h"

#define MACHINE "192.0.2.1"

/* Returns the socket, or -1 if this computer lacks the address. *port is 0 for any. */
static int bind_udp(const char *address, unsigned *port)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } own = {0};
    _cleanup_(closep) int fd = -1;

    assert_true(uv_ip4_addr(address, (int)*port, &own.v4) == 0 ||
                uv_ip6_addr(address, (int)*port, &own.v6) == 0);
    fd = socket(own.any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || bind(fd, &own.any, sizeof own) < 0)
        return -1;
    assert_int_equal(getsockname(fd, &own.any, &(socklen_t){sizeof own}), 0);
    *port = ntohs(own.v4.sin_port);
    return dup(fd);
}

static void a_socket_on_localhost_serves_nobody_else(void **state)
{
    static const struct {
        const char *bound, *machine;
        bool is_reached;
    } rows[] = {
        {"127.0.0.1", MACHINE, false},
        {"127.0.0.53", MACHINE, false},
        {"::1", MACHINE, false},
        {"::1", "2001:db8::1", false},
        {"::ffff:127.0.0.1", MACHINE, false},
        {"127.0.0.1", "127.0.0.2", false},
        {"0.0.0.0", MACHINE, true},
        {"::", MACHINE, true},
        {"::", "2001:db8::1", true},
        {"224.0.0.251", MACHINE, true},
        {"127.0.0.2", "127.0.0.2", true}, /* A cluster on one computer. */
        {"::ffff:127.0.0.2", "127.0.0.2", true},
        {"::1", "::1", true},
        {"127.0.0.1", "", true}, /* The machine's address is not known. */
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        unsigned port = 0;
        _cleanup_(closep) int fd = bind_udp(rows[i].bound, &port);

        if (fd < 0 && strchr(rows[i].bound, ':') != NULL)
            continue;
        assert_true(fd >= 0);
        if ((reach_udp(rows[i].machine, port) == NULL) != rows[i].is_reached)
            fail_msg("a socket on %s, and the machine %s", rows[i].bound, rows[i].machine);
    }
}

static void one_of_several_sockets_is_enough(void **state)
{
    unsigned port = 0;
    _cleanup_(closep) int first = bind_udp("127.0.0.1", &port), second = bind_udp("127.0.0.2", &port),
                          third = bind_udp("127.0.0.3", &port);

    assert_true(first >= 0 && second >= 0 && third >= 0);
    assert_null(reach_udp("127.0.0.2", port));
    assert_non_null(strstr(reach_udp(MACHINE, port), "listen on all addresses"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_socket_on_localhost_serves_nobody_else),
        cmocka_unit_test(one_of_several_sockets_is_enough),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
