/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/traefik.h"

#include "fleetctl/convert/proxy.h"

#define MATCHES_MAX 64u
#define CHAIN_MAX   64u /* Middlewares of a router, with those of its chains. */
#define SPACES      " \t\r\n"

#define HTTP_ADDRESSES  ":80 0.0.0.0:80"
#define HTTPS_ADDRESSES ":443 0.0.0.0:443"

struct traefik {
    struct project *project;
    struct name_map labels; /* Of all services: name -> struct setting */
    struct name_map own;    /* The proxy's settings, if they are known. */
};

struct match {
    const char *host, *path; /* NULL: any. */
    bool is_exact;
};

struct matches {
    struct match items[MATCHES_MAX];
    size_t count;
};

struct router {
    const char *prefix; /* Of its labels. */
    struct draft *target;
    struct route route; /* What all its routes have. */
    bool has_http, has_https, leads_to_https;
    bool is_foreign;                 /* Its service is one of Traefik, or in a file. */
    const char *regex, *replacement; /* Of a redirect. */
    unsigned middleware_count;
};

/* NULL: it is not set. */
static const struct setting *find(const struct name_map *settings, const char *prefix, const char *key)
{
    _cleanup_(freep) char *name = xasprintf("%s%s", prefix, key);

    return name_map_get(settings, name);
}

static const char *get(const struct name_map *settings, const char *prefix, const char *key)
{
    const struct setting *setting = find(settings, prefix, key);

    return setting != NULL ? setting->value : "";
}

/* The next setting behind 'previous' with the prefix. The search counts towards the limit of the input. */
static const struct setting *next_below(struct traefik *t, const struct name_map *settings,
                                        const char *prefix, const struct setting *previous)
{
    const struct setting *setting = previous != NULL ? name_map_next(previous) : name_map_first(settings);

    while (setting != NULL && project_spend(t->project, setting->at, 1) &&
           !str_has_prefix(name_map_name(setting), prefix))
        setting = name_map_next(setting);
    return t->project->error == NULL ? setting : NULL;
}

/* NOLINTBEGIN(bugprone-macro-parentheses): the argument is a declarator. */
#define BELOW_FOREACH(item, t, settings, prefix) \
    for (const struct setting *item = NULL; (item = next_below(t, settings, prefix, item)) != NULL;)
/* NOLINTEND(bugprone-macro-parentheses) */

/* ---- rules: Host(), PathPrefix() and Path(), with &&, || and parentheses ---- */

static bool take(const char **text, const char *word)
{
    *text += strspn(*text, SPACES);
    if (strncasecmp(*text, word, strlen(word)) != 0)
        return false;
    *text += strlen(word);
    return true;
}

static bool add_match(struct matches *matches, struct match match)
{
    if (matches->count == MATCHES_MAX)
        return false;
    matches->items[matches->count++] = match;
    return true;
}

static bool read_any(struct project *p, const char **text, unsigned depth, struct matches *ret);

static bool read_term(struct project *p, const char **text, unsigned depth, struct matches *ret)
{
    const bool is_host = take(text, "Host("), is_exact = !is_host && take(text, "Path(");

    if (!is_host && !is_exact && !take(text, "PathPrefix("))
        return depth < COMPOSE_DEPTH_MAX && take(text, "(") && read_any(p, text, depth + 1, ret) &&
               take(text, ")");
    do {
        const char *end = take(text, "`") || take(text, "\"") ? strchr(*text, (*text)[-1]) : NULL, *word;

        if (end == NULL)
            return false;
        word = project_keep(p, xstrndup(*text, (size_t)(end - *text)));
        *text = end + 1;
        if ((word[0] == '/') == is_host ||
            !add_match(ret, (struct match){is_host ? word : NULL, is_host ? NULL : word, is_exact}))
            return false;
    } while (take(text, ","));
    return take(text, ")");
}

