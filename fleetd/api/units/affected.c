/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/affected.h"

#include "base/alloc.h"
#include "fleetd/scheduler/checks/dependents.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/replicas.h"

static void add_indexed(const struct registry *registry, enum registry_index index, const char *key,
                        struct name_set *to)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, index, key)
        name_set_add(to, registry_history_owner(registry, unit)->name);
}

void affected_add_applications(const struct registry *registry, const struct name_set *units,
                               struct name_set *to)
{
    _cleanup_(name_set_done) struct name_set seen = {0};
    char id[REGISTRY_SET_KEY_SIZE];

    NAME_SET_FOREACH (unit, units) {
        name_set_add(to, unit->name);
        registry_application_of(registry, unit->name, id);
        if (id[0] != '\0' && name_set_add(&seen, id))
            add_indexed(registry, INDEX_SET, id, to);
    }
}

/* dependents_of() leaves out the unit's own application, through which a change can reach a third one. */
static void add_clients(const struct registry *registry, const char *name, struct name_set *to)
{
    const struct registry_unit *unit = registry_unit(registry, name);
    const struct registry_unit *first = unit != NULL ? registry_rollout_instance(registry, unit, 0) : NULL;
    _cleanup_(strlist_done) struct strlist services = {0};

    if (first != NULL)
        service_add_names(&first->requirements->service, first->name, &services);
    else
        strlist_take(&services, service_name_of(name) ?: xstrdup(""));
    for (size_t i = 0; i < services.count; i++)
        add_indexed(registry, INDEX_CLIENTS, services.items[i], to);
    add_indexed(registry, INDEX_NAMING, name, to);
}

/* A unit with ServesSites= leads visitors to the proxies. A request from an entry host does not pass it. */
static void add_dependents(struct dependents_search *search, const char *name, struct name_set *to)
{
    const struct registry_unit *unit = registry_unit(search->registry, name);
    const struct dependents *dependents;

    if (unit != NULL && unit->requirements->publish.serves_sites)
        return;
    dependents = dependents_of(search, name);
    for (size_t i = 0; i < dependents->count; i++)
        name_set_add(to, dependents->items[i].unit->name);
}

void affected_add(const struct registry *registry, const struct name_set *changed, struct name_set *to)
{
    _cleanup_(dependents_search_done) struct dependents_search search = {.registry = registry};
    _cleanup_(name_set_done) struct name_set reached = {0};

    NAME_SET_FOREACH (unit, changed)
        name_set_add(&reached, unit->name);
    /* The set keeps its order, so the loop also visits what it adds. */
    NAME_SET_FOREACH (unit, &reached) {
        add_clients(registry, unit->name, &reached);
        add_dependents(&search, unit->name, &reached);
    }
    affected_add_applications(registry, &reached, to);
}
