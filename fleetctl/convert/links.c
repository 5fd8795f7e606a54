/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/links.h"

#include "base/parse.h"
#include "fleetctl/convert/docker.h"
#include "fleetctl/convert/fleet_keys.h"
#include "fleetctl/convert/image.h"
#include "fleetctl/convert/networks.h"
#include "fleetctl/convert/outside_hosts.h"
#include "fleetctl/convert/replicas.h"
#include "fleetctl/convert/restriction.h"
#include "fleetctl/convert/route.h"
#include "units/file.h"
#include "units/service.h"
#include "units/xfleet.h"

/* ---- ports ---- */

/* Reads PORT or FIRST-LAST. Returns the text behind it; NULL: it is invalid. */
static const char *read_range(const char *text, uint64_t *first, uint64_t *last)
{
    if (parse_uint64_prefix(&text, 1, UINT16_MAX, first) < 0)
        return NULL;
    *last = *first;
    if (*text != '-')
        return text;
    text++;
    return parse_uint64_prefix(&text, *first, UINT16_MAX, last) < 0 ? NULL : text;
}

/* Takes RANGE[/PROTOCOL], and returns its number of ports; 0: it is invalid. */
static uint64_t add_range(struct draft *d, const char *text, bool is_guess)
{
    static const char *const protocols[] = {"", "/tcp", "/udp"};
    uint64_t first, last;
    const char *protocol = read_range(text, &first, &last);

    if (protocol == NULL || STR_INDEX(protocols, protocol) < 0)
        return 0;
    for (uint64_t port = first; port <= last && name_set_count(&d->ports) <= ANNOUNCED_PORTS_MAX; port++) {
        const char *name =
            project_text(d->project, "%u%s", (unsigned)port, streq(protocol, "/udp") ? protocol : "");

        if (name_set_add(&d->ports, name) && is_guess)
            name_set_add(&d->guessed_ports, name);
        if (!is_guess)
            name_set_remove(&d->guessed_ports, name);
    }
    return last - first + 1;
}

static uint64_t add_ports(struct draft *d, const char *text)
{
    return add_range(d, text, false);
}

/* Cuts the text at its last colon, and returns the part behind it. Without a colon, that is all of it. */
static const char *cut_last(struct project *p, char *text)
{
    char *colon = strrchr(text, ':');
    const char *last = project_keep(p, xstrdup(colon != NULL ? colon + 1 : text));

    *(colon ?: text) = '\0';
    return last;
}

/* Whether the service runs on this computer, and can stay there. */
static bool can_stay(const struct draft *d)
{
    return d->project->machine_id != NULL && d->container != NULL && !d->has_replicas && !d->is_global;
}

static void add_exposed(struct draft *d, struct node *item)
{
    if (add_ports(d, cut_last(d->project, project_lower(d->project, node_text(d->project, item)))) == 0)
        project_fail(d->project, item->at, "expose needs a port from 1 to 65535, as in 80 or 53/udp");
}

static const char *short_port(struct project *p, struct node *item)
{
    const char *protocol;

    if (item->kind != NODE_MAP)
        return node_text(p, item);
    protocol = node_get_text(p, item, "protocol");
    return project_text(p, "%s:%s:%s%s%s", node_get_text(p, item, "host_ip"),
                        node_get_text(p, item, "published"), node_get_text(p, item, "target"),
                        protocol[0] != '\0' ? "/" : "", protocol);
}

