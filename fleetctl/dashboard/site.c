/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/dashboard/site.h"

#include <ctype.h>
#include <strings.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/parse.h"
#include "base/str.h"
#include "fleetctl/client/endpoint.h"

#define UNIX_PREFIX "unix:"

static bool parse_port(const char *text, uint16_t *ret)
{
    unsigned port;

    if (strlen(text) > 5 || parse_unsigned(text, 0, UINT16_MAX, &port) < 0)
        return false;
    *ret = (uint16_t)port;
    return true;
}

/* Returns what follows the name of the loopback address at the start of 'text', or NULL. */
static const char *after_loopback(const char *text)
{
    static const char *const names[] = {"127.0.0.1", "localhost", "[::1]"};

    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (strncasecmp(text, names[i], strlen(names[i])) == 0)
            return text + strlen(names[i]);
    return NULL;
}

/* A browser writes an origin in lower case, and without the default port and the path. */
static int parse_origin(const char *url, struct dashboard_site *site, struct err *err)
{
    _cleanup_(endpoint_done) struct endpoint parsed = {0};
    const char *default_port;

    if (strchr(url, ',') != NULL || endpoint_parse(url, &parsed, NULL) < 0 || parsed.socket != NULL)
        return err_set(err, -EINVAL, "--origin: \"%s\" is not a URL like https://fleet.example.org", url);
    default_port = parsed.tls ? ":443" : ":80";
    site->origin = xasprintf("%s://%s", parsed.tls ? "https" : "http", parsed.host_port);
    if (str_has_suffix(site->origin, default_port))
        site->origin[strlen(site->origin) - strlen(default_port)] = '\0';
    for (char *p = site->origin; *p != '\0'; p++)
        *p = (char)tolower((unsigned char)*p);
    site->host = strchr(site->origin, '/') + 2;
    return 0;
}

int dashboard_site_parse(const char *listen, const char *origin, struct dashboard_site *ret, struct err *err)
{
    const char *rest;

    *ret = (struct dashboard_site){0};
    if (listen != NULL && str_has_prefix(listen, UNIX_PREFIX)) {
        if (origin == NULL)
            return err_set(err, -EINVAL,
                           "--listen=unix:PATH needs --origin=URL, the address of your proxy in the browser");
        ret->socket = xstrdup(listen + strlen(UNIX_PREFIX));
        return parse_origin(origin, ret, err);
    }
    if (origin != NULL)
        return err_set(err, -EINVAL, "--origin needs --listen=unix:PATH");
    if (listen == NULL)
        return 0;
    rest = listen[0] != '[' ? after_loopback(listen) : NULL;
    if (!parse_port(rest != NULL && rest[0] == ':' ? rest + 1 : listen, &ret->port))
        return err_set(err, -EINVAL,
                       "--listen: \"%s\" is neither a port of 127.0.0.1 nor unix:PATH. For other computers, "
                       "use --tunnel there, or a proxy with a login in front of unix:PATH",
                       listen);
    return 0;
}

void dashboard_site_done(struct dashboard_site *site)
{
    free(site->socket);
    free(site->origin);
    *site = (struct dashboard_site){0};
}

bool dashboard_site_has_host(const struct dashboard_site *site, const char *host)
{
    const char *rest;
    uint16_t port;

    if (host == NULL)
        return false;
    if (site->socket != NULL)
        return strcasecmp(host, site->host) == 0;
    rest = after_loopback(host);
    return rest != NULL && (rest[0] == '\0' || (rest[0] == ':' && parse_port(rest + 1, &port)));
}

bool dashboard_site_has_origin(const struct dashboard_site *site, const char *host, const char *origin)
{
    if (site->socket != NULL)
        return streq(origin, site->origin);
    return str_has_prefix(origin, "http://") && strcasecmp(origin + strlen("http://"), host) == 0;
}
