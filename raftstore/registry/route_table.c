/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/route_table.h"

#include <assert.h>
#include <string.h>

#include "base/alloc.h"
#include "raftstore/registry/addresses.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/state.h"
#include "units/name.h"

/* The words of a claim. Sorted, the claims of one name and path are adjacent, and the best rank is first. */
enum { NAME, PATH, RANK, SCHEME, SERVICE, PORT, WORD_COUNT };

/* While a rollout changes the port, the route needs the number that the service address accepts longest. */
enum rank {
    RANK_STORED,
    RANK_INSTANCE, /* Its template has the next revision earlier. */
    RANK_RUNNING,
    RANK_WANTED, /* The address does not accept its ports yet. */
};

static void add_claims(const struct registry_unit *unit, const struct registry_content *content,
                       enum rank rank, struct strlist *keys)
{
    const struct requirements *r;

    if (content != unit->content && strstr(content->text, "Publish=") == NULL) /* Saves parsing it. */
        return;
    r = registry_requirements(unit, content);
    for (size_t i = 0; i < r->publish.count; i++) {
        const struct published_url *url = &r->publish.urls[i];
        const unsigned port = published_url_port(url, &r->service);
        _cleanup_(freep) char *service = service_name_of(unit->name);

        if (service != NULL)
            strlist_take(keys, xasprintf("%s %s %d %s %s %u", url->name, url->path, rank,
                                         url->is_https ? "https" : "http", service,
                                         r->service.has_open_ports ? 0 : port));
    }
}

void route_add_claims(const struct registry_unit *unit, struct strlist *keys)
{
    const bool is_instance = strchr(unit->name, '@') != NULL && !unit_name_is_template(unit->name);
    const struct registry_content *last = NULL;

    add_claims(unit, unit->content, is_instance ? RANK_INSTANCE : RANK_STORED, keys);
    if (registry_wanted_content(unit) != unit->content)
        add_claims(unit, registry_wanted_content(unit), RANK_WANTED, keys);
    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy))
        if (copy->content != NULL && copy->content != unit->content && copy->content != last) {
            add_claims(unit, copy->content, RANK_RUNNING, keys);
            last = copy->content;
        }
}

uint64_t registry_route_changes(const struct registry *registry)
{
    return registry->route_changes;
}

/* Only a path begins with "/", so the words cannot match in other columns. */
static bool table_has(const struct registry *registry, const char *scheme, const char *name, const char *path,
                      const char *service)
{
    const struct registry_credential *table = registry_credential(registry, CREDENTIAL_ROUTES);
    _cleanup_(freep) char *words = xasprintf("%s %s %s %s ", scheme, name, path, service);

    return registry_credential_is_set(table) &&
           memmem(table->value, table->size, words, strlen(words)) != NULL;
}

bool registry_has_route(const struct registry *registry, const struct published_url *url, const char *service)
{
    return table_has(registry, url->is_https ? "https" : "http", url->name, url->path, service);
}

/* 'claims' have the same name and path. Adds one line for each scheme of the service that gets them. */
static void add_lines(const struct registry *registry, const struct strlist *claims, size_t count,
                      struct strlist *lines)
{
    const char *service = claims[0].items[SERVICE], *address;
    _cleanup_(strlist_done) struct strlist schemes = {0};

    for (size_t i = 1; i < count; i++) {
        char *const *claim = claims[i].items;

        if (!streq(claim[SERVICE], service) &&
            table_has(registry, "", claim[NAME], claim[PATH], claim[SERVICE]))
            service = claim[SERVICE];
    }
    address = registry_service_address(registry, service);
    for (size_t i = 0; i < count && address != NULL; i++) {
        char *const *claim = claims[i].items;

        if (!streq(claim[SERVICE], service) || streq(claim[PORT], "0") ||
            strlist_has(&schemes, claim[SCHEME]))
            continue;
        strlist_add(&schemes, claim[SCHEME]);
        strlist_take(lines, xasprintf("%s %s %s %s %s %s\n", claim[SCHEME], claim[NAME], claim[PATH], service,
                                      address, claim[PORT]));
    }
}

char *registry_route_table(const struct registry *registry)
{
    _cleanup_(strlist_done) struct strlist keys = {0}, lines = {0};
    _cleanup_(freep) struct strlist *claims = NULL;

    registry_index_add_keys(registry, INDEX_ROUTES, &keys);
    strlist_sort(&keys);
    claims = xcalloc(keys.count, sizeof *claims);
    for (size_t i = 0; i < keys.count; i++) {
        strlist_add_split(&claims[i], keys.items[i], ' ');
        assert(claims[i].count == WORD_COUNT);
    }
    for (size_t first = 0, end = 1; end <= keys.count; end++)
        if (end == keys.count || !streq(claims[end].items[NAME], claims[first].items[NAME]) ||
            !streq(claims[end].items[PATH], claims[first].items[PATH])) {
            add_lines(registry, claims + first, end - first, &lines);
            first = end;
        }
    for (size_t i = 0; i < keys.count; i++)
        strlist_done(&claims[i]);
    strlist_sort(&lines);
    return strlist_join(&lines, "");
}
