/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/publish.h"

#include <arpa/inet.h>
#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <strings.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/name.h"
#include "units/notation.h"
#include "units/requirements.h"
#include "units/text.h"

#define DIGITS             "0123456789"
#define LABEL_CHARACTERS   "abcdefghijklmnopqrstuvwxyz-" DIGITS
#define SEGMENT_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZ._~" LABEL_CHARACTERS
#define LABEL_MAX          63

static char *to_lower(char *text)
{
    for (char *c = text; *c != '\0'; c++)
        *c = (char)tolower((unsigned char)*c);
    return text;
}

/* RFC 1123, section 2.1. These checks return what is wrong, or NULL. */
static const char *check_name(const char *name)
{
    if (strlen(name) > PUBLISHED_NAME_MAX)
        return "a name has at most " TEXT_OF_VALUE(PUBLISHED_NAME_MAX) " characters";
    if (strchr(name, ':') != NULL)
        return "the URL cannot have a port, because the proxy listens on 80 and 443";
    for (const char *c = name; *c != '\0'; c++)
        if ((unsigned char)*c >= 0x80)
            return "write an international name in its ASCII form, with \"xn--\", which idn2(1) prints";
    for (const char *label = str_has_prefix(name, "*.") ? name + 2 : name;;) {
        const size_t size = strspn(label, LABEL_CHARACTERS);

        if (size == 0 || size > LABEL_MAX || label[0] == '-' || label[size - 1] == '-' ||
            (label[size] != '.' && label[size] != '\0'))
            return "expected a DNS name: labels of 1 to 63 ASCII letters, digits and inner \"-\", with dots "
                   "between them";
        if (label[size] == '\0')
            return strspn(label, DIGITS) == size ? "expected a DNS name, not an IP address" : NULL;
        label += size + 1;
    }
}

static const char *check_path(const char *path)
{
    if (strlen(path) > PUBLISHED_PATH_MAX)
        return "a path has at most " TEXT_OF_VALUE(PUBLISHED_PATH_MAX) " characters";
    if (path[strspn(path, "/" SEGMENT_CHARACTERS)] != '\0')
        return "a path has only ASCII letters, digits and \"/._~-\"";
    for (const char *slash = strchr(path, '/'); slash != NULL; slash = strchr(slash + 1, '/'))
        if (slash[1] != '\0' && strspn(slash + 1, ".") == strcspn(slash + 1, "/"))
            return "a path cannot have an empty segment, \".\" or \"..\"";
    return NULL;
}

static const char *read_tcp_url(const char *name, struct published_url *ret)
{
    const char *colon = strrchr(name, ':');

    if (colon == NULL || colon[1] == '0' ||
        !text_number(colon + 1, strchr(colon, '\0'), UINT16_MAX, &ret->entry_port))
        return "expected a name and a port from 1 to 65535, without a path, as in "
               "`Publish=tcp://git.example.com:2222`";
    if (ret->entry_port == 80 || ret->entry_port == 443)
        return "the proxies serve HTTP on the ports 80 and 443: choose another port";
    ret->name = to_lower(xstrndup(name, (size_t)(colon - name)));
    ret->path = xstrdup("/");
    if (strpbrk(ret->name, "*:") != NULL)
        return "expected a DNS name, not a wildcard or an IP address";
    return check_name(ret->name);
}

static const char *read_url(const char *text, struct published_url *ret)
{
    const char *name, *path;
    size_t size;

    if (str_has_prefix(text, PUBLISH_TCP_PREFIX))
        return read_tcp_url(text + strlen(PUBLISH_TCP_PREFIX), ret);
    if (str_has_prefix(text, "udp://"))
        return "the proxies do not forward UDP: let the unit listen on its own host";
    ret->is_https = str_has_prefix(text, "https://");
    if (!ret->is_https && !str_has_prefix(text, "http://"))
        return "expected a URL that begins with https://, http:// or tcp://";
    name = strchr(text, '/') + 2;
    path = strchrnul(name, '/');
    size = strlen(path) - str_has_suffix(path, "/");
    ret->name = to_lower(xstrndup(name, (size_t)(path - name)));
    ret->path = size > 0 ? xstrndup(path, size) : xstrdup("/");
    return check_name(ret->name) ?: check_path(path);
}