void links_add_published(struct draft *d, struct node *item)
{
    struct project *p = d->project;
    char *address = project_lower(p, short_port(p, item));
    const char *target = cut_last(p, address), *host = cut_last(p, address);
    const uint64_t count = add_ports(d, target);
    uint64_t first = 1, last = count;

    if (streq(host, "0"))
        host = "";
    if (count == 0 || (host[0] != '\0' && !streq(read_range(host, &first, &last) ?: "?", "")) ||
        (count > 1 && last - first + 1 != count) || address[strspn(address, DIGITS "abcdef.:[]")] != '\0') {
        project_fail(p, item->at, "ports needs [[ADDRESS:]HOST-PORT:]PORT[/udp], with ports from 1 to 65535");
    } else if (last - first + 1 != count) {
        host = project_text(p, "%u", (unsigned)first);
        draft_note(d, NOTE_WARNING, item->at,
                   "ports: Podman cannot choose from a range, so the host's port is %s", host);
    }
    if (count == 1 &&
        name_set_has(
            &d->replaced_ports,
            project_keep(
                p, xstrndup(target, strlen(target) - (str_has_suffix(target, "/tcp") ? strlen("/tcp") : 0)))))
        return;
    d->has_host_port |= host[0] != '\0' || address[0] != '\0';
    if (p->is_direct && !matches_any(address, "127.* ::1 ?::1?"))
        draft_note(d, d->is_server ? NOTE_WARNING : NOTE_REMARK, item->at,
                   "port %s is open to the internet%s", host[0] != '\0' ? host : target,
                   d->is_server ? ": for the other services, expose is enough" : "");
    if (address[0] != '\0' && draft_fleet_key(d, "MachineID") == NULL &&
        !matches_any(address, "0.0.0.0 127.* :: ::1 ?::? ?::1?"))
        draft_note(
            d, can_stay(d) ? NOTE_WARNING : NOTE_BLOCKER, item->at,
            "ports: only a machine with the address %s can run the service: %s `MachineID=`, or remove the "
            "address from `PublishPort=`",
            address, can_stay(d) ? "keep" : "add");
    else if (!p->is_direct && p->needs_proxies && matches_any(host, "80 443") &&
             !str_has_suffix(target, "/udp"))
        draft_note(
            d, NOTE_WARNING, item->at,
            "ports: the cluster's proxies have the port %s, so %s cannot run on their machines: they take "
            "over HTTPS and the certificates, so remove the entry, or choose another port",
            host, d->node->key);
    else if (p->urls != NULL && p->urls->count > 0 && d->is_server && !matches_any(address, "127.* *::1*"))
        draft_note(d, NOTE_WARNING, item->at,
                   "ports opens %s to the internet: remove PublishPort=, unless clients outside of the "
                   "cluster need it",
                   d->node->key);
    if (address[0] != '\0')
        host = project_text(p, strchr(address, ':') != NULL && address[0] != '[' ? "[%s]:%s" : "%s:%s",
                            address, host);
    draft_add_text(d, item->at, "PublishPort",
                   host[0] != '\0' ? project_text(p, "%s:%s", host, target) : target);
}

/* Adds a published port, in one spelling for Docker and the file. */
static void add_binding(json_t *bindings, const char *address, const char *host, unsigned port,
                        const char *target)
{
    const char *bare = streq(address, "0.0.0.0") ? "" : address + (address[0] == '[');
    _cleanup_(freep) char *key = xasprintf("%.*s %s %u%s", (int)strcspn(bare, "]"), bare,
                                           streq(host, "0") ? "" : host, port, strchr(target, '/') ?: "/tcp");

    json_object_set_new(bindings, key, json_true());
}

bool links_ports_differ(const struct draft *d)
{
    struct project *p = d->project;
    json_t *all = json_object_get(json_object_get(d->container, "HostConfig"), "PortBindings"), *bindings,
           *one;
    json_auto_t *ours = json_object(), *theirs = json_object();
    uint64_t first, last, host_first, host_last;
    const char *port;
    size_t i;

    if (all == NULL)
        return false;
    json_object_foreach (all, port, bindings)
        json_array_foreach (bindings, i, one)
            if (read_range(port, &first, &last) != NULL)
                add_binding(theirs, docker_text(one, "HostIp"), docker_text(one, "HostPort"), (unsigned)first,
                            port);
    NODE_FOREACH (item, node_get(p, d->node, "ports")) {
        char *address = project_lower(p, short_port(p, item));
        const char *target = cut_last(p, address), *host = cut_last(p, address);

        if (read_range(target, &first, &last) == NULL || json_object_size(ours) > json_object_size(theirs))
            return true;
        for (uint64_t n = 0; n <= last - first; n++) {
            _cleanup_(freep) char *paired = last > first && read_range(host, &host_first, &host_last) != NULL
                                                ? xasprintf("%u", (unsigned)(host_first + n))
                                                : NULL;

            add_binding(ours, address, paired ?: host, (unsigned)(first + n), target);
        }
    }
    return !json_equal(ours, theirs);
}

