/* SPDX-License-Identifier: Apache-2.0 */
/* The guard of the ports 80 and 443. In a cluster, the proxies have them, and a service gets its visitors by
 * Publish. */
#include <config.h>

#include "base/parse.h"
#include "fleetctl/compose/guards/guard.h"

/* The container's port for this one of the host, in a value of PublishPort=. */
static unsigned target_of(const char *value, const struct quadlet_port *host, unsigned port)
{
    const char *text = strrchr(value, ':') + 1;
    uint64_t first = 0;

    parse_uint64_prefix(&text, 1, UINT16_MAX, &first);
    return (unsigned)first + (port - host->first);
}

static const char *advise(struct guard *g, const struct compose_unit *new, const char *value,
                          const struct quadlet_port *host, unsigned port)
{
    const bool has_url = unit_file_get(new->file, XFLEET_SECTION, "Publish") != NULL;
    const char *key =
        guard_text(g, "x-fleet: {Publish: \"https://example.com %u\"}", target_of(value, host, port));

    if (host->is_loopback)
        return "choose another port of the host";
    if (port == PORT_HTTPS && (has_url || edit_takes_port(new, PORT_HTTP)))
        return "remove this entry, because they take over HTTPS and the certificates, and send plain HTTP to "
               "the "
               "port in Publish";
    if (port == PORT_HTTPS)
        return guard_text(
            g,
            "let the service speak plain HTTP, and write %s with your site's name; they take over "
            "HTTPS and the certificates",
            key);
    if (has_url)
        return guard_text(g, "remove this entry, or give its port a URL, too, as in %s", key);
    return guard_text(g, "write %s with your site's name; they take over HTTPS and the certificates", key);
}

static void check_port(struct guard *g, const struct compose_unit *new, const char *value, unsigned port)
{
    const bool has_no_machine = g->edit->proxies == PROXIES_ON_ALL_MACHINES;
    struct quadlet_port host;

    if (!quadlet_port_read(value, &host) || host.udp || port < host.first || port > host.last)
        return;
    guard_add(g, (struct finding){.severity = has_no_machine ? SEVERITY_ERROR : SEVERITY_WARNING,
                                  .overruled_by = has_no_machine ? CONSENT_FORCE : CONSENT_NONE,
                                  .unit = new->name,
                                  .option = "PublishPort",
                                  .value = value,
                                  .what = guard_text(g, "the cluster's proxies have the port %u%s", port,
                                                     has_no_machine ? " of each machine"
                                                                    : ", so it cannot run on their machines"),
                                  .remedy = advise(g, new, value, &host, port)});
}

void guard_proxy_ports(struct guard *g)
{
    if (g->edit->proxies == PROXIES_NOWHERE && !g->edit->needs_proxies)
        return;
    NAME_MAP_FOREACH (struct compose_unit, new, &g->edit->after)
        UNIT_OPTION_FOREACH (option, new->file, "Container", "PublishPort") {
            if (new->is_kept)
                continue;
            check_port(g, new, option->value, PORT_HTTP);
            check_port(g, new, option->value, PORT_HTTPS);
        }
}
