/* SPDX-License-Identifier: Apache-2.0 */
/* Single health checks, against servers on loopback and real commands. */
#include <config.h>

#include <arpa/inet.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "programs/health/probe.h"

#define LONG_MS  60000
#define SHORT_MS 100

/* Returns -1 if this host has no such address. */
static int listen_on(bool v6, const char *scheme, struct health_target *ret)
{
    struct sockaddr_in6 a6 = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
    struct sockaddr_in a4 = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr *address = v6 ? (struct sockaddr *)&a6 : (struct sockaddr *)&a4;
    _cleanup_(closep) int fd = socket(address->sa_family, SOCK_STREAM, 0);
    socklen_t size = v6 ? sizeof a6 : sizeof a4;
    _cleanup_(freep) char *url = NULL;

    if (fd < 0 || bind(fd, address, size) < 0 || listen(fd, 4) < 0 || getsockname(fd, address, &size) < 0)
        return -1;
    url = xasprintf("%s://localhost:%u/", scheme, ntohs(v6 ? a6.sin6_port : a4.sin_port));
    assert_null(health_target_parse(url, ret));
    return TAKE_FD(fd);
}

/* A server sends the response in two pieces. */
static int probe_server(const char *response, struct err *err)
{
    struct health_target target;
    _cleanup_(closep) int listener = listen_on(false, "http", &target);
    const pid_t pid = fork();
    int r, status;

    if (pid == 0) {
        const int fd = accept(listener, NULL, NULL);
        const size_t half = strlen(response) / 2;
        char request[1024] = "";

        _exit(read(fd, request, sizeof request - 1) <= 0 || strstr(request, "\r\nHost: localhost:") == NULL ||
              write(fd, response, half) < 0 || poll(NULL, 0, 5) < 0 ||
              write(fd, response + half, strlen(response) - half) < 0);
    }
    r = probe_target(&target, LONG_MS, err);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(status, 0);
    return r;
}

static void the_status_decides(void **state)
{
    struct err err;

    assert_int_equal(probe_server("HTTP/1.1 200 OK\r\n\r\n", &err), 0);
    assert_int_equal(probe_server("HTTP/1.1 500 \033[2JOops\r\n\r\n", &err), -EPROTO);
    assert_string_equal(err.text, "the response is \"HTTP/1.1 500 ?[2JOops\"");
    assert_int_equal(probe_server("", &err), -ECONNRESET);
}

static void a_server_that_only_listens_passes_tcp_but_not_http(void **state)
{
    struct health_target target;
    const int listener = listen_on(false, "tcp", &target);
    struct err err;

    assert_int_equal(probe_target(&target, LONG_MS, &err), 0);
    target.is_http = true;
    assert_int_equal(probe_target(&target, SHORT_MS, &err), -ETIMEDOUT);
    close(listener);
    assert_int_equal(probe_target(&target, LONG_MS, &err), -ECONNREFUSED);
}

static void localhost_is_also_ipv6(void **state)
{
    struct health_target target;
    _cleanup_(closep) int listener = listen_on(true, "tcp", &target);

    if (listener < 0)
        skip();
    assert_int_equal(probe_target(&target, LONG_MS, NULL), 0);
}

static int probe_script(const char *script, uint64_t timeout_ms, struct err *err)
{
    char *const argv[] = {(char *)"sh", (char *)"-c", (char *)script, NULL};

    return probe_command(argv, timeout_ms, err);
}

static void a_command_says_why_it_failed(void **state)
{
    char *const missing[] = {(char *)"/no/such/check", NULL};
    struct err err;

    assert_int_equal(probe_script("seq 100000", LONG_MS, &err), 0);
    assert_int_equal(probe_script("seq 100000; echo no database >&2; exit 3", LONG_MS, &err), -EIO);
    assert_string_equal(err.text, "exit status 3: no database");
    assert_int_equal(probe_command(missing, LONG_MS, &err), -EIO);
    assert_string_equal(err.text, "exit status 127: cannot execute it: No such file or directory");
}

/* The children inherit a pipe, whose end shows that all of them are gone. */
static void a_command_leaves_no_process(void **state)
{
    struct err err;
    int ends[2];

    assert_int_equal(pipe(ends), 0);
    assert_int_equal(probe_script("sleep 600 & sleep 600", SHORT_MS, &err), -ETIMEDOUT);
    assert_string_equal(err.text, "no result within 100ms");
    assert_int_equal(probe_script("yes", SHORT_MS, &err), -ETIMEDOUT);
    assert_int_equal(probe_script("sleep 600 &", LONG_MS, &err), 0);
    close(ends[1]);
    assert_int_equal(poll(&(struct pollfd){.fd = ends[0], .events = POLLIN}, 1, LONG_MS), 1);
    close(ends[0]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_status_decides),
        cmocka_unit_test(a_server_that_only_listens_passes_tcp_but_not_http),
        cmocka_unit_test(localhost_is_also_ipv6),
        cmocka_unit_test(a_command_says_why_it_failed),
        cmocka_unit_test(a_command_leaves_no_process),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
