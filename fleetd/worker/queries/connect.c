/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/queries/connect.h"

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/network.h"
#include "base/times.h"
#include "net/address.h"
#include "protocol/port_check.h"

static const char *result_of(int error)
{
    switch (error) {
    case 0: return PORT_OPEN;
    case ECONNREFUSED: return PORT_REFUSED;
    case EINPROGRESS:
    case ETIMEDOUT: return PORT_TIMED_OUT;
    case EACCES:
    case EHOSTUNREACH:
    case ENETUNREACH: return PORT_UNREACHABLE;
    default: return PORT_UNKNOWN;
    }
}

/* A machine chooses its own address. Loopback and link-local ones would lead to this host, or to its
 * provider. */
static bool is_other_host(const struct addrinfo *found)
{
    char ip[NI_MAXHOST];

    return getnameinfo(found->ai_addr, found->ai_addrlen, ip, sizeof ip, NULL, 0, NI_NUMERICHOST) == 0 &&
           network_address_scope(ip) == ADDRESS_HOST;
}

/* Returns the result so far. *ret_fd is the connection that is under way, or -1. */
static const char *begin(const char *text, int *ret_fd)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct addrinfo *found;
    struct address address;
    char service[8];
    int error = EINVAL;

    *ret_fd = -1;
    if (address_parse(text, &address, NULL) < 0 || address.host[0] == '\0')
        return PORT_UNKNOWN;
    snprintf(service, sizeof service, "%d", address.port);
    if (getaddrinfo(address.host, service, &hints, &found) != 0)
        return PORT_UNREACHABLE;
    if (is_other_host(found))
        *ret_fd = socket(found->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (*ret_fd >= 0)
        error = connect(*ret_fd, found->ai_addr, found->ai_addrlen) < 0 ? errno : 0;
    freeaddrinfo(found);
    if (error != EINPROGRESS) {
        closep(ret_fd);
        *ret_fd = -1;
    }
    return result_of(error);
}

static const char *finish(int fd, int cancel_fd, uint64_t end_ms)
{
    struct pollfd fds[] = {{.fd = fd, .events = POLLOUT}, {.fd = cancel_fd, .events = POLLIN}};
    const uint64_t now = now_ms();
    int error = EINPROGRESS;
    socklen_t size = sizeof error;

    if (poll(fds, ARRAY_SIZE(fds), end_ms > now ? (int)(end_ms - now) : 0) < 0)
        error = errno;
    else if (fds[0].revents != 0)
        getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size);
    close(fd);
    return result_of(error);
}

json_t *connect_answer(const Fleet__HostRequest *request, int cancel_fd)
{
    const size_t count = request->n_addresses < PORT_CHECKS_MAX ? request->n_addresses : PORT_CHECKS_MAX;
    const char *results[PORT_CHECKS_MAX];
    int fds[PORT_CHECKS_MAX];
    json_t *list = json_array();
    uint64_t end_ms;

    for (size_t i = 0; i < count; i++)
        results[i] = begin(request->addresses[i], &fds[i]);
    end_ms = now_ms() + PORT_CHECK_MS;
    for (size_t i = 0; i < count; i++)
        json_array_append_new(list,
                              json_string(fds[i] >= 0 ? finish(fds[i], cancel_fd, end_ms) : results[i]));
    return json_pack("{s:I, s:o}", "time", (json_int_t)wall_ms(), "results", list);
}
