/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/networks.h"

#include <ctype.h>

#include "fleetctl/convert/docker.h"
#include "fleetctl/convert/fleet_keys.h"
#include "fleetctl/convert/proxy.h"
#include "fleetctl/convert/variables.h"
#include "units/quadlet/values.h"
#include "units/service.h"
#include "units/xfleet.h"

#define NETWORKS_MAX 8u /* Shared ones of a service. */
/* Most services on such a network are there only for the proxy. */
#define PROXY_NETWORKS "*proxy* *traefik* *caddy* *nginx* web front* public ingress edge"

struct joined {
    struct node *definition; /* May be NULL. */
};

/* Adds name -> struct joined for each network of the service. */
static void list_networks(struct draft *d, struct name_map *ret)
{
    struct project *p = d->project;
    struct node *own = node_get(p, d->node, "networks"), *all = node_get(p, p->root, "networks");

    NODE_FOREACH (item, own) {
        const char *name = own->kind == NODE_MAP ? item->key : node_text(p, item);

        NAME_MAP_ENSURE(ret, name, struct joined)->definition = node_child(all, name);
    }
    if (name_map_count(ret) == 0 && node_get(p, d->node, "network_mode") == NULL)
        NAME_MAP_ENSURE(ret, "default", struct joined)->definition = node_child(all, "default");
}

/* The name by which other projects know the network; "": it belongs to this project. */
static const char *fixed_name(struct project *p, const struct joined *network)
{
    struct node *external = node_get(p, network->definition, "external");
    const char *name = node_get_text(
        p, external != NULL && external->kind == NODE_MAP ? external : network->definition, "name");

    if (name[0] == '\0' && external != NULL && (external->kind == NODE_MAP || node_is_true(p, external)))
        return name_map_name(network);
    return name;
}

/* One project defines a network with a fixed name, and the others call it external. */
static void list_shared(struct draft *d, struct strlist *ret)
{
    struct project *p = d->project;
    struct name_map networks = {0};
    const char *mode = node_get_text(p, d->node, "network_mode");

    if (mode[0] != '\0' &&
        !matches_any(mode, "bridge default host none *:*")) /* It names a network of Docker. */
        strlist_add(ret, project_label(p, mode));
    list_networks(d, &networks);
    NAME_MAP_FOREACH (struct joined, network, &networks) {
        const char *name = fixed_name(p, network);

        if (name[0] != '\0' && ret->count < NETWORKS_MAX)
            strlist_add(ret, project_label(p, name));
    }
    name_map_done(&networks, NULL);
    NAME_MAP_FOREACH (struct variable, network, &d->neighbours)
        if (!strlist_has(ret, network->value) && ret->count < NETWORKS_MAX)
            strlist_add(ret, network->value);
}

/* A program may have its targets in a database, or get them from a remote service. So only Docker knows all
 * names that it can use, also those from "docker network connect". */
static void read_neighbours(struct draft *d, const char *network)
{
    struct project *p = d->project;
    _cleanup_(strlist_done) struct strlist running = {0};
    const json_t *other;
    size_t i;

    json_array_foreach (p->containers, i, other) {
        _cleanup_(freep) char *repository =
            quadlet_repository(json_string_value(docker_config(other, "Image")) ?: "");
        _cleanup_(strlist_done) struct strlist names = {0};

        if (docker_is_other(p, other) && !proxy_is_replaced(basename(repository)))
            docker_list_names(other, network, &names);
        for (size_t j = 0; j < names.count; j++)
            if (strlen(names.items[j]) <= SERVICE_NAME_MAX &&
                names.items[j][strspn(names.items[j], WORD_CHARACTERS ".-")] == '\0')
                variable_set(&d->neighbours, project_lower(p, names.items[j]), project_label(p, network),
                             d->node->at);
        if (names.count > 0 && docker_is_running(other))
            strlist_add(&running, names.items[0]);
    }
    if (running.count > 0)
        draft_note(d, NOTE_WARNING, (struct position){p->file_name, 0},
                   "Docker's other containers on the network %s and this project cannot reach each other "
                   "until both are in the cluster: if they must, also convert and move %s",
                   network, project_keep(p, strlist_join(&running, ", ")));
}

