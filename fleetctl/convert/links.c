/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/links.h"

#include <ctype.h>

#include "base/parse.h"
#include "fleetctl/convert/docker.h"
#include "fleetctl/convert/fleet_keys.h"
#include "fleetctl/convert/image.h"
#include "fleetctl/convert/networks.h"
#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/restriction.h"
#include "fleetctl/convert/route.h"
#include "fleetctl/convert/variables.h"
#include "units/file.h"
#include "units/service.h"
#include "units/xfleet.h"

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
    {" immich-machine-learning ", "3003", NULL},
    {" ollama ", "11434", NULL},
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

static bool add_known_ports(struct draft *d, const char *name, size_t size)
{
    _cleanup_(freep) char *word = xasprintf(" %.*s ", (int)size, name);
    bool is_known = false;

    for (size_t i = 0; i < ARRAY_SIZE(servers); i++)
        if (strstr(servers[i].names, word) != NULL)
            is_known = add_ports(d, servers[i].port) > 0;
    return is_known;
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
        draft_note(d, can_stay(d) ? NOTE_WARNING : NOTE_BLOCKER, item->at,
                   "ports: only a machine with the address %s can run %s: %s `MachineID=`, or remove the "
                   "address from `PublishPort=`",
                   address, d->node->key, can_stay(d) ? "keep" : "add");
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
    const char *name = draft_image_name(d), *port;
    _cleanup_(strlist_done) struct strlist exposed = {0};
    json_t *unused;

    NODE_FOREACH (item, draft_fleet_key(d, "Announce"))
        add_announced(d, node_text(p, item), false);
    NODE_FOREACH (item, node_get(p, d->node, "expose"))
        add_exposed(d, item);
    NODE_FOREACH (item, node_get(p, d->node, "ports"))
        add_ports(d, cut_last(p, project_lower(p, short_port(p, item))));
    /* The first port is the main one, so those of the image come last. */
    d->is_server = add_known_ports(d, name, strlen(name));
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

static void add_host_name(struct draft *d, const char *name)
{
    /* DNS cannot resolve a longer label under Docker either. */
    if (name[0] != '\0' && name[strspn(name, HOST_CHARACTERS)] == '\0' &&
        strcspn(name, ".") <= SERVICE_NAME_MAX)
        name_set_add(&d->host_names, project_lower(d->project, name));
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
        if ((required == NULL || node_is_true(p, required)) && name_map_get(&p->proxies, name) == NULL)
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
    else if (streq(condition, "service_healthy") && node_get(p, other->node, "healthcheck.test") == NULL &&
             !docker_copy_health_check(other))
        draft_note(d, NOTE_WARNING, item->at,
                   "service_healthy waits only for the start of %s, which has no healthcheck: copy that of "
                   "its image into the file" FOR_UNIT_FILES(", or convert where Docker has its container"),
                   name);
}

void links_read(struct draft *d)
{
    struct project *p = d->project;
    struct node *dependencies = node_get(p, d->node, "depends_on");
    _cleanup_(strlist_done) struct strlist known = {0};
    const char *joined;
    json_t *unused;

    add_host_name(d, d->node->key);
    add_host_name(d, node_get_text(p, d->node, "container_name"));
    add_host_name(d, node_get_text(p, d->node, "hostname"));
    NODE_FOREACH (network, node_get(p, d->node, "networks"))
        NODE_FOREACH (alias, node_child(network, "aliases"))
            add_host_name(d, node_text(p, alias));
    json_object_foreach (docker_networks(d->container), joined, unused)
        docker_list_names(d->container, joined, &known);
    for (size_t i = 0; i < known.count && !d->has_replicas; i++)
        add_host_name(d, known.items[i]);
    networks_read(d);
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

/* Compose also gives each container a name such as shop-db-1. */
static bool has_name(struct draft *d, const char *name)
{
    struct project *p = d->project;

    if (str_has_prefix(name, p->docker_name) && str_has_suffix(name, "1") &&
        matches_any(name, project_text(p, "%s[-_]%s[-_]1", p->docker_name, project_lower(p, d->node->key))))
        add_host_name(d, name);
    return name_set_has(&d->host_names, name);
}

/* Records that 'd' connects to a host. Returns the other service of that name, or NULL. 'at' is the place of
 * a text that surely is a host; NULL: it may be something else. */
static struct draft *use_host(struct draft *d, const char *text, size_t size, const struct position *at)
{
    struct project *p = d->project;
    const char *name = project_lower(p, project_keep(p, xstrndup(text, size)));

    if (has_name(d, name)) {
        d->host_name = d->host_name ?: name;
        return NULL;
    }
    NAME_MAP_FOREACH (struct draft, other, &p->services)
        if (has_name(other, name)) {
            link_to(d, other);
            return other;
        }
    if (at != NULL)
        networks_need(d, *at, name);
    return NULL;
}

/* Whether the word from 'c' to 'end' is the whole host in the URL that begins at 'scheme'. */
static bool is_host_of(const char *scheme, const char *c, const char *end)
{
    enum { AUTHORITY_MAX = 512 };
    static const char *const without_host[] = {"file:", "unix:", "sqlite", "s3:", "gs:"};

    for (size_t i = 0; i < ARRAY_SIZE(without_host); i++)
        if (str_has_prefix(scheme, without_host[i]))
            return false;
    return scheme[0] != '\0' && c - scheme < AUTHORITY_MAX && scheme + strcspn(scheme, " \n") > c &&
           strchr(":/?\"'; \r\n", *end) != NULL;
}

static bool is_behind(const char *c, const char *word)
{
    return strncasecmp(c - strlen(word), word, strlen(word)) == 0;
}

/* Whether the word from 'c' to 'end' surely is a host, although it is in no URL. Tags and user ids have
 * smaller numbers than most ports. Files also have text such as "timeout:5000". */
static bool is_bare_host(const char *c, const char *end, bool is_in_file)
{
    enum { HTTP = 80, HTTPS = 443, UNPRIVILEGED = 1024 };
    const char *rest = end + 1;
    uint64_t port;

    if (!is_in_file && (is_behind(c, "host=") || is_behind(c, "server=")))
        return !str_has_prefix(end, ":/");
    if (*end != ':' || parse_uint64_prefix(&rest, 1, UINT16_MAX, &port) < 0 ||
        (port != HTTP && port != HTTPS && port < UNPRIVILEGED) || strchr(" \r\n,;)/\"'", *rest) == NULL)
        return false;
    if (!is_in_file)
        return strchr(" \n,;=(@\"'", c[-1]) != NULL;
    return (strchr("\"'", c[-1]) != NULL && *rest == c[-1]) || is_behind(c, "server ") ||
           is_behind(c, "_pass ") || is_behind(c, "_proxy ");
}

/* Finds HOST:PORT, SCHEME://[USER@]HOST, "-h HOST", "host=HOST" and "Server=HOST". */
static void find_addresses(struct draft *d)
{
    enum { MARGIN = 8 }; /* Blanks that let the loop look back. */
    const char *text = project_text(d->project, "%*s%s", MARGIN, "", d->mentions.text ?: ""), *scheme = "";

    for (const char *c = text, *end; *(c += strcspn(c, HOST_CHARACTERS)) != '\0'; c = end) {
        const size_t size = strspn(c, HOST_CHARACTERS),
                     digits = c[size] == ':' ? strspn(c + size + 1, DIGITS) : 0;
        const bool is_in_url = c[-1] == '@' || str_has_prefix(c - 3, "://");
        const bool is_sure = (is_in_url && is_host_of(scheme, c, c + size)) ||
                             (is_bare_host(c, c + size, c >= text + MARGIN + d->direct_size) &&
                              password_at(d->project, text, c) == 0);
        struct draft *other = NULL;

        end = c + size;
        if (str_has_prefix(end, "://"))
            scheme = c;
        else if (c[-1] == '/' && end[strcspn(end, "@/ \n")] == '@')
            continue; /* A user's name. */
        else if (digits > 0 || is_in_url || is_sure || str_has_prefix(c - 3, "-h ") || is_behind(c, "host="))
            other = use_host(d, c, size, is_sure ? &d->node->at : NULL);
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
            const size_t size = strcspn(variable->value, ":");
            const bool is_host =
                matches_any(name, "*HOST *_HOSTNAME *_HOSTS *_SERVER *_ADDR *_ADDRESS *host") &&
                !matches_any(name, "HOST VIRTUAL_* LETSENCRYPT_* *ALLOWED* *BIND* *LISTEN*") &&
                !str_has_prefix(variable->value + size, ":/");
            struct draft *other =
                word != NULL ? use_host(d, variable->value, size, is_host ? &variable->at : NULL) : NULL;
            const struct variable *port;

            if (other == NULL)
                continue;
            port = name_map_get(&d->environment, project_text(d->project, "%.*s%s", (int)(word - name), name,
                                                              *word == 'h' ? "port" : "PORT"));
            if (port != NULL)
                add_ports(other, port->value);
        }
}

/* Finds "ping db" and "wait-for db". Only a service without a known port needs that link. */
static void find_bare_names(struct draft *d)
{
    static const char *const keys[] = {"entrypoint", "command"};

    for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
        NODE_FOREACH (word, node_get(d->project, d->node, keys[i]))
            for (const char *c = node_text(d->project, word); *(c += strspn(c, " \n")) != '\0';
                 c += strcspn(c, " \n")) {
                _cleanup_(freep) char *name = xstrndup(c, strcspn(c, " \n;"));
                struct draft *other = name_map_get(&d->project->services, name);

                if (other != NULL && other != d && name_set_count(&other->ports) == 0 &&
                    !other->has_replicas && !d->is_global)
                    link_to(d, other);
            }
}

static void find_server_ports(struct draft *d)
{
    if ((!d->is_used && networks_shared(d) == NULL) || name_set_count(&d->ports) > 0 ||
        name_map_count(&d->links) > 0)
        return;
    add_known_ports(d, d->node->key, strlen(d->node->key));
    for (size_t i = 0; i < ARRAY_SIZE(servers); i++)
        if (servers[i].variable != NULL && name_map_get(&d->environment, servers[i].variable) != NULL)
            add_ports(d, servers[i].port);
    if (strstr(d->mentions.text ?: "", "pg_isready") != NULL)
        add_known_ports(d, "postgres", strlen("postgres"));
}

/* Docker, or a secret that this computer lacks, may have named the ports. */
static void keep_stored_ports(struct draft *d)
{
    if (d->stored != NULL && name_set_count(&d->ports) == 0)
        UNIT_OPTION_FOREACH (option, d->stored, XFLEET_SECTION, "Announce")
            add_announced(d, option->value, true);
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

/* Also if no line names the service: many programs get an address on their settings page. */
static void announce(struct draft *d)
{
    struct project *p = d->project;
    const bool is_routed = name_map_count(&d->routes) > 0,
               is_offered = !d->has_other_network &&
                            (p->is_direct || name_map_count(&p->services) > 1 || networks_shared(d) != NULL);
    unsigned count = 0;

    if ((!is_offered && !is_routed) || name_set_count(&d->ports) == 0 || d->is_job || !fit_name(d, is_routed))
        return;
    NAME_SET_FOREACH (port, &d->ports)
        if (++count > ANNOUNCED_PORTS_MAX)
            draft_note(d, NOTE_WARNING, d->node->at,
                       "other services reach only the first %d ports of %s: check `Announce=`",
                       ANNOUNCED_PORTS_MAX, d->node->key);
        else
            draft_add(d, d->node->at, IN_FLEET, "Announce",
                      count == 1
                          ? port->name
                          : project_text(p, "%s:%s:%s", d->name, links_port_name(d, port->name), port->name));
    NAME_SET_FOREACH (port, &d->guessed_ports)
        if (count <= ANNOUNCED_PORTS_MAX)
            draft_add(d, d->node->at, IN_FLEET, "OptionalPorts", port->name);
    p->needs_service_network = true;
    d->is_announced = !d->has_other_network;
    if (!d->is_announced)
        return;
    /* So the databases of two applications fit on one machine. */
    draft_add(d, d->node->at, IN_FLEET, "DynamicPort", "yes");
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

/* Under Compose, a container resolves all its own names. One of them has its address, because programs listen
 * there. Podman gives that address only to the host name, so beside a kept one, 0.0.0.0 stands in for it. */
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
    NAME_SET_FOREACH (name, &d->host_names)
        if (!has_hosts_name && strcasecmp(kept ?: d->host_name ?: "", name->name) != 0)
            add_own_name(d, name->name,
                         strcasecmp(d->host_name ?: "", name->name) == 0 ? "0.0.0.0" : "127.0.0.1");
}

static void connect_locally(struct draft *d, struct draft *other, bool waits)
{
    struct project *p = d->project;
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
    if (d->has_other_network || other->has_other_network)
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
            if (link == NULL && d->need_count >= NEEDED_SERVICES_MAX)
                draft_note(d, NOTE_WARNING, d->node->at,
                           "%s resolves only %d names of other services: check `Needs=`", d->node->key,
                           NEEDED_SERVICES_MAX);
            else if (!name_set_has(&d->host_names, name->name))
                networks_add_need(d, project_text(p, "%s%s", waits ? "" : "-", other->name), name->name);
    }
}

static void place(struct draft *d)
{
    struct project *p = d->project;
    const struct draft *anchor = draft_anchor(d);
    const struct position at = d->node->at;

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

/* A worker has no clients. It is known by its name, or shares its image with the service that has a port. */
static void note_unreachable(struct draft *d)
{
    struct project *p = d->project;
    const char *image = node_get_text(p, d->node, "image");
    bool has_client = networks_shared(d) != NULL,
         is_worker = matches_any(d->node->key,
                                 "*worker* *cron* *sidekiq* *celery* *beat *backup* *scheduler* *queue*");

    if (d->has_other_network || d->is_job || name_set_count(&d->ports) > 0)
        return;
    NAME_MAP_FOREACH (struct draft, other, &p->services) {
        if (other == d)
            continue;
        has_client |= !other->is_server && !other->is_job &&
                      name_map_get(&other->links, d->node->key) == NULL &&
                      (!d->is_used || name_map_get(&d->links, other->node->key) == NULL);
        is_worker |= other->is_announced && image[0] != '\0' && name_map_count(&d->links) > 0 &&
                     streq(node_get_text(p, other->node, "image"), image) &&
                     node_child(d->node, "command") != NULL;
    }
    if (has_client)
        draft_note(d, is_worker ? NOTE_COMMENT : NOTE_WARNING, d->node->at,
                   "no other service can reach %s%s, because it names no port: if one must, add "
                   "expose" AND_CONVERT_AGAIN,
                   d->node->key, d->is_used ? " but those that name it" : "");
}

void links_connect(struct project *p)
{
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        d->own_port_count = name_set_count(&d->ports);
        fleet_keys_tie(d);
    }
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        _cleanup_(name_set_done) struct name_set seen = {0};

        if (waits_for(d, d->node->key, &seen))
            project_fail(p, d->node->at, "depends_on of %s forms a cycle: remove one dependency",
                         d->node->key);
        if (node_get_text(p, d->node, "hostname")[0] != '\0')
            d->host_name = node_get_text(p, d->node, "hostname");
        find_host_variables(d);
        find_addresses(d);
        find_bare_names(d);
    }
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        add_own_names(d);
        find_server_ports(d);
        keep_stored_ports(d);
        announce(d);
        expose_on_host(d);
    }
    for (int is_named = 1; is_named >= 0;
         is_named--) /* Named services come first, because Needs= has a limit. */
        NAME_MAP_FOREACH (struct draft, d, &p->services)
            NAME_MAP_FOREACH (struct draft, other, &p->services)
                if (other != d && p->error == NULL &&
                    (name_map_get(&d->links, other->node->key) != NULL) == is_named)
                    connect_pair(d, other);
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        networks_need_neighbours(d);
        place(d);
        keep_on_host(d);
        note_unreachable(d);
        restriction_add(d);
    }
}
