/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/outside_hosts.h"

#include "base/parse.h"
#include "fleetctl/convert/networks.h"
#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/variables.h"

/* A name of the own project wins. */
static void need(struct draft *d, struct position at, const char *text, size_t size)
{
    struct project *p = d->project;
    const char *name = project_lower(p, project_keep(p, xstrndup(text, size)));

    if (!networks_is_own_name(d, name))
        networks_need(d, at, name);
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

/* Finds HOST:PORT, SCHEME://[USER@]HOST, "host=HOST" and "Server=HOST". */
static void find_in_texts(struct draft *d)
{
    enum { MARGIN = 8 }; /* Blanks that let the loop look back. */
    const char *text = project_text(d->project, "%*s%s", MARGIN, "", d->mentions.text ?: ""), *scheme = "";

    for (const char *c = text, *end; *(c += strcspn(c, HOST_CHARACTERS)) != '\0'; c = end) {
        const bool is_in_url = c[-1] == '@' || str_has_prefix(c - 3, "://");

        end = c + strspn(c, HOST_CHARACTERS);
        if (str_has_prefix(end, "://"))
            scheme = c;
        else if (c[-1] == '/' && end[strcspn(end, "@/ \n")] == '@')
            continue; /* A user's name. */
        else if ((is_in_url && is_host_of(scheme, c, end)) ||
                 (is_bare_host(c, end, c >= text + MARGIN + d->direct_size) &&
                  password_at(d->project, text, c) == 0))
            need(d, d->node->at, c, (size_t)(end - c));
    }
}

/* Finds DB_HOST=db. */
static void find_in_variables(struct draft *d)
{
    NAME_MAP_FOREACH (struct variable, variable, &d->environment) {
        const char *name = name_map_name(variable);
        const size_t size = strcspn(variable->value, ":");

        if (matches_any(name, "*HOST *_HOSTNAME *_HOSTS *_SERVER *_ADDR *_ADDRESS *host") &&
            !matches_any(name, "HOST VIRTUAL_* LETSENCRYPT_* *ALLOWED* *BIND* *LISTEN*") &&
            !str_has_prefix(variable->value + size, ":/"))
            need(d, variable->at, variable->value, size);
    }
}

void outside_hosts_need(struct draft *d)
{
    if (networks_shared(d) == NULL)
        return;
    find_in_variables(d);
    find_in_texts(d);
}
