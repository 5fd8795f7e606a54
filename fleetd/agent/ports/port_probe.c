/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/ports/port_probe.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/file.h"
#include "base/log.h"

#define LOCAL_PORT_RANGE "/proc/sys/net/ipv4/ip_local_port_range"

/* Without SO_REUSEADDR, connections in TIME_WAIT count, too: the service may not set that option. A host
 * without IPv6 has all ports free there. */
static bool can_bind(int family, int type, unsigned port)
{
    const struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    const struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons((uint16_t)port)};
    _cleanup_(closep) int fd = socket(family, type | SOCK_CLOEXEC, 0);

    if (fd < 0)
        return family == AF_INET6;
    if (family == AF_INET)
        return bind(fd, (const struct sockaddr *)&v4, sizeof v4) == 0;
    return bind(fd, (const struct sockaddr *)&v6, sizeof v6) == 0 || errno != EADDRINUSE;
}

bool port_is_free(unsigned port)
{
    return can_bind(AF_INET, SOCK_STREAM, port) && can_bind(AF_INET, SOCK_DGRAM, port) &&
           can_bind(AF_INET6, SOCK_STREAM, port) && can_bind(AF_INET6, SOCK_DGRAM, port);
}

struct client_ports {
    unsigned low, high;
};

/* The ports from which the kernel chooses for a socket that names none. Both are 0 if it does not tell. */
static struct client_ports port_client_range(void)
{
    struct client_ports range = {0};
    char line[64], *rest;

    if (file_read_head(LOCAL_PORT_RANGE, line, sizeof line) > 0) {
        range.low = (unsigned)strtoul(line, &rest, 10);
        range.high = (unsigned)strtoul(rest, NULL, 10);
    }
    return range;
}

void port_check_range(unsigned first, unsigned last)
{
    const struct client_ports clients = port_client_range();

    if (first <= clients.high && clients.low <= last)
        log_warn("dynamic_ports (%u-%u) overlaps net.ipv4.ip_local_port_range (%u-%u): an outgoing "
                 "connection can take the port of a unit. Change one of the ranges, or set "
                 "net.ipv4.ip_local_reserved_ports",
                 first, last, clients.low, clients.high);
}
