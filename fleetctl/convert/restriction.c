/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/restriction.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <ifaddrs.h>

#include "base/bridge.h"
#include "base/network.h"

static bool mentions(const struct draft *d, const char *host)
{
    const char *text = d->mentions.text ?: "";

    for (const char *at = strstr(text, host); at != NULL; at = strstr(at + 1, host))
        if ((at == text || !isalnum((unsigned char)at[-1])) && !isalnum((unsigned char)at[strlen(host)]))
            return true;
    return false;
}

/* An address of this host that the service names; NULL: none. Those of Docker's bridges end with Docker. */
static const char *find_own_address(const struct draft *d)
{
    struct ifaddrs *all = NULL;
    const char *found = NULL;

    if (getifaddrs(&all) < 0)
        return NULL;
    for (const struct ifaddrs *one = all; one != NULL && found == NULL; one = one->ifa_next) {
        char text[INET_ADDRSTRLEN];

        if (one->ifa_addr != NULL && one->ifa_addr->sa_family == AF_INET &&
            inet_ntop(AF_INET, &((const struct sockaddr_in *)one->ifa_addr)->sin_addr, text, sizeof text) !=
                NULL &&
            network_address_scope(text) == ADDRESS_HOST && mentions(d, text) &&
            bridge_kind_of(one->ifa_name) != BRIDGE_CONTAINERS)
            found = project_text(d->project, "%s", text);
    }
    freeifaddrs(all);
    return found;
}

/* This host's addresses count only if the service runs here. */
static const char *find_name_of_host(const struct draft *d)
{
    static const char *const names[] = {"host.docker.internal", "host.containers.internal", "host-gateway"};

    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (mentions(d, names[i]))
            return names[i];
    return d->container != NULL ? find_own_address(d) : NULL;
}

/* The reason with its remedy; NULL: the option fits. */
static const char *find_obstacle(const struct draft *d)
{
    const char *host = find_name_of_host(d);

    if (name_set_has(&d->lines[IN_OWN], "Network=host"))
        return project_spell(
            d->project, "it has the host's network: to restrict it, remove network_mode" AND_CONVERT_AGAIN);
    NAME_SET_FOREACH (line, &d->lines[IN_OWN])
        if (str_has_prefix(line->name, "Network="))
            return project_spell(
                d->project,
                "it shares a network for a service whose port is unknown: to restrict it, give that "
                "service expose" AND_CONVERT_AGAIN);
    if (host == NULL)
        return NULL;
    return project_keep(
        d->project,
        notation_format(d->project->notation,
                        "it names its host as %s: if it does not connect there, add `RestrictServices=yes`",
                        host));
}

void restriction_add(struct draft *d)
{
    const char *obstacle;

    if (name_set_has(&d->lines[IN_OWN], "Network=none") || draft_fleet_key(d, "RestrictServices") != NULL)
        return;
    obstacle = find_obstacle(d);
    if (obstacle == NULL)
        draft_add(d, d->node->at, IN_FLEET, "RestrictServices", "yes");
    else
        draft_note(d, NOTE_WARNING, d->node->at, "%s can reach all applications of the cluster, because %s",
                   d->node->key, obstacle);
}