static const char *check_addition(const struct publish_rules *rules, const struct published_url *url)
{
    for (size_t i = 0; i < rules->count; i++)
        if (rules->urls[i].is_https == url->is_https && published_urls_have_same_place(&rules->urls[i], url))
            return url->entry_port != 0 ? "the port is published twice" : "the URL is published twice";
    if (rules->count == PUBLISHED_URLS_MAX)
        return "a unit publishes at most " TEXT_OF_VALUE(PUBLISHED_URLS_MAX) " URLs";
    return NULL;
}

static void url_done(struct published_url *url)
{
    free(url->name);
    free(url->path);
    free(url->port_name);
    free(url->redirect);
}

static void remove_urls(struct publish_rules *rules)
{
    while (rules->count > 0)
        url_done(&rules->urls[--rules->count]);
}

/* Takes over the texts of 'url'. */
static const char *add_url(struct publish_rules *rules, struct published_url *url, const char *fault)
{
    const bool is_http = url->entry_port == 0 && url->redirect == NULL;
    size_t index = rules->count;

    if (fault != NULL || (fault = check_addition(rules, url)) != NULL) {
        url_done(url);
        return fault;
    }
    GROW(rules->urls, rules->capacity, rules->count + 1);
    for (; is_http && index > 0 && rules->urls[index - 1].entry_port != 0; index--)
        rules->urls[index] = rules->urls[index - 1];
    rules->urls[index] = *url;
    rules->count++;
    return NULL;
}

const char *publish_parse(struct requirements *r, const char *value)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    struct published_url url = {0};
    const char *why;

    xfleet_split_words(value, &words);
    if (words.count == 0) {
        remove_urls(&r->publish); /* The rules stay, for the URLs that follow. */
        return NULL;
    }
    url.port_name = to_lower(xstrdup(words.count > 1 ? words.items[1] : ""));
    if (words.count > 2 || url.port_name[strspn(url.port_name, LABEL_CHARACTERS)] != '\0')
        why = "expected one URL and at most one port name, as in `Publish=https://example.com/api admin`";
    else
        why = read_url(words.items[0], &url);
    if (url.entry_port != 0 && r->era < REQUIREMENTS_REACH)
        r->era = REQUIREMENTS_REACH;
    return add_url(&r->publish, &url, why);
}

/* ---- PublishAllow= and PublishPassword= ---- */

static const char *const rule_words[PROXY_RULE_COUNT] = {[PROXY_RULE_ALLOW] = "allow",
                                                         [PROXY_RULE_PASSWORD] = "password",
                                                         [PROXY_RULE_REDIRECT] = "redirect",
                                                         [PROXY_RULE_TCP] = "tcp",
                                                         [PROXY_RULE_CLOSED] = "closed"};

const char *proxy_rule_word(enum proxy_rule rule)
{
    return rule_words[rule];
}

const char *proxy_rule_option(enum proxy_rule rule)
{
    static const char *const options[PROXY_RULE_COUNT] = {[PROXY_RULE_ALLOW] = "PublishAllow",
                                                          [PROXY_RULE_PASSWORD] = "PublishPassword",
                                                          [PROXY_RULE_REDIRECT] = "PublishRedirect"};

    assert(options[rule] != NULL);
    return options[rule];
}

static void remove_guards(struct publish_rules *rules, enum proxy_rule kind)
{
    size_t kept = 0;

    for (size_t i = 0; i < rules->guard_count; i++)
        if (rules->guards[i].kind != kind) {
            rules->guards[kept++] = rules->guards[i];
        } else {
            free(rules->guards[i].path);
            free(rules->guards[i].value);
        }
    rules->guard_count = kept;
}

