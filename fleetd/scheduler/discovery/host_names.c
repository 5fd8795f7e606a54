/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/host_names.h"

#include "base/alloc.h"
#include "raftstore/registry/addresses.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/contents.h"
#include "units/name.h"

struct client {
    const struct registry *registry;
    const struct registry_unit *unit;
    const struct requirements *requirements;
    const struct unit_file *file;
    char application[REGISTRY_SET_KEY_SIZE];
};

/* Whether the word is in an option that can name a container or another host. */
static bool has_word(const char *unit, const struct unit_file *file, const char *wanted)
{
    static const char *const options[] = {"AddHost",      "ContainerName", "HostName",  "Network",
                                          "NetworkAlias", "PodName",       "PodmanArgs"};

    UNIT_OPTION_FOREACH (option, file, NULL, NULL) {
        _cleanup_(freep) char *value =
            STR_INDEX(options, option->name) >= 0 ? unit_name_expand(unit, option->value) : NULL;

        for (char *rest = value; rest != NULL;)
            if (strcasecmp(strsep(&rest, " \t\n\\\"'=:,;"), wanted) == 0)
                return true;
    }
    return false;
}

static bool intersect(const struct strlist *a, const struct strlist *b)
{
    for (size_t i = 0; i < a->count; i++)
        if (strlist_has(b, a->items[i]))
            return true;
    return false;
}

static bool is_tied(const struct client *c, const struct registry_unit *other)
{
    const struct strlist *own = &c->requirements->machine_of, *theirs = &other->requirements->machine_of;

    return strlist_has(own, other->name) || strlist_has(theirs, c->unit->name) || intersect(own, theirs);
}

static bool is_neighbour_named(const struct client *c, const struct registry_unit *other, const char *name)
{
    const struct quadlet *quadlet = other->requirements->quadlet;
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    if (quadlet == NULL || !intersect(&quadlet->networks, &c->requirements->quadlet->networks))
        return false;
    file = registry_content_parse(other->content);
    return has_word(other->name, file, name);
}

/* Whether a container in one of the client's .network files has the name. */
static bool is_in_network(const struct client *c, const char *service, const char *name, bool only_tied)
{
    const struct strlist *networks = &c->requirements->quadlet->networks;
    const struct registry_unit *other;

    if (networks->count == 0 || quadlet_kind_of(networks->items[0]) != QUADLET_NETWORK)
        return false;
    REGISTRY_FOREACH (other, c->registry, INDEX_SET, c->application)
        if ((!only_tied || is_tied(c, other)) && is_neighbour_named(c, other, name))
            return true;
    REGISTRY_FOREACH (other, c->registry, INDEX_ANNOUNCING, service)
        if (!only_tied && !registry_application_has(c->registry, c->application, other->name) &&
            is_neighbour_named(c, other, name))
            return true;
    return false;
}

/* Whether the client has a network or a resolver whose names the cluster does not know. */
static bool has_unknown_names(const struct client *c)
{
    static const char *const without_names[] = {"bridge", "host", "podman", "private"};
    static const char *const flags[] = {"--dns", "--dns-search", "--net", "--network"};
    const struct strlist *networks = &c->requirements->quadlet->networks;

    for (size_t i = 0; i < networks->count; i++)
        if (quadlet_kind_of(networks->items[i]) == QUADLET_NETWORK
                ? c->application[0] == '\0'
                : networks->count > 1 || STR_INDEX(without_names, networks->items[i]) < 0)
            return true;
    for (size_t i = 0; i < ARRAY_SIZE(flags); i++)
        if (has_word(c->unit->name, c->file, flags[i]))
            return true;
    return unit_file_get(c->file, NULL, "DNS") != NULL || unit_file_get(c->file, NULL, "DNSSearch") != NULL;
}

/* The user has asked for an alias, so it yields only to a container that is surely on the same machine.
 * No name yields to a machine's, because each machine chooses its own. */
static bool is_taken(const struct client *c, const char *service, const char *name)
{
    _cleanup_(freep) char *pair = xasprintf("%s:%s", service, name);

    if (strlist_has(&c->requirements->service.aliases, pair))
        return is_in_network(c, service, name, true);
    return has_word(c->unit->name, c->file, name) || has_unknown_names(c) ||
           is_in_network(c, service, name, false);
}

void host_names_list(const struct registry *registry, const struct registry_unit *unit,
                     const struct registry_content *content, struct strlist *ret)
{
    const struct requirements *r = registry_requirements(unit, content);
    const struct strlist *services = &r->service.known;
    _cleanup_(freep) char *domain = registry_setting_text(registry, SETTING_DNS_DOMAIN);
    _cleanup_(unit_file_freep) struct unit_file *file =
        services->count > 0 ? registry_content_parse(content) : NULL;
    struct client client = {.registry = registry, .unit = unit, .requirements = r, .file = file};

    registry_application_of(registry, unit->name, client.application);
    for (size_t i = 0; i < services->count; i++) {
        const char *service = services->items[i], *address = registry_service_address(registry, service);
        _cleanup_(strlist_done) struct strlist names = {0};

        if (address == NULL || strlist_has(&r->service.hidden, service))
            continue;
        strlist_take(ret, xasprintf("%s.%s:%s", service, domain, address));
        service_add_local_names(&r->service, service, &names);
        for (size_t j = 0; j < names.count; j++)
            if (!is_taken(&client, service, names.items[j]))
                strlist_take(ret, xasprintf("%s:%s", names.items[j], address));
    }
}