/* Takes a value of Announce=. */
static void add_announced(struct draft *d, const char *value, bool is_guess)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    xfleet_split_words(value, &words);
    for (size_t i = 0; i < words.count; i++)
        add_range(d, cut_last(d->project, words.items[i]), is_guess);
}

void links_read_ports(struct draft *d)
{
    struct project *p = d->project;
    const char *port;
    _cleanup_(strlist_done) struct strlist exposed = {0};
    json_t *unused;

    d->is_server = image_is_server(d);
    NODE_FOREACH (item, draft_fleet_key(d, "Announce"))
        add_announced(d, node_text(p, item), false);
    NODE_FOREACH (item, node_get(p, d->node, "expose"))
        add_exposed(d, item);
    NODE_FOREACH (item, node_get(p, d->node, "ports"))
        add_ports(d, cut_last(p, project_lower(p, short_port(p, item))));
    /* The first port is the main one, so those of the image come last. */
    json_object_foreach (json_object_get(json_object_get(d->container, "Config"), "ExposedPorts"), port,
                         unused)
        add_range(d, port, true);
    NODE_FOREACH (word, node_get(p, d->node, "healthcheck.test")) {
        const char *text = node_text(p, word),
                   *own = strstr(text, "://localhost:") ?: strstr(text, "://127.0.0.1:");

        if (own == NULL || name_set_count(&d->ports) > 0)
            continue;
        own += strlen("://localhost:");
        add_ports(d, project_keep(p, xstrndup(own, strspn(own, DIGITS))));
    }
    if (name_set_count(&d->ports) == 0)
        image_list_exposed(d, &exposed);
    for (size_t i = 0; i < exposed.count; i++)
        add_range(d, exposed.items[i], true);
}

/* ---- declared names and dependencies ---- */

/* 'item' is "SERVICE", "SERVICE:ALIAS", or an entry of a map with a condition. */
static void read_dependency(struct draft *d, struct node *item, bool is_entry)
{
    struct project *p = d->project;
    struct node *map = is_entry ? item : NULL, *required = node_get(p, map, "required");
    char *alias = project_keep(p, xstrdup(is_entry ? item->key : node_text(p, item)));
    const char *name = strsep(&alias, ":"), *condition = node_get_text(p, map, "condition");
    struct draft *other = name_map_get(&p->services, name);

    if (other == NULL) {
        if ((required == NULL || node_is_true(p, required)) && name_map_get(&p->proxies, name) == NULL)
            project_fail(p, item->at, "%s depends on %s, which is not defined, or is in no active profile",
                         d->node->key, name);
        return;
    }
    name_set_add(&d->links, name);
    networks_add_link_name(other, d, alias ?: "");
    if (streq(condition, "service_completed_successfully") && other->is_scheduled)
        project_fail(p, item->at,
                     "%s would wait for %s, which runs only by its OnCalendar: remove that dependency",
                     d->node->key, name);
    else if (streq(condition, "service_completed_successfully"))
        other->is_job = true;
    else if (!streq(condition, "service_healthy") && !streq(condition, "service_started") &&
             condition[0] != '\0')
        project_fail(
            p, item->at,
            "the condition must be service_started, service_healthy or service_completed_successfully");
    else if (streq(condition, "service_healthy") && node_get(p, other->node, "healthcheck.test") == NULL &&
             !docker_copy_health_check(other)) {
        draft_name_note(d, "image-healthcheck");
        draft_note(d, NOTE_WARNING, item->at,
                   "service_healthy waits only for the start of %s, which has no healthcheck: copy that of "
                   "its image into the file" FOR_UNIT_FILES(", or convert where Docker has its container"),
                   name);
    }
}

