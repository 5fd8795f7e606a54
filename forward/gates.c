/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "forward/gates.h"

#include <errno.h>
#include <netinet/in.h>

#include <libmnl/libmnl.h>
#include <linux/rtnetlink.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/network.h"
#include "base/parse.h"
#include "forward/kernel.h"
#include "forward/packet.h"
#include "forward/port_rules.h"
#include "protocol/private_ports.h"

/* Podman changes its rules some time after a container's interface. So the pause between two rounds is short
 * after such a change, and then doubles. */
#define FIRST_PAUSE_MS 20u
#define LAST_PAUSE_MS  2000u
#define STEP_MS        1u /* Between two gates. The reports of all at once would overflow the socket. */

struct gate {
    unsigned port;
    char address[INET6_ADDRSTRLEN]; /* Of its container; "": none runs. */
};

struct gates {
    struct gate *items;
    size_t count;
    size_t next;       /* The index of the gate that this round asks next. */
    uint64_t pause_ms; /* After this round. */
    uv_timer_t timer;
    struct kernel *packet_log;
    struct mnl_socket *links;
    uv_poll_t poll;
    void (*on_change)(void *data);
    void *data;
};

static struct gate *find(const struct gates *self, unsigned port)
{
    for (size_t i = 0; i < self->count; i++)
        if (self->items[i].port == port)
            return &self->items[i];
    return NULL;
}

/* ---- the search ---- */

/* A new socket has a new source port, so no tracked connection can keep an old translation. The rule drops
 * the datagram, so the call fails. */
static void ask(unsigned port)
{
    const struct sockaddr_in target = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    _cleanup_(closep) int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

    if (fd >= 0)
        sendto(fd, "", 0, 0, (const struct sockaddr *)&target, sizeof target);
}

static void on_step(uv_timer_t *timer)
{
    struct gates *self = timer->data;

    if (self->next < self->count) {
        ask(self->items[self->next++].port);
        uv_timer_start(timer, on_step, STEP_MS, 0);
    } else if (self->count > 0) {
        self->next = 0;
        uv_timer_start(timer, on_step, self->pause_ms, 0);
        self->pause_ms = 2 * self->pause_ms < LAST_PAUSE_MS ? 2 * self->pause_ms : LAST_PAUSE_MS;
    }
}

void gates_search(struct gates *self)
{
    self->pause_ms = FIRST_PAUSE_MS;
    if (!uv_is_active((uv_handle_t *)&self->timer) || uv_timer_get_due_in(&self->timer) > FIRST_PAUSE_MS)
        uv_timer_start(&self->timer, on_step, 0, 0);
}

/* Without a container, the datagram still has its loopback address. */
static void on_reported(const struct logged_packet *packet, void *data)
{
    struct gates *self = data;
    bool is_udp = false;
    struct gate *gate = find(self, packet_port(packet->head, packet->size, &is_udp));
    const char *address = network_address_scope(packet->target) == ADDRESS_HOST ? packet->target : "";

    if (gate == NULL || streq(gate->address, address))
        return;
    strcpy(gate->address, address);
    self->on_change(self->data);
}

/* Any report counts, and so does the loss of some. */
static void on_link_changed(uv_poll_t *poll, int status, int events)
{
    struct gates *self = poll->data;
    char ignored[1];

    recv(mnl_socket_get_fd(self->links), ignored, sizeof ignored, MSG_DONTWAIT);
    gates_search(self);
    if (status < 0) /* libuv stops a handle whose socket has had an error. */
        uv_poll_start(poll, UV_READABLE, on_link_changed);
}

/* ---- the list ---- */

static void set_gates(struct gates *self, const struct strlist *entries)
{
    struct gate *items = xcalloc(entries->count, sizeof *items);
    size_t count = 0;
    bool has_new = false;
    unsigned port;

    for (size_t i = 0; i < entries->count; i++) {
        const struct gate *known;

        if (!str_has_prefix(entries->items[i], PORTS_GATE) ||
            parse_unsigned(entries->items[i] + strlen(PORTS_GATE), 1, UINT16_MAX, &port) < 0)
            continue;
        known = find(self, port);
        has_new = has_new || known == NULL;
        items[count++] = known != NULL ? *known : (struct gate){.port = port};
    }
    free(self->items);
    self->items = items;
    self->count = count;
    if (has_new)
        gates_search(self);
}

void gates_complete(struct gates *self, struct strlist *entries)
{
    set_gates(self, entries);
    for (const struct gate *gate = self->items; gate < self->items + self->count; gate++) {
        _cleanup_(freep) char *behind = xasprintf(PORT_RULES_BEHIND "%s", gate->address);

        if (gate->address[0] == '\0')
            continue;
        strlist_take(entries, xasprintf(PORT_RULES_THROUGH "%u/%s", gate->port, gate->address));
        if (!strlist_has(entries, behind))
            strlist_add(entries, behind);
    }
}

int gates_new(uv_loop_t *loop, void (*on_change)(void *data), void *data, struct gates **ret, struct err *err)
{
    _cleanup_(freep) struct gates *self = NEW0(struct gates);
    int r = 0;

    *self = (struct gates){.on_change = on_change, .data = data, .pause_ms = FIRST_PAUSE_MS};
    self->links = mnl_socket_open2(NETLINK_ROUTE, SOCK_CLOEXEC);
    if (self->links == NULL || mnl_socket_bind(self->links, RTMGRP_LINK, MNL_SOCKET_AUTOPID) < 0)
        r = err_set(err, -errno, "cannot watch the network interfaces: %s", strerror(errno));
    if (r >= 0)
        r = kernel_new(loop, PORT_RULES_GATE_GROUP, on_reported, self, &self->packet_log, err);
    if (r < 0) {
        if (self->links != NULL)
            mnl_socket_close(self->links);
        return r;
    }
    uv_timer_init(loop, &self->timer);
    uv_poll_init(loop, &self->poll, mnl_socket_get_fd(self->links));
    self->timer.data = self->poll.data = self;
    uv_poll_start(&self->poll, UV_READABLE, on_link_changed);
    *ret = TAKE_PTR(self);
    return 0;
}
