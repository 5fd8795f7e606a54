/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/ports.h"

#include "base/alloc.h"
#include "units/notation.h"
#include "units/requirements.h"

bool quadlet_network_is_builtin(const char *name)
{
    static const char *const words[] = {"bridge", "host",    "none",       "pasta",
                                        "podman", "private", "slirp4netns"};

    for (size_t i = 0; i < ARRAY_SIZE(words); i++)
        if (streq(name, words[i]))
            return true;
    return false;
}

bool quadlet_has_own_network(const struct quadlet *quadlet)
{
    for (size_t i = 0; i < quadlet->networks.count; i++)
        if (streq(quadlet->networks.items[i], "container") ||
            quadlet_kind_of(quadlet->networks.items[i]) == QUADLET_CONTAINER)
            return false;
    return quadlet_pod(quadlet) == NULL;
}

bool quadlet_can_publish(const struct quadlet *quadlet)
{
    return quadlet_has_own_network(quadlet) && !strlist_has(&quadlet->networks, "host") &&
           !strlist_has(&quadlet->networks, "none");
}

static bool is_published(const struct quadlet *quadlet, const struct announced_port *port)
{
    for (size_t i = 0; i < quadlet->port_count; i++)
        if (quadlet->ports[i].udp == port->udp && quadlet->ports[i].first <= port->port &&
            port->port <= quadlet->ports[i].last)
            return true;
    return false;
}

/* Dynamic ports are variables of the service, so that a surge copy can have others. */
char *quadlet_publish_value(const struct service_rules *rules, const struct announced_port *port)
{
    _cleanup_(freep) char *variable = service_port_variable(port);
    const char *protocol = port->udp ? "/udp" : "";

    return rules->dynamic ? xasprintf("${%s}:%u%s", variable, port->port, protocol)
                          : xasprintf("%u:%u%s", port->port, port->port, protocol);
}

static void mark_private_ports(struct service_rules *rules, const struct quadlet *quadlet,
                               const struct unit_file *file)
{
    _cleanup_(strlist_done) struct strlist published = {0};

    quadlet_list(file, quadlet_section(quadlet->kind), "PublishPort", &published);
    for (size_t i = 0; i < rules->port_count; i++) {
        struct announced_port *port = &rules->ports[i];
        _cleanup_(freep) char *value = quadlet_publish_value(rules, port),
                              *first = xasprintf("${PORT}%s", strchr(value, ':'));
        const bool is_there =
            rules->dynamic ? i == 0 && strlist_has(&published, first) : is_published(quadlet, port);

        port->is_private = !is_there && !strlist_has(&published, value);
    }
}

static void take_published_ports(struct service_rules *service, const struct quadlet *quadlet)
{
    for (size_t i = 0; i < quadlet->port_count; i++)
        for (unsigned number = quadlet->ports[i].first;
             number <= quadlet->ports[i].last && service->published_count < QUADLET_PORTS_MAX; number++) {
            const struct announced_port port = {.name = "", .port = number, .udp = quadlet->ports[i].udp};

            if (service_announces(service, &port))
                continue;
            GROW(service->published, service->published_capacity, service->published_count + 1);
            service->published[service->published_count++] = port;
        }
}

int quadlet_check_all_ports(const struct requirements *r, struct err *err)
{
    if (!r->service.all_ports)
        return 0;
    if (r->quadlet == NULL || r->quadlet->kind != QUADLET_CONTAINER || !quadlet_can_publish(r->quadlet))
        return notation_refuse(r->notation, err,
                               "`AllPorts=yes` works only for a container with a network of its own: remove "
                               "it, and name the ports in `Announce=`");
    return 0;
}

void quadlet_imply_ports(struct service_rules *rules, const struct quadlet *quadlet,
                         const struct unit_file *file)
{
    take_published_ports(rules, quadlet);
    if (quadlet_can_publish(quadlet))
        mark_private_ports(rules, quadlet, file);
}
