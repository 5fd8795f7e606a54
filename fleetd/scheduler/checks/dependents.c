/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/checks/dependents.h"

#include "base/alloc.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/route_claims.h"

#define NAMES_MAX 10u /* In a text. */

static void dependents_done(void *data)
{
    struct dependents *dependents = data;

    for (size_t i = 0; i < dependents->count; i++)
        free(dependents->items[i].service);
    free(dependents->items);
}

void dependents_search_done(struct dependents_search *search)
{
    name_map_done(&search->results, dependents_done);
    strlist_done(&search->proxy_parts);
}

/* Adds the loaded and started units that the index has under these keys, but none of the application 'id',
 * which may be NULL. */
static void add_indexed(const struct registry *registry, enum registry_index index,
                        const struct strlist *keys, const char *id, struct dependents *to)
{
    _cleanup_(name_set_done) struct name_set seen_keys = {0}, seen_units = {0};
    char application[REGISTRY_SET_KEY_SIZE];
    const struct registry_unit *unit;

    for (size_t i = 0; i < keys->count; i++) {
        if (!name_set_add(&seen_keys, keys->items[i]))
            continue;
        REGISTRY_FOREACH (unit, registry, index, keys->items[i]) {
            const struct registry_unit *owner = registry_history_owner(registry, unit);

            if (unit->desired == UNIT_STATE_INACTIVE || !name_set_add(&seen_units, owner->name))
                continue;
            registry_application_of(registry, owner->name, application);
            if (id != NULL && streq(application, id))
                continue;
            GROW(to->items, to->capacity, to->count + 1);
            to->items[to->count++] =
                (struct dependent){owner, index == INDEX_CLIENTS ? xstrdup(keys->items[i]) : NULL};
        }
    }
}

/* The names of a template's ports may depend on the instance. */
static void add_services(const struct registry *registry, const struct registry_unit *unit,
                         struct strlist *to)
{
    const struct registry_unit *first = registry_rollout_instance(registry, unit, 0) ?: unit;
    _cleanup_(strlist_done) struct strlist names = {0};

    service_add_names(&first->requirements->service, first->name, &names);
    for (size_t i = 0; i < names.count; i++)
        strlist_add(to, names.items[i]);
}

const struct dependents *dependents_of_application(struct dependents_search *search, const char *id)
{
    _cleanup_(strlist_done) struct strlist services = {0};
    struct dependents *result = name_map_get(&search->results, id);
    const struct registry_unit *unit;

    if (result != NULL)
        return result;
    result = NAME_MAP_ENSURE(&search->results, id, struct dependents);
    REGISTRY_FOREACH (unit, search->registry, INDEX_SET, id)
        add_services(search->registry, unit, &services);
    add_indexed(search->registry, INDEX_CLIENTS, &services, id, result);
    return result;
}

/* A home records its application, but no services. So these count: the services that the application still
 * has, and missing ones that are named after it or the destroyed unit. */
static void add_left_clients(const struct registry *registry, const char *name, struct dependents *to)
{
    const struct registry_home *home = registry_recorded_home(registry, name);
    const char *directory = home != NULL ? application_directory(home->left_by) : NULL, *id = NULL;
    _cleanup_(strlist_done) struct strlist services = {0}, ids = {0};
    _cleanup_(freep) char *own = service_name_of(name);
    const char *const guesses[] = {own ?: "", application_name(directory ?: "")};
    const struct registry_unit *unit;

    if (directory == NULL)
        return;
    registry_index_add_keys(registry, INDEX_SET, &ids);
    for (size_t i = 0; i < ids.count; i++)
        if (streq(registry_application_directory(registry, ids.items[i]) ?: "", directory))
            id = ids.items[i];
    REGISTRY_FOREACH (unit, registry, INDEX_SET, id ?: "")
        add_services(registry, unit, &services);
    for (size_t i = 0; i < ARRAY_SIZE(guesses); i++)
        if (registry_index_count(registry, INDEX_ANNOUNCING, guesses[i]) == 0)
            strlist_add(&services, guesses[i]);
    add_indexed(registry, INDEX_CLIENTS, &services, id, to);
}

