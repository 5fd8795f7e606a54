/* SPDX-License-Identifier: Apache-2.0 */
/* Refuses units whose MachineOf= or Needs= lead back to themselves. */
#include <config.h>

#include "base/alloc.h"
#include "fleetd/scheduler/checks/rows.h"
#include "raftstore/registry/contents.h"
#include "units/cycle.h"
#include "units/name.h"

static void add_missing(struct strlist *list, const struct strlist *names)
{
    for (size_t i = 0; i < names->count; i++)
        if (!strlist_has(list, names->items[i]))
            strlist_add(list, names->items[i]);
}

static int find_cycle(struct unit_changes *changes, const char *option, const char *name, cycle_peers *peers,
                      void *data, struct err *err)
{
    struct err why = {0};
    const int r = cycle_check(option, name, peers, data, &why);

    return r < 0 ? err_set(err, r, "%s%s", why.text,
                           changes->way == WAY_ROLLBACK || changes->way == WAY_AUTOMATIC
                               ? "; roll these units back together, with one command"
                               : "")
                 : 0;
}

/* ---- MachineOf= ---- */

/* The change that gives the unit its file: its own, or that of its template if it is or may become a replica.
 */
static struct unit_change *find_source(const struct unit_changes *changes, const char *name,
                                       const struct registry_unit *unit)
{
    _cleanup_(freep) char *template = unit == NULL
                                          ? unit_name_template(name)
                                          : xstrdup(registry_history_owner(changes->registry, unit)->name);

    return changes_find(changes, name) ?: changes_find(changes, template ?: name);
}

/* A stored unit counts with its present file, and with the one that its rollout brings. */
static const struct strlist *peers_of(const char *name, void *data)
{
    struct unit_changes *changes = data;
    const struct registry_unit *unit = registry_unit(changes->registry, name);
    struct unit_change *change = find_source(changes, name, unit);
    struct strlist *peers = name_map_get(&changes->peers, name);

    if (peers != NULL)
        return peers;
    peers = NAME_MAP_ENSURE(&changes->peers, name, struct strlist);
    if (change != NULL && change_is_new(change)) {
        _cleanup_(requirements_freep) struct requirements *own =
            streq(change->name, name) ? requirements_ref(change->requirements)
                                      : requirements_new(change_file(change), name);

        add_missing(peers, &own->machine_of);
    } else if (unit != NULL && (change == NULL || !change->destroy)) {
        add_missing(peers, &unit->requirements->machine_of);
        add_missing(peers, &registry_requirements(unit, registry_wanted_content(
                                                            registry_history_owner(changes->registry, unit)))
                                ->machine_of);
    }
    return peers;
}

/* The first replica stands for all. */
int check_machine_of_cycle(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    if (change_is_judged(changes, change) && change_first_instance(change)->machine_of.count > 0)
        change_add_instances(changes, change, &names);
    return names.count > 0 ? find_cycle(changes, "MachineOf", names.items[0], peers_of, changes, err) : 0;
}

/* ---- Needs= ---- */

static bool may_close_cycle(const struct requirements *r)
{
    return r != NULL && (service_is_offered(&r->service) || r->job.run_once) &&
           r->service.needs.count + r->service.jobs.count > 0;
}

/* Adds the names under which others can need the unit. */
static void add_names(const char *unit, const struct requirements *r, struct strlist *names)
{
    service_add_names(&r->service, unit, names);
    if (r->job.run_once)
        strlist_add(names, unit);
}

/* 'nodes' has the needs of each job, and those of all units that announce a service. Other units are in no
 * cycle. */
static void add_unit(struct name_map *nodes, const char *unit, const struct requirements *r)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    if (may_close_cycle(r))
        add_names(unit, r, &names);
    for (size_t i = 0; i < names.count; i++) {
        struct strlist *node = NAME_MAP_ENSURE(nodes, names.items[i], struct strlist);

        add_missing(node, &r->service.needs);
        add_missing(node, &r->service.jobs);
    }
}

/* A revision that waits for its rollout counts instead of the unit's present one. A template counts as its
 * first instance, because its own requirements lack the values with %i. */
static void add_stored(struct name_map *nodes, const struct unit_changes *changes,
                       const struct registry_unit *unit)
{
    const struct registry_unit *owner = registry_history_owner(changes->registry, unit);
    const struct unit_change *change = changes_find(changes, owner->name);
    _cleanup_(requirements_freep) struct requirements *first = NULL;

    if (change != NULL && (change->destroy || change_is_new(change)))
        return;
    if (unit_name_is_template(unit->name)) {
        _cleanup_(freep) char *name = unit_name_instance(unit->name, "1");

        first = registry_content_requirements(registry_wanted_content(unit), name);
    }
    add_unit(nodes, unit->name, first ?: registry_wanted_requirements(unit));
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
        if (change_is_new(change))
            add_unit(nodes, change->name, change_first_instance(change));
}

static const struct strlist *needs_of(const char *service, void *nodes)
{
    return name_map_get(nodes, service);
}

int check_needs_cycle(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    if (change_is_judged(changes, change) && may_close_cycle(change_first_instance(change)))
        add_names(change->name, change_first_instance(change), &names);
    if (names.count == 0)
        return 0;
    if (name_map_count(&changes->needs) == 0)
        add_units(&changes->needs, changes);
    /* All names of a unit need the same, so the first one leads to each cycle that the unit closes. */
    return find_cycle(changes, "Needs", names.items[0], needs_of, &changes->needs, err);
}
