/* SPDX-License-Identifier: Apache-2.0 */
/* Dynamic ports on one host: their order, the kernel's view, and the variables. */
#include <config.h>

#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetd/agent/ports/listener.h"
#include "fleetd/agent/ports/port_map.h"
#include "fleetd/agent/ports/port_pool.h"
#include "fleetd/agent/ports/port_probe.h"
#include "fleetd/agent/prepare/helper_unit.h"
#include "units/check.h"
#include "units/requirements.h"
#include "units/restart.h"

#define SERVICE "[Service]\nExecStart=/web\n[X-Fleet]\n"
#define DYNAMIC SERVICE "DynamicPort=yes\n"

static bool all_free(unsigned port)
{
    return true;
}

static bool odd_free(unsigned port)
{
    return port % 2 == 1;
}

static struct unit_file *parse(const char *text)
{
    struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    return file;
}

static void a_freed_port_is_used_last(void **state)
{
    _cleanup_(port_pool_done) struct port_pool pool = {0};

    port_pool_init(&pool, 2000, 2003, 0);
    for (unsigned port = 2000; port <= 2002; port++)
        assert_int_equal(port_pool_take(&pool, all_free), port);
    port_pool_set_taken(&pool, (const unsigned[]){2000, 2001, 80}, 3);
    port_pool_set_taken(&pool, (const unsigned[]){2001}, 1);
    assert_int_equal(port_pool_take(&pool, all_free), 2003);
    assert_int_equal(port_pool_take(&pool, all_free), 2002);
    assert_int_equal(port_pool_take(&pool, all_free), 2000);
    assert_int_equal(port_pool_take(&pool, all_free), 0);
}

static void ports_of_other_programs_are_tried_again_later(void **state)
{
    _cleanup_(port_pool_done) struct port_pool pool = {0};

    port_pool_init(&pool, 2000, 2002, 3);
    assert_int_equal(port_pool_take(&pool, odd_free), 2001);
    assert_int_equal(port_pool_take(&pool, odd_free), 0);
    assert_int_not_equal(port_pool_take(&pool, all_free), 0);
}

static unsigned bind_any(int fd)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;

    assert_int_equal(bind(fd, (struct sockaddr *)&address, size), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &size), 0);
    return ntohs(address.sin_port);
}

static void the_probe_sees_bound_and_listening_sockets(void **state)
{
    _cleanup_(closep) int tcp = socket(AF_INET, SOCK_STREAM, 0), udp = socket(AF_INET, SOCK_DGRAM, 0);
    const unsigned port = bind_any(tcp);

    assert_false(port_is_free(port)); /* As the source port of a connection. */
    assert_int_equal(port_listener(port, NULL), LISTENER_NONE);
    assert_int_equal(listen(tcp, 1), 0);
    assert_int_equal(port_listener(port, NULL), LISTENER_OWN);
    assert_false(port_is_free(bind_any(udp)));
}

static void variables_and_the_surge_copy(void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *file =
        parse("[Unit]\nOnFailure=alert.service\nAfter=db.service\n[Install]\nWantedBy=x.target\n" DYNAMIC
              "Announce=my-http:80 dns:53 dns:53/udp\n[Service]\nRestart=always\nEnvironment=PORT=1\n");
    _cleanup_(requirements_freep) struct requirements *r = requirements_new(file, "web.service");
    _cleanup_(written_unit_done) struct written_unit variables = {0};
    const struct agent_ports ports = {{{53, 20001}, {80, 20000}}, 2};
    _cleanup_(freep) char *text = NULL;

    port_map_write(&ports, &r->service, &variables);
    text = helper_unit_for_surge("web.service", file, "DB_SERVICE_PORT=5432\n", variables.added);
    assert_non_null(strstr(text,
                           "After=db.service\n\n[Service]\nEnvironment=DB_SERVICE_PORT=5432\n"
                           "ExecStart=/web\nRestart=always\nEnvironment=PORT=1\nEnvironment=PORT=20000\n"
                           "Environment=PORT_MY_HTTP=20000\nEnvironment=PORT_DNS=20001\n"));
    assert_non_null(strstr(text, "Restart=no\n"));
    assert_null(strstr(text, "OnFailure"));
    assert_null(strstr(text, "WantedBy"));
}

static void a_surge_copy_must_not_take_the_directories(void **state)
{
    static const struct {
        const char *name, *before, *after;
        bool takes;
    } cases[] = {
        {"web.service", "User=a\nCacheDirectory=x", "User=a\nCacheDirectory=x", false},
        {"web.service", "User=a\nCacheDirectory=x", "User=b\nCacheDirectory=x", true},
        {"web.service", "RuntimeDirectory=x", "DynamicUser=yes\nRuntimeDirectory=x", true},
        {"web.service", "User=a", "User=b\nLogsDirectory=x", false},
        {"web@1.service", "DynamicUser=yes\nStateDirectory=x", "DynamicUser=yes\nStateDirectory=x", false},
        {"my.web.service", "DynamicUser=yes\nStateDirectory=x", "DynamicUser=yes\nStateDirectory=x", true},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *old = xasprintf("[Service]\n%s\n", cases[i].before),
                              *new = xasprintf("[Service]\n%s\n", cases[i].after);
        _cleanup_(unit_file_freep) struct unit_file *before = parse(old), *after = parse(new);

        assert_int_equal(helper_unit_surge_takes_directories(cases[i].name, before, after), cases[i].takes);
    }
}

static void bad_units_are_refused(void **state)
{
    static const struct {
        const char *name, *text, *error;
    } cases[] = {
        {"web.socket", DYNAMIC "Announce=80\n", "only for services"},
        {"web.service", DYNAMIC, "needs the port that clients use"},
        {"web.service", DYNAMIC "Announce=x:80 x:81/udp\n", "would share a variable"},
        {"web.service", SERVICE "DynamicPort=8080\nAnnounce=80\n", "expected yes or no"},
        {"web.service", SERVICE "PrepareTimeoutSec=0\n", "expected a time span"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = parse(cases[i].text);
        struct err err = {0};

        assert_true(unit_check(cases[i].name, file, &err) < 0);
        assert_non_null(strstr(err.text, cases[i].error));
    }
}

static void other_variables_need_a_restart(void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *fixed = parse(SERVICE "Announce=a:80\n"),
                                                *dynamic = parse(DYNAMIC "Announce=a:80\n"),
                                                *labelled = parse(DYNAMIC "Announce=a:80\nLabels=a=b\n"),
                                                *renamed = parse(DYNAMIC "Announce=b:80\n");

    assert_true(unit_needs_restart("web.service", fixed, dynamic));
    assert_true(unit_needs_restart("web.service", dynamic, renamed));
    assert_false(unit_needs_restart("web.service", dynamic, labelled));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_freed_port_is_used_last),
        cmocka_unit_test(ports_of_other_programs_are_tried_again_later),
        cmocka_unit_test(the_probe_sees_bound_and_listening_sockets),
        cmocka_unit_test(variables_and_the_surge_copy),
        cmocka_unit_test(a_surge_copy_must_not_take_the_directories),
        cmocka_unit_test(bad_units_are_refused),
        cmocka_unit_test(other_variables_need_a_restart),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
