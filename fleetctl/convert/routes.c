/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/routes.h"

#include "base/parse.h"
#include "base/utf8.h"
#include "fleetctl/convert/caddy.h"
#include "fleetctl/convert/links.h"
#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/proxy.h"
#include "fleetctl/convert/traefik.h"
#include "fleetctl/convert/variables.h"
#include "units/requirements.h"

bool routes_is_label(struct project *p, const char *text)
{
    return str_has_prefix(project_lower(p, text), "traefik.") || caddy_is_label(text);
}

/* ---- reading ---- */

static const char *variable_of(const struct draft *d, const char *name)
{
    const struct variable *variable = name_map_get(&d->environment, name);

    return variable != NULL ? variable->value : "";
}

static const char *only_port(const struct draft *d)
{
    const char *found = NULL;

    NAME_SET_FOREACH (port, &d->ports) {
        if (strchr(port->name, '/') == NULL && found != NULL)
            return NULL;
        found = strchr(port->name, '/') == NULL ? port->name : found;
    }
    return found;
}

/* The variables of nginx-proxy. It takes port 80 unless the container has exactly one. */
static void read_virtual_hosts(struct draft *d)
{
    _cleanup_(strlist_done) struct strlist hosts = {0};
    const struct variable *first = name_map_get(&d->environment, "VIRTUAL_HOST");
    const char *port = variable_of(d, "VIRTUAL_PORT"), *method = variable_of(d, "HTTPS_METHOD");
    struct route route = {.path = variable_of(d, "VIRTUAL_PATH")};

    NAME_MAP_FOREACH (struct variable, variable, &d->environment)
        if (streq(name_map_name(variable), "VIRTUAL_HOST_MULTIPORTS") ||
            (first != NULL && variable->value[0] != '\0' &&
             matches_any(name_map_name(variable), "VIRTUAL_DEST VIRTUAL_PROTO") &&
             !streq(variable->value, "http")))
            route_refuse(d, variable->at,
                         "%s has no equivalent: the proxies pass the whole path on, in plain HTTP",
                         name_map_name(variable));
    if (first == NULL)
        return;
    route.at = first->at;
    route.port = port[0] != '\0' ? port : name_set_count(&d->ports) > 1 && only_port(d) == NULL ? "80" : NULL;
    if (streq(variable_of(d, "NETWORK_ACCESS"), "internal"))
        route_allow(d, &route, PRIVATE_RANGES);
    NODE_FOREACH (label, node_get(d->project, d->node, "labels"))
        if (strstr(label->key, "ssl_verify_client") != NULL ||
            strstr(label->text ?: "", "ssl_verify_client") != NULL)
            route_refuse(d, label->at, "the proxy asks for a client certificate");
    strlist_add_split(&hosts, first->value, ',');
    for (size_t i = 0; i < hosts.count; i++) {
        route.host = hosts.items[i];
        route.is_https = !streq(method, "nohttps") &&
                         (variable_of(d, "LETSENCRYPT_HOST")[0] != '\0' ||
                          variable_of(d, "ACME_HOST")[0] != '\0' || variable_of(d, "CERT_NAME")[0] != '\0');
        route_add(d, &route);
        if (route.is_https && streq(method, "noredirect")) {
            route.is_https = false;
            route_add(d, &route);
        }
    }
}

static bool add_url(struct draft *d, struct position at, const char *url, const char *port)
{
    struct route route = {.at = at,
                          .port = port,
                          .is_option = true,
                          .is_https = str_has_prefix(url, "https:"),
                          .is_tcp = str_has_prefix(url, "tcp:")};

    if (!matches_any(url, "http://?* https://?* tcp://?*"))
        return false;
    url = strchr(url, '/') + 2;
    route.path = strchrnul(url, '/');
    route.host = project_keep(d->project, xstrndup(url, (size_t)(route.path - url)));
    route_add(d, &route);
    return true;
}

/* URL [PORT]. With the user's own Announce, PORT is one of its names, and the line stays as it is. */
static void read_publish_key(struct draft *d)
{
    struct project *p = d->project;

    NODE_FOREACH (item, draft_fleet_key(d, "Publish")) {
        char *rest = project_text(p, "%s", node_text(p, item));
        const char *url = strsep(&rest, " "), *port = rest != NULL ? rest + strspn(rest, " p") : NULL;

        if (draft_fleet_key(d, "Announce") != NULL && d->ports.first != NULL)
            port = project_text(p, "%s", d->ports.first->name);
        if ((url[0] != '\0' || rest != NULL) && !add_url(d, item->at, url, port))
            project_fail(p, item->at,
                         "Publish of %s needs a URL and perhaps a port, as in \"https://example.com 8080\" "
                         "or \"tcp://example.com:2222 22\"",
                         d->node->key);
    }
}