/* ---- names within the project ---- */

#define EVERYWHERE "*" /* The scope of a name that a service has on all its networks. */

/* 'scope' is EVERYWHERE, one of the service's 'networks', or the result of scope_of_client(). */
static void add_name(struct draft *d, const char *scope, const char *name)
{
    struct project *p = d->project;

    /* DNS cannot resolve a longer label under Docker either. */
    if (name[0] == '\0' || name[strspn(name, HOST_CHARACTERS)] != '\0' ||
        strcspn(name, ".") > SERVICE_NAME_MAX)
        return;
    name_set_add(&d->host_names, project_lower(p, name));
    name_set_add(&d->scoped_names, project_text(p, "%s %s", project_lower(p, name), scope));
    if (name_set_count(&d->host_names) > NEEDED_SERVICES_MAX)
        project_fail(p, d->node->at, "the service has more names than the limit of %d", NEEDED_SERVICES_MAX);
}

static bool has_name(const struct draft *d, const char *scope, const char *name)
{
    _cleanup_(freep) char *key = xasprintf("%s %s", name, scope);

    return name_set_has(&d->scoped_names, key);
}

/* The caller owns it. */
static char *scope_of_client(const struct draft *client)
{
    return xasprintf("link %s", client->node->key);
}

/* Two keys with one fixed name are one network. The result is the network's name in Docker. */
static const char *join(struct draft *d, const struct joined *network)
{
    struct project *p = d->project;
    const char *fixed = fixed_name(p, network),
               *name = fixed[0] != '\0' ? fixed
                                        : project_text(p, "%s_%s", p->docker_name, name_map_name(network));

    name_set_add(&d->networks, name);
    return name;
}

/* The service's own name comes first. */
static void read_names(struct draft *d, const struct name_map *networks)
{
    struct project *p = d->project;
    const char *mode = node_get_text(p, d->node, "network_mode"), *joined;
    json_t *unused;

    add_name(d, EVERYWHERE, d->node->key);
    add_name(d, EVERYWHERE, node_get_text(p, d->node, "container_name"));
    add_name(d, EVERYWHERE, node_get_text(p, d->node, "hostname"));
    if (mode[0] != '\0')
        name_set_add(&d->networks, streq(mode, "default") ? "bridge" : mode);
    NAME_MAP_FOREACH (struct joined, network, networks) {
        const char *scope = join(d, network);

        NODE_FOREACH (
            alias, node_child(node_child(node_child(d->node, "networks"), name_map_name(network)), "aliases"))
            add_name(d, scope, node_text(p, alias));
    }
    json_object_foreach (docker_networks(d->container), joined, unused) {
        _cleanup_(strlist_done) struct strlist known = {0};

        name_set_add(&d->networks, joined);
        docker_list_names(d->container, joined, &known);
        for (size_t i = 0; i < known.count && !d->has_replicas; i++)
            add_name(d, joined, known.items[i]);
    }
}

void networks_add_link_name(struct draft *d, const struct draft *client, const char *name)
{
    _cleanup_(freep) char *scope = scope_of_client(client);

    add_name(d, scope, name);
}

void networks_add_container_names(struct draft *d)
{
    static const char *const separators[] = {"--", "-_", "_-", "__"};
    struct project *p = d->project;

    for (size_t i = 0; i < ARRAY_SIZE(separators); i++) {
        const char *name = project_text(p, "%s%c%s%c1", p->docker_name, separators[i][0],
                                        project_lower(p, d->node->key), separators[i][1]);

        NAME_MAP_FOREACH (struct draft, client, &p->services)
            if (name_set_has(&client->words, name))
                add_name(d, EVERYWHERE, name);
    }
}

