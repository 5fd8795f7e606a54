/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/health/reach.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <poll.h>
#include <string.h>
#include <uv.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/socket_table.h"
#include "fleetd/agent/ports/listener.h"

#define HANDSHAKE_MS 100 /* It does not leave the host. The kernel holds its last packet back for 200 ms. */

#define NO_LISTENER "nothing listens on it; make the program listen there, or correct Announce="
#define ELSEWHERE   "the program does not listen at the machine's address; make it listen on all addresses"
#define NO_RULES                                                                                           \
    "Podman's firewall rules do not lead it to the container; run \"podman network reload --all\" on the " \
    "host, or, if all its networks have Internal=true, add another one"

/* The port has the same offset in both families. */
union endpoint {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

/* The TCP state of the host's socket that gets the client's packets (sock_diag(7)); 0: none, or unknown. */
static int server_state(const union endpoint *client, unsigned port)
{
    const bool is_v4 = client->any.sa_family == AF_INET;
    struct {
        struct nlmsghdr header;
        struct inet_diag_req_v2 body;
    } query = {
        {.nlmsg_len = sizeof query, .nlmsg_type = SOCK_DIAG_BY_FAMILY, .nlmsg_flags = NLM_F_REQUEST},
        {.sdiag_family = (uint8_t)client->any.sa_family,
         .sdiag_protocol = IPPROTO_TCP,
         .id = {htons((uint16_t)port), client->v4.sin_port,
                .idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}},
    };
    struct {
        struct nlmsghdr header;
        struct inet_diag_msg body;
    } reply;
    _cleanup_(closep) int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);

    if (is_v4)
        query.body.id.idiag_src[0] = client->v4.sin_addr.s_addr;
    else
        memcpy(query.body.id.idiag_src, &client->v6.sin6_addr, sizeof client->v6.sin6_addr);
    memcpy(query.body.id.idiag_dst, query.body.id.idiag_src, sizeof query.body.id.idiag_dst);
    if (fd < 0 || send(fd, &query, sizeof query, 0) < 0 ||
        recv(fd, &reply, sizeof reply, MSG_DONTWAIT) != sizeof reply)
        return 0;
    return reply.header.nlmsg_type == SOCK_DIAG_BY_FAMILY ? reply.body.idiag_state : 0;
}

/* TCP_DEFER_ACCEPT holds the handshake's last packet back, and close() sends a reset instead. */
static int open_half(int fd, union endpoint server, unsigned port)
{
    socklen_t size = sizeof(int);
    int error = ETIMEDOUT;

    server.v4.sin_port = htons((uint16_t)port);
    setsockopt(fd, IPPROTO_TCP, TCP_DEFER_ACCEPT, &(int){1}, size);
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1}, sizeof(struct linger));
    if (connect(fd, &server.any, sizeof server) < 0 && errno != EINPROGRESS)
        return -errno;
    if (poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, HANDSHAKE_MS) > 0)
        getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size);
    return -error;
}

const char *reach_tcp(const char *address, unsigned port, bool is_translated)
{
    _cleanup_(closep) int fd = -1;
    union endpoint own = {0};
    int r;

    if (uv_ip4_addr(address, 0, &own.v4) == 0 || uv_ip6_addr(address, 0, &own.v6) == 0)
        fd = socket(own.any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0 || bind(fd, &own.any, sizeof own) < 0 ||
        getsockname(fd, &own.any, &(socklen_t){sizeof own}) < 0)
        return port_listener(port, NULL) == LISTENER_NONE ? NO_LISTENER : NULL;
    if (!is_translated && server_state(&own, port) == TCP_LISTEN)
        return NULL;
    r = open_half(fd, own, port);
    if (r == 0) /* Podman reserves the port with a socket, which responds if no rule applies. */
        return is_translated && server_state(&own, port) == TCP_SYN_RECV ? NO_RULES : NULL;
    if (is_translated)
        return r == -ECONNREFUSED ? "the container refuses connections; make its program listen on this "
                                    "port, and not only on localhost"
                                  : NO_RULES;
    return port_listener(port, NULL) == LISTENER_NONE ? NO_LISTENER : ELSEWHERE;
}

/* Any other address of the host counts, because a program may mean one family, network or multicast group. */
const char *reach_udp(const char *address, unsigned port)
{
    static const char *const paths[] = {"/proc/self/net/udp", "/proc/self/net/udp6"};
    const char *fault = NO_LISTENER;
    struct socket_row row;
    struct in6_addr own;
    const bool is_known = socket_address_parse(address, &own);

    for (size_t i = 0; i < ARRAY_SIZE(paths); i++) {
        _cleanup_(fclosep) FILE *table = fopen(paths[i], "re");

        while (socket_table_next(table, &row)) {
            if (row.port != port)
                continue;
            if (!is_known || !socket_row_is_loopback(&row) || IN6_ARE_ADDR_EQUAL(&row.address, &own))
                return NULL;
            fault = ELSEWHERE;
        }
    }
    return fault;
}

bool reach_any_tcp(pid_t pid)
{
    _cleanup_(strlist_done) struct strlist sockets = {0};

    socket_table_add_listeners(pid, &sockets);
    return sockets.count > 0;
}