void links_read(struct draft *d)
{
    struct project *p = d->project;
    struct node *dependencies = node_get(p, d->node, "depends_on");

    networks_read(d);
    NODE_FOREACH (item, dependencies)
        read_dependency(d, item, dependencies->kind == NODE_MAP);
    NODE_FOREACH (item, node_get(p, d->node, "links"))
        read_dependency(d, item, false);
}

static bool waits_for(const struct draft *d, const char *name, struct name_set *seen)
{
    NAME_SET_FOREACH (next, &d->links)
        if (name_set_add(seen, next->name) &&
            (streq(next->name, name) ||
             waits_for(name_map_get(&d->project->services, next->name), name, seen)))
            return true;
    return false;
}

/* Collects the words of the service's texts that can be host names. */
static void read_words(struct draft *d)
{
    const char *text = project_lower(d->project, d->mentions.text ?: "");

    for (const char *c = text; *(c += strcspn(c, HOST_CHARACTERS)) != '\0'; c += strspn(c, HOST_CHARACTERS)) {
        _cleanup_(freep) char *word = xstrndup(c, strspn(c, HOST_CHARACTERS));

        name_set_add(&d->words, word);
    }
}

static bool mentions(const struct draft *d, const struct draft *other)
{
    NAME_SET_FOREACH (name, &other->host_names)
        if (name_set_has(&d->words, name->name))
            return true;
    return false;
}

/* ---- stored units ---- */

static bool is_stored_with(const struct draft *d, const char *section, const char *option, const char *value)
{
    if (d->stored != NULL)
        UNIT_OPTION_FOREACH (line, d->stored, section, option)
            if (value == NULL || streq(line->value, value))
                return true;
    return false;
}

/* Docker, or an earlier version of fleetctl, may have found ports that the file does not name. AllPorts=
 * replaces them only for TCP. */
static void keep_stored_ports(struct draft *d)
{
    const bool keeps_all = name_set_count(&d->ports) == 0 || !d->project->has_all_ports,
               is_earlier = !is_stored_with(d, XFLEET_SECTION, "AllPorts", NULL);

    if (d->stored == NULL || draft_fleet_key(d, "Announce") != NULL)
        return;
    UNIT_OPTION_FOREACH (option, d->stored, XFLEET_SECTION, "Announce") {
        const char *port = cut_last(d->project, project_text(d->project, "%s", option->value));

        if (keeps_all || (str_has_suffix(port, "/udp") &&
                          (is_earlier || is_stored_with(d, XFLEET_SECTION, "OptionalPorts", port))))
            add_announced(d, option->value, true);
    }
}

static const char *stored_anchor(const struct draft *d)
{
    return unit_file_get(d->stored, XFLEET_SECTION, "MachineOf")
               ?: project_text(d->project, "%s.service", d->name);
}

/* Whether the stored units reach each other in a Podman network. A change of one service must not restart the
 * other, so that stays until all are renewed. */
static bool stays_in_local_network(const struct draft *d, const struct draft *other)
{
    struct project *p = d->project;

    if (p->renews_all || name_set_count(&other->ports) > 0 ||
        !is_stored_with(other, "Container", "NetworkAlias", NULL) ||
        !is_stored_with(d, "Container", "Network", project_text(p, "%s.network", p->name)))
        return false;
    return other->is_global || streq(stored_anchor(d), stored_anchor(other));
}

/* ---- lines ---- */

const char *links_port_name(const struct draft *d, const char *port)
{
    return streq(d->ports.first->name, port)
               ? ""
               : project_text(d->project, "p%s", project_label(d->project, port));
}