bool networks_connect(const struct draft *d, const struct draft *other)
{
    NAME_SET_FOREACH (network, &d->networks)
        if (name_set_has(&other->networks, network->name))
            return true;
    return fleet_keys_need(d, other);
}

bool networks_resolves(const struct draft *d, const struct draft *other, const char *name)
{
    _cleanup_(freep) char *client = scope_of_client(d);

    NAME_SET_FOREACH (network, &d->networks)
        if (has_name(other, network->name, name))
            return true;
    return has_name(other, EVERYWHERE, name) || has_name(other, client, name);
}

bool networks_is_own_name(const struct draft *d, const char *name)
{
    NAME_MAP_FOREACH (struct draft, own, &d->project->services)
        if (name_set_has(&own->host_names, name) &&
            (own == d || (networks_connect(d, own) && networks_resolves(d, own, name))))
            return true;
    return false;
}

/* ---- networks ---- */

void networks_read(struct draft *d)
{
    static const char *const keys[] = {"ipv4_address", "ipv6_address"};
    struct project *p = d->project;
    struct name_map networks = {0};
    size_t internal = 0;
    const char *name;
    json_t *unused;

    json_object_foreach (docker_networks(d->container), name, unused)
        read_neighbours(d, name);
    list_networks(d, &networks);
    read_names(d, &networks);
    NAME_MAP_FOREACH (struct joined, network, &networks) {
        const struct node *driver = node_get(p, network->definition, "driver");
        struct node *own = node_child(node_child(d->node, "networks"), name_map_name(network));

        internal += node_is_true(p, node_get(p, network->definition, "internal"));
        if (driver != NULL && !matches_any(node_text(p, driver), "bridge overlay"))
            draft_note(
                d, NOTE_BLOCKER, driver->at,
                "the driver of the network %s has no equivalent: write a .network file, and add `Network=`",
                name_map_name(network));
        for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
            const char *address = node_get_text(p, own, keys[i]);

            if (address[0] == '\0')
                continue;
            variable_set(&p->addresses, address, d->node->key, own->at);
            draft_note(d, networks_shared(d) != NULL ? NOTE_WARNING : NOTE_COMMENT, own->at,
                       "%s has no equivalent: connect to %s by its name", keys[i], d->node->key);
        }
    }
    if (internal > 0 && internal == name_map_count(&networks))
        draft_note(d, NOTE_WARNING, d->node->at,
                   "internal has no equivalent: %s can reach the internet, and all unrestricted units "
                   "reach its ports",
                   d->node->key);
    name_map_done(&networks, NULL);
}

const char *networks_shared(struct draft *d)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    size_t i = 0;

    list_shared(d, &names);
    while (i + 1 < names.count && matches_any(names.items[i], PROXY_NETWORKS))
        i++;
    return names.count > 0 ? project_keep(d->project, xstrdup(names.items[i])) : NULL;
}

static const char *service_of(struct project *p, const char *network, const char *host)
{
    return project_label(p, project_text(p, "%.22s-%.40s", project_prefixed(p, network), host));
}

void networks_announce(struct draft *d)
{
    _cleanup_(strlist_done) struct strlist networks = {0};

    list_shared(d, &networks);
    for (size_t i = 0; i < networks.count; i++)
        NAME_SET_FOREACH (name, &d->host_names) {
            const char *service = service_of(d->project, networks.items[i], name->name);

            if (!streq(service, d->name))
                draft_add(d, d->node->at, IN_FLEET, "ServiceAlias", service);
        }
}

void networks_add_need(struct draft *d, const char *service, const char *name)
{
    const size_t before = name_set_count(&d->lines[IN_FLEET]);

    draft_add(d, d->node->at, IN_FLEET, "Needs", project_text(d->project, "%s:%s", service, name));
    d->need_count += name_set_count(&d->lines[IN_FLEET]) > before;
}

