/* SPDX-License-Identifier: Apache-2.0 */
/* Which addresses a host tries when the leader asks it to connect. The lab tests the results. */
#include <config.h>

#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/worker/queries/connect.h"
#include "protocol/port_check.h"

static void test_no_connection_to_this_host(void **state)
{
    static const char *const hosts[] = {"127.0.0.1", "0.0.0.0", "[::ffff:127.0.0.1]", "2130706433", ""};
    _cleanup_(closep) int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    _cleanup_(strlist_done) struct strlist addresses = {0};
    struct sockaddr_in own = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    Fleet__HostRequest request = FLEET__HOST_REQUEST__INIT;
    socklen_t size = sizeof own;
    json_t *answer;

    assert_int_equal(bind(fd, (struct sockaddr *)&own, size), 0);
    assert_int_equal(listen(fd, 8), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&own, &size), 0);
    for (size_t i = 0; i < ARRAY_SIZE(hosts); i++)
        strlist_take(&addresses, xasprintf("%s:%u", hosts[i], ntohs(own.sin_port)));
    request.addresses = addresses.items;
    request.n_addresses = addresses.count;
    answer = connect_answer(&request, -1);
    for (size_t i = 0; i < ARRAY_SIZE(hosts); i++)
        assert_string_equal(json_string_value(json_array_get(json_object_get(answer, "results"), i)),
                            PORT_UNKNOWN);
    assert_int_equal(accept(fd, NULL, NULL), -1);
    json_decref(answer);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_no_connection_to_this_host)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