static bool read_all(struct project *p, const char **text, unsigned depth, struct matches *ret)
{
    struct matches all = {.count = 1};

    do {
        const struct matches before = all;
        struct matches term = {0};

        if (!read_term(p, text, depth, &term))
            return false;
        all.count = 0;
        for (const struct match *a = before.items; a < before.items + before.count; a++)
            for (const struct match *b = term.items; b < term.items + term.count; b++)
                if ((a->host != NULL && b->host != NULL) || (a->path != NULL && b->path != NULL) ||
                    !add_match(&all, (struct match){a->host ?: b->host, a->path ?: b->path,
                                                    a->is_exact || b->is_exact}))
                    return false;
    } while (take(text, "&&"));
    for (size_t i = 0; i < all.count; i++)
        if (!add_match(ret, all.items[i]))
            return false;
    return true;
}

static bool read_any(struct project *p, const char **text, unsigned depth, struct matches *ret)
{
    do
        if (!read_all(p, text, depth, ret))
            return false;
    while (take(text, "||"));
    return true;
}

/* ---- the default rule, which is a Go template ---- */

static const char *normalize(struct project *p, const char *text)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    for (text = project_lower(p, text); *(text += strcspn(text, DIGITS LOWER_CASE)) != '\0';
         text += strspn(text, DIGITS LOWER_CASE))
        strlist_take(&words, xstrndup(text, strspn(text, DIGITS LOWER_CASE)));
    return project_keep(p, strlist_join(&words, "-"));
}

/* NULL: the service lacks the label. */
static const char *label_of(struct draft *d, const char *name)
{
    struct name_map labels = {0};
    const char *value;

    if (streq(name, "com.docker.compose.service"))
        return d->node->key;
    if (streq(name, "com.docker.compose.project"))
        return d->project->docker_name;
    proxy_read_labels(d, &labels);
    value = get(&labels, "", name);
    project_spend(d->project, d->node->at, name_map_count(&labels) * sizeof(struct setting));
    name_map_done(&labels, NULL);
    return value[0] != '\0' ? value : NULL;
}

/* Reads the text behind "{{", and returns its value. NULL: it is unknown. */
static const char *read_action(struct draft *d, const char **text)
{
    struct project *p = d->project;
    const char *container = node_get_text(p, d->node, "container_name"), *value = NULL;
    bool normalizes = take(text, "normalize ");

    if (take(text, ".Name") || take(text, "trimPrefix `/` .Name") || take(text, "trimPrefix \"/\" .Name")) {
        value = normalize(p, project_text(p, "%s-%s", d->node->key, p->docker_name));
    } else if (!d->has_replicas && take(text, ".ContainerName")) {
        value = container[0] != '\0' ? container : project_text(p, "%s-%s-1", p->docker_name, d->node->key);
    } else if (take(text, "index .Labels \"") && strchr(*text, '"') != NULL) {
        value = label_of(d, project_keep(p, xstrndup(*text, strcspn(*text, "\""))));
        *text = strchr(*text, '"') + 1;
    }
    normalizes |= take(text, "| normalize");
    return value == NULL || !take(text, "}}") ? NULL : normalizes ? normalize(p, value) : value;
}

/* "": the proxy's settings have none, or it is not understood. */
static const char *default_rule(struct traefik *t, struct draft *d)
{
    struct project *p = t->project;
    const char *text = get(&t->own, "providers.docker.", "defaultrule"), *rule = "";

    for (const char *action; (action = strstr(text, "{{")) != NULL;) {
        const char *rest = action + strlen("{{"), *value = read_action(d, &rest);

        if (value == NULL || !project_spend(p, d->node->at, strlen(rule) + strlen(text) + strlen(value)))
            return "";
        rule = project_text(p, "%s%.*s%s", rule, (int)(action - text), text, value);
        text = rest;
    }
    return project_spend(p, d->node->at, strlen(text)) ? project_text(p, "%s%s", rule, text) : "";
}

/* ---- middlewares ---- */

static void add_middlewares(struct traefik *t, struct router *r, const char *names, bool is_in_file);