/* An address with bits behind its prefix is refused, because its author may have meant one host. */
static bool is_network(const char *word)
{
    const char *slash = strchrnul(word, '/');
    _cleanup_(freep) char *address = xstrndup(word, (size_t)(slash - word));
    const bool is_ipv6 = strchr(address, ':') != NULL;
    const unsigned bits = is_ipv6 ? 128 : 32;
    unsigned prefix = bits;
    unsigned char bytes[sizeof(struct in6_addr)];

    if (inet_pton(is_ipv6 ? AF_INET6 : AF_INET, address, bytes) != 1 ||
        (*slash != '\0' && (strlen(slash) > strlen("/128") || (slash[1] == '0' && slash[2] != '\0') ||
                            !text_number(slash + 1, strchr(slash, '\0'), bits, &prefix))))
        return false;
    for (unsigned bit = prefix; bit < bits; bit++)
        if (bytes[bit / 8] & (0x80 >> bit % 8))
            return false;
    return true;
}

static const char *check_networks(const struct strlist *words)
{
    for (size_t i = 0; i < words->count; i++)
        if (!is_network(words->items[i]))
            return "expected IP addresses or networks, as in `PublishAllow=/admin 192.0.2.0/24 2001:db8::1`; "
                   "a "
                   "network has no bits behind its prefix";
    if (words->count > PUBLISHED_NETWORKS_MAX)
        return "a line has at most " TEXT_OF_VALUE(PUBLISHED_NETWORKS_MAX) " networks";
    return words->count > 0 ? NULL : "expected IP addresses or networks behind the path";
}

static const char *check_password_name(const struct strlist *words)
{
    const char *name = words->count == 1 ? words->items[0] : "";

    if (name[0] == '\0' || strlen(name) > LABEL_MAX || name[strspn(name, "_" LABEL_CHARACTERS)] != '\0')
        return "expected one name of lower-case letters, digits and \"_-\", as in `PublishPassword=/admin "
               "staff`; the "
               "credential " PUBLISH_PASSWORD_PREFIX "staff then has the lines USER:PASSWORD";
    return NULL;
}

static const char *add_guard(struct publish_rules *rules, enum proxy_rule kind, const char *path,
                             const char *value)
{
    for (size_t i = 0; i < rules->guard_count; i++) {
        struct publish_guard *guard = &rules->guards[i];
        _cleanup_(freep) char *before = NULL;

        if (guard->kind != kind || !streq(guard->path, path))
            continue;
        if (kind == PROXY_RULE_PASSWORD)
            return "the path has a password already: put all its users into one credential";
        before = guard->value;
        guard->value = xasprintf("%s,%s", before, value);
        return strlen(guard->value) > REQUIREMENTS_SIZE_MAX ? "the path has too many networks" : NULL;
    }
    if (rules->guard_count == PUBLISHED_GUARDS_MAX)
        return "a unit has at most " TEXT_OF_VALUE(PUBLISHED_GUARDS_MAX) " rules";
    GROW(rules->guards, rules->guard_capacity, rules->guard_count + 1);
    rules->guards[rules->guard_count++] = (struct publish_guard){kind, xstrdup(path), xstrdup(value)};
    return NULL;
}

/* A rule holds for every case of its path, so the path is kept in lower case. */
static const char *parse_guard(struct publish_rules *rules, enum proxy_rule kind, const char *line,
                               const char *(*check)(const struct strlist *words))
{
    const char *rest = line + (line[0] == '/' ? strcspn(line, " \t") : 0), *why;
    _cleanup_(freep) char *path =
                              rest > line ? to_lower(xstrndup(line, (size_t)(rest - line))) : xstrdup("/"),
                          *value = NULL;
    _cleanup_(strlist_done) struct strlist words = {0};

    if (line[0] == '\0') {
        remove_guards(rules, kind);
        return NULL;
    }
    xfleet_split_words(rest, &words);
    why = check_path(path) ?: check(&words);
    if (why != NULL)
        return why;
    if (path[1] != '\0' && str_has_suffix(path, "/"))
        path[strlen(path) - 1] = '\0';
    value = strlist_join(&words, ",");
    return add_guard(rules, kind, path, value);
}

const char *publish_parse_allow(struct requirements *r, const char *value)
{
    return parse_guard(&r->publish, PROXY_RULE_ALLOW, value, check_networks);
}

