/* SPDX-License-Identifier: Apache-2.0 */
/* Refuses units whose MachineOf= or Needs= lead back to themselves. */
#include <config.h>

#include "base/alloc.h"
#include "fleetd/scheduler/checks/rows.h"
#include "units/cycle.h"
#include "units/name.h"

/* ---- MachineOf= ---- */

static const struct strlist *peers_of(const char *name, void *data)
{
    const struct unit_changes *changes = data;
    const struct unit_change *change = changes_find(changes, name);
    const struct registry_unit *unit = registry_unit(changes->registry, name);

    if (change != NULL)
        return change->destroy ? NULL : &change_requirements(change)->machine_of;
    return unit != NULL ? &unit->requirements->machine_of : NULL;
}

int check_machine_of_cycles(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    CHANGES_FOREACH (change, changes) {
        const bool has_peers = change->requirements != NULL && change->requirements->machine_of.count > 0 &&
                               !unit_name_is_template(change->name);
        const int r = has_peers ? cycle_check("MachineOf", change->name, peers_of, changes, err) : 0;

        *culprit = change;
        if (r < 0)
            return r;
    }
    return 0;
}

/* ---- Needs= ---- */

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

/* A revision that waits for its rollout counts instead of the unit's present one. */
static void add_stored(struct name_map *nodes, const struct unit_changes *changes,
                       const struct registry_unit *unit)
{
    if (changes_find(changes, unit->name) == NULL)
        add_unit(nodes, unit->name, registry_requirements(unit, registry_wanted_content(unit)));
}

/* Only a unit that needs others is in a cycle, or one that is about to get another revision. */
static void add_units(struct name_map *nodes, const struct unit_changes *changes)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, changes->registry, INDEX_NEEDING, "")
        add_stored(nodes, changes, unit);
    for (unit = registry_first_rollout(changes->registry); unit != NULL; unit = registry_next_rollout(unit))
        add_stored(nodes, changes, unit);
    CHANGES_FOREACH (change, changes)
        add_unit(nodes, change->name, change_requirements(change));
}

static const struct strlist *needs_of(const char *service, void *nodes)
{
    return name_map_get(nodes, service);
}

static void node_done(void *node)
{
    strlist_done(node);
}

int check_needs_cycles(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    struct name_map nodes = {0};
    int r = 0;

    CHANGES_FOREACH (change, changes) {
        _cleanup_(strlist_done) struct strlist names = {0};

        if (r == 0 && may_close_cycle(change_requirements(change)))
            add_names(change->name, change_requirements(change), &names);
        if (names.count == 0)
            continue;
        if (name_map_count(&nodes) == 0)
            add_units(&nodes, changes);
        /* All names of a unit need the same, so the first one leads to each cycle that the unit closes. */
        r = cycle_check("Needs", names.items[0], needs_of, &nodes, err);
        *culprit = change;
    }
    name_map_done(&nodes, node_done);
    return r;
}
