/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/ports/socket_list.h"

#include <linux/inet_diag.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <linux/unix_diag.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <sys/un.h>

#include "base/alloc.h"
#include "base/cleanup.h"

#define ROOT_GROUP_ID 1 /* Old kernels name it for all sockets if the controller net_cls is in use. */
#define REPLY_SIZE    32768

void socket_list_add(struct socket_list *list, const struct owned_socket *socket)
{
    GROW(list->items, list->capacity, list->count + 1);
    list->items[list->count++] = *socket;
}

void socket_list_done(struct socket_list *list)
{
    free(list->items);
    *list = (struct socket_list){0};
}

static struct in6_addr read_address(uint8_t family, const uint32_t words[static 4])
{
    struct in6_addr address = {.s6_addr32 = {0, 0, htonl(0xffff), words[0]}};

    if (family == AF_INET6)
        memcpy(&address, words, sizeof address);
    return address;
}

static struct owned_socket read_reply(struct nlmsghdr *header)
{
    struct inet_diag_msg *reply = NLMSG_DATA(header);
    int left = (int)(header->nlmsg_len - NLMSG_LENGTH(sizeof *reply));
    uint64_t group = 0;

    for (struct rtattr *item = (struct rtattr *)(reply + 1); RTA_OK(item, left); item = RTA_NEXT(item, left))
        if (item->rta_type == INET_DIAG_CGROUP_ID && RTA_PAYLOAD(item) == sizeof group)
            memcpy(&group, RTA_DATA(item), sizeof group);
    return (struct owned_socket){.row = {.address = read_address(reply->idiag_family, reply->id.idiag_src),
                                         .peer = read_address(reply->idiag_family, reply->id.idiag_dst),
                                         .port = ntohs(reply->id.idiag_sport),
                                         .peer_port = ntohs(reply->id.idiag_dport),
                                         .listens = reply->idiag_state == TCP_LISTEN,
                                         .is_connected = reply->idiag_state == TCP_ESTABLISHED,
                                         .inode = reply->idiag_inode},
                                 .uid = reply->idiag_uid,
                                 .group = group != ROOT_GROUP_ID ? group : 0};
}

/* Sends a request, and gives each socket of the response to 'take'. */
static bool dump(void *body, size_t body_size, void (*take)(struct nlmsghdr *header, void *data), void *data)
{
    struct nlmsghdr query = {.nlmsg_len = NLMSG_LENGTH(body_size),
                             .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                             .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP};
    const struct iovec parts[] = {{&query, sizeof query}, {body, body_size}};
    _cleanup_(closep) int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    _cleanup_(freep) struct nlmsghdr *buffer = xmalloc(REPLY_SIZE);
    ssize_t size;

    if (fd < 0 || writev(fd, parts, ARRAY_SIZE(parts)) < 0)
        return false;
    while ((size = recv(fd, buffer, REPLY_SIZE, MSG_DONTWAIT)) > 0)
        for (struct nlmsghdr *header = buffer; NLMSG_OK(header, (size_t)size);
             header = NLMSG_NEXT(header, size)) {
            if (header->nlmsg_type != SOCK_DIAG_BY_FAMILY) /* The end, or an error. Both begin with a code. */
                return *(const int *)NLMSG_DATA(header) == 0;
            take(header, data);
        }
    return false;
}

struct inet_search {
    struct socket_list *list;
    unsigned port;
};

static void take_inet(struct nlmsghdr *header, void *data)
{
    const struct inet_search *search = data;
    const struct owned_socket found = read_reply(header);

    if (search->port == 0 || found.row.port == search->port)
        socket_list_add(search->list, &found);
}

bool socket_list_ask(struct socket_list *list, uint8_t family, uint8_t protocol, uint32_t states,
                     unsigned port)
{
    struct inet_diag_req_v2 body = {.sdiag_family = family,
                                    .sdiag_protocol = protocol,
                                    .idiag_states = states,
                                    .id.idiag_sport = htons((uint16_t)port)};

    return dump(&body, sizeof body, take_inet, &(struct inet_search){list, port});
}

struct unix_search {
    void (*on_listener)(const char *name, uid_t uid, void *data);
    void *data;
};

static void take_unix(struct nlmsghdr *header, void *data)
{
    const struct unix_search *search = data;
    struct unix_diag_msg *reply = NLMSG_DATA(header);
    int left = (int)(header->nlmsg_len - NLMSG_LENGTH(sizeof *reply));
    char name[sizeof(struct sockaddr_un)] = "";
    uint32_t uid = 0;

    for (struct rtattr *item = (struct rtattr *)(reply + 1); RTA_OK(item, left);
         item = RTA_NEXT(item, left)) {
        if (item->rta_type == UNIX_DIAG_NAME && RTA_PAYLOAD(item) < sizeof name)
            memcpy(name, RTA_DATA(item), RTA_PAYLOAD(item));
        if (item->rta_type == UNIX_DIAG_UID && RTA_PAYLOAD(item) == sizeof uid)
            memcpy(&uid, RTA_DATA(item), sizeof uid);
    }
    if (name[0] == '\0')
        name[0] = '@';
    search->on_listener(name, uid, search->data);
}

bool socket_list_ask_unix(void (*on_listener)(const char *name, uid_t uid, void *data), void *data)
{
    struct unix_diag_req body = {.sdiag_family = AF_UNIX,
                                 .udiag_states = 1u << TCP_LISTEN,
                                 .udiag_show = UDIAG_SHOW_NAME | UDIAG_SHOW_UID};

    return dump(&body, sizeof body, take_unix, &(struct unix_search){on_listener, data});
}