/* The name of an announced unit is a label in DNS. A checksum replaces the middle of one that is too long,
 * but only on request: an earlier conversion may run under the long name. Returns false if that name stays.
 */
static bool fit_name(struct draft *d, bool is_routed)
{
    struct project *p = d->project;
    const bool has_peers = name_map_count(&p->services) > 1 && !d->has_other_network;
    const char *name = d->name;
    const size_t size = strlen(name);
    char hash[UNIT_HASH_SIZE];

    if (size <= SERVICE_NAME_MAX)
        return true;
    if (name_set_count(&d->replaced_ports) > 0 || (has_peers && node_child(d->node, "expose") != NULL)) {
        unit_hash(name, size, hash);
        d->name = project_label(p, project_text(p, "%.20s-%.8s-%s", name, hash, name + size - 20));
        draft_note(d, NOTE_WARNING, d->node->at,
                   "%s is too long for DNS, and becomes %s: if the cluster has a unit with the long name, "
                   "destroy it first, or both will run",
                   name, d->name);
        return true;
    }
    if (is_routed)
        route_refuse(
            d, d->node->at,
            "its unit's name is too long for DNS: to get a shorter one, convert with --publish=%s:PORT=URL",
            d->node->key);
    else
        draft_note(d, NOTE_WARNING, d->node->at,
                   "%s is not announced, because its unit's name is too long for DNS: if services on other "
                   "machines must reach it, %s" AND_CONVERT_AGAIN,
                   d->node->key, has_peers ? "add expose" : "shorten its name");
    return false;
}

static bool may_have_all_ports(const struct draft *d)
{
    const struct node *key = draft_fleet_key(d, "AllPorts");

    return d->project->has_all_ports && (key == NULL || xfleet_is_true(node_text(d->project, key)));
}

static void announce(struct draft *d)
{
    struct project *p = d->project;
    const bool is_routed = name_map_count(&d->routes) > 0,
               is_offered = !d->has_other_network &&
                            (p->is_direct || name_map_count(&p->services) > 1 || networks_shared(d) != NULL),
               has_all_ports = is_offered && may_have_all_ports(d),
               has_ports = (is_offered || is_routed) && name_set_count(&d->ports) > 0;
    unsigned count = 0;

    if ((!has_ports && !has_all_ports) || d->is_job || !fit_name(d, is_routed))
        return;
    NAME_SET_FOREACH (port, &d->ports)
        if (++count <= ANNOUNCED_PORTS_MAX)
            draft_add(d, d->node->at, IN_FLEET, "Announce",
                      count == 1
                          ? port->name
                          : project_text(p, "%s:%s:%s", d->name, links_port_name(d, port->name), port->name));
        else if (!has_all_ports || str_has_suffix(port->name, "/udp"))
            draft_note(d, NOTE_WARNING, d->node->at,
                       "other services reach only the first %d ports of %s: check `Announce=`",
                       ANNOUNCED_PORTS_MAX, d->node->key);
    NAME_SET_FOREACH (port, &d->guessed_ports)
        if (count <= ANNOUNCED_PORTS_MAX)
            draft_add(d, d->node->at, IN_FLEET, "OptionalPorts", port->name);
    p->needs_service_network = true;
    d->is_announced = !d->has_other_network;
    if (!d->is_announced)
        return;
    if (has_ports) /* So the databases of two applications fit on one machine. */
        draft_add(d, d->node->at, IN_FLEET, "DynamicPort", "yes");
    if (has_all_ports)
        draft_add(d, d->node->at, IN_FLEET, "AllPorts", "yes");
    networks_announce(d);
}

/* "import --prepare" checks that these ports are free on the new host. */
static void expose_on_host(struct draft *d)
{
    if (d->container != NULL && name_set_has(&d->lines[IN_OWN], "Network=host"))
        NAME_SET_FOREACH (port, &d->ports)
            draft_add(d, d->node->at, IN_OWN, "ExposeHostPort", port->name);
}