static bool has_own_guard(const struct draft *d)
{
    return draft_fleet_key(d, "PublishPassword") != NULL || draft_fleet_key(d, "PublishAllow") != NULL;
}

/* SERVICE[:PORT]=URL */
static void read_option(struct project *p, const char *text)
{
    char *url = project_keep(p, xstrdup(text)), *port = strsep(&url, "=");
    struct draft *d = name_map_get(&p->services, strsep(&port, ":"));

    if (d == NULL || url == NULL || !add_url(d, d->node->at, url, port))
        project_fail(
            p, (struct position){project_text(p, "--publish=%s", text), 0},
            "expected a service of the Compose file and its URL, as in --publish=web=https://example.com");
}

/* Files that worked with earlier versions rely on this table. Add no image: the file can name its port. */
static const char *guess_port(struct draft *d, struct position at)
{
    static const struct {
        const char *images, *port;
    } sites[] = {
        {"nginx httpd caddy whoami wordpress nextcloud phpmyadmin matomo freshrss drupal joomla mediawiki",
         "80"},
        {"grafana grafana-oss gitea forgejo homepage", "3000"},
        {"uptime-kuma", "3001"},
        {"ghost", "2368"},
        {"adminer", "8080"},
        {"n8n", "5678"},
        {"jellyfin", "8096"},
        {"prometheus", "9090"},
        {"influxdb", "8086"},
        {"meilisearch", "7700"},
        {"minio", "9000"},
        {"ollama", "11434"},
        {"elasticsearch opensearch", "9200"}};

    for (size_t i = 0; i < ARRAY_SIZE(sites); i++) {
        if (!matches_any(draft_image_name(d), sites[i].images))
            continue;
        draft_note(d, NOTE_REMARK, at, "the URL of %s leads to port %s, a guess from its image's name: %s",
                   d->node->key, sites[i].port,
                   name_set_count(&d->ports) == 0 ? "name the port in expose" : "name the port with the URL");
        return sites[i].port;
    }
    return NULL;
}

/* For a route without a port: that of the service's other routes, or else its only one. */
static const char *default_port(struct draft *d, struct position at)
{
    const char *guess;

    NAME_MAP_FOREACH (struct route, route, &d->routes)
        if (route->port != NULL && route->is_option && !route->is_tcp)
            return route->port;
    if (only_port(d) != NULL)
        return only_port(d);
    NAME_MAP_FOREACH (struct route, route, &d->routes)
        if (route->port != NULL && !route->is_tcp)
            return route->port;
    guess = guess_port(d, at);
    if (guess != NULL)
        return guess;
    if (name_set_count(&d->ports) == 0 && variable_of(d, "PORT")[0] != '\0')
        return variable_of(d, "PORT");
    return name_set_has(&d->ports, "80") ? "80" : NULL;
}

static const char *scheme_of(const struct route *route)
{
    if (route->is_tcp)
        return "tcp";
    return route->is_https ? "https" : "http";
}

/* As published_url_port(). Without any known port, the container has that of the entry hosts. */
static const char *default_tcp_port(const struct draft *d, const struct route *route)
{
    const char *colon = strrchr(route->host, ':');

    if (colon != NULL && (name_set_has(&d->ports, colon + 1) || name_set_count(&d->ports) == 0))
        return colon + 1;
    return only_port(d) ?: "";
}

static void settle_port(struct draft *d, struct route *route, const char *usual, struct name_set *ports)
{
    unsigned number;

    if (parse_unsigned(route->port ?: usual, 1, UINT16_MAX, &number) < 0) {
        if (d->project->is_direct || draft_fleet_key(d, "Publish") != NULL)
            route_refuse(
                d, route->at,
                "its port is unknown: write it behind the URL, as in x-fleet: {Publish: \"%s://%s%s %s\"}",
                scheme_of(route), route->host, route->path, route->is_tcp ? "22" : "8080");
        else
            route_refuse(d, route->at, "its port is unknown: convert with --publish=%s:PORT=URL",
                         d->node->key);
        route->port = NULL;
        return;
    }
    route->port = project_text(d->project, "%u", number);
    name_set_add(ports, route->port);
    name_set_remove(&d->guessed_ports, route->port);
    if (route->is_option)
        name_set_add(&d->replaced_ports, route->port);
}