/* Returns whether the option of a middleware, such as "basicauth.users", has an equivalent or needs none. */
static bool add_option(struct traefik *t, struct router *r, const char *option, const char *value,
                       bool is_in_file)
{
    if (matches_any(option, "basicauth.users basicauth.usersfile"))
        route_ask_password(r->target, &r->route, streq(option, "basicauth.users") ? value : "");
    else if (matches_any(option, "ipallowlist.sourcerange ipwhitelist.sourcerange"))
        route_allow(r->target, &r->route, value);
    else if (streq(option, "chain.middlewares"))
        add_middlewares(t, r, value, is_in_file);
    else if (streq(option, "redirectscheme.scheme") && streq(value, "https"))
        r->leads_to_https = true;
    else if (streq(option, "redirectregex.regex") && r->regex == NULL)
        r->regex = value;
    else if (streq(option, "redirectregex.replacement") && r->replacement == NULL)
        r->replacement = value;
    else
        return matches_any(
                   option,
                   "basicauth.realm basicauth.removeheader redirect*.permanent compress compress.* retry.* "
                   "headers.customrequestheaders.x-forwarded-proto") ||
               (streq(option, "redirectscheme.port") && streq(value, "443"));
    return true;
}

static void add_middleware(struct traefik *t, struct router *r, const char *full_name, bool is_in_file)
{
    struct project *p = t->project;
    char *provider = project_lower(p, full_name);
    const char *name = strsep(&provider, "@"), *prefix;
    bool is_defined = false;

    is_in_file = provider != NULL ? streq(provider, "file") : is_in_file;
    prefix = project_text(p, "%shttp.middlewares.%s.", is_in_file ? "" : "traefik.", name);
    BELOW_FOREACH (setting, t, is_in_file ? &t->own : &t->labels, prefix) {
        const char *option = name_map_name(setting) + strlen(prefix);

        is_defined = true;
        if (!add_option(t, r, option, setting->value, is_in_file))
            route_refuse(r->target, r->route.at,
                         "the middleware %s (%.*s) has no equivalent: let the service do that itself",
                         full_name, (int)strcspn(option, "."), option);
    }
    if (!is_defined)
        route_refuse(
            r->target, r->route.at,
            "this project does not define the middleware %s of its router or entry point, which may "
            "be a login: define it in labels" FOR_UNIT_FILES(" and convert again") ", or add its equivalent",
            full_name);
}

static void add_middlewares(struct traefik *t, struct router *r, const char *names, bool is_in_file)
{
    _cleanup_(strlist_done) struct strlist list = {0};

    strlist_add_split(&list, names, ',');
    for (size_t i = 0; i < list.count; i++)
        if (++r->middleware_count > CHAIN_MAX)
            route_refuse(r->target, r->route.at, "its middlewares form a cycle, or are more than %u",
                         CHAIN_MAX);
        else
            add_middleware(t, r, list.items[i], is_in_file);
}

/* The name to which the router's redirectregex sends all of 'host'. NULL: it leaves that host alone; "": it
 * does something else. Only the usual forms are known, because Go's expressions are not those of the C
 * library. */
static const char *find_redirect(struct project *p, const struct router *r, const char *host)
{
    char *plain = project_lower(p, r->regex), *end = plain;
    const char *from, *to = strstr(r->replacement ?: "", "://");

    for (const char *c = plain; *c != '\0'; c++)
        if (*c != '\\')
            *end++ = *c;
    *end = '\0';
    from = strstr(plain, "://");
    if (from == NULL || to == NULL || !matches_any(to, "*$[12] *${[12]}"))
        return "";
    from += strlen("://");
    to += strlen("://");
    if (matches_any(from, "www.(.[+*]) www.(.[+*])$ (?:www.)?(.[+*])") && to[0] == '$' &&
        strchr(to + 1, '$') == NULL)
        return str_has_prefix(host, "www.") ? host + strlen("www.") : NULL;
    if (streq(from, "(?:www.)?(.+)") && matches_any(to, "www.$1 www.${1}"))
        return str_has_prefix(host, "www.") ? NULL : project_text(p, "www.%s", host);
    end = strstr(from, "(.*)") ?: strstr(from, "(.+)");
    if (end == NULL || (strlen(end) > strlen("(.*)") && !streq(end + strlen("(.*)"), "$")) ||
        to[strcspn(to, "/$") + (to[strcspn(to, "/$")] == '/')] != '$')
        return "";
    from = project_keep(p, xstrndup(from, (size_t)(end - from) - (end[-1] == '/')));
    if (from[strspn(from, WORD_CHARACTERS ".-")] != '\0' && !streq(from, "[^/]+"))
        return "";
    to = project_lower(p, project_keep(p, xstrndup(to, strcspn(to, "/$"))));
    return to[0] == '\0'                                                                  ? ""
           : (strcasecmp(from, host) == 0 || from[0] == '[') && strcasecmp(to, host) != 0 ? to
                                                                                          : NULL;
}

