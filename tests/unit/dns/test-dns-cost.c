/* SPDX-License-Identifier: Apache-2.0 */
/* What a query costs: the processor time of a process that answers by UDP as fleet-dns does, compared with
 * one that sends each packet back. Both run beside each other on the same machine, so its speed and its load
 * do not matter. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <resolv.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <uv.h>

#include "base/cleanup.h"
#include "dns/resolver.h"
#include "dns/udp.h"
#include "tests/unit/support/effort.h"

#define AT_ONCE   32u /* Queries that are under way. */
#define ROUNDS    400u
#define INSTANCES 200u
#define RATIO_MAX 4.0

/* ---- two servers ---- */

static void on_packet(uv_poll_t *poll, int status, int events)
{
    struct sockaddr_storage from;
    socklen_t from_size = sizeof from;
    char packet[1500];
    int fd = *(int *)poll->data;
    ssize_t size;

    for (unsigned i = 0; i < 64; i++, from_size = sizeof from) {
        size = recvfrom(fd, packet, sizeof packet, MSG_DONTWAIT, (struct sockaddr *)&from, &from_size);
        if (size < 0)
            return;
        sendto(fd, packet, (size_t)size, 0, (struct sockaddr *)&from, from_size);
    }
}

static void run_echo(int fd)
{
    uv_loop_t loop;
    uv_poll_t poll;

    uv_loop_init(&loop);
    uv_poll_init(&loop, &poll, fd);
    poll.data = &fd;
    uv_poll_start(&poll, UV_READABLE, on_packet);
    uv_run(&loop, UV_RUN_DEFAULT);
}

static void on_names(const Fleet__WatchServices *message, void *data)
{
}

static void tell(struct resolver *resolver)
{
    static Fleet__ServiceInstance instances[INSTANCES], *list[INSTANCES];
    static char addresses[INSTANCES][32], *address_list[INSTANCES];
    Fleet__ServiceRecord record = FLEET__SERVICE_RECORD__INIT, *record_list[] = {&record};
    Fleet__ServiceRecords records = FLEET__SERVICE_RECORDS__INIT;

    for (size_t i = 0; i < INSTANCES; i++) {
        fleet__service_instance__init(&instances[i]);
        snprintf(addresses[i], sizeof addresses[i], "10.1.0.%zu", i + 1);
        address_list[i] = addresses[i];
        instances[i].addresses = &address_list[i];
        instances[i].n_addresses = 1;
        list[i] = &instances[i];
    }
    record.name = "web";
    record.exists = true;
    record.instances = list;
    record.n_instances = INSTANCES;
    records.records = record_list;
    records.n_records = 1;
    resolver_told(resolver, &records);
}

static size_t make_query(uint8_t *packet)
{
    static const uint8_t head[NS_HFIXEDSZ] = {0x12, 0x34, 1, 0, 0, 1};
    int size = dn_comp("web.fleet.internal", packet + sizeof head, 256, NULL, NULL);

    memcpy(packet, head, sizeof head);
    packet += sizeof head + size;
    ns_put16(ns_t_a, packet);
    ns_put16(ns_c_in, packet + 2);
    return sizeof head + (size_t)size + NS_QFIXEDSZ;
}

static void run_dns(int fd)
{
    const struct resolver_client client = {0};
    uint8_t packet[512], answer[512];
    struct resolver *resolver;
    uv_loop_t loop;

    uv_loop_init(&loop);
    resolver = resolver_new(&loop, "", on_names, NULL);
    (void)resolver_answer(resolver, packet, make_query(packet), &client, answer, sizeof answer);
    tell(resolver);
    udp_new(&loop, fd, resolver);
    uv_run(&loop, UV_RUN_DEFAULT);
}

/* ---- the comparison ---- */

struct server {
    pid_t pid;
    int fd; /* Connected to it. */
    clockid_t clock;
};

static void start(struct server *server, void (*run)(int fd))
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    int fd = socket(AF_INET, SOCK_DGRAM, 0);

    assert_int_equal(bind(fd, (struct sockaddr *)&address, size), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &size), 0);
    server->pid = fork();
    if (server->pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        run(fd);
        _exit(1);
    }
    close(fd);
    server->fd = socket(AF_INET, SOCK_DGRAM, 0);
    assert_int_equal(connect(server->fd, (struct sockaddr *)&address, size), 0);
    assert_int_equal(clock_getcpuclockid(server->pid, &server->clock), 0);
}

static void stop(struct server *server)
{
    close(server->fd);
    kill(server->pid, SIGKILL);
    waitpid(server->pid, NULL, 0);
}

static double seconds(const struct server *server)
{
    struct timespec time;

    clock_gettime(server->clock, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

/* Returns the processor time that the server took. */
static double ask(const struct server *server)
{
    uint8_t packet[512], answer[512];
    size_t size = make_query(packet);
    double before = seconds(server);

    for (unsigned i = 0; i < AT_ONCE; i++)
        assert_int_equal(send(server->fd, packet, size, 0), size);
    for (unsigned i = 0; i < AT_ONCE; i++)
        assert_true(recv(server->fd, answer, sizeof answer, 0) >= (ssize_t)size);
    return seconds(server) - before;
}

static void test_a_query_costs_little_more_than_its_packets(void **state)
{
    struct server echo, dns;
    double echo_s = 0, dns_s = 0, count = AT_ONCE * ROUNDS;

    start(&echo, run_echo);
    start(&dns, run_dns);
    ask(&echo); /* The first packets find nothing in the processor's caches. */
    ask(&dns);
    for (unsigned i = 0; i < ROUNDS; i++) { /* In turns, so that both meet the same machine. */
        echo_s += ask(&echo);
        dns_s += ask(&dns);
    }
    stop(&echo);
    stop(&dns);
    print_message(
        "echo %.1f us, fleet-dns %.1f us: %.1f times; 10,000 queries a second take %.0f %% of a processor\n",
        echo_s / count * 1e6, dns_s / count * 1e6, dns_s / echo_s, dns_s / count * 1e6);
    if (effort_stride() == 1)
        assert_true(dns_s < RATIO_MAX * echo_s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_query_costs_little_more_than_its_packets),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