/* The port of the first route with HTTP becomes the first announced one, so that it needs no name. */
static void settle_ports(struct draft *d)
{
    const char *usual = NULL;
    struct name_set ports = {0};

    NAME_MAP_FOREACH (struct route, route, &d->routes)
        if (usual == NULL && route->redirect == NULL && route->port == NULL && !route->is_tcp)
            usual = project_text(d->project, "%s", default_port(d, route->at) ?: "");
    NAME_MAP_FOREACH (struct route, route, &d->routes)
        if (route->redirect == NULL && !route->is_tcp)
            settle_port(d, route, usual, &ports);
    NAME_MAP_FOREACH (struct route, route, &d->routes)
        if (route->is_tcp)
            settle_port(d, route, default_tcp_port(d, route), &ports);
    NAME_SET_FOREACH (port, &d->ports)
        name_set_add(&ports, port->name);
    name_set_done(&d->ports);
    d->ports = ports;
}

/* A proxy that was not seen may ask for a login on all its sites. */
static void check_expected_login(struct draft *d)
{
    const struct variable *sign = proxy_find_expected_login(d);

    NAME_MAP_FOREACH (struct route, route, &d->routes)
        if (sign != NULL && !has_own_guard(d) && !route->is_tcp &&
            (route->is_option || name_map_count(&d->project->proxies) == 0))
            route_refuse(d, sign->at,
                         "%s leaves the login to a proxy whose rules are unknown: turn on the service's own "
                         "login, or add `PublishPassword=`",
                         name_map_name(sign));
}

void routes_read(struct project *p)
{
    proxy_find_others(p);
    for (size_t i = 0; p->urls != NULL && i < p->urls->count; i++)
        read_option(p, p->urls->items[i]);
    NAME_MAP_FOREACH (struct draft, d, &p->services)
        read_publish_key(d);
    traefik_read(p);
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        caddy_read(d);
        read_virtual_hosts(d);
        settle_ports(d);
        check_expected_login(d);
    }
    NAME_MAP_FOREACH (struct draft, proxy, &p->proxies) {
        const char *why = proxy_find_protection(proxy);

        NAME_MAP_FOREACH (struct draft, d, &p->services)
            if (why != NULL && !has_own_guard(d) && name_map_count(&d->routes) > 0)
                route_refuse(d, proxy->node->at, "%s: add its equivalent, such as `PublishAllow=`", why);
    }
}

/* ---- writing ---- */

static bool has_guard(const struct route *route, const char *guard)
{
    for (size_t i = 0; i < route->guard_count; i++)
        if (streq(route->guards[i], guard))
            return true;
    return false;
}

static bool covers(const struct route *outer, const struct route *inner)
{
    return str_has_prefix(inner->path, outer->path) && strchr("/", inner->path[strlen(outer->path)]) != NULL;
}

/* A rule of the cluster holds for all names of the service, and for whole segments of a path. */
static void check_guards(struct draft *d, const struct route *route)
{
    NAME_MAP_FOREACH (struct route, other, &d->routes)
        for (size_t i = 0; i < route->guard_count && other->redirect == NULL && !other->is_option; i++) {
            if (has_guard(other, route->guards[i]))
                continue;
            if (covers(route, other))
                route_refuse(d, other->at,
                             "this route lacks a protection of %s%s, and a rule holds for all names of a "
                             "service and all paths below it",
                             route->host, route->path);
            else if (covers(other, route) && !streq(other->path, route->path))
                draft_note(d, NOTE_WARNING, route->at,
                           "the protection holds for %s and the paths below it, but not for a name such as "
                           "%s.php: add a line for each of those",
                           route->path, route->path);
        }
}

/* Whether a route on the same port has all requests of this one. */
static bool is_redundant(const struct draft *d, const struct route *route)
{
    NAME_MAP_FOREACH (struct route, other, &d->routes)
        if (other->redirect == NULL && other->is_https == route->is_https &&
            streq(other->host, route->host) && streq(other->port ?: "", route->port ?: "") &&
            covers(other, route) && !streq(other->path, route->path) && route->guard_count > 0)
            return true;
    return false;
}

static const char *line_of(struct draft *d, const struct route *route)
{
    struct project *p = d->project;
    const char *port = route->port != NULL ? links_port_name(d, route->port) : "";

    if (route->is_tcp)
        port = route->port ?: "";
    if (route->redirect == NULL)
        return project_text(p, "Publish=%s://%s%s%s%s", scheme_of(route), route->host, route->path,
                            port[0] != '\0' ? " " : "", port);
    NAME_MAP_FOREACH (struct route, other, &d->routes)
        if (other->redirect == NULL && streq(other->host, route->redirect))
            return project_text(p, "PublishRedirect=%s %s", route->host, route->redirect);
    route_refuse(d, route->at, "its redirect leads to %s, which is no name of this service", route->redirect);
    return project_text(p, "PublishRedirect=%s", route->host);
}

