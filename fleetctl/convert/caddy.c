/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/caddy.h"

#include "fleetctl/convert/proxy.h"

#define WITHOUT_EFFECT \
    "encode encode.* log log.* tls tls.dns tls.resolvers tls.ca reverse_proxy.flush_interval"

struct site {
    struct draft *draft;
    struct route route;
    bool is_served;
    const char *password_path; /* "": all. */
    struct strbuf users;
    /* Of the idiom "@denied not remote_ip RANGES" with "respond @denied 403". */
    const char *matcher, *ranges, *denied;
};

bool caddy_is_label(const char *name)
{
    if (!str_has_prefix(name, "caddy"))
        return false;
    name += strlen("caddy");
    return strchr(".=", name[name[0] == '_' ? 1 + strspn(name + 1, DIGITS) : 0]) != NULL;
}

/* Takes a matcher such as /api/ with a star off the value. Returns its path, or "". */
static const char *take_path(struct project *p, const char **value)
{
    size_t size = **value == '/' ? strcspn(*value, " ") : 0;
    const char *path = *value;

    *value += size + strspn(*value + size, " ");
    size -= size > 0 && path[size - 1] == '*';
    size -= size > 0 && path[size - 1] == '/';
    return project_keep(p, xstrndup(path, size));
}

/* [PATH] {{upstreams [http] [PORT]}}, or [PATH] NAME:PORT with the service's own name */
static bool read_upstream(struct site *site, const char *value)
{
    struct project *p = site->draft->project;
    const char *path = take_path(p, &value), *port;
    char *word = project_lower(p, value), *end = word;

    for (const char *c = word; *c != '\0'; c++)
        if (*c != ' ')
            *end++ = *c;
    *end = '\0';
    if (str_has_prefix(word, "{{upstreams") && str_has_suffix(word, "}}")) {
        end[-2] = '\0';
        port = word + strlen("{{upstreams");
        port += str_has_prefix(port, "http") ? strlen("http") : 0;
    } else {
        word += str_has_prefix(word, "http://") ? strlen("http://") : 0;
        if (!name_set_has(&site->draft->host_names, strsep(&word, ":")))
            return false;
        port = word ?: "";
    }
    if (site->is_served || port[strspn(port, DIGITS)] != '\0')
        return false;
    site->route.path = path;
    site->route.port = port[0] != '\0' ? port : "80";
    site->is_served = true;
    return true;
}

/* Returns whether the directive has an equivalent, or needs none. */
static bool read_directive(struct site *site, const char *key, const char *value)
{
    struct project *p = site->draft->project;
    const char *last = strrchr(key, '.');

    if (streq(key, "reverse_proxy"))
        return read_upstream(site, value);
    if (streq(key, "redir") && matches_any(value, "https://*{uri} https://*{uri}?*") &&
        value[strlen("https://") + strcspn(value + strlen("https://"), "/{")] == '{') {
        site->route.redirect = project_lower(
            p,
            project_keep(p, xstrndup(value + strlen("https://"), strcspn(value + strlen("https://"), "{"))));
    } else if (matches_any(key, "basicauth basic_auth")) {
        site->password_path = take_path(p, &value);
        return value[0] == '\0' || matches_any(value, "[*] bcrypt");
    } else if (matches_any(key, "basicauth.* basic_auth.*") && last == strchr(key, '.')) {
        strbuf_addf(&site->users, "%s:%s\n", last + 1, value);
        site->password_path = site->password_path ?: "";
    } else if (key[0] == '@' && site->matcher == NULL) {
        const char *text = project_text(p, "%s %s", strchrnul(key, '.'), value);

        site->matcher = project_keep(p, xstrndup(key, strcspn(key, ".")));
        site->ranges = strstr(text, "_ip ") != NULL ? strstr(text, "_ip ") + strlen("_ip ") : "";
        return matches_any(text, "?not?remote_ip?* ?not?client_ip?*");
    } else if (matches_any(key, "respond abort") && value[0] == '@' && site->denied == NULL) {
        site->denied = project_keep(p, xstrndup(value, strcspn(value, " ")));
    } else {
        return matches_any(key, WITHOUT_EFFECT);
    }
    return true;
}

static void add_address(struct site *site, const char *address)
{
    struct project *p = site->draft->project;
    struct route route = site->route;

    route.is_https = !str_has_prefix(address, "http://") && !str_has_suffix(address, ":80");
    address +=
        strstr(address, "://") != NULL ? strstr(address, "://") - address + (ptrdiff_t)strlen("://") : 0;
    route.host = matches_any(address, "*:80 *:443")
                     ? project_keep(p, xstrndup(address, strcspn(address, ":")))
                     : address;
    if (site->ranges != NULL && site->denied != NULL)
        route_allow(site->draft, &route,
                    streq(site->ranges, "private_ranges") ? PRIVATE_RANGES : site->ranges);
    if (site->password_path != NULL && !str_has_prefix(route.path, site->password_path)) {
        route_add(site->draft, &route);
        if (!str_has_prefix(site->password_path, route.path))
            return;
        route.path = site->password_path;
    }
    if (site->password_path != NULL)
        route_ask_password(site->draft, &route, site->users.text ?: "");
    route_add(site->draft, &route);
}

