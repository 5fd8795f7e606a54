/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/prefix/shared.h"

#include <ctype.h>

#include "base/alloc.h"
#include "units/prefix/names.h"
#include "units/text.h"

static bool is_in_name(char c)
{
    return isalnum((unsigned char)c) || c == '-' || c == '.';
}

static bool follows(const char *line, const char *at, const char *text)
{
    return (size_t)(at - line) >= strlen(text) && strncasecmp(at - strlen(text), text, strlen(text)) == 0;
}

/* The size of 'name' if the text begins with this whole name; otherwise 0. */
static size_t match(const char *at, const char *name)
{
    return strncasecmp(at, name, strlen(name)) == 0 && !is_in_name(at[strlen(name)]) ? strlen(name) : 0;
}

static char *url_at(const struct shared_view *view, const char *line, const char *at, bool *ret_is_certain)
{
    NAME_SET_FOREACH (url, &view->urls)
        if (match(at, url->name) > 0 && !follows(line, at, "@")) {
            *ret_is_certain = follows(line, at, "://");
            return xasprintf("%s is the URL of the original application: override it", url->name);
        }
    return NULL;
}

static char *port_at(const struct shared_view *view, const char *line, const char *at, bool *ret_is_certain)
{
    const size_t loopback = match(at, "localhost") ?: match(at, "127.0.0.1") ?: match(at, "[::1]");
    const size_t size =
        loopback > 0 && !view->has_own_network ? loopback : match(at, "host.containers.internal");
    _cleanup_(freep) char *port = NULL;

    if (size == 0)
        return NULL;
    if (at[size] != ':')
        return follows(line, at, "host=") || follows(line, at, "-h ") || follows(line, at, "@")
                   ? xasprintf("the original application uses %.*s, too: if that is its server, override it",
                               (int)size, at)
                   : NULL;
    port = xstrndup(at + size + 1, strspn(at + size + 1, "0123456789"));
    if (port[0] == '\0' || text_has_word(view->own_ports, port))
        return NULL;
    *ret_is_certain = name_set_has(&view->ports, port);
    return xasprintf("%.*s:%s %s the original application: use the variables of Needs=, or override it",
                     (int)size, at, port, *ret_is_certain ? "is a port of" : "may be shared with");
}

/* Other directories have programs and settings, or are the paths of URLs. */
static char *path_at(const struct shared_view *view, const char *at)
{
    static const char *const roots[] = {"/backup", "/backups", "/data", "/home", "/media", "/mnt",
                                        "/opt",    "/root",    "/run",  "/srv",  "/var"};

    for (size_t i = 0; i < ARRAY_SIZE(roots); i++) {
        _cleanup_(freep) char *path =
            match(at, roots[i]) > 0 ? xstrndup(at, strcspn(at, " \t\r\"';:,=)")) : NULL;

        if (path != NULL && strstr(path, view->prefix) == NULL && !prefix_has_implied(path))
            return xasprintf("the original application uses %.200s, too: if that has its data, override it",
                             path);
    }
    return NULL;
}

char *shared_find(const struct shared_view *view, const char *line, bool is_in_container,
                  bool *ret_is_certain)
{
    _cleanup_(freep) char *first = NULL;

    *ret_is_certain = false;
    for (const char *at = line; *at != '\0'; at++) {
        _cleanup_(freep) char *found = NULL;

        /* A dash may begin the default of ${NAME:-VALUE}. */
        if (at > line && (is_in_name(at[-1]) || at[-1] == '}') && !follows(line, at, ":-"))
            continue;
        found = url_at(view, line, at, ret_is_certain) ?: port_at(view, line, at, ret_is_certain);
        if (*ret_is_certain)
            return TAKE_PTR(found);
        if (first == NULL)
            first = TAKE_PTR(found);
        if (first == NULL && *at == '/' && at > line && !is_in_container) /* The first word is a program. */
            first = path_at(view, at);
    }
    return TAKE_PTR(first);
}
