/* SPDX-License-Identifier: Apache-2.0 */
/* Which ports the laptop tries from outside, and what it says about them. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/wait/outside.h"

static void test_ports(void **state)
{
    static const char *const rows[][2] = {
        {"", " 80 443"},
        {"http://a.test/x", " 80"},
        {"https://a.test", " 80 443"},
        {"tcp://a.test:1883", " 1883"},
        {"http://a.test https://b.test tcp://a.test:22 https://c.test", " 80 443 22"},
        {"tcp://a:1 tcp://a:2 tcp://a:3 tcp://a:4 tcp://a:5 tcp://a:6 tcp://a:7 https://a",
         " 1 2 3 4 5 6 7 80"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(strlist_done) struct strlist urls = {0};
        _cleanup_(strbuf_done) struct strbuf text = {0};
        unsigned ports[OUTSIDE_PORTS_MAX];
        size_t count;

        strlist_add_split(&urls, rows[i][0], ' ');
        count = outside_ports(&urls, ports);
        for (size_t j = 0; j < count; j++)
            strbuf_addf(&text, " %u", ports[j]);
        assert_string_equal(text.text, rows[i][1]);
    }
}

#define ALLOW " from everywhere, in your provider's firewall and in the hosts' own"

static void test_warnings(void **state)
{
    static const struct {
        const char *urls;
        struct outside_attempt attempts[3];
        const char *expected;
    } rows[] = {
        {"http://a", {{"n1", "192.0.2.1", 80, 0}, {"n1", "192.0.2.1", 443, 0}}, ""},
        {"https://a",
         {{"n1", "192.0.2.1", 80, 0}, {"n1", "192.0.2.1", 443, ETIMEDOUT}, {"n2", "192.0.2.2", 443, 0}},
         "visitors may not reach https://a: this computer cannot connect to n1 (192.0.2.1): Connection timed "
         "out. Allow TCP port 443" ALLOW},
        {"https://a https://b",
         {{"n1", "192.0.2.1", 80, ECONNREFUSED}, {"n1", "192.0.2.1", 443, EIO}, {"n2", "192.0.2.2", 80, EIO}},
         "visitors may not reach https://a and other URLs: this computer cannot connect to n1 (192.0.2.1), "
         "n2 "
         "(192.0.2.2): Connection refused. Allow TCP ports 80, 443" ALLOW},
        {"",
         {{"n1", "10.0.0.1", 80, ETIMEDOUT}},
         "visitors may not reach the proxies: this computer cannot connect to n1 (10.0.0.1): Connection "
         "timed "
         "out. Allow TCP port 80" ALLOW
         ". 10.0.0.1 is private: if visitors use another address, run fleetctl setup root@ADDRESS"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(strlist_done) struct strlist urls = {0};
        _cleanup_(freep) char *warning = NULL;

        strlist_add_split(&urls, rows[i].urls, ' ');
        warning = outside_describe(rows[i].attempts, ARRAY_SIZE(rows[i].attempts), &urls);
        assert_string_equal(warning ?: "", rows[i].expected);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_ports), cmocka_unit_test(test_warnings)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
