/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/links.h"

#include <ctype.h>

#include "base/parse.h"
#include "fleetctl/convert/variables.h"
#include "units/quadlet/values.h"
#include "units/service.h"

#define HOST_CHARACTERS WORD_CHARACTERS ".-"

struct link {
    bool waits; /* depends_on or links */
};

static const struct {
    const char *names; /* Of images and of URL schemes, between blanks. */
    const char *port;
    const char *variable; /* The server has it, whatever its image is called. */
} servers[] = {
    {" postgres postgresql postgis pgvector pgvecto-rs timescaledb pgautoupgrade ", "5432",
     "POSTGRES_PASSWORD"},
    {" mysql mysql-server mariadb percona ", "3306", "MYSQL_ROOT_PASSWORD"},
    {" redis valkey keydb dragonfly redis-stack-server redismod ", "6379", NULL},
    {" mongo mongodb ", "27017", "MONGO_INITDB_ROOT_PASSWORD"},
    {" memcached ", "11211", NULL},
    {" rabbitmq amqp ", "5672", NULL},
    {" elasticsearch opensearch ", "9200", NULL},
    {" clickhouse-server ", "8123", NULL},
    {" clickhouse-server minio ", "9000", NULL},
    {" influxdb ", "8086", NULL},
    {" prometheus ", "9090", NULL},
    {" meilisearch ", "7700", NULL},
    {" eclipse-mosquitto mqtt ", "1883", NULL},
    {" nats ", "4222", NULL},
    {" zookeeper ", "2181", NULL},
    {" http ws ", "80", NULL},
    {" https wss ", "443", NULL},
};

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
static uint64_t add_ports(struct draft *d, const char *text)
{
    static const char *const protocols[] = {"", "/tcp", "/udp"};
    uint64_t first, last;
    const char *protocol = read_range(text, &first, &last);

    if (protocol == NULL || STR_INDEX(protocols, protocol) < 0)
        return 0;
    for (uint64_t port = first; port <= last && name_set_count(&d->ports) <= ANNOUNCED_PORTS_MAX; port++)
        name_set_add(&d->ports, project_text(d->project, "%u%s", (unsigned)port,
                                             streq(protocol, "/udp") ? protocol : ""));
    return last - first + 1;
}

static bool add_known_ports(struct draft *d, const char *name, size_t size)
{
    _cleanup_(freep) char *word = xasprintf(" %.*s ", (int)size, name);
    bool is_known = false;

    for (size_t i = 0; i < ARRAY_SIZE(servers); i++)
        if (strstr(servers[i].names, word) != NULL)
            is_known = add_ports(d, servers[i].port) > 0;
    return is_known;
}

static char *lower(struct project *p, const char *text)
{
    char *copy = project_keep(p, xstrdup(text));

    for (char *c = copy; *c != '\0'; c++)
        *c = (char)tolower((unsigned char)*c);
    return copy;
}

/* Cuts the text at its last colon, and returns the part behind it. Without a colon, that is all of it. */
static const char *cut_last(struct project *p, char *text)
{
    char *colon = strrchr(text, ':');
    const char *last = project_keep(p, xstrdup(colon != NULL ? colon + 1 : text));

    *(colon ?: text) = '\0';
    return last;
}

void links_add_exposed(struct draft *d, struct node *item)
{
    if (add_ports(d, cut_last(d->project, lower(d->project, node_text(d->project, item)))) == 0)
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
    char *address = lower(p, short_port(p, item));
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
    if (address[0] != '\0')
        host = project_text(p, strchr(address, ':') != NULL && address[0] != '[' ? "[%s]:%s" : "%s:%s",
                            address, host);
    draft_add_text(d, item->at, "PublishPort",
                   host[0] != '\0' ? project_text(p, "%s:%s", host, target) : target);
}

/* ---- declared names and dependencies ---- */

static void add_host_name(struct draft *d, const char *name)
{
    if (name[0] != '\0' && name[strspn(name, HOST_CHARACTERS)] == '\0')
        name_set_add(&d->host_names, lower(d->project, name));
    if (name_set_count(&d->host_names) > NEEDED_SERVICES_MAX)
        project_fail(d->project, d->node->at, "the service has more names than the limit of %d",
                     NEEDED_SERVICES_MAX);
}