/* Programs such as RabbitMQ find their data by the host name, which by default is the container's id. */
static const char *name_in_data(const struct draft *d)
{
    if (!d->keeps_data || d->has_replicas || d->is_global || node_child(d->node, "uts") != NULL)
        return NULL;
    if (d->stored != NULL && node_child(d->node, "hostname") == NULL)
        return unit_file_get(d->stored, "Container", "HostName");
    return json_string_value(docker_config(d->container, "Hostname"));
}

static void add_own_name(struct draft *d, const char *name, const char *address)
{
    draft_add_word(d, d->node->at, "PodmanArgs", project_text(d->project, "--add-host=%s:%s", name, address));
}

/* Under Compose, a container resolves all its own names. A program may listen at one of them, but Podman
 * gives the container's address only to the host name. So 0.0.0.0 stands in for it if the service uses the
 * name. */
static void add_own_names(struct draft *d)
{
    const bool has_hosts_name = d->has_other_network || node_child(d->node, "uts") != NULL;
    const char *kept = name_in_data(d);

    if (d->host_name == NULL && !has_hosts_name && !d->has_replicas && !d->is_global &&
        strlen(d->node->key) <= SERVICE_NAME_MAX)
        d->host_name = d->node->key;
    draft_add_text(d, d->node->at, "HostName", kept ?: d->host_name ?: "");
    if (kept != NULL)
        draft_note(d, NOTE_COMMENT, d->node->at,
                   "HostName= is that of Docker's container, because the data may depend on it");
    if (kept != NULL && d->has_other_network)
        add_own_name(d, kept, "127.0.0.1");
    NAME_SET_FOREACH (name, &d->host_names) {
        const bool is_used =
            strcasecmp(d->host_name ?: "", name->name) == 0 || name_set_has(&d->words, name->name);

        if (!has_hosts_name && strcasecmp(kept ?: d->host_name ?: "", name->name) != 0)
            add_own_name(d, name->name, is_used ? "0.0.0.0" : "127.0.0.1");
    }
}

/* For a service without a service address. It shares a machine and a Podman network with its clients. */
static void connect_locally(struct draft *d, struct draft *other, bool is_reached)
{
    struct project *p = d->project;
    const bool waits = name_set_has(&d->links, other->node->key);
    const char *network = project_text(p, "%s.network", p->name),
               *unit = project_text(p, "%s.service", other->name);
    const struct position at = other->node->at;

    draft_colocate(other, d);
    if (other->has_replicas || (d->is_global && !other->is_global)) {
        draft_note(d, NOTE_BLOCKER, at, "%s uses %s, whose port is unknown: add expose" AND_CONVERT_AGAIN,
                   d->node->key, other->node->key);
    } else if (waits) {
        draft_add(d, at, IN_UNIT, "Wants", unit);
        draft_add(d, at, IN_UNIT, "After", unit);
    }
    if (d->has_other_network || other->has_other_network || !is_reached)
        return;
    draft_note(other, NOTE_COMMENT, at,
               "the port of %s is unknown, so its clients run on its machine: to avoid that, add "
               "expose" AND_CONVERT_AGAIN,
               other->node->key);
    draft_write(&(struct draft){.project = p}, network);
    draft_add(d, at, IN_OWN, "Network", network);
    draft_add(other, at, IN_OWN, "Network", network);
    NAME_SET_FOREACH (name, &other->host_names)
        draft_add(other, at, IN_OWN, "NetworkAlias", name->name);
}

static bool sees_host(const struct draft *d)
{
    return name_set_has(&d->lines[IN_OWN], "Network=host") ||
           strstr(d->mentions.text ?: "", "host.docker.internal") != NULL ||
           strstr(d->mentions.text ?: "", "host-gateway") != NULL;
}