static void check_url(struct draft *d, const struct route *route)
{
    struct project *p = d->project;
    const char *url = project_text(p, "%s://%s%s", scheme_of(route), route->host, route->path);
    struct requirements parsed = {0};
    const char *why = url[strspn(url, WORD_CHARACTERS "*:/.~-")] != '\0' ||
                              strchr(route->host, '/') != NULL ||
                              (route->path[0] != '\0' && route->path[0] != '/')
                          ? "expected a DNS name and a path"
                          : project_spell(p, publish_parse(&parsed, url));

    publish_done(&parsed.publish);
    if (route->host[0] == '\0' || route->host[0] == ':')
        route_refuse(d, route->at, "its route has an empty name: is a variable not set?");
    else if (why != NULL)
        route_refuse(d, route->at, "%s%s cannot be published: %s", route->host, route->path, why);
    else if (route->is_https &&
             (strchr(route->host, '.') == NULL ||
              matches_any(route->host, "*.localhost *.local *.lan *.home *.internal *.home.arpa")))
        draft_note(
            d, NOTE_WARNING, route->at,
            "no public CA has a certificate for %s: set the credential publish.own.NAME, or write http://",
            route->host);
    if (d->is_job)
        route_refuse(d, route->at, "it is a job");
}

/* The old proxy shares a URL's requests among several services, or prefers one. The cluster refuses that. */
static void check_unique(struct draft *d, const struct route *route)
{
    NAME_MAP_FOREACH (struct draft, other, &d->project->services)
        NAME_MAP_FOREACH (struct route, taken, &other->routes) {
            if (!project_spend(d->project, route->at, 1))
                return;
            if (other != d && taken->is_https == route->is_https && streq(taken->host, route->host) &&
                streq(taken->path, route->path)) {
                route_refuse(d, route->at,
                             "%s has %s%s, too: give each URL to one service, which may have replicas",
                             other->node->key, route->host, route->path);
                return;
            }
        }
}

/* The line was not checked. A backslash at its end would continue it. */
static const char *as_comment(struct project *p, const char *line)
{
    char *text = project_keep(p, utf8_plain(passwords_mask(p, line), UINT16_MAX));

    return project_text(p, "#%.*s", (int)strcspn(text, "\\"), text);
}

static bool has_http(const struct draft *d)
{
    NAME_MAP_FOREACH (struct route, route, &d->routes)
        if (!route->is_tcp)
            return true;
    return false;
}

void routes_write(struct draft *d)
{
    struct project *p = d->project;
    _cleanup_(name_set_done) struct name_set lines = {0};

    NAME_MAP_FOREACH (struct route, route, &d->routes) {
        /* The key replaces the URLs of labels, but their protections stay. */
        const bool counts = route->is_option || draft_fleet_key(d, "Publish") == NULL;

        if (counts) {
            check_url(d, route);
            check_unique(d, route);
        }
        check_guards(d, route);
        if (counts && (route->redirect != NULL || !is_redundant(d, route)))
            name_set_add(&lines, line_of(d, route));
        for (size_t i = 0; i < route->guard_count && route->redirect == NULL; i++) {
            const char *value = strchr(route->guards[i], '=') + 1;

            name_set_add(&lines,
                         project_text(p, "%.*s%s%s%s", (int)(value - route->guards[i]), route->guards[i],
                                      route->path, route->path[0] != '\0' ? " " : "", value));
        }
    }
    if (d->is_offline && name_set_count(&lines) > 0)
        name_set_add(&d->lines[IN_FLEET],
                     "# These lines put the service online. First resolve the errors above.");
    NAME_SET_FOREACH (line, &lines)
        name_set_add(&d->lines[IN_FLEET], d->is_offline ? as_comment(p, line->name) : line->name);
    if (name_set_count(&d->replaced_ports) == 0)
        return;
    /* sshd and MariaDB would punish the check's empty connections. */
    if (!name_set_has(&d->lines[IN_OWN], "Notify=healthy") && !d->has_other_network && has_http(d))
        draft_add(d, d->node->at, IN_FLEET, "HealthCheck", "tcp://localhost:${PORT}");
    draft_add(d, d->node->at, IN_FLEET, "UpdateOnFailure", "rollback");
}