const char *publish_parse_password(struct requirements *r, const char *value)
{
    return parse_guard(&r->publish, PROXY_RULE_PASSWORD, value, check_password_name);
}

/* ---- PublishRedirect= ---- */

const char *publish_parse_redirect(struct requirements *r, const char *value)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    xfleet_split_words(value, &words);
    if (words.count == 0) {
        strlist_done(&r->publish.redirects);
        return NULL;
    }
    if (words.count > 2 || strpbrk(value, "/*") != NULL)
        return "expected www or a DNS name, and perhaps a published name as its target, as in "
               "`PublishRedirect=old.example.com`";
    for (size_t i = 0; i < words.count; i++) {
        const char *why = check_name(to_lower(words.items[i]));

        if (why != NULL)
            return why;
    }
    if (r->publish.redirects.count == PUBLISHED_URLS_MAX)
        return "a unit publishes at most " TEXT_OF_VALUE(PUBLISHED_URLS_MAX) " URLs";
    strlist_take(&r->publish.redirects, strlist_join(&words, " "));
    return NULL;
}

/* The URL of Publish= with this name, or with the first name. https is preferred. */
static const struct published_url *find_target(const struct publish_rules *rules, const char *name)
{
    const struct published_url *found = NULL;

    for (const struct published_url *url = rules->urls; url < rules->urls + rules->count; url++)
        if (url->redirect == NULL && url->entry_port == 0 && url->name[0] != '*' &&
            streq(url->name, name ?: rules->urls[0].name) &&
            (found == NULL || url->is_https > found->is_https))
            found = url;
    return found;
}

static const char *add_redirect(struct publish_rules *rules, const char *line)
{
    const char *blank = strchr(line, ' ');
    const struct published_url *to = find_target(rules, blank != NULL ? blank + 1 : NULL);
    _cleanup_(freep) char *word = xstrndup(line, strcspn(line, " "));
    struct published_url url = {0};
    const char *fault = NULL;

    if (to == NULL)
        return "its target must be a name of the unit's `Publish=` with HTTP, and no wildcard";
    url =
        (struct published_url){.is_https = to->is_https,
                               .name = !streq(word, "www")                ? xstrdup(word)
                                       : str_has_prefix(to->name, "www.") ? xstrdup(to->name + strlen("www."))
                                                                          : xasprintf("www.%s", to->name),
                               .path = xstrdup("/"),
                               .port_name = xstrdup(to->port_name),
                               .redirect = xasprintf("%s://%s", to->is_https ? "https" : "http", to->name)};
    for (size_t i = 0; i < rules->count; i++)
        if (rules->urls[i].entry_port == 0 && streq(rules->urls[i].name, url.name) &&
            (streq(rules->urls[i].path, "/") || streq(url.name, to->name)))
            fault = "the unit publishes or redirects that name already";
    return add_url(rules, &url, fault ?: check_name(url.name));
}

/* Without a URL, as in a staging copy that has none, there is nothing to redirect to. */
void publish_add_redirects(struct publish_rules *rules)
{
    for (size_t i = 0; i < rules->redirects.count && rules->count > 0 && rules->redirect_fault == NULL; i++)
        rules->redirect_fault = add_redirect(rules, rules->redirects.items[i]);
}

/* ---- all rules ---- */

/* A later version may have further words. */
const char *publish_parse_proxy_rules(struct requirements *r, const char *value)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    if (value[strspn(value, "abcdefghijklmnopqrstuvwxyz- \t")] !=
        '\0') /* A later version may have more kinds. */
        return "expected kinds of rules, as in `ProxyRules=allow password redirect`";
    xfleet_split_words(value, &words);
    if (words.count == 0)
        r->publish.served = 0;
    for (enum proxy_rule rule = 0; rule < PROXY_RULE_COUNT; rule++)
        if (strlist_has(&words, rule_words[rule]))
            r->publish.served |= 1u << rule;
    return NULL;
}

unsigned publish_rules_used(const struct publish_rules *rules)
{
    unsigned used = rules->redirects.count > 0 ? 1u << PROXY_RULE_REDIRECT : 0;

    for (size_t i = 0; i < rules->guard_count; i++)
        used |= 1u << rules->guards[i].kind;
    for (size_t i = 0; i < rules->count; i++)
        used |= rules->urls[i].entry_port != 0 ? 1u << PROXY_RULE_TCP : 0;
    return used;
}