/* Whether 'd' may reach 'other' at a port of the host, as a proxy does by localhost:8080. */
static bool meets_on_host(const struct draft *d, const struct draft *other)
{
    const bool is_on_host =
        name_set_has(&other->lines[IN_OWN], "Network=host") || node_child(other->node, "ports") != NULL;

    return sees_host(d) && is_on_host && !d->has_replicas && !other->has_replicas;
}

/* Needs= has a limit, so the likeliest servers come first. */
enum rank { RANK_DEPENDENCY, RANK_MENTIONED, RANK_WITH_PORTS, RANK_REST };

static enum rank rank_of(const struct draft *d, const struct draft *other)
{
    if (name_set_has(&d->links, other->node->key))
        return RANK_DEPENDENCY;
    if (mentions(d, other) || fleet_keys_need(d, other))
        return RANK_MENTIONED;
    return name_set_count(&other->ports) > 0 ? RANK_WITH_PORTS : RANK_REST;
}

/* One warning stands for all services that are unlikely to be servers. */
static void note_too_many(struct draft *d, enum rank rank)
{
    struct project *p = d->project;
    _cleanup_(draft_done) struct draft top = {.project = p};

    if (rank == RANK_REST)
        draft_note(&top, NOTE_WARNING, (struct position){p->file_name, 0},
                   "a service resolves only %d names, so some do not know all services without ports: to "
                   "make sure of one, name it in depends_on",
                   NEEDED_SERVICES_MAX);
    else
        draft_note(d, NOTE_WARNING, d->node->at,
                   "%s resolves only %d names of other services: check `Needs=`", d->node->key,
                   NEEDED_SERVICES_MAX);
}

/* Returns whether 'd' has got a name for 'other'. Only a dependency is waited for, so mutual reach makes no
 * cycle. */
static bool add_needs(struct draft *d, struct draft *other, enum rank rank)
{
    struct project *p = d->project;
    const char *service = project_text(p, "%s%s", rank == RANK_DEPENDENCY ? "" : "-", other->name);
    bool has_any = false;

    NAME_SET_FOREACH (name, &other->host_names) {
        if (name_set_has(&d->host_names, name->name) || !networks_resolves(d, other, name->name))
            continue;
        if (rank != RANK_DEPENDENCY && d->need_count >= NEEDED_SERVICES_MAX) {
            note_too_many(d, rank);
        } else if (!name_set_add(&d->needed_names, name->name)) {
            draft_note(d, NOTE_WARNING, d->node->at,
                       "several services have the name %s, and %s reaches only one of them by it: use a "
                       "service's own name",
                       name->name, d->node->key);
        } else {
            networks_add_need(d, service, name->name);
            has_any = true;
        }
    }
    return has_any;
}

/* An older cluster cannot order two units without a way between them. */
static void add_order(struct draft *d, const struct draft *other)
{
    draft_add(d, d->node->at, IN_FLEET, d->project->has_all_ports ? "WaitsFor" : "Needs", other->name);
    d->need_count++;
}

/* The stored units tell whether an earlier version has taken a word for a host. */
static bool may_connect(const struct draft *d, const struct draft *other, enum rank rank)
{
    if (rank == RANK_DEPENDENCY)
        return true;
    return rank == RANK_MENTIONED && (d->stored == NULL || other->stored == NULL || d->project->renews_all) &&
           !other->has_replicas && !d->is_global;
}

static void connect_pair(struct draft *d, struct draft *other, enum rank rank)
{
    const bool waits = rank == RANK_DEPENDENCY && !other->is_scheduled,
               is_reached = !d->has_other_network && !other->has_other_network && networks_connect(d, other);

    if (meets_on_host(d, other))
        draft_colocate(other, d);
    if (other->is_job) {
        if (waits)
            draft_add(d, d->node->at, IN_FLEET, "Needs", project_text(d->project, "%s.service", other->name));
        d->need_count += waits;
    } else if (stays_in_local_network(d, other)) {
        connect_locally(d, other, true);
    } else if (!other->is_announced || d->has_other_network) {
        if (is_reached ? may_connect(d, other, rank) : waits)
            connect_locally(d, other, is_reached);
    } else {
        const bool has_need = is_reached && add_needs(d, other, rank);

        if (waits && !has_need)
            add_order(d, other);
        other->is_awaited |= waits;
    }
}

