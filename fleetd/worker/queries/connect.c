/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/queries/connect.h"

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/network.h"
#include "base/str.h"
#include "base/times.h"
#include "net/address.h"
#include "protocol/port_check.h"

#define ATTEMPTS_MAX 4u /* Addresses of one name. */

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

/* The connections to one "host:port". A name may have addresses that only other hosts can reach. */
struct check {
    struct attempt {
        int fd; /* -1: the result is known. */
        const char *result;
    } attempts[ATTEMPTS_MAX];
    size_t count;
};

static struct attempt begin_attempt(const struct addrinfo *found)
{
    _cleanup_(closep) int fd =
        is_other_host(found) ? socket(found->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0) : -1;
    const int error = fd < 0 ? EINVAL : connect(fd, found->ai_addr, found->ai_addrlen) < 0 ? errno : 0;

    return (struct attempt){.fd = error == EINPROGRESS ? TAKE_FD(fd) : -1, .result = result_of(error)};
}

static void begin(const char *text, struct check *ret)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct addrinfo *all;
    struct address address;
    char service[8];

    *ret = (struct check){.attempts = {{.fd = -1, .result = PORT_UNKNOWN}}, .count = 1};
    if (address_parse(text, &address, NULL) < 0 || address.host[0] == '\0')
        return;
    snprintf(service, sizeof service, "%d", address.port);
    if (getaddrinfo(address.host, service, &hints, &all) != 0) {
        ret->attempts[0].result = PORT_UNREACHABLE;
        return;
    }
    ret->count = 0;
    for (const struct addrinfo *found = all; found != NULL && ret->count < ATTEMPTS_MAX;
         found = found->ai_next)
        ret->attempts[ret->count++] = begin_attempt(found);
    freeaddrinfo(all);
}

static const char *finish_attempt(int fd, int cancel_fd, uint64_t end_ms)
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

/* The port is open if any address has accepted. Otherwise the first address has the result. */
static const char *finish(const struct check *check, int cancel_fd, uint64_t end_ms)
{
    const char *best = NULL;

    for (size_t i = 0; i < check->count; i++) {
        const struct attempt *attempt = &check->attempts[i];
        const char *result =
            attempt->fd >= 0 ? finish_attempt(attempt->fd, cancel_fd, end_ms) : attempt->result;

        if (best == NULL || streq(result, PORT_OPEN))
            best = result;
        if (streq(result, PORT_OPEN))
            end_ms = 0; /* The remaining connections are only closed. */
    }
    return best;
}

json_t *connect_answer(const Fleet__HostRequest *request, int cancel_fd)
{
    const size_t count = request->n_addresses < PORT_CHECKS_MAX ? request->n_addresses : PORT_CHECKS_MAX;
    struct check checks[PORT_CHECKS_MAX];
    json_t *list = json_array();
    uint64_t end_ms;

    for (size_t i = 0; i < count; i++)
        begin(request->addresses[i], &checks[i]);
    end_ms = now_ms() + PORT_CHECK_MS;
    for (size_t i = 0; i < count; i++)
        json_array_append_new(list, json_string(finish(&checks[i], cancel_fd, end_ms)));
    return json_pack("{s:I, s:o}", "time", (json_int_t)wall_ms(), "results", list);
}