static bool has_extra_host(const struct draft *d, const char *host)
{
    NAME_SET_FOREACH (line, &d->lines[IN_OWN])
        if (str_has_prefix(line->name, "AddHost=") && str_has_prefix(line->name + strlen("AddHost="), host) &&
            line->name[strlen("AddHost=") + strlen(host)] == ':')
            return true;
    return false;
}

/* A name of the own project wins. */
static void need_neighbour(struct draft *d, const struct variable *network)
{
    struct project *p = d->project;
    const char *host = name_map_name(network);

    if (networks_is_own_name(d, host))
        return;
    if (d->need_count >= NEEDED_SERVICES_MAX)
        draft_note(d, NOTE_WARNING, d->node->at,
                   "%s resolves only %d names of other services: check `Needs=`", d->node->key,
                   NEEDED_SERVICES_MAX);
    else if (!has_extra_host(d, host))
        networks_add_need(d, project_text(p, "-%s", service_of(p, network->value, host)), host);
    p->needs_service_network = true;
}

/* Docker, or a secret that this computer lacks, may have named the other project's service. */
static void keep_stored_needs(struct draft *d)
{
    _cleanup_(strlist_done) struct strlist networks = {0};

    list_shared(d, &networks);
    UNIT_OPTION_FOREACH (option, d->stored, XFLEET_SECTION, "Needs")
        for (size_t i = 0; i < networks.count && strchr(option->value, ':') != NULL; i++) {
            const char *host = strchr(option->value, ':') + 1;

            if (streq(option->value, project_text(d->project, "-%s:%s",
                                                  service_of(d->project, networks.items[i], host), host)))
                variable_set(&d->neighbours, host, project_text(d->project, "%s", networks.items[i]),
                             d->node->at);
        }
}

void networks_need_neighbours(struct draft *d)
{
    const char *shared = networks_shared(d);

    if (d->stored != NULL)
        keep_stored_needs(d);
    NAME_MAP_FOREACH (struct variable, network, &d->neighbours)
        need_neighbour(d, network);
    if (shared != NULL)
        draft_note(
            d, name_map_count(&d->neighbours) == 0 && proxy_may_hide_targets(d) ? NOTE_WARNING : NOTE_COMMENT,
            d->node->at,
            "%s reaches other projects only by the names in its `Needs=`: for a further NAME, add "
            "`Needs=-%.22s-NAME:NAME`",
            d->node->key, shared);
}

void networks_need(struct draft *d, struct position at, const char *host)
{
    struct project *p = d->project;
    _cleanup_(strlist_done) struct strlist networks = {0};
    const struct variable *known = name_map_get(&d->neighbours, host);
    const char *service;

    if (known != NULL) {
        need_neighbour(d, known);
        return;
    }
    if (!isalpha((unsigned char)host[0]) || strlen(host) > SERVICE_NAME_MAX ||
        host[strspn(host, WORD_CHARACTERS "-")] != '\0' ||
        matches_any(host, "localhost true false yes no none null auto unix") ||
        d->need_count >= NEEDED_SERVICES_MAX || !project_spend(p, at, d->mentions.size / 64) ||
        strcasestr(d->mentions.text ?: "", project_text(p, "upstream %s", host)) != NULL)
        return;
    list_shared(d, &networks);
    if (networks.count == 0 || has_extra_host(d, host))
        return;
    service = service_of(p, networks_shared(d), host);
    networks_add_need(d, project_text(p, "-%s", service), host);
    p->needs_service_network = true;
    draft_note(d, NOTE_WARNING, at,
               "%s belongs to no service of this file: `Needs=-%s:%s` finds it if you convert and apply its "
               "project, too, with name or external for that network%s",
               host, service, host,
               networks.count > 1 ? "; if it is on another network, correct that line" : "");
}