static void connect_all(struct project *p, enum rank rank)
{
    NAME_MAP_FOREACH (struct draft, d, &p->services)
        NAME_MAP_FOREACH (struct draft, other, &p->services)
            if (other != d && p->error == NULL && rank_of(d, other) == rank)
                connect_pair(d, other, rank);
}

static void place(struct draft *d)
{
    struct project *p = d->project;
    const struct draft *anchor = draft_anchor(d);
    const struct position at = d->node->at;

    if (anchor == d && d->has_replicas && d->has_data && replicas_gather(d))
        return;
    if (anchor->has_replicas && d->has_data && draft_fleet_key(d, "MachineID") == NULL)
        draft_note(d, anchor == d ? NOTE_WARNING : NOTE_BLOCKER, at,
                   "replicas of %s share their volumes only within one machine: add `MachineID=`, or use "
                   "shared storage",
                   d->node->key);
    else if (anchor != d && !anchor->has_replicas)
        draft_add(d, at, IN_FLEET, "MachineOf", project_text(p, "%s.service", anchor->name));
}

/* Clients know the address of this host, and the service may use the host's other programs. */
static void keep_on_host(struct draft *d)
{
    struct draft *anchor = draft_anchor(d);

    if (draft_fleet_key(d, "MirrorIntervalSec") != NULL ||
        draft_fleet_key(anchor, "MirrorIntervalSec") != NULL)
        return;
    if (!can_stay(d) || (!d->has_host_port && !sees_host(d)))
        return;
    draft_add(anchor, d->node->at, IN_FLEET, "MachineID", d->project->machine_id);
    draft_note(anchor, NOTE_REMARK, d->node->at,
               "%s stays on this machine, because it uses the host's %s: to let it move or fail over, remove "
               "MachineID= from %s.container",
               d->node->key, d->has_host_port ? "ports" : "network", anchor->name);
}

/* For a new service in an older cluster. */
static void note_unreachable(struct draft *d)
{
    struct project *p = d->project;

    if (p->has_all_ports || d->stored != NULL || d->is_announced || d->is_job || d->has_other_network)
        return;
    if (name_map_count(&p->services) > 1 || networks_shared(d) != NULL)
        draft_note(d, NOTE_WARNING, d->node->at,
                   "%s names no port, so only services that name it reach it: if others must, add expose, or "
                   "upgrade all machines to fleet 3.3.0",
                   d->node->key);
}

void links_connect(struct project *p)
{
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        fleet_keys_tie(d);
        read_words(d);
        d->need_count = fleet_keys_count_needs(d);
    }
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        _cleanup_(name_set_done) struct name_set seen = {0};

        if (waits_for(d, d->node->key, &seen))
            project_fail(p, d->node->at, "depends_on of %s forms a cycle: remove one dependency",
                         d->node->key);
        if (node_get_text(p, d->node, "hostname")[0] != '\0')
            d->host_name = node_get_text(p, d->node, "hostname");
        networks_add_container_names(d);
    }
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        outside_hosts_need(d);
        add_own_names(d);
        keep_stored_ports(d);
        announce(d);
        expose_on_host(d);
    }
    connect_all(p, RANK_DEPENDENCY);
    connect_all(p, RANK_MENTIONED);
    connect_all(p, RANK_WITH_PORTS);
    NAME_MAP_FOREACH (struct draft, d, &p->services)
        networks_need_neighbours(d);
    connect_all(p, RANK_REST);
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        place(d);
        keep_on_host(d);
        note_unreachable(d);
        restriction_add(d);
    }
}
