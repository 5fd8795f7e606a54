/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/name_map.h"
#include "fleetd/api/units/rules.h"
#include "raftstore/registry/contents.h"
#include "units/cycle.h"

/* 'nodes' has a struct strlist with the needs of each job, and one for all units that announce a service.
 * Other units are in no cycle. */
static void add_needs(struct name_map *nodes, const char *service, const struct strlist *needs)
{
    struct strlist *node = NAME_MAP_ENSURE(nodes, service, struct strlist);

    for (size_t i = 0; i < needs->count; i++)
        if (!strlist_has(node, needs->items[i]))
            strlist_add(node, needs->items[i]);
}

static bool may_close_cycle(const struct requirements *r)
{
    return r != NULL && (r->service.port_count > 0 || r->job.run_once) &&
           r->service.needs.count + r->service.jobs.count > 0;
}

/* Adds the names under which others can need the unit. */
static void add_names(const char *unit, const struct requirements *r, struct strlist *names)
{
    service_add_names(&r->service, unit, names);
    if (r->job.run_once)
        strlist_add(names, unit);
}

static void add_unit(struct name_map *nodes, const char *unit, const struct requirements *r)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    if (may_close_cycle(r))
        add_names(unit, r, &names);
    for (size_t i = 0; i < names.count; i++) {
        add_needs(nodes, names.items[i], &r->service.needs);
        add_needs(nodes, names.items[i], &r->service.jobs);
    }
}

int api_unit_after_compare(const void *a, const void *b)
{
    const struct api_unit_after *x = a, *y = b;

    return strcmp(x->name, y->name);
}

/* A revision that waits for its rollout counts instead of the unit's present one. */
static void add_stored(struct name_map *nodes, const struct registry_unit *unit,
                       const struct api_unit_after *changed, size_t changed_count)
{
    const struct api_unit_after key = {.name = unit->name};
    const struct registry_content *wanted = registry_wanted_content(unit);
    _cleanup_(requirements_freep) struct requirements *next =
        wanted != unit->content ? registry_content_requirements(wanted, unit->name) : NULL;

    if (bsearch(&key, changed, changed_count, sizeof key, api_unit_after_compare) == NULL)
        add_unit(nodes, unit->name, next != NULL ? next : unit->requirements);
}

static const struct strlist *needs_of(const char *service, void *nodes)
{
    return name_map_get(nodes, service);
}

/* Only a unit that needs others is in a cycle, or one that is about to get another revision. */
static void add_units(struct name_map *nodes, const struct registry *registry,
                      const struct api_unit_after *changed, size_t changed_count)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_NEEDING, "")
        add_stored(nodes, unit, changed, changed_count);
    for (unit = registry_first_rollout(registry); unit != NULL; unit = registry_next_rollout(unit))
        add_stored(nodes, unit, changed, changed_count);
    for (size_t i = 0; i < changed_count; i++)
        add_unit(nodes, changed[i].name, changed[i].requirements);
}

static void node_done(void *node)
{
    strlist_done(node);
}

int api_needs_check_cycles(const struct registry *registry, const struct api_unit_after *changed,
                           size_t count, struct err *err)
{
    struct name_map nodes = {0};
    bool any = false;
    int r = 0;

    for (size_t i = 0; i < count; i++)
        any = any || may_close_cycle(changed[i].requirements);
    if (!any)
        return 0;
    add_units(&nodes, registry, changed, count);
    /* All names of a unit need the same, so the first one leads to each cycle that the unit closes. */
    for (size_t i = 0; i < count && r == 0; i++) {
        _cleanup_(strlist_done) struct strlist names = {0};

        if (may_close_cycle(changed[i].requirements))
            add_names(changed[i].name, changed[i].requirements, &names);
        if (names.count > 0)
            r = cycle_check("Needs", names.items[0], needs_of, &nodes, err);
        if (r < 0)
            err_prefix(err, r, "unit %s", changed[i].name);
    }
    name_map_done(&nodes, node_done);
    return r;
}
