/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/machine/interfaces.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <linux/rtnetlink.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hostname.h"
#include "base/str.h"

#define NOTICES_MAX 1024u /* For one call of interfaces_changed(). */

union ip {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

static bool parse(const char *text, union ip *ret)
{
    *ret = (union ip){.v6 = {.sin6_family = strchr(text, ':') != NULL ? AF_INET6 : AF_INET}};
    return ret->any.sa_family == AF_INET ? inet_pton(AF_INET, text, &ret->v4.sin_addr) == 1
                                         : inet_pton(AF_INET6, text, &ret->v6.sin6_addr) == 1;
}

static bool is_same(const union ip *ip, const struct sockaddr *address)
{
    union ip other;

    if (address == NULL || address->sa_family != ip->any.sa_family)
        return false;
    memcpy(&other, address, address->sa_family == AF_INET ? sizeof other.v4 : sizeof other.v6);
    return address->sa_family == AF_INET ? other.v4.sin_addr.s_addr == ip->v4.sin_addr.s_addr
                                         : IN6_ARE_ADDR_EQUAL(&other.v6.sin6_addr, &ip->v6.sin6_addr);
}

/* The address from which this host would connect to the peer. connect() on a datagram socket chooses the
 * route, and sends nothing. */
static bool find_source(const union ip *peer, union ip *ret)
{
    _cleanup_(closep) int fd = socket(peer->any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    socklen_t size = sizeof *ret;

    return fd >= 0 && connect(fd, &peer->any, size) == 0 && getsockname(fd, &ret->any, &size) == 0;
}

bool interfaces_have(const char *text)
{
    struct ifaddrs *all = NULL;
    union ip ip, source = {.v6 = {0}};
    bool found = false;

    if (!parse(text, &ip))
        return false;
    /* All of 127.0.0.0/8 is local, such as the 127.0.1.1 of Debian's /etc/hosts. So is an address that is its
     * own source, as after "ip route add local". Without a list, no address counts as gone. */
    if (str_has_prefix(text, "127.") || (find_source(&ip, &source) && is_same(&ip, &source.any)) ||
        getifaddrs(&all) < 0)
        return true;
    for (const struct ifaddrs *a = all; a != NULL && !found; a = a->ifa_next)
        found = is_same(&ip, a->ifa_addr);
    freeifaddrs(all);
    return found;
}

char *interfaces_source(const struct strlist *peers)
{
    for (size_t i = 0; i < peers->count; i++) {
        _cleanup_(freep) char *peer = hostname_of_address(peers->items[i]);
        char text[INET6_ADDRSTRLEN];
        union ip ip, source = {.v6 = {0}};

        if (parse(peer, &ip) && !interfaces_have(peer) && find_source(&ip, &source) &&
            inet_ntop(source.any.sa_family,
                      source.any.sa_family == AF_INET ? (void *)&source.v4.sin_addr : &source.v6.sin6_addr,
                      text, sizeof text) != NULL)
            return xstrdup(text);
    }
    return xstrdup("");
}

int interfaces_watch(void)
{
    const struct sockaddr_nl groups = {
        .nl_family = AF_NETLINK, .nl_groups = RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR | RTMGRP_IPV4_ROUTE};
    const int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, NETLINK_ROUTE);

    if (fd < 0 || bind(fd, (const struct sockaddr *)&groups, sizeof groups) == 0)
        return fd;
    close(fd);
    return -1;
}

bool interfaces_changed(int watch)
{
    unsigned count = 0;
    char byte;

    /* ENOBUFS: the kernel has dropped notices. */
    while (count < NOTICES_MAX && (recv(watch, &byte, sizeof byte, 0) >= 0 || errno == ENOBUFS))
        count++;
    return count > 0;
}
