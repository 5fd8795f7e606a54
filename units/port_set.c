/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/port_set.h"

#include "base/alloc.h"

uint32_t port_set_of_number(const struct service_rules *service, unsigned port, bool udp)
{
    for (size_t i = 0; i < service->port_count; i++)
        if (service->ports[i].port == port && service->ports[i].udp == udp)
            return 1u << i;
    return 0;
}

/* Clients of the port reach those with its number or its name, which may be the empty one. */
static uint32_t matching(const struct service_rules *service, const struct announced_port *port)
{
    uint32_t set = port_set_of_number(service, port->port, port->udp);

    for (size_t i = 0; i < service->port_count && set == 0; i++)
        if (streq(service->ports[i].name, port->name) && service->ports[i].udp == port->udp)
            set = 1u << i;
    return set;
}

uint32_t port_set_of_url(const struct published_url *url, const struct service_rules *service)
{
    return port_set_of_number(service, published_url_port(url, service), false);
}

static uint32_t published(const struct requirements *r)
{
    uint32_t set = 0;

    for (size_t i = 0; i < r->publish.count; i++)
        set |= port_set_of_url(&r->publish.urls[i], &r->service);
    return set;
}

uint32_t port_set_vital(const struct requirements *r)
{
    const struct service_rules *service = &r->service;
    uint32_t set = (uint32_t)((UINT64_C(1) << service->port_count) - 1);

    for (size_t i = 0; i < service->optional_count; i++)
        set &= ~port_set_of_number(service, service->optional[i].port, service->optional[i].udp);
    return service->optional_count > 0 ? set | published(r) : set;
}

/* The ports of 'after' for the URLs that had one of the ports 'served'. */
static uint32_t behind_same_urls(const struct requirements *before, uint32_t served,
                                 const struct requirements *after)
{
    uint32_t set = 0;

    for (size_t i = 0; i < before->publish.count; i++)
        for (size_t j = 0; j < after->publish.count; j++) {
            const struct published_url *old = &before->publish.urls[i], *new = &after->publish.urls[j];

            if (published_urls_have_same_place(old, new) &&
                (served & port_set_of_url(old, &before->service)) != 0)
                set |= port_set_of_url(new, &after->service);
        }
    return set;
}

uint32_t port_set_inherit(const struct requirements *before, uint32_t served,
                          const struct requirements *after)
{
    const struct service_rules *old = &before->service, *new = &after->service;
    uint32_t set = 0;

    if (served == 0)
        return 0;
    for (size_t i = 0; i < old->port_count; i++) {
        const bool has_newcomer = i < new->port_count &&matching(old, &new->ports[i]) == 0;

        if ((served & 1u << i) != 0)
            set |= matching(new, &old->ports[i]) ?: has_newcomer ? 1u << i : 0;
    }
    return (set | behind_same_urls(before, served, after)) & port_set_vital(after);
}

char *port_set_explain(const struct service_rules *service, uint32_t required, uint32_t serving,
                       const char *fault)
{
    for (size_t i = 0; i < service->port_count; i++) {
        if ((serving & 1u << i) != 0)
            continue;
        if ((required & 1u << i) != 0)
            return fault[0] != '\0' ? xstrdup(fault)
                                    : xasprintf("announced port %u does not serve", service->ports[i].port);
        fault = "";
    }
    return xstrdup("an announced port does not serve");
}