/* A TCP connection has neither a path nor a login that a proxy could read. */
static bool guards_url(const struct publish_guard *guard, const struct published_url *url)
{
    if (url->entry_port != 0)
        return guard->kind == PROXY_RULE_ALLOW && streq(guard->path, "/");
    return published_path_is_within(guard->path, url->path) ||
           published_path_is_within(url->path, guard->path);
}

static bool guards_a_url(const struct publish_rules *rules, const struct publish_guard *guard)
{
    for (size_t i = 0; i < publish_own_count(rules); i++)
        if (guards_url(guard, &rules->urls[i]))
            return true;
    return false;
}

int publish_check_rules(const struct publish_rules *rules, const struct notation *notation, struct err *err)
{
    _cleanup_(freep) char *fault = notation_text(notation, rules->redirect_fault);

    if (fault != NULL)
        return notation_refuse(notation, err, "`PublishRedirect=`: %s", fault);
    for (size_t i = 0; i < rules->guard_count && rules->count > 0; i++) {
        const struct publish_guard *guard = &rules->guards[i];

        if (guards_a_url(rules, guard))
            continue;
        if (rules->urls[0].entry_port != 0)
            return notation_refuse(notation, err,
                                   "`%s=` protects nothing, because the unit publishes only TCP ports: use "
                                   "`PublishAllow=` without a path",
                                   proxy_rule_option(guard->kind));
        return notation_refuse(
            notation, err,
            "`%s=%s` protects nothing, because no `Publish=` of the unit has that path: write the "
            "whole path, as in the URL",
            proxy_rule_option(guard->kind), guard->path);
    }
    return 0;
}

const char *publish_parse_serves_sites(struct requirements *r, const char *value)
{
    r->publish.serves_sites = xfleet_is_true(value);
    return r->publish.serves_sites || xfleet_is_false(value) ? NULL : "expected yes or no";
}

void publish_done(struct publish_rules *rules)
{
    remove_urls(rules);
    remove_guards(rules, PROXY_RULE_ALLOW);
    remove_guards(rules, PROXY_RULE_PASSWORD);
    free(rules->urls);
    free(rules->guards);
    strlist_done(&rules->redirects);
    *rules = (struct publish_rules){0};
}

const char *published_url_scheme(const struct published_url *url)
{
    if (url->entry_port != 0)
        return "tcp";
    return url->is_https ? "https" : "http";
}

char *published_url_text(const struct published_url *url)
{
    if (url->entry_port != 0)
        return xasprintf(PUBLISH_TCP_PREFIX "%s:%u", url->name, url->entry_port);
    return xasprintf("%s://%s%s", published_url_scheme(url), url->name,
                     streq(url->path, "/") ? "" : url->path);
}

char *published_url_key(const struct published_url *url)
{
    return url->entry_port != 0 ? xasprintf(":%u", url->entry_port) : xstrdup(url->name);
}

char *published_url_place(const struct published_url *url)
{
    _cleanup_(freep) char *key = published_url_key(url);

    return xasprintf("%s%s", key, url->path);
}

bool published_urls_have_same_place(const struct published_url *a, const struct published_url *b)
{
    if (a->entry_port != 0 || b->entry_port != 0)
        return a->entry_port == b->entry_port;
    return streq(a->name, b->name) && streq(a->path, b->path);
}

size_t publish_own_count(const struct publish_rules *rules)
{
    size_t count = 0;

    while (count < rules->count && rules->urls[count].redirect == NULL)
        count++;
    return count;
}

const struct published_url *publish_find_entry_port(const struct publish_rules *rules, unsigned port)
{
    for (size_t i = 0; i < rules->count && port != 0; i++)
        if (rules->urls[i].entry_port == port)
            return &rules->urls[i];
    return NULL;
}

