/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/route.h"

#include "fleetctl/credentials/logins.h"
#include "units/publish.h"

void route_refuse(struct draft *d, struct position at, const char *format, ...)
{
    va_list ap;

    va_start(ap, format);
    draft_note(d, NOTE_BLOCKER, at, "%s stays offline, because %s", d->node->key,
               project_keep(d->project, notation_vformat(d->project->notation, format, ap)));
    va_end(ap);
    d->is_offline = true;
}

void route_add(struct draft *d, const struct route *route)
{
    struct project *p = d->project;
    struct route *own;

    if (name_map_count(&d->routes) >= PUBLISHED_URLS_MAX) {
        route_refuse(d, route->at, "it has more routes than the limit of %d", PUBLISHED_URLS_MAX);
        return;
    }
    own = NAME_MAP_ENSURE(&d->routes, project_text(p, "%zu", name_map_count(&d->routes)), struct route);
    *own = *route;
    own->host = project_lower(p, route->host);
    own->path =
        project_text(p, "%.*s", (int)(strlen(route->path) - str_has_suffix(route->path, "/")), route->path);
    p->needs_proxies = true;
}

/* A visitor must pass both of two allow-lists in Traefik, but only one of two lines here. */
static void add_guard(struct draft *d, struct route *route, const char *guard)
{
    for (size_t i = 0; i < route->guard_count; i++)
        if (strncmp(route->guards[i], guard, strcspn(guard, "=")) == 0) {
            if (!streq(route->guards[i], guard))
                route_refuse(d, route->at, "a route has two allow-lists or two passwords: join them");
            return;
        }
    route->guards[route->guard_count++] = guard;
}

static void split_items(const char *text, const char *separators, struct strlist *ret)
{
    for (; *(text += strspn(text, separators)) != '\0'; text += strcspn(text, separators))
        strlist_take(ret, xstrndup(text, strcspn(text, separators)));
}

void route_allow(struct draft *d, struct route *route, const char *ranges)
{
    _cleanup_(strlist_done) struct strlist items = {0};

    split_items(ranges, ", \n", &items);
    if (items.count == 0 || items.items[0][0] == '/' ||
        ranges[strspn(ranges, DIGITS "abcdefABCDEF.:/, \n")] != '\0')
        route_refuse(d, route->at,
                     "its allow-list is empty, or has more than addresses: is a variable not set?");
    else
        add_guard(
            d, route,
            project_text(d->project, "PublishAllow=%s", project_keep(d->project, strlist_join(&items, " "))));
}

/* A value that is no hash would count as a password in clear text, and so must not be passed on. */
void route_ask_password(struct draft *d, struct route *route, const char *users)
{
    struct project *p = d->project;
    _cleanup_(strlist_done) struct strlist items = {0};
    const char *value, *name = NULL;
    bool is_usable;

    split_items(users, ", \n", &items);
    is_usable = items.count > 0;
    for (size_t i = 0; i < items.count; i++)
        is_usable = is_usable && login_kind_of(items.items[i]) == LOGIN_HASH;
    value = is_usable ? project_text(p, "%s\n", project_keep(p, strlist_join(&items, "\n"))) : NULL;
    NAME_MAP_FOREACH (struct project_credential, credential, &p->credentials)
        if (str_has_prefix(name_map_name(credential), "publish.") &&
            streq(credential->value ?: credential->hint,
                  value ?: project_text(p, "USER:PASSWORD of %s", d->name)))
            name = name_map_name(credential) + strlen("publish.password.");
    if (name == NULL) {
        name = project_name(p, "password", d->node->key);
        *NAME_MAP_ENSURE(&p->credentials, project_text(p, "publish.password.%s", name),
                         struct project_credential) =
            (struct project_credential){.service = d,
                                        .at = route->at,
                                        .target = "the password of its route",
                                        .outline = "***",
                                        .value = value,
                                        .hint = project_text(p, "USER:PASSWORD of %s", d->name)};
    }
    if (!is_usable)
        draft_note(d, NOTE_BLOCKER, route->at,
                   "%s stays offline until it has a new password, because the proxies read only hashes of "
                   "crypt(3), such as bcrypt with a cost of up to 12, and no file of users: set the "
                   "credential publish.password.%s",
                   d->node->key, name);
    add_guard(d, route, project_text(p, "PublishPassword=%s", name));
}
