/* SPDX-License-Identifier: Apache-2.0 */
/* Which values of the header "Host" a listener without TLS accepts. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/file.h"
#include "fleetd/http/own_names.h"

static void set_text(int fd, const char *text)
{
    assert_int_equal(ftruncate(fd, 0), 0);
    assert_int_equal(lseek(fd, 0, SEEK_SET), 0);
    assert_int_equal(file_write_all(fd, text, strlen(text)), 0);
}

static void test_names(void **state)
{
    static const char *const accepted[] = {"",
                                           "10.0.0.1",
                                           "10.0.0.1:7391",
                                           "[::1]",
                                           "[fe80::1%25eth0]:7391",
                                           "localhost:1",
                                           "LOCALHOST.",
                                           "node1",
                                           "fleet:49153",
                                           "Node1.dc:7391",
                                           "node1.machine.fleet.internal",
                                           "public.example:7391",
                                           "node1.example.org",
                                           "proxy.example",
                                           "a.lan.example:80"};
    static const char *const refused[] = {"site.example",
                                          "node1.site.example:7391",
                                          "localhost.site.example",
                                          "10.0.0.1.site.example",
                                          "x.internal.site.example",
                                          "xlan.example",
                                          "proxy.example.org",
                                          "[site.example]",
                                          "blocked.example",
                                          "comment.example",
                                          "node2.dc"};
    char path[] = "/tmp/fleet-test-hosts-XXXXXX";
    const int fd = mkstemp(path);
    struct strlist allowed = {0};
    struct own_names_facts facts = {.hostname = "node1.dc",
                                    .cluster_address = "public.example:7390",
                                    .allowed = &allowed,
                                    .hosts_file = path};
    struct own_names names = {0};
    struct err err = {0};

    strlist_add_split(&allowed, "proxy.example,*.lan.example", ',');
    set_text(fd, "127.0.0.1 localhost\n127.0.0.1 blocked.example\n10.0.0.2 node2.dc\n"
                 "127.0.1.1\tnode1.example.org node1.dc # comment.example\r\n");
    for (size_t i = 0; i < ARRAY_SIZE(accepted); i++)
        if (own_names_check(&names, &facts, accepted[i], NULL) != 0)
            fail_msg("%s is refused", accepted[i]);
    for (size_t i = 0; i < ARRAY_SIZE(refused); i++)
        if (own_names_check(&names, &facts, refused[i], NULL) != -EACCES)
            fail_msg("%s is accepted", refused[i]);

    /* Refused requests cause no reading of their own. */
    set_text(fd, "127.0.1.1 node1.example.net node1.dc\n");
    assert_int_equal(own_names_check(&names, &facts, "node1.example.net", &err), -EACCES);
    assert_non_null(strstr(err.text, "api_allowed_hosts"));
    facts.now_ms += OWN_NAMES_REREAD_MS;
    assert_int_equal(own_names_check(&names, &facts, "node1.example.net", NULL), 0);
    assert_int_equal(own_names_check(&names, &facts, "node1.example.org", NULL), -EACCES);

    own_names_done(&names);
    strlist_done(&allowed);
    close(fd);
    unlink(path);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_names)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
