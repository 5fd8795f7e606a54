/* SPDX-License-Identifier: Apache-2.0 */
/* fleet-dns answers DNS queries for the names of services (docs/design/discovery.md). It runs beside
 * fleetd, without privileges, and goes on while fleetd is restarted. It keeps no data on a disk. */
#include <config.h>

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <systemd/sd-daemon.h>
#include <systemd/sd-id128.h>

#include <uv.h>

#include "base/log.h"
#include "dns/client/names_conf.h"
#include "dns/listeners.h"
#include "dns/resolver.h"
#include "net/fleetd_link.h"

struct server {
    uv_loop_t loop;
    struct resolver *resolver;
    struct fleetd_link *link;
    uv_timer_t watchdog;
    uv_signal_t terminate;
};

static void on_names(const Fleet__WatchServices *message, void *data)
{
    struct server *server = data;

    fleetd_link_send(server->link, message);
}

static void on_connected(void *data)
{
    struct server *server = data;

    resolver_connected(server->resolver);
}

static void on_records(const Fleet__ServiceRecords *records, void *data)
{
    struct server *server = data;

    resolver_told(server->resolver, records);
}

static void on_watchdog(uv_timer_t *timer)
{
    sd_notify(false, "WATCHDOG=1");
}

/* A hanging server would delay each look-up of the host for minutes. */
static void start_watchdog(struct server *server)
{
    uint64_t us = 0;

    uv_timer_init(&server->loop, &server->watchdog);
    if (sd_watchdog_enabled(false, &us) > 0)
        uv_timer_start(&server->watchdog, on_watchdog, us / 3000, us / 3000);
}

/* The default action could end the process between reading a query and sending its answer. */
static void on_terminate(uv_signal_t *handle, int number)
{
    _Exit(EXIT_SUCCESS);
}

int main(int argc, char **argv)
{
    static const struct fleetd_link_callbacks callbacks = {on_connected, on_records};
    static struct server server;
    char machine_id[SD_ID128_STRING_MAX] = "";
    sd_id128_t id;

    if (argc > 1 && argc != 3) {
        fprintf(stderr, "usage: fleet-dns [CONFIGURATION SOCKET]\n");
        return EXIT_FAILURE;
    }
    signal(SIGPIPE, SIG_IGN); /* A client that has gone is no reason to end. */
    if (sd_id128_get_machine(&id) >= 0)
        sd_id128_to_string(id, machine_id);
    uv_loop_init(&server.loop);
    server.resolver = resolver_new(&server.loop, machine_id, on_names, &server);
    server.link = fleetd_link_new(&server.loop, argc > 1 ? argv[2] : FLEETD_LINK_SOCKET, &callbacks, &server);
    dns_listeners_new(&server.loop, argc > 1 ? argv[1] : NAMES_CONF, server.resolver);
    start_watchdog(&server);
    uv_signal_init(&server.loop, &server.terminate);
    uv_signal_start(&server.terminate, on_terminate, SIGTERM);
    sd_notify(false, "READY=1");
    return uv_run(&server.loop, UV_RUN_DEFAULT);
}
