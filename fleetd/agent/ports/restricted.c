/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/ports/restricted.h"

#include "base/alloc.h"
#include "base/network.h"
#include "protocol/private_ports.h"
#include "units/quadlet/flags.h"
#include "units/quadlet/quadlet.h"
#include "units/quadlet/restriction.h"

#define PROXY_SERVICE "publish-proxy" /* A need for it must not lead past PublishAllow=. */

/* Programs such as WordPress request their own URL. If a port is bound to one address, another program may
 * have it on a second one. */
static void list_own_ports(const struct preparation *p, const char *bridge, struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist values = {0};

    quadlet_list(p->file, quadlet_section(p->requirements->quadlet->kind), "PublishPort", &values);
    for (size_t i = 0; i < values.count; i++) {
        const char *value = values.items[i];
        struct quadlet_port port;

        if (strchr(value, ':') == strrchr(value, ':') && quadlet_port_read(value, &port) &&
            port.first == port.last)
            strlist_take(ret, xasprintf(PORTS_OWN "%s/%s/%u", bridge, port.udp ? "udp" : "tcp", port.first));
    }
}

void restricted_list_entries(const struct preparation *p, struct strlist *ret)
{
    _cleanup_(freep) char *bridge = restriction_name(RESTRICTED_BRIDGES, p->name);
    _cleanup_(strlist_done) struct strlist servers = {0};

    strlist_take(ret, xasprintf(PORTS_RESTRICTED "%s", bridge));
    if (p->unit == NULL) /* The revision that runs has the same bridge. */
        return;
    for (size_t i = 0; i < p->assignment->n_needed_hosts; i++) {
        const char *host = p->assignment->needed_hosts[i], *colon = strchr(host, ':');

        if (colon == NULL)
            continue;
        strlist_take(ret, xasprintf(PORTS_NEED "%s/%s", bridge, colon + 1));
        if (str_has_prefix(host, PROXY_SERVICE "."))
            strlist_take(ret, xasprintf(PORTS_PROXY "%s", colon + 1));
    }
    list_own_ports(p, bridge, ret);
    quadlet_own_name_servers(p->file, quadlet_section(p->requirements->quadlet->kind), &servers);
    for (size_t i = 0; i < servers.count; i++)
        if (network_address_scope(servers.items[i]) == ADDRESS_HOST)
            strlist_take(ret, xasprintf(PORTS_DNS "%s/%s", bridge, servers.items[i]));
}

char *restricted_find_refused(const char *text, const struct local_unit *unit)
{
    _cleanup_(freep) char *bridge = NULL;
    const char *targets;

    if (text == NULL || text[0] == '\0')
        return xstrdup("");
    bridge = restriction_name(RESTRICTED_BRIDGES, unit->name);
    targets = strchrnul(strstr(text, bridge) ?: "", ' ');
    targets += strspn(targets, " ");
    return xstrndup(targets, strcspn(targets, "\n"));
}

void restricted_set_refusals(struct agent *agent, char *text)
{
    _cleanup_(freep) char *old = agent->private_ports.refusals;

    agent->private_ports.refusals = text;
    if (streq(old ?: "", text ?: ""))
        return;
    for (struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next) {
        _cleanup_(freep) char *before = restricted_find_refused(old, unit),
                              *after = restricted_find_refused(text, unit);

        if (!streq(before, after))
            agent_unit_mark_unreported(agent, unit);
    }
}