/* The first of several ports is no default, because a wrong guess could open a database to the internet. */
static unsigned default_tcp_port(const struct published_url *url, const struct service_rules *service)
{
    unsigned only = 0;

    if (service_names_port(service, url->entry_port, false))
        return url->entry_port;
    for (size_t i = 0; i < service->port_count; i++) {
        if (!service->ports[i].udp && only != 0 && only != service->ports[i].port)
            return 0;
        only = service->ports[i].udp ? only : service->ports[i].port;
    }
    return only;
}

unsigned published_url_port(const struct published_url *url, const struct service_rules *service)
{
    const bool is_named = url->port_name[0] != '\0';
    unsigned first = 0, number;

    if (url->entry_port != 0 && !is_named)
        return default_tcp_port(url, service);
    if (url->entry_port != 0 &&
        text_number(url->port_name, strchr(url->port_name, '\0'), UINT16_MAX, &number))
        return service_names_port(service, number, false) ? number : 0;
    for (size_t i = 0; i < service->port_count; i++) {
        const struct announced_port *port = &service->ports[i];

        if (!port->udp && streq(port->name, is_named ? url->port_name : "http"))
            return port->port;
        if (!port->udp && first == 0)
            first = port->port;
    }
    return is_named ? 0 : first;
}

int publish_check(const struct requirements *r, struct err *err)
{
    for (size_t i = 0; i < r->publish.count && !r->service.has_open_ports; i++) {
        const struct published_url *url = &r->publish.urls[i];
        _cleanup_(freep) char *text = published_url_text(url);

        if (published_url_port(url, &r->service) != 0)
            continue;
        if (url->entry_port != 0 && url->port_name[0] == '\0' && r->service.port_count > 1)
            return notation_refuse(r->notation, err,
                                   "`Publish=%s`: the unit announces several ports; write the name or number "
                                   "of a TCP port behind the URL",
                                   text);
        return notation_refuse(
            r->notation, err, "`Publish=%s`: the unit announces no TCP port%s%.32s; add `Announce=NAME:PORT`",
            text, url->port_name[0] != '\0' ? " named " : "", url->port_name);
    }
    return 0;
}

bool published_path_is_within(const char *path, const char *parent)
{
    const size_t size = streq(parent, "/") ? 0 : strlen(parent);

    return strncasecmp(path, parent, size) == 0 && (path[size] == '/' || path[size] == '\0');
}

bool publish_guards_path(const struct publish_rules *rules, enum proxy_rule kind, const char *path)
{
    for (size_t i = 0; i < rules->guard_count; i++)
        if (rules->guards[i].kind == kind && published_path_is_within(path, rules->guards[i].path))
            return true;
    return false;
}

static bool has_guard(const struct publish_rules *rules, const struct publish_guard *guard)
{
    for (size_t i = 0; i < rules->guard_count; i++)
        if (rules->guards[i].kind == guard->kind && streq(rules->guards[i].value, guard->value) &&
            published_path_is_within(guard->path, rules->guards[i].path))
            return true;
    return false;
}

char *publish_name_lost_guards(const struct publish_rules *before, const struct publish_rules *after,
                               bool with_changed)
{
    struct strbuf text = {0};

    for (size_t i = 0; i < before->guard_count && after->count > 0; i++) {
        const struct publish_guard *guard = &before->guards[i];
        const bool is_removed = !publish_guards_path(after, guard->kind, guard->path);

        if (is_removed || (with_changed && !has_guard(after, guard)))
            strbuf_addf(&text, "%s%s the %s= of the path %s", text.size > 0 ? ", and " : "",
                        is_removed ? "removes" : "changes", proxy_rule_option(guard->kind), guard->path);
    }
    return text.text;
}

const char *publish_certificate_fault(const char *state)
{
    if (streq(state, "pending"))
        return "no certificate yet";
    return streq(state, "expired") ? "its certificate has expired" : NULL;
}

void publish_add_proxy_parts(const char *loader, const struct unit_file *file, struct strlist *parts)
{
    UNIT_OPTION_FOREACH (option, file, "Unit", "PropagatesReloadTo") {
        _cleanup_(freep) char *names = unit_name_expand(loader, option->value);

        xfleet_split_words(names, parts);
    }
    strlist_add(parts, loader);
}