static struct link *link_to(struct draft *d, struct draft *other)
{
    other->is_used = true;
    return NAME_MAP_ENSURE(&d->links, name_map_name(other), struct link);
}

/* 'item' is "SERVICE", "SERVICE:ALIAS", or an entry of a map with a condition. */
static void read_dependency(struct draft *d, struct node *item, bool is_entry)
{
    struct project *p = d->project;
    struct node *map = is_entry ? item : NULL, *required = node_get(p, map, "required");
    char *alias = project_keep(p, xstrdup(is_entry ? item->key : node_text(p, item)));
    const char *name = strsep(&alias, ":"), *condition = node_get_text(p, map, "condition");
    struct draft *other = name_map_get(&p->services, name);

    if (other == NULL) {
        if (required == NULL || node_is_true(p, required))
            project_fail(p, item->at, "%s depends on %s, which is not defined, or is in no active profile",
                         d->node->key, name);
        return;
    }
    link_to(d, other)->waits = true;
    add_host_name(other, alias ?: "");
    if (streq(condition, "service_completed_successfully"))
        other->is_job = true;
    else if (!streq(condition, "service_healthy") && !streq(condition, "service_started") &&
             condition[0] != '\0')
        project_fail(
            p, item->at,
            "the condition must be service_started, service_healthy or service_completed_successfully");
    else if (streq(condition, "service_healthy") && node_get(p, other->node, "healthcheck.test") == NULL)
        draft_note(d, NOTE_WARNING, item->at,
                   "service_healthy waits only for the start of %s, which has no healthcheck: if its image "
                   "has one, add Notify=healthy there",
                   name);
}

void links_read(struct draft *d)
{
    struct project *p = d->project;
    struct node *dependencies = node_get(p, d->node, "depends_on");

    add_host_name(d, d->node->key);
    add_host_name(d, node_get_text(p, d->node, "container_name"));
    add_host_name(d, node_get_text(p, d->node, "hostname"));
    NODE_FOREACH (network, node_get(p, d->node, "networks"))
        NODE_FOREACH (alias, node_child(network, "aliases"))
            add_host_name(d, node_text(p, alias));
    NODE_FOREACH (item, dependencies)
        read_dependency(d, item, dependencies->kind == NODE_MAP);
    NODE_FOREACH (item, node_get(p, d->node, "links"))
        read_dependency(d, item, false);
}

static bool waits_for(const struct draft *d, const char *name, struct name_set *seen)
{
    NAME_MAP_FOREACH (struct link, link, &d->links) {
        const char *next = name_map_name(link);

        if (link->waits && name_set_add(seen, next) &&
            (streq(next, name) || waits_for(name_map_get(&d->project->services, next), name, seen)))
            return true;
    }
    return false;
}

/* ---- inferred links ---- */

/* Records that 'd' connects to a host. Returns the other service of that name, or NULL. */
static struct draft *use_host(struct draft *d, const char *text, size_t size)
{
    struct project *p = d->project;
    const char *name = lower(p, project_keep(p, xstrndup(text, size)));

    if (name_set_has(&d->host_names, name)) {
        d->host_name = d->host_name ?: name;
        if (strcasecmp(d->host_name, name) != 0)
            draft_add_text(d, d->node->at, "AddHost", project_text(p, "%s:127.0.0.1", name));
        return NULL;
    }
    NAME_MAP_FOREACH (struct draft, other, &p->services)
        if (name_set_has(&other->host_names, name)) {
            link_to(d, other);
            return other;
        }
    return NULL;
}

