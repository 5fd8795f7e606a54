/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "forward/flows.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <libmnl/libmnl.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "base/alloc.h"

#define LIST_SIZE       (32u * 1024) /* Bytes of an answer; the kernel fills no more. */
#define REQUEST_SIZE    512u
#define CONNTRACK(type) (NFNL_SUBSYS_CTNETLINK << 8 | (type))

/* One side of a connection. */
struct side {
    char source[INET6_ADDRSTRLEN], target[INET6_ADDRSTRLEN];
    uint16_t source_port, target_port;
    uint8_t protocol;
};

struct review {
    int family;
    bool (*is_over)(const struct flow *flow, void *data);
    void *data;
    struct nlmsghdr **over; /* Requests to forget a connection. */
    size_t count, capacity;
};

/* ---- reading ---- */

static void read_address(int family, const struct nlattr *attribute, char ret[INET6_ADDRSTRLEN])
{
    if (mnl_attr_get_payload_len(attribute) >= (family == AF_INET ? 4 : 16))
        inet_ntop(family, mnl_attr_get_payload(attribute), ret, INET6_ADDRSTRLEN);
}

static void read_side(int family, const struct nlattr *tuple, struct side *ret)
{
    const struct nlattr *part, *field;

    mnl_attr_for_each_nested(part, tuple)
        mnl_attr_for_each_nested(field, part) switch (mnl_attr_get_type(part) << 8 | mnl_attr_get_type(field))
    {
    case CTA_TUPLE_IP << 8 | CTA_IP_V4_SRC:
    case CTA_TUPLE_IP << 8 | CTA_IP_V6_SRC: read_address(family, field, ret->source); break;
    case CTA_TUPLE_IP << 8 | CTA_IP_V4_DST:
    case CTA_TUPLE_IP << 8 | CTA_IP_V6_DST: read_address(family, field, ret->target); break;
    case CTA_TUPLE_PROTO << 8 | CTA_PROTO_NUM: ret->protocol = mnl_attr_get_u8(field); break;
    case CTA_TUPLE_PROTO << 8 | CTA_PROTO_SRC_PORT: ret->source_port = ntohs(mnl_attr_get_u16(field)); break;
    case CTA_TUPLE_PROTO << 8 | CTA_PROTO_DST_PORT: ret->target_port = ntohs(mnl_attr_get_u16(field)); break;
    }
}

static void add_over(struct review *review, const struct nlattr *client, const struct nlattr *id)
{
    char *buffer = xcalloc(1, REQUEST_SIZE);
    struct nlmsghdr *message = mnl_nlmsg_put_header(buffer);
    struct nfgenmsg *head = mnl_nlmsg_put_extra_header(message, sizeof *head);

    message->nlmsg_type = CONNTRACK(IPCTNL_MSG_CT_DELETE);
    message->nlmsg_flags = NLM_F_REQUEST;
    head->nfgen_family = (uint8_t)review->family;
    head->version = NFNETLINK_V0;
    mnl_attr_put(message, CTA_TUPLE_ORIG | NLA_F_NESTED, mnl_attr_get_payload_len(client),
                 mnl_attr_get_payload(client));
    if (id != NULL) /* Only this one, and not another one that has begun since. */
        mnl_attr_put(message, CTA_ID, mnl_attr_get_payload_len(id), mnl_attr_get_payload(id));
    GROW(review->over, review->capacity, review->count + 1);
    review->over[review->count++] = xrealloc(buffer, message->nlmsg_len);
}

static int on_connection(const struct nlmsghdr *message, void *data)
{
    struct review *review = data;
    const struct nlattr *attribute, *client = NULL, *id = NULL;
    struct side from = {0}, to = {0};
    struct flow flow = {0};

    mnl_attr_for_each(attribute, message, sizeof(struct nfgenmsg)) switch (mnl_attr_get_type(attribute))
    {
    case CTA_TUPLE_ORIG:
        client = attribute;
        read_side(review->family, attribute, &from);
        break;
    case CTA_TUPLE_REPLY: read_side(review->family, attribute, &to); break;
    case CTA_STATUS: flow.answered = (ntohl(mnl_attr_get_u32(attribute)) & IPS_SEEN_REPLY) != 0; break;
    case CTA_ID: id = attribute; break;
    }
    if (client == NULL || (from.protocol != IPPROTO_TCP && from.protocol != IPPROTO_UDP))
        return MNL_CB_OK;
    memcpy(flow.client, from.source, sizeof flow.client);
    memcpy(flow.service, from.target, sizeof flow.service);
    memcpy(flow.instance, to.source, sizeof flow.instance);
    flow.client_port = from.source_port;
    flow.service_port = from.target_port;
    flow.port = to.source_port;
    flow.udp = from.protocol == IPPROTO_UDP;
    if (review->is_over(&flow, review->data))
        add_over(review, client, id);
    return MNL_CB_OK;
}

/* ---- asking ---- */

static int list_all(struct mnl_socket *socket, struct review *review)
{
    char buffer[LIST_SIZE] = {0};
    struct nlmsghdr *message = mnl_nlmsg_put_header(buffer);
    struct nfgenmsg *head = mnl_nlmsg_put_extra_header(message, sizeof *head);
    const unsigned port = mnl_socket_get_portid(socket);
    ssize_t size;
    int r = MNL_CB_OK;

    message->nlmsg_type = CONNTRACK(IPCTNL_MSG_CT_GET);
    message->nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
    message->nlmsg_seq = 1;
    head->nfgen_family = (uint8_t)review->family;
    head->version = NFNETLINK_V0;
    if (mnl_socket_sendto(socket, message, message->nlmsg_len) < 0)
        return -errno;
    while (r == MNL_CB_OK) {
        size = mnl_socket_recvfrom(socket, buffer, sizeof buffer);
        r = size < 0 ? MNL_CB_ERROR : mnl_cb_run(buffer, (size_t)size, 1, port, on_connection, review);
    }
    return r < 0 ? -errno : 0;
}

int flows_review(int family, bool (*is_over)(const struct flow *flow, void *data), void *data)
{
    struct review review = {.family = family, .is_over = is_over, .data = data};
    struct mnl_socket *socket = mnl_socket_open2(NETLINK_NETFILTER, SOCK_CLOEXEC);
    int r;

    if (socket == NULL)
        return -errno;
    r = mnl_socket_bind(socket, 0, MNL_SOCKET_AUTOPID) < 0 ? -errno : list_all(socket, &review);
    for (size_t i = 0; i < review.count; i++) {
        mnl_socket_sendto(socket, review.over[i],
                          review.over[i]->nlmsg_len); /* It may have ended by itself. */
        free(review.over[i]);
    }
    free(review.over);
    mnl_socket_close(socket);
    return r;
}
