/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/route_claims.h"

#include "base/alloc.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/credentials.h"
#include "units/name.h"

bool route_is_table(const struct registry_credential *credential)
{
    return credential != NULL && streq(credential->name, CREDENTIAL_ROUTES) &&
           streq(credential->user, ROUTE_TABLE_WRITER);
}

bool route_table_is_displaced_by(const struct registry_credential *same_name)
{
    return same_name != NULL && !route_is_table(same_name) &&
           same_name->state != FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_REMOVED;
}

bool route_table_is_loaded_by(const struct registry_unit *unit)
{
    const struct credential_uses *uses = &unit->requirements->credentials;

    for (size_t i = 0; i < uses->count; i++)
        if (streq(uses->items[i].name, CREDENTIAL_ROUTES))
            return credential_uses_have(uses, CREDENTIAL_ROUTES);
    return false;
}

void route_add_proxy_parts(const struct registry_unit *loader, struct strlist *parts)
{
    _cleanup_(unit_file_freep) struct unit_file *file = registry_content_parse(loader->content);

    publish_add_proxy_parts(loader->name, file, parts);
}

/* While a rollout changes the port, the route needs the number that the service address accepts longest. */
enum rank {
    RANK_STORED,
    RANK_INSTANCE, /* Its template has the next revision earlier. */
    RANK_RUNNING,
    RANK_WANTED, /* The address does not accept its ports yet. */
};

/* A changed rule holds at once, but a removed one until no copy has it. */
static void add_guards(const struct registry_unit *unit, const struct publish_rules *rules,
                       const char *service, enum rank rank, struct strlist *keys)
{
    const int age = rank == RANK_WANTED ? 0 : (int)rank + (registry_wanted_content(unit) != unit->content);

    for (size_t i = 0; i < rules->guard_count; i++) {
        const struct publish_guard *guard = &rules->guards[i];
        const char *kind = proxy_rule_word(guard->kind);

        strlist_take(keys, xasprintf("%c%s!%s %s %d %s %s 0 %s", CLAIM_GUARD, kind, service, guard->path, age,
                                     kind, service, guard->value));
    }
}

static void add_claims(const struct registry_unit *unit, const struct registry_content *content,
                       enum rank rank, struct strlist *keys)
{
    _cleanup_(freep) char *service = NULL;
    const struct requirements *r;

    if (content != unit->content && strstr(content->text, "Publish") == NULL) /* Saves parsing it. */
        return;
    r = registry_requirements(unit, content);
    service = r->publish.count + r->publish.guard_count > 0 ? service_name_of(unit->name) : NULL;
    if (service == NULL)
        return;
    for (size_t i = 0; i < r->publish.count; i++) {
        const struct published_url *url = &r->publish.urls[i];
        const unsigned port = published_url_port(url, &r->service);
        _cleanup_(freep) char *key = published_url_key(url);

        strlist_take(keys,
                     xasprintf("%s %s %d %s %s %u %s", key, url->path, rank, published_url_scheme(url),
                               service, r->service.has_open_ports ? 0 : port, url->redirect ?: CLAIM_NONE));
    }
    add_guards(unit, &r->publish, service, rank, keys);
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
