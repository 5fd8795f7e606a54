/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "forward/hairpin.h"

#include <errno.h>
#include <net/if.h>

#include <libmnl/libmnl.h>
#include <linux/rtnetlink.h>

#include "base/alloc.h"
#include "base/log.h"
#include "base/str.h"
#include "protocol/private_ports.h"

struct hairpin {
    struct mnl_socket *socket;
    uv_poll_t poll;
};

/* What the kernel reports of a bridge's port. */
struct port {
    uint32_t bridge; /* Its index. */
    bool is_off;
};

/* ---- requests; the kernel answers only errors ---- */

static struct nlmsghdr *put_request(char *buffer, uint16_t type, uint16_t flags, int index)
{
    struct nlmsghdr *message = mnl_nlmsg_put_header(buffer);
    struct ifinfomsg *link = mnl_nlmsg_put_extra_header(message, sizeof *link);

    message->nlmsg_type = type;
    message->nlmsg_flags = NLM_F_REQUEST | flags;
    *link = (struct ifinfomsg){.ifi_family = AF_BRIDGE, .ifi_index = index};
    return message;
}

static void send_request(const struct hairpin *self, const struct nlmsghdr *message)
{
    if (mnl_socket_sendto(self->socket, message, message->nlmsg_len) < 0)
        log_warn("Cannot set up the ports of Podman's bridges: %s", strerror(errno));
}

static void list_ports(const struct hairpin *self)
{
    char buffer[64] = {0};

    send_request(self, put_request(buffer, RTM_GETLINK, NLM_F_DUMP, 0));
}

static void switch_on(const struct hairpin *self, int index)
{
    char buffer[128] = {0};
    struct nlmsghdr *message = put_request(buffer, RTM_SETLINK, 0, index);
    struct nlattr *settings = mnl_attr_nest_start(message, IFLA_PROTINFO);

    mnl_attr_put_u8(message, IFLA_BRPORT_MODE, 1);
    mnl_attr_nest_end(message, settings);
    send_request(self, message);
}

/* ---- reports ---- */

static int on_setting(const struct nlattr *attribute, void *data)
{
    struct port *port = data;

    if (mnl_attr_get_type(attribute) == IFLA_BRPORT_MODE && mnl_attr_validate(attribute, MNL_TYPE_U8) == 0)
        port->is_off = mnl_attr_get_u8(attribute) == 0;
    return MNL_CB_OK;
}

static int on_attribute(const struct nlattr *attribute, void *data)
{
    struct port *port = data;

    if (mnl_attr_get_type(attribute) == IFLA_MASTER && mnl_attr_validate(attribute, MNL_TYPE_U32) == 0)
        port->bridge = mnl_attr_get_u32(attribute);
    else if (mnl_attr_get_type(attribute) == IFLA_PROTINFO)
        mnl_attr_parse_nested(attribute, on_setting, port);
    return MNL_CB_OK;
}

static int on_message(const struct nlmsghdr *message, void *data)
{
    const struct ifinfomsg *link = mnl_nlmsg_get_payload(message);
    struct port port = {0};
    char bridge[IF_NAMESIZE];

    if (message->nlmsg_type != RTM_NEWLINK || mnl_nlmsg_get_payload_len(message) < sizeof *link ||
        link->ifi_family != AF_BRIDGE)
        return MNL_CB_OK;
    mnl_attr_parse(message, sizeof *link, on_attribute, &port);
    if (port.is_off && if_indextoname(port.bridge, bridge) != NULL && str_has_prefix(bridge, PODMAN_BRIDGES))
        switch_on(data, link->ifi_index);
    return MNL_CB_OK;
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct hairpin *self = poll->data;
    char buffer[64 * 1024];
    const ssize_t size = mnl_socket_recvfrom(self->socket, buffer, sizeof buffer);

    if (size > 0)
        mnl_cb_run(buffer, (size_t)size, 0, 0, on_message, self);
    else if (size < 0 && errno == ENOBUFS) /* Reports were lost. */
        list_ports(self);
    if (status < 0) /* libuv stops a handle whose socket has had an error. */
        uv_poll_start(poll, UV_READABLE, on_readable);
}

int hairpin_new(uv_loop_t *loop, struct hairpin **ret, struct err *err)
{
    struct mnl_socket *socket = mnl_socket_open2(NETLINK_ROUTE, SOCK_CLOEXEC);
    struct hairpin *self;

    if (socket == NULL || mnl_socket_bind(socket, RTMGRP_LINK, MNL_SOCKET_AUTOPID) < 0)
        return err_set(err, -errno, "cannot watch the network interfaces: %s", strerror(errno));
    self = NEW0(struct hairpin);
    self->socket = socket;
    uv_poll_init(loop, &self->poll, mnl_socket_get_fd(socket));
    self->poll.data = self;
    uv_poll_start(&self->poll, UV_READABLE, on_readable);
    list_ports(self);
    *ret = self;
    return 0;
}