/* Finds HOST:PORT, SCHEME://[USER@]HOST, "-h HOST" and "host=HOST". */
static void find_addresses(struct draft *d)
{
    /* The blanks let the loop look back. */
    const char *text = project_text(d->project, "     %s", d->mentions.text ?: ""), *scheme = "";

    for (const char *c = text, *end; *(c += strcspn(c, HOST_CHARACTERS)) != '\0'; c = end) {
        const size_t size = strspn(c, HOST_CHARACTERS),
                     digits = c[size] == ':' ? strspn(c + size + 1, DIGITS) : 0;
        const bool is_in_url = c[-1] == '@' || str_has_prefix(c - 3, "://");
        struct draft *other = NULL;

        end = c + size;
        if (str_has_prefix(end, "://"))
            scheme = c;
        else if (c[-1] == '/' && end[strcspn(end, "@/ \n")] == '@')
            continue; /* A user's name. */
        else if (digits > 0 || is_in_url || str_has_prefix(c - 3, "-h ") ||
                 strncasecmp(c - 5, "host=", 5) == 0)
            other = use_host(d, c, size);
        if (other != NULL && digits > 0)
            add_ports(other, project_text(d->project, "%.*s%s", (int)digits, end + 1,
                                          is_in_url && str_has_prefix(scheme, "udp:") ? "/udp" : ""));
        else if (other != NULL && is_in_url)
            add_known_ports(other, scheme, strcspn(scheme, ":"));
    }
}

/* Finds DB_HOST=db, with the port in DB_PORT. */
static void find_host_variables(struct draft *d)
{
    static const char *const words[] = {"HOST", "host", "SERVER", "ADDR", "ENDPOINT", "URL"};

    NAME_MAP_FOREACH (struct variable, variable, &d->environment)
        for (size_t i = 0; i < ARRAY_SIZE(words); i++) {
            const char *name = name_map_name(variable), *word = strstr(name, words[i]);
            struct draft *other = word != NULL ? use_host(d, variable->value, strlen(variable->value)) : NULL;
            const struct variable *port;

            if (other == NULL)
                continue;
            port = name_map_get(&d->environment, project_text(d->project, "%.*s%s", (int)(word - name), name,
                                                              *word == 'h' ? "port" : "PORT"));
            if (port != NULL)
                add_ports(other, port->value);
        }
}

static void find_server_ports(struct draft *d)
{
    _cleanup_(freep) char *image = quadlet_repository(node_get_text(d->project, d->node, "image"));
    const char *name = basename(image);

    d->is_server = add_known_ports(d, name, strlen(name));
    if (!d->is_used || name_set_count(&d->ports) > 0 || name_map_count(&d->links) > 0)
        return;
    add_known_ports(d, d->node->key, strlen(d->node->key));
    for (size_t i = 0; i < ARRAY_SIZE(servers); i++)
        if (servers[i].variable != NULL && name_map_get(&d->environment, servers[i].variable) != NULL)
            add_ports(d, servers[i].port);
    if (strstr(d->mentions.text ?: "", "pg_isready") != NULL)
        add_known_ports(d, "postgres", strlen("postgres"));
}

/* ---- lines ---- */

static void announce(struct draft *d)
{
    struct project *p = d->project;
    const bool is_offered =
        name_map_count(&p->services) > 1 && (d->is_server || node_get(p, d->node, "expose") != NULL);
    unsigned count = 0;

    d->is_announced =
        (is_offered || d->is_used) && name_set_count(&d->ports) > 0 && !d->is_job && !d->has_other_network;
    if (!d->is_announced)
        return;
    NAME_SET_FOREACH (port, &d->ports)
        if (++count > ANNOUNCED_PORTS_MAX)
            draft_note(d, NOTE_WARNING, d->node->at,
                       "other services reach only the first %d ports of %s: check Announce=",
                       ANNOUNCED_PORTS_MAX, d->node->key);
        else
            draft_add(d, d->node->at, IN_FLEET, "Announce",
                      count == 1
                          ? port->name
                          : project_text(p, "%s:p%s:%s", d->name, project_label(p, port->name), port->name));
    /* So the databases of two applications fit on one machine. */
    draft_add(d, d->node->at, IN_FLEET, "DynamicPort", "yes");
    p->needs_service_network = true;
}

