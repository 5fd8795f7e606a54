/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/route_table.h"

#include <assert.h>
#include <string.h>

#include "base/alloc.h"
#include "base/name_set.h"
#include "raftstore/registry/addresses.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/route_claims.h"
#include "raftstore/registry/state.h"
#include "units/text.h"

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
    _cleanup_(freep) char *key = published_url_key(url);

    return table_has(registry, published_url_scheme(url), key, url->path, service);
}

/* 'claims' have the same kind, service and path. Adds those of the newest revision. */
static void add_guards(const struct strlist *claims, size_t count, struct name_set *guarded,
                       struct strlist *lines)
{
    for (size_t i = 0; i < count && streq(claims[i].items[CLAIM_RANK], claims[0].items[CLAIM_RANK]); i++) {
        char *const *claim = claims[i].items;

        name_set_add(guarded, claim[CLAIM_SERVICE]);
        strlist_take(lines, xasprintf("%s %s %s %s\n", claim[CLAIM_SCHEME], claim[CLAIM_SERVICE],
                                      claim[CLAIM_PATH], claim[CLAIM_VALUE]));
    }
}

/* A proxy that does not know the rules does not take such a line for a plain route. */
static char *last_word(char *const *claim, const struct name_set *guarded)
{
    if (!streq(claim[CLAIM_VALUE], CLAIM_NONE))
        return xasprintf(" redirect=%s", claim[CLAIM_VALUE]);
    return xstrdup(name_set_has(guarded, claim[CLAIM_SERVICE]) ? " guarded" : "");
}

/* 'claims' have the same name and path. Adds one line for each scheme of the service that gets them. */
static void add_lines(const struct registry *registry, const struct strlist *claims, size_t count,
                      const struct name_set *guarded, struct strlist *lines)
{
    const char *service = claims[0].items[CLAIM_SERVICE], *address;
    _cleanup_(strlist_done) struct strlist schemes = {0};

    for (size_t i = 1; i < count; i++) {
        char *const *claim = claims[i].items;

        if (!streq(claim[CLAIM_SERVICE], service) &&
            table_has(registry, "", claim[CLAIM_NAME], claim[CLAIM_PATH], claim[CLAIM_SERVICE]))
            service = claim[CLAIM_SERVICE];
    }
    address = registry_service_address(registry, service);
    for (size_t i = 0; i < count && address != NULL; i++) {
        char *const *claim = claims[i].items;
        _cleanup_(freep) char *last = last_word(claim, guarded);

        if (!streq(claim[CLAIM_SERVICE], service) || streq(claim[CLAIM_PORT], "0") ||
            strlist_has(&schemes, claim[CLAIM_SCHEME]))
            continue;
        strlist_add(&schemes, claim[CLAIM_SCHEME]);
        strlist_take(lines, xasprintf("%s %s %s %s %s %s%s\n", claim[CLAIM_SCHEME], claim[CLAIM_NAME],
                                      claim[CLAIM_PATH], service, address, claim[CLAIM_PORT], last));
    }
}

/* Whether the unit's rollout has given its stored file to an instance or a copy. */
static bool has_begun(const struct registry *registry, const struct registry_unit *owner)
{
    const struct registry_unit *instance;

    if (owner->requirements->global) {
        for (const struct registry_copy *copy = registry_first_copy(owner); copy != NULL;
             copy = registry_next_copy(copy))
            if (copy->content == owner->content)
                return true;
        return false;
    }
    for (size_t i = 0; (instance = registry_rollout_instance(registry, owner, i)) != NULL; i++)
        if (instance->content == owner->content)
            return true;
    return false;
}

/* Whether the claim is to a TCP port that a rollout has begun to move to the unit's own hosts. Its first copy
 * cannot start while the proxies keep the port for the others. */
static bool is_handed_back(const struct registry *registry, const char *key)
{
    const struct registry_unit *unit, *checked = NULL;
    unsigned port;

    if (key[0] != ':' || !text_number(key + 1, strchr(key, ' '), UINT16_MAX, &port))
        return false;
    REGISTRY_FOREACH (unit, registry, INDEX_ROUTES, key) {
        const struct registry_unit *owner = registry_history_owner(registry, unit);

        if (owner == checked)
            continue;
        checked = owner;
        if (registry_wanted_content(owner) != owner->content ||
            !service_announces(&owner->requirements->service, &(struct announced_port){.port = port}) ||
            publish_find_entry_port(&owner->requirements->publish, port) != NULL ||
            !has_begun(registry, owner))
            return false;
    }
    return true;
}

static void list_claims(const struct registry *registry, struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist keys = {0};

    registry_index_add_keys(registry, INDEX_ROUTES, &keys);
    for (size_t i = 0; i < keys.count; i++)
        if (!is_handed_back(registry, keys.items[i]))
            strlist_add(ret, keys.items[i]);
    strlist_sort(ret);
}

/* A proxy that does not know such a line never meets one. */
static void add_closed(const struct registry *registry, struct strlist *lines)
{
    _cleanup_(strlist_done) struct strlist services = {0};

    for (const struct registry_point *point = registry->open_points; point != NULL; point = point->open_next)
        if (point_closes_routes(point))
            point_add_published(registry, point, &services);
    if (services.count == 0 || point_check_proxies(registry, &(struct err){0}) < 0)
        return;
    for (size_t i = 0; i < services.count; i++)
        strlist_take(lines, xasprintf("%s %s\n", proxy_rule_word(PROXY_RULE_CLOSED), services.items[i]));
}

char *registry_route_table(const struct registry *registry)
{
    _cleanup_(strlist_done) struct strlist keys = {0}, lines = {0};
    _cleanup_(name_set_done) struct name_set guarded = {0};
    _cleanup_(freep) struct strlist *claims = NULL;

    list_claims(registry, &keys);
    claims = xcalloc(keys.count, sizeof *claims);
    for (size_t i = 0; i < keys.count; i++) {
        strlist_add_split(&claims[i], keys.items[i], ' ');
        assert(claims[i].count == CLAIM_WORDS);
    }
    for (size_t first = 0, end = 1; end <= keys.count; end++)
        if (end == keys.count || !streq(claims[end].items[CLAIM_NAME], claims[first].items[CLAIM_NAME]) ||
            !streq(claims[end].items[CLAIM_PATH], claims[first].items[CLAIM_PATH])) {
            if (keys.items[first][0] == CLAIM_GUARD) /* These are sorted before all names. */
                add_guards(claims + first, end - first, &guarded, &lines);
            else
                add_lines(registry, claims + first, end - first, &guarded, &lines);
            first = end;
        }
    for (size_t i = 0; i < keys.count; i++)
        strlist_done(&claims[i]);
    add_closed(registry, &lines);
    strlist_sort(&lines);
    return strlist_join(&lines, "");
}

unsigned route_rules_claimed(const struct registry *registry)
{
    _cleanup_(strlist_done) struct strlist keys = {0};
    unsigned rules = 0;

    registry_index_add_keys(registry, INDEX_ROUTES, &keys);
    for (size_t i = 0; i < keys.count; i++) {
        const char *key = keys.items[i];

        if (key[0] == ':')
            rules |= 1u << PROXY_RULE_TCP;
        if (key[0] != CLAIM_GUARD && !str_has_suffix(key, " " CLAIM_NONE))
            rules |= 1u << PROXY_RULE_REDIRECT;
        for (enum proxy_rule rule = 0; rule < PROXY_RULE_COUNT && key[0] == CLAIM_GUARD; rule++)
            if (str_has_prefix(key + 1, proxy_rule_word(rule)))
                rules |= 1u << rule;
    }
    return rules;
}
