/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/setup/addresses.h"

#include <assert.h>

#include "base/alloc.h"
#include "base/cleanup.h"

#define ROUTE_PREFIX_MIN 8 /* Shorter prefixes replace the default route, as those of a VPN do. */

static bool parse_route(const char *text, struct network *ret)
{
    return network_parse(text, ret, NULL) == 0 && ret->prefix >= ROUTE_PREFIX_MIN;
}

static const char *address_in(const struct survey *host, const struct network *network, const char *preferred)
{
    if (network_has(network, preferred))
        return preferred;
    for (size_t i = 0; i < host->addresses.count; i++)
        if (network_has(network, host->addresses.items[i]))
            return host->addresses.items[i];
    return NULL;
}

void addresses_choose(const struct survey *host, const struct network *wanted, const char *peer,
                      struct host_plan *plan)
{
    const char *own =
        *host->configured == '\0' && host->defaults.count > 0 ? host->defaults.items[0] : host->configured;
    const char *chosen = own;
    struct network route;

    assert(own != NULL);
    for (size_t i = 0; i < host->routes.count && *host->configured == '\0'; i++)
        if (parse_route(host->routes.items[i], &route) && network_has(&route, peer))
            chosen = address_in(host, &route, own) ?: chosen;
    if (wanted->family != 0)
        chosen = address_in(host, wanted, own) ?: "";
    plan->address = network_address_scope(chosen) == ADDRESS_HOST ? chosen : NULL;
    plan->sets_address = !streq(chosen, own);
}

static bool is_ipv4(const char *address)
{
    return network_address_scope(address) == ADDRESS_HOST && strchr(address, ':') == NULL;
}

static bool is_public(const char *address)
{
    return network_address_scope(address) == ADDRESS_HOST && !network_address_is_private(address);
}

/* A router that forwards a port of ssh to each of several hosts is none of them. */
static bool is_gateway(const struct survey *host, const struct survey *hosts, size_t count)
{
    if (host->dialed.address[0] == '\0' || strlist_has(&host->addresses, host->dialed.address))
        return false;
    for (size_t i = 0; i < count; i++)
        if (hosts[i].responds && streq(hosts[i].dialed.address, host->dialed.address) &&
            !streq(hosts[i].id, host->id))
            return true;
    return false;
}

/* The host's own addresses come first. A NAT of its own leaves the port of ssh as it is. */
static const char *find_outer(const struct survey *host, bool has_gateway)
{
    const char *dialed = is_public(host->dialed.address) ? host->dialed.address : "";

    if (strlist_has(&host->addresses, dialed))
        return dialed;
    for (size_t i = 0; i < host->defaults.count; i++)
        if (is_public(host->defaults.items[i]))
            return host->defaults.items[i];
    return !has_gateway && strlist_has(&host->tcp_ports, host->dialed.port) ? dialed : "";
}

const char *addresses_outer(const struct survey *host, const char *inner, const struct survey *hosts,
                            size_t count)
{
    const bool has_gateway = is_gateway(host, hosts, count);
    const char *found = find_outer(host, has_gateway);

    if (is_public(inner))
        return "";
    if (*found != '\0' || (has_gateway && streq(host->outer, host->dialed.address)))
        return found;
    return is_public(host->outer) ? host->outer : ""; /* A login through a VPN or a jump host sees no NAT. */
}

static bool has_route_into(const struct survey *host, const struct network *network)
{
    struct network route;

    for (size_t i = 0; i < host->routes.count; i++)
        if (network_has(network, host->routes.items[i]) ||
            (parse_route(host->routes.items[i], &route) && network_overlaps(&route, network)))
            return true;
    return false;
}

const char *addresses_for_services(const struct survey *hosts, size_t count)
{
    static const char *const ranges[] = {"10.96.0.0/16", "10.196.0.0/16", "172.30.0.0/16",
                                         "192.168.224.0/20"};

    for (size_t i = 0; i < ARRAY_SIZE(ranges); i++) {
        struct network network;
        bool is_free = network_parse(ranges[i], &network, NULL) == 0;

        for (size_t j = 0; j < count && is_free; j++)
            is_free = !has_route_into(&hosts[j], &network);
        if (is_free)
            return ranges[i];
    }
    return NULL;
}

/* ip6tables has rules of its own. */
static bool takes_address(const struct survey *host, const char *address)
{
    if (streq(host->firewall, "iptables"))
        return is_ipv4(address);
    return network_address_scope(address) == ADDRESS_HOST;
}

/* A member whose iptables has nothing from setup has its administrator's rules, which may admit the others
 * only on some ports. A rule for a port does not count, because "apply --install" adds those, too. */
static bool admits_members(const struct survey *host)
{
    for (size_t i = 0; i < host->own_rules.count; i++)
        if (strchr(host->own_rules.items[i], '/') == NULL)
            return true;
    return !streq(host->firewall, "iptables");
}

void addresses_plan_rules(const struct survey *host, const struct strlist *members,
                          const struct strlist *ports, struct host_plan *plan, struct strlist *warnings)
{
    _cleanup_(strlist_done) struct strlist wanted = {0}, withheld = {0};

    if (host->refuses_ipv6 && host_is_new(plan))
        strlist_take(warnings, xasprintf("ip6tables on %s refuses input, and setup does not change it: to "
                                         "use IPv6, see docs/guide/network.md",
                                         host->hostname));
    if (*host->firewall == '\0')
        return;
    strlist_add_split(&wanted, "80/tcp 443/tcp mesh", ' ');
    for (size_t i = 0; i < ports->count && host_is_new(plan); i++)
        strlist_add(&wanted, ports->items[i]);
    if (!streq(host->firewall, "firewalld")) /* Podman adds its own rules to firewalld. */
        strlist_add_split(&wanted, "podman-input podman-from podman-to", ' ');
    for (size_t i = 0; i < members->count; i++)
        if (takes_address(host, members->items[i]) && !strlist_has(&host->addresses, members->items[i]))
            strlist_add(&wanted, members->items[i]);
    for (size_t i = 0; i < wanted.count; i++) {
        if (strlist_has(&host->rules, wanted.items[i]))
            continue;
        if (host_is_new(plan) && strlist_has(&host->strangers, wanted.items[i]))
            strlist_take(warnings, xasprintf("%s stays closed in %s on %s, because another program listens "
                                             "on it: to open it, see docs/guide/network.md",
                                             wanted.items[i], host->firewall, host->hostname));
        else if (host_is_new(plan) || (strlist_has(members, wanted.items[i]) && admits_members(host)))
            strlist_add(&plan->add_rules, wanted.items[i]);
        else if (!strlist_has(&host->own_rules, wanted.items[i]))
            strlist_add(&withheld, wanted.items[i]);
    }
    if (withheld.count > 0) {
        _cleanup_(freep) char *rules = strlist_join(&withheld, ", ");

        strlist_take(warnings,
                     xasprintf("%s on %s has no rule for %s: if units need one, see docs/guide/network.md",
                               host->firewall, host->hostname, rules));
    }
    if (host->forgets_rules && plan->add_rules.count > 0)
        strlist_take(warnings,
                     xasprintf("%s has no /etc/iptables/rules.v4, so its next boot loses the new rules: "
                               "add them to what loads its rules (docs/guide/network.md)",
                               host->hostname));
    for (size_t i = 0; i < host->own_rules.count; i++)
        if (network_address_scope(host->own_rules.items[i]) == ADDRESS_HOST &&
            !strlist_has(&wanted, host->own_rules.items[i]))
            strlist_add(&plan->remove_rules, host->own_rules.items[i]);
}