static void connect_locally(struct draft *d, struct draft *other, bool waits)
{
    struct project *p = d->project;
    const char *network = project_text(p, "%s.network", p->name),
               *unit = project_text(p, "%s.service", other->name);
    const struct position at = other->node->at;

    draft_colocate(other, d);
    if (other->has_replicas || (d->is_global && !other->is_global)) {
        draft_note(d, NOTE_BLOCKER, at, "%s uses %s, whose port is unknown: add expose, and convert again",
                   d->node->key, other->node->key);
    } else if (waits) {
        draft_add(d, at, IN_UNIT, "Wants", unit);
        draft_add(d, at, IN_UNIT, "After", unit);
    }
    if (d->has_other_network || other->has_other_network)
        return;
    draft_note(other, NOTE_WARNING, at,
               "the port of %s is unknown, so its clients run on its machine: to avoid that, add expose, and "
               "convert again",
               other->node->key);
    draft_write(&(struct draft){.project = p}, network);
    draft_add(d, at, IN_OWN, "Network", network);
    draft_add(other, at, IN_OWN, "Network", network);
    NAME_SET_FOREACH (name, &other->host_names)
        draft_add(other, at, IN_OWN, "NetworkAlias", name->name);
}

/* Whether 'd' may reach 'other' at a port of the host, as a proxy does by localhost:8080. */
static bool meets_on_host(const struct draft *d, const struct draft *other)
{
    const bool sees_host = name_set_has(&d->lines[IN_OWN], "Network=host") ||
                           strstr(d->mentions.text ?: "", "host.docker.internal") != NULL;
    const bool is_on_host =
        name_set_has(&other->lines[IN_OWN], "Network=host") || node_child(other->node, "ports") != NULL;

    return sees_host && is_on_host && !d->has_replicas && !other->has_replicas;
}

static void connect_pair(struct draft *d, struct draft *other)
{
    struct project *p = d->project;
    const struct link *link = name_map_get(&d->links, name_map_name(other));
    const bool waits = link != NULL && link->waits;

    if (meets_on_host(d, other))
        draft_colocate(other, d);
    if (other->is_job) {
        if (waits)
            draft_add(d, d->node->at, IN_FLEET, "Needs", project_text(p, "%s.service", other->name));
    } else if (link != NULL && (!other->is_announced || d->has_other_network)) {
        connect_locally(d, other, waits);
    } else if (other->is_announced && !d->has_other_network && (link != NULL || !d->is_server)) {
        /* Also without a link, because an image may have the name built in. */
        NAME_SET_FOREACH (name, &other->host_names)
            if (!name_set_has(&d->host_names, name->name))
                draft_add(d, d->node->at, IN_FLEET, "Needs",
                          project_text(p, "%s%s:%s", waits ? "" : "-", other->name, name->name));
    }
}

static void place(struct draft *d)
{
    struct project *p = d->project;
    const struct draft *anchor = draft_anchor(d);
    const struct position at = d->node->at;

    if (anchor->has_replicas && d->has_data)
        draft_note(d, anchor == d ? NOTE_WARNING : NOTE_BLOCKER, at,
                   "replicas of %s share their volumes only within one machine: add MachineID=, or use "
                   "shared storage",
                   d->node->key);
    else if (anchor != d && !anchor->has_replicas)
        draft_add(d, at, IN_FLEET, "MachineOf", project_text(p, "%s.service", anchor->name));
    if (name_map_count(&p->services) > 1 && !d->is_used && !d->has_other_network &&
        name_set_count(&d->ports) == 0 && name_map_count(&d->links) == 0)
        draft_note(d, NOTE_WARNING, at,
                   "no other service can reach %s, because it names no port: if one must, add expose, and "
                   "convert again",
                   d->node->key);
}

void links_connect(struct project *p)
{
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        _cleanup_(name_set_done) struct name_set seen = {0};

        if (waits_for(d, d->node->key, &seen))
            project_fail(p, d->node->at, "depends_on of %s forms a cycle: remove one dependency",
                         d->node->key);
        if (node_get_text(p, d->node, "hostname")[0] != '\0')
            d->host_name = node_get_text(p, d->node, "hostname");
        find_host_variables(d);
        find_addresses(d);
        draft_add_text(d, d->node->at, "HostName", d->host_name ?: "");
    }
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        find_server_ports(d);
        announce(d);
    }
    NAME_MAP_FOREACH (struct draft, d, &p->services)
        NAME_MAP_FOREACH (struct draft, other, &p->services)
            if (other != d && p->error == NULL)
                connect_pair(d, other);
    NAME_MAP_FOREACH (struct draft, d, &p->services)
        place(d);
}