/* ---- routers ---- */

/* An entry point on another port or address may be closed to the internet. */
static void add_entry_point(struct traefik *t, struct router *r, const char *name)
{
    const char *prefix = project_text(t->project, "entrypoints.%s.", name),
               *address = get(&t->own, prefix, "address");

    if (address[0] != '\0' ? matches_any(address, HTTPS_ADDRESSES)
                           : matches_any(name, "websecure web[-_]secure https secure ssl web-ssl webs"))
        r->has_https = true;
    else if (address[0] != '\0' ? matches_any(address, HTTP_ADDRESSES)
                                : matches_any(name, "web http insecure"))
        r->has_http = true;
    else
        route_refuse(r->target, r->route.at,
                     "the entry point %s may be closed to the internet, and the cluster's proxies are not: "
                     "add `PublishAllow=`",
                     name);
}

static void add_entry_points(struct traefik *t, struct router *r)
{
    struct project *p = t->project;
    _cleanup_(strlist_done) struct strlist names = {0};
    bool has_tls = false, is_open = false, is_closed = false;

    strlist_add_split(&names, project_lower(p, get(&t->labels, r->prefix, "entrypoints")), ',');
    for (size_t i = 0; i < names.count; i++)
        add_entry_point(t, r, names.items[i]);
    r->has_http |= names.count == 0;
    BELOW_FOREACH (setting, t, &t->own, "entrypoints.") {
        char *key = project_lower(p, name_map_name(setting) + strlen("entrypoints."));
        const char *name = strsep(&key, ".");

        if (key == NULL || (names.count > 0 && !strlist_has(&names, name) && !streq(name, "*")))
            continue;
        if (streq(key, "address"))
            *(matches_any(setting->value, HTTP_ADDRESSES " " HTTPS_ADDRESSES) ? &is_open : &is_closed) = true;
        else if (streq(key, "http.middlewares"))
            add_middlewares(t, r, setting->value, true);
        else if (streq(key, "http.tls.options"))
            route_refuse(r->target, setting->at,
                         "the TLS options of its entry point may ask for a client certificate");
        r->leads_to_https |= str_has_prefix(key, "http.redirections.");
        r->has_https |= str_has_prefix(key, "http.tls");
    }
    if (names.count == 0 && is_closed && !is_open)
        route_refuse(r->target, r->route.at,
                     "the proxy's entry points may be closed to the internet, and the cluster's proxies are "
                     "not: add `PublishAllow=`");
    BELOW_FOREACH (setting, t, &t->own, "tls.options.default.clientauth.")
        route_refuse(r->target, setting->at, "the proxy asks for a client certificate");
    BELOW_FOREACH (setting, t, &t->labels, r->prefix) {
        const char *key = name_map_name(setting) + strlen(r->prefix);

        has_tls |= matches_any(key, "tls tls.*") && !streq(setting->value, "false");
        if (!matches_any(key, "rule entrypoints middlewares service priority rulesyntax tls tls.certresolver "
                              "tls.domains* observability.*") &&
            !(streq(key, "tls.options") && streq(setting->value, "default")))
            route_refuse(r->target, setting->at,
                         "%s of its router has no equivalent, and may protect the site", key);
    }
    r->has_https |= has_tls;
    r->has_http &= !has_tls;
}

static bool needs_nothing(const char *key, const struct setting *setting)
{
    return matches_any(key, ".loadbalancer.healthcheck.* .loadbalancer.responseforwarding.*") ||
           (streq(key, ".loadbalancer.server.scheme") && streq(setting->value, "http")) ||
           (streq(key, ".loadbalancer.passhostheader") && streq(setting->value, "true")) ||
           (str_has_prefix(key, ".loadbalancer.sticky") && !setting->owner->has_replicas);
}

/* Sets the router's port, and the service that has it. Without a name, that is the container's only service.
 */
