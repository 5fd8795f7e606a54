/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/health/target.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "units/text.h"

#define NAME_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_"

static const char *check_characters(const char *url)
{
    if (strlen(url) >= HEALTH_URL_MAX - 1)
        return "the address is too long";
    for (const char *p = url; *p != '\0'; p++)
        if ((unsigned char)*p <= ' ' || (unsigned char)*p >= 0x7f || strchr("\"\\", *p) != NULL)
            return "write the address without blanks and quotes, and percent-encode special characters";
    return NULL;
}

static bool is_local_name_or_address(const char *host)
{
    struct in6_addr address;

    return streq(host, "localhost") || inet_pton(AF_INET, host, &address) == 1 ||
           inet_pton(AF_INET6, host, &address) == 1;
}

/* 'open' has the characters that begin a part which is only known later. */
static const char *parse_authority(struct health_target *t, const char *open)
{
    const bool has_brackets = t->authority[0] == '[';
    const char *host = t->authority + has_brackets;
    const size_t host_size = strcspn(host, has_brackets ? "]" : ":");
    const char *port = host + host_size;

    if (has_brackets && *port++ != ']')
        return "expected ] after the IPv6 address";
    snprintf(t->host, sizeof t->host, "%.*s", (int)host_size, host);
    if (*open != '\0' && t->host[0] == '$')
        return NULL;
    if (!is_local_name_or_address(t->host))
        return "the host must be localhost or an IP address; for a host name, use `ExecHealthCheck=`";
    t->port = 80;
    if (*port == '\0')
        return t->is_http ? NULL : "expected a port, as in tcp://localhost:5432";
    if (*port++ == ':' && (strpbrk(port, open) != NULL ||
                           (text_number(port, port + strlen(port), 65535, &t->port) && t->port > 0)))
        return NULL;
    return "expected a port from 1 to 65535";
}

static const char *parse(const char *url, const char *open, struct health_target *ret)
{
    const char *problem, *path;

    *ret = (struct health_target){.is_http = str_has_prefix(url, "http://")};
    if (str_has_prefix(url, "https://"))
        return "HTTPS is not supported; use `ExecHealthCheck=curl --fail URL`";
    if (!ret->is_http && !str_has_prefix(url, "tcp://"))
        return "expected http://localhost:PORT/PATH or tcp://localhost:PORT; for a command, use "
               "`ExecHealthCheck=`";
    problem = check_characters(url);
    if (problem != NULL)
        return problem;
    url = strchr(url, '/') + 2;
    path = url + strcspn(url, "/?#");
    snprintf(ret->authority, sizeof ret->authority, "%.*s", (int)(path - url), url);
    snprintf(ret->path, sizeof ret->path, "%s%.*s", *path == '/' ? "" : "/", (int)strcspn(path, "#"), path);
    if (!ret->is_http && !streq(ret->path, "/"))
        return "a TCP check has no path";
    return parse_authority(ret, open);
}

const char *health_target_parse(const char *url, struct health_target *ret)
{
    return parse(url, "", ret);
}

const char *health_target_check(const char *url)
{
    struct health_target target;

    return parse(url, "$%", &target);
}

int health_target_expand(const char *url, char *(*lookup)(const char *name), char **ret, struct err *err)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};

    while (*url != '\0') {
        const bool has_braces = str_has_prefix(url, "${");
        const char *begin = url + 1 + has_braces;
        const size_t size = *url == '$' ? strspn(begin, NAME_CHARACTERS) : 0;
        _cleanup_(freep) char *name = NULL;
        const char *value;

        if (size == 0 || (has_braces && begin[size] != '}')) {
            strbuf_add_bytes(&text, url, 1);
            url += str_has_prefix(url, "$$") ? 2 : 1;
            continue;
        }
        name = xstrndup(begin, size);
        value = lookup(name);
        if (value == NULL)
            return err_set(err, -ENOENT, "$%s is not set", name);
        strbuf_add(&text, value);
        url = begin + size + has_braces;
    }
    *ret = strbuf_take(&text);
    return 0;
}

unsigned health_response_status(const char *line)
{
    const char *digits = line + strcspn(line, " \r\n");
    unsigned status;

    if (!str_has_prefix(line, "HTTP/") || *digits++ != ' ')
        return 0;
    return text_number(digits, digits + strcspn(digits, " \r\n"), 999, &status) ? status : 0;
}

enum health_response health_response_judge(const char *text, const char **ret_line)
{
    for (*ret_line = text; strchr(*ret_line, '\n') != NULL;) {
        const unsigned status = health_response_status(*ret_line);
        const char *end = strstr(*ret_line, "\r\n\r\n");

        if (status < 100 || status >= 200)
            return status >= 200 && status < 400 ? HEALTH_RESPONSE_GOOD : HEALTH_RESPONSE_BAD;
        if (end == NULL)
            break;
        *ret_line = end + 4;
    }
    return HEALTH_RESPONSE_INCOMPLETE;
}
