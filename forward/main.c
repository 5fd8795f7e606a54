/* SPDX-License-Identifier: Apache-2.0 */
/* fleet-forward brings connections to service addresses to the instances (docs/guide/service-discovery.md).
 * It runs beside fleetd, on clusters with a service_network, and may change nothing but the host's network.
 */
#include <config.h>

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include <uv.h>

#include "base/log.h"
#include "forward/forwarder.h"
#include "net/fleetd_link.h"

/* What the host lacks does not come within a second, and systemd would try again each second. */
#define RETRY_S 60u

int main(int argc, char **argv)
{
    uv_loop_t loop;
    struct err err = {0};

    if (argc > 2) {
        fprintf(stderr, "usage: fleet-forward [SOCKET]\n");
        return EXIT_FAILURE;
    }
    signal(SIGPIPE, SIG_IGN);
    uv_loop_init(&loop);
    if (forwarder_new(&loop, argc > 1 ? argv[1] : FLEETD_LINK_SOCKET, &err) < 0) {
        log_error("This host does not serve service addresses: %s", err.text);
        sd_notifyf(false, "READY=1\nSTATUS=Idle: %s", err.text);
        sleep(RETRY_S);
        return EXIT_FAILURE;
    }
    return uv_run(&loop, UV_RUN_DEFAULT);
}
