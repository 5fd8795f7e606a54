/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/publish.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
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

static const char *read_url(const char *text, struct published_url *ret)
{
    const char *name, *path;
    size_t size;

    ret->is_https = str_has_prefix(text, "https://");
    if (!ret->is_https && !str_has_prefix(text, "http://"))
        return "expected a URL that begins with https:// or http://";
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
        if (rules->urls[i].is_https == url->is_https && streq(rules->urls[i].name, url->name) &&
            streq(rules->urls[i].path, url->path))
            return "the URL is published twice";
    if (rules->count == PUBLISHED_URLS_MAX)
        return "a unit publishes at most " TEXT_OF_VALUE(PUBLISHED_URLS_MAX) " URLs";
    return NULL;
}

static void url_done(struct published_url *url)
{
    free(url->name);
    free(url->path);
    free(url->port_name);
}

const char *publish_parse(struct requirements *r, const char *value)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    struct published_url url = {0};
    const char *why;

    xfleet_split_words(value, &words);
    if (words.count == 0) {
        publish_done(&r->publish);
        return NULL;
    }
    url.port_name = to_lower(xstrdup(words.count > 1 ? words.items[1] : ""));
    if (words.count > 2 || url.port_name[strspn(url.port_name, LABEL_CHARACTERS)] != '\0')
        why = "expected one URL and at most one port name, as in Publish=https://example.com/api admin";
    else
        why = read_url(words.items[0], &url) ?: check_addition(&r->publish, &url);
    if (why != NULL) {
        url_done(&url);
        return why;
    }
    GROW(r->publish.urls, r->publish.capacity, r->publish.count + 1);
    r->publish.urls[r->publish.count++] = url;
    return NULL;
}

void publish_done(struct publish_rules *rules)
{
    for (size_t i = 0; i < rules->count; i++)
        url_done(&rules->urls[i]);
    free(rules->urls);
    *rules = (struct publish_rules){0};
}

char *published_url_text(const struct published_url *url)
{
    return xasprintf("%s://%s%s", url->is_https ? "https" : "http", url->name,
                     streq(url->path, "/") ? "" : url->path);
}

unsigned published_url_port(const struct published_url *url, const struct service_rules *service)
{
    const bool is_named = url->port_name[0] != '\0';
    unsigned first = 0;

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

        if (published_url_port(url, &r->service) == 0)
            return err_set(err, -EINVAL,
                           "Publish=%s: the unit announces no TCP port%s%.32s; add Announce=NAME:PORT", text,
                           url->port_name[0] != '\0' ? " named " : "", url->port_name);
    }
    return 0;
}