static void find_service(struct traefik *t, struct router *r, struct draft *owner)
{
    struct project *p = t->project;
    char *provider = project_lower(p, get(&t->labels, r->prefix, "service"));
    const char *name = strsep(&provider, "@"),
               *prefix = name[0] != '\0' ? project_text(p, "traefik.http.services.%s.", name)
                                         : "traefik.http.services.";

    r->target = owner;
    BELOW_FOREACH (setting, t, &t->labels, prefix) {
        const char *key = strchrnul(name_map_name(setting) + strlen("traefik.http.services."), '.');

        if (name[0] == '\0' && setting->owner != owner)
            continue;
        r->target = setting->owner;
        if (streq(key, ".loadbalancer.server.port") && r->route.port == NULL)
            r->route.port = setting->value;
        else if (!needs_nothing(key, setting) && name_map_get(&p->services, r->target->node->key) != NULL)
            route_refuse(r->target, setting->at,
                         "%s has no equivalent: the proxies speak plain HTTP to one port",
                         key + (key[0] == '.'));
    }
    r->is_foreign = provider != NULL && !matches_any(provider, "docker swarm");
}

static void add_routes(struct traefik *t, const struct router *r, const struct match *match)
{
    struct route route = r->route;

    route.host = match->host;
    route.path = match->path ?: "";
    route.redirect = r->regex != NULL ? find_redirect(t->project, r, match->host) : NULL;
    if (route.redirect != NULL && route.redirect[0] == '\0' && strstr(r->regex, "well-known") != NULL) {
        draft_note(r->target, NOTE_WARNING, route.at,
                   "the redirect of /.well-known has no equivalent: let %s do that itself",
                   r->target->node->key);
        route.redirect = NULL;
    } else if (route.redirect != NULL && (route.redirect[0] == '\0' || route.path[0] != '\0')) {
        route_refuse(r->target, route.at,
                     "its redirectregex has no equivalent: `PublishRedirect=` sends a whole name to another");
        route.redirect = NULL;
    }
    if (route.redirect == NULL && r->is_foreign)
        route_refuse(r->target, route.at, "its router leads to a service that is not in the labels");
    if (match->is_exact)
        draft_note(r->target, NOTE_WARNING, route.at,
                   "Path() becomes a prefix, so the route also has the paths below %s", route.path);
    route.is_https = true;
    if (r->has_https)
        route_add(r->target, &route);
    route.is_https = false;
    if (r->has_http && !r->leads_to_https)
        route_add(r->target, &route);
}

static void add_router(struct traefik *t, const char *prefix, const struct setting *first)
{
    struct project *p = t->project;
    const struct setting *rule = find(&t->labels, prefix, "rule");
    struct router r = {.prefix = prefix, .route.at = (rule ?: first)->at};
    const char *text = rule != NULL ? rule->value : default_rule(t, first->owner);
    struct matches matches = {0};
    bool is_known = read_any(p, &text, 0, &matches) && text[strspn(text, SPACES)] == '\0';

    find_service(t, &r, first->owner);
    if (name_map_get(&p->services, r.target->node->key) == NULL)
        return;
    add_entry_points(t, &r);
    add_middlewares(t, &r, get(&t->labels, prefix, "middlewares"), false);
    /* Without entry points, it may also be a router for HTTPS, whose protections count. */
    r.has_https |=
        r.leads_to_https && r.route.guard_count > 0 && find(&t->labels, prefix, "entrypoints") == NULL;
    if (r.leads_to_https && !r.has_https) /* The cluster's proxies do that for each https:// URL. */
        return;
    for (size_t i = 0; i < matches.count; i++)
        is_known = is_known && matches.items[i].host != NULL;
    if (rule == NULL && !is_known)
        route_refuse(r.target, r.route.at,
                     "its router has no rule, and Traefik's default rule is unknown or has no equivalent: "
                     "add the label %srule=%s" AND_CONVERT_AGAIN,
                     prefix, "Host(`NAME`)");
    else if (!is_known)
        route_refuse(
            r.target, r.route.at,
            "the rule of its router has no equivalent: `Publish=` takes the name in Host(), and a path");
    for (size_t i = 0; i < matches.count && is_known; i++)
        add_routes(t, &r, &matches.items[i]);
}

/* Traefik makes a router for a service without one. Only a service that has asked for Traefik gets it here.
 */
