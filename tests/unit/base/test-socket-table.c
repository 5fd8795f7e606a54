/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <arpa/inet.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/socket_table.h"
#include "base/str.h"

static void test_only_localhost_is_loopback(void **state)
{
    static const struct {
        const char *address;
        bool is_loopback;
    } rows[] = {
        {"127.0.0.1", true}, {"127.0.0.53", true},       {"::1", true},
        {"0.0.0.0", false},  {"10.88.0.1", false},       {"::", false},
        {"fd00::1", false},  {"::ffff:127.0.0.1", true}, {"fd00::7f00:2", false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        const bool is_v6 = strchr(rows[i].address, ':') != NULL;
        _cleanup_(strbuf_done) struct strbuf text = {0};
        _cleanup_(fclosep) FILE *table = NULL;
        struct socket_row row;
        uint32_t words[4];

        assert_int_equal(inet_pton(is_v6 ? AF_INET6 : AF_INET, rows[i].address, words), 1);
        strbuf_add(&text, "  sl  local_address rem_address   st tx_queue rx_queue\n   0: ");
        for (size_t j = 0; j < (is_v6 ? 4 : 1); j++)
            strbuf_addf(&text, "%08X", words[j]);
        strbuf_add(&text, ":1F90 00000000:0000 01 00000000:00000000 00:00000000 00000000  1000  0 4711 1\n");
        table = fmemopen(text.text, text.size, "r");
        assert_true(socket_table_next(table, &row));
        assert_true(row.port == 8080 && row.inode == 4711 && !row.listens);
        if (socket_row_is_loopback(&row) != rows[i].is_loopback)
            fail_msg("%s", rows[i].address);
        assert_false(socket_table_next(table, &row));
    }
}

static void test_the_kernel_lists_a_listener(void **state)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    _cleanup_(closep) int fd = socket(AF_INET, SOCK_STREAM, 0);
    _cleanup_(fclosep) FILE *table = NULL;
    struct socket_row row = {0};
    struct stat st;

    assert_int_equal(bind(fd, (struct sockaddr *)&address, sizeof address), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &(socklen_t){sizeof address}), 0);
    assert_int_equal(listen(fd, 1), 0);
    assert_int_equal(fstat(fd, &st), 0);
    table = fopen("/proc/self/net/tcp", "re");
    while (row.inode != st.st_ino)
        assert_true(socket_table_next(table, &row));
    assert_true(row.listens && socket_row_is_loopback(&row));
    assert_int_equal(row.port, ntohs(address.sin_port));
}

static void test_only_listeners_beyond_localhost_are_added(void **state)
{
    static const struct {
        in_addr_t address;
        bool listens, is_added;
    } rows[] = {{INADDR_ANY, true, true}, {INADDR_ANY, false, false}, {INADDR_LOOPBACK, true, false}};

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(rows[i].address)};
        _cleanup_(closep) int fd = socket(AF_INET, SOCK_STREAM, 0);
        _cleanup_(strlist_done) struct strlist sockets = {0};
        _cleanup_(freep) char *name = NULL;
        struct stat st;

        assert_int_equal(bind(fd, (struct sockaddr *)&address, sizeof address), 0);
        if (rows[i].listens)
            assert_int_equal(listen(fd, 1), 0);
        assert_int_equal(fstat(fd, &st), 0);
        name = xasprintf("socket:[%ju]", (uintmax_t)st.st_ino);
        socket_table_add_listeners(getpid(), &sockets);
        assert_int_equal(strlist_has(&sockets, name), rows[i].is_added);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_localhost_is_loopback),
        cmocka_unit_test(test_the_kernel_lists_a_listener),
        cmocka_unit_test(test_only_listeners_beyond_localhost_are_added),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