static bool serves_sites(struct dependents_search *search, const struct registry_unit *unit)
{
    const struct registry_unit *loader;

    if (search->proxy_parts.count == 0)
        REGISTRY_FOREACH (loader, search->registry, INDEX_PROXIES, "")
            if (!loader->requirements->job.ends || loader->requirements->job.remains)
                route_add_proxy_parts(loader, &search->proxy_parts);
    return unit->requirements->publish.serves_sites || strlist_has(&search->proxy_parts, unit->name);
}

const struct dependents *dependents_of(struct dependents_search *search, const char *name)
{
    const struct registry *registry = search->registry;
    const struct registry_unit *unit = registry_unit(registry, name);
    _cleanup_(strlist_done) struct strlist services = {0}, routes = {0};
    struct dependents *result = name_map_get(&search->results, name);
    char id[REGISTRY_SET_KEY_SIZE];

    if (result != NULL)
        return result;
    registry_application_of(registry, name, id);
    if (unit != NULL && serves_sites(search, unit))
        registry_index_add_keys(registry, INDEX_ROUTES, &routes);
    else if (unit != NULL && id[0] != '\0' && registry_is_sticky(registry, unit->requirements))
        return dependents_of_application(search, id);
    result = NAME_MAP_ENSURE(&search->results, name, struct dependents);
    if (unit == NULL)
        add_left_clients(registry, name, result);
    else
        add_services(registry, unit, &services);
    add_indexed(registry, INDEX_CLIENTS, &services, id, result);
    add_indexed(registry, INDEX_ROUTES, &routes, id, result);
    return result;
}

bool dependent_runs(const struct registry *registry, const struct dependent *dependent)
{
    char id[REGISTRY_SET_KEY_SIZE];
    const struct registry_unit *unit;

    for (size_t i = 0; (unit = registry_rollout_instance(registry, dependent->unit, i)) != NULL; i++)
        if (unit->desired == UNIT_STATE_LAUNCHED)
            return true;
    registry_application_of(registry, dependent->unit->name, id);
    REGISTRY_FOREACH (unit, registry, INDEX_SET, id)
        if (registry_wanted_state(unit) == UNIT_STATE_LAUNCHED)
            return true;
    return false;
}

const char *dependent_application(const struct registry *registry, const struct dependent *dependent)
{
    return application_name(
        application_directory(registry_application_member(registry, dependent->unit->name)->directory) ?: "");
}

char *dependents_describe(const struct registry *registry, const struct dependents *dependents,
                          const struct name_set *except)
{
    struct strbuf text = {0};
    size_t count = 0;

    for (size_t i = 0; i < dependents->count; i++) {
        const struct dependent *dependent = &dependents->items[i];
        const char *application;

        if ((except != NULL && name_set_has(except, dependent->unit->name)) ||
            !dependent_runs(registry, dependent) || count++ >= NAMES_MAX)
            continue;
        application = dependent_application(registry, dependent);
        strbuf_addf(&text, "%s %s (", count > 1 ? "," : "needed by", dependent->unit->name);
        if (application[0] != '\0')
            strbuf_addf(&text, "application %s, ", application);
        strbuf_addf(&text, "%s%s)", dependent->service != NULL ? "Needs=" : "a published site",
                    dependent->service ?: "");
    }
    if (count > NAMES_MAX)
        strbuf_addf(&text, " and %zu more", count - NAMES_MAX);
    return text.text;
}

char *dependents_extend_reason(struct dependents_search *search, const char *unit, const char *reason)
{
    _cleanup_(freep) char *needed = dependents_describe(search->registry, dependents_of(search, unit), NULL);

    return needed != NULL ? xasprintf("%s; it is %s", reason, needed) : xstrdup(reason);
}