static void add_default_router(struct traefik *t, struct draft *d)
{
    BELOW_FOREACH (label, t, &t->labels, "traefik.")
        if (label->owner == d && matches_any(name_map_name(label), "traefik.*.routers.*"))
            return;
    if (label_of(d, "traefik.enable") != NULL && default_rule(t, d)[0] != '\0')
        add_router(t, "traefik.http.routers.NAME.", &(struct setting){"", d->node->at, d});
}

/* 'known' is the same label of an earlier service, or is empty. */
static void check_label(struct draft *d, const struct setting *label, const struct setting *known)
{
    const char *name = name_map_name(label);

    if (matches_any(name, "traefik.tcp.routers.* traefik.udp.routers.*"))
        draft_note(d, NOTE_BLOCKER, d->node->at,
                   "the TCP and UDP routers of %s have no equivalent: add `PublishPort=`", d->node->key);
    else if (!str_has_prefix(name, "traefik.http.") && strstr(name, ".frontend.") != NULL)
        route_refuse(d, label->at,
                     "the labels of Traefik 1 are not read: remove them, and use --publish=%s:PORT=URL",
                     d->node->key);
    else if (known->owner != NULL && str_has_prefix(name, "traefik.http.") &&
             (!streq(known->value, label->value) || !str_has_prefix(name, "traefik.http.middlewares.")))
        route_refuse(d, label->at, "%s has the label %s, too: give each router and service its own name",
                     known->owner->node->key, name);
}

/* Whether Traefik sees a service without traefik.enable. */
static bool exposes_all(const struct traefik *t)
{
    return is_harmless(get(&t->own, "providers.docker.", "exposedbydefault"), "true t 1") &&
           is_harmless(get(&t->own, "providers.swarm.", "exposedbydefault"), "true t 1");
}

/* Adds the labels of a service that Traefik sees. Returns whether it has asked for that. */
static bool read_labels(struct traefik *t, struct draft *d)
{
    struct name_map labels = {0};
    const char *enable;

    proxy_read_labels(d, &labels);
    enable = project_lower(t->project, get(&labels, "traefik.", "enable"));
    if (enable[0] != '\0' ? matches_any(enable, "true t 1") : exposes_all(t))
        BELOW_FOREACH (label, t, &labels, "traefik.") {
            struct setting *known = NAME_MAP_ENSURE(&t->labels, name_map_name(label), struct setting);

            if (name_map_get(&t->project->services, d->node->key) != NULL)
                check_label(d, label, known);
            if (known->owner == NULL)
                *known = *label;
        }
    name_map_done(&labels, NULL);
    return matches_any(enable, "true t 1");
}

void traefik_read(struct project *p)
{
    struct traefik t = {.project = p};
    _cleanup_(name_set_done) struct name_set routers = {0}, enabled = {0};
    bool has_default_rule;

    NAME_MAP_FOREACH (struct draft, d, &p->proxies)
        if (streq(draft_image_name(d), "traefik"))
            proxy_read_traefik(d, &t.own);
    has_default_rule = find(&t.own, "providers.docker.", "defaultrule") != NULL && exposes_all(&t);
    NAME_MAP_FOREACH (struct draft, d, &p->proxies)
        read_labels(&t, d);
    NAME_MAP_FOREACH (struct draft, d, &p->services)
        if (read_labels(&t, d) || (has_default_rule && !d->is_server && !d->is_job))
            name_set_add(&enabled, d->node->key);
    BELOW_FOREACH (label, &t, &t.labels, "traefik.http.routers.") {
        const char *name = name_map_name(label),
                   *end = strchrnul(name + strlen("traefik.http.routers."), '.'),
                   *prefix = project_text(p, "%.*s.", (int)(end - name), name);

        if (name_set_add(&routers, prefix))
            add_router(&t, prefix, label);
    }
    NAME_SET_FOREACH (name, &enabled) {
        struct draft *d = name_map_get(&p->services, name->name);

        if (name_map_count(&d->routes) == 0 && !d->is_offline)
            add_default_router(&t, d);
        if (name_map_count(&d->routes) == 0 && !d->is_offline)
            draft_note(d, NOTE_BLOCKER, d->node->at,
                       "no label has a URL of %s: convert with --publish=%s:PORT=URL", name->name,
                       name->name);
    }
    name_map_done(&t.labels, NULL);
    name_map_done(&t.own, NULL);
}