/* A number before a directive only orders it. */
static const char *without_order(const char *key)
{
    return key + (key[strspn(key, DIGITS)] == '_' ? strspn(key, DIGITS) + 1 : 0);
}

static void read_site(struct draft *d, const struct name_map *labels, const struct setting *first)
{
    struct project *p = d->project;
    const char *prefix = project_text(p, "%s.", name_map_name(first));
    struct site site = {.draft = d, .route = {.at = first->at, .path = ""}};
    char *addresses = project_keep(p, xstrdup(first->value));
    _cleanup_(name_set_done) struct name_set logins = {0};

    NAME_MAP_FOREACH (const struct setting, label, labels) {
        const char *key = name_map_name(label);

        if (!project_spend(p, label->at, 1) || !str_has_prefix(key, prefix))
            continue;
        key += strlen(prefix);
        if (str_has_prefix(without_order(key), "basic"))
            name_set_add(&logins, project_keep(p, xstrndup(key, strcspn(key, "."))));
        key = without_order(key);
        if (!read_directive(&site, key, label->value))
            route_refuse(d, label->at, "this %.*s of Caddy has no equivalent, and may protect the site",
                         (int)strcspn(key, "."), key);
    }
    if (name_set_count(&logins) > 1)
        route_refuse(d, first->at,
                     "its site has several logins: give each path its own users with `PublishPassword=`");
    if (!streq(site.matcher ?: "", site.denied ?: ""))
        route_refuse(d, first->at, "a matcher of Caddy has no equivalent, and may protect the site");
    if (!site.is_served && site.route.redirect == NULL)
        route_refuse(d, first->at, "%s has no reverse_proxy with {{upstreams PORT}}", name_map_name(first));
    for (const char *address; (address = strsep(&addresses, ", ")) != NULL && p->error == NULL;)
        if (address[0] != '\0')
            add_address(&site, address);
    strbuf_done(&site.users);
}

/* Whether a route of the service is on one of a site's addresses. */
static bool is_on_site(struct draft *d, const struct setting *site)
{
    char *words = project_lower(d->project, site->value);

    for (const char *word; (word = strsep(&words, ", /:")) != NULL;)
        NAME_MAP_FOREACH (struct route, route, &d->routes)
            if (project_spend(d->project, site->at, 1 + strlen(word)) && streq(route->host, word))
                return true;
    return false;
}

/* Caddy merges the labels of all containers for one site, so the login in one of them protects all. */
static void check_neighbours(struct draft *d, const struct name_map *own, const struct name_map *others)
{
    struct project *p = d->project;

    NAME_MAP_FOREACH (struct draft, other, others) {
        struct name_map labels = {0};

        if (other != d && name_map_count(&d->routes) > 0 && p->error == NULL)
            proxy_read_labels(other, &labels);
        NAME_MAP_FOREACH (const struct setting, label, &labels) {
            const char *name = name_map_name(label), *dot = strchrnul(name, '.');
            _cleanup_(freep) char *prefix = xstrndup(name, (size_t)(dot - name));
            const struct setting *site = name_map_get(&labels, prefix), *same = name_map_get(own, name),
                                 *own_site = name_map_get(own, prefix);

            if (!project_spend(p, label->at, strlen(name)) || !caddy_is_label(name) || *dot == '\0' ||
                site == NULL || matches_any(without_order(dot + 1), "reverse_proxy* " WITHOUT_EFFECT) ||
                (same != NULL && own_site != NULL && streq(same->value, label->value) &&
                 streq(own_site->value, site->value)))
                continue;
            if (is_on_site(d, site))
                route_refuse(d, site->at,
                             "%s has rules for the same site, which may protect both: give both services "
                             "these labels" AND_CONVERT_AGAIN,
                             other->node->key);
        }
        name_map_done(&labels, NULL);
    }
}

void caddy_read(struct draft *d)
{
    struct name_map labels = {0};
    bool has_site = false;

    proxy_read_labels(d, &labels);
    NAME_MAP_FOREACH (const struct setting, label, &labels) {
        const char *name = name_map_name(label);
        const struct setting *site =
            name_map_get(&labels, project_keep(d->project, xstrndup(name, strcspn(name, "."))));

        has_site |= caddy_is_label(name);
        if (caddy_is_label(name) && (site == NULL || site->value[0] == '\0'))
            route_refuse(d, label->at, "%.*s has no name of a site: is a variable not set?",
                         (int)strcspn(name, "."), name);
        else if (caddy_is_label(name) && site == label)
            read_site(d, &labels, label);
    }
    if (has_site) {
        check_neighbours(d, &labels, &d->project->services);
        check_neighbours(d, &labels, &d->project->proxies);
    }
    name_map_done(&labels, NULL);
}
