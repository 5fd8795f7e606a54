/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/rollout_group.h"

#include "base/cleanup.h"
#include "raftstore/registry/releases/verdict.h"
#include "raftstore/registry/replicas.h"
#include "units/name.h"

/* 'unit' may be NULL. */
static void add_member(const struct registry *registry, const struct registry_unit *unit, uint64_t since,
                       struct name_set *group)
{
    const struct registry_unit *owner = unit != NULL ? registry_history_owner(registry, unit) : NULL;
    const struct registry_revision *newest = owner != NULL ? registry_newest_revision(owner) : NULL;

    if (newest != NULL && newest->since == since)
        name_set_add(group, owner->name);
}

/* The first instance of a template stands for all. */
void rollout_group_find(const struct registry *registry, const struct registry_unit *owner,
                        struct name_set *group)
{
    const uint64_t since = registry_newest_revision(owner)->since;

    name_set_add(group, owner->name);
    NAME_SET_FOREACH (entry, group) {
        const struct registry_unit *unit = registry_rollout_instance(registry,
                                                                     registry_unit(registry, entry->name), 0),
                                   *other;
        const struct strlist *peers, *required;

        if (unit == NULL)
            continue;
        peers = &unit->requirements->machine_of;
        required = &unit->requirements->dependencies.required;
        for (size_t i = 0; i < peers->count; i++)
            add_member(registry, registry_unit(registry, peers->items[i]), since, group);
        for (size_t i = 0; i < required->count; i++)
            add_member(registry, registry_unit(registry, required->items[i]), since, group);
        REGISTRY_FOREACH (other, registry, INDEX_NAMING, unit->name)
            if (strlist_has(&other->requirements->machine_of, unit->name) ||
                strlist_has(&other->requirements->dependencies.required, unit->name))
                add_member(registry, other, since, group);
    }
}

/* A user must approve each canary by name. */
static bool follows_group(const struct registry_unit *unit)
{
    const struct registry_revision *newest = registry_newest_revision(unit);

    return newest->state == ROLLOUT_PAUSED && newest->paused_for_needs == 0 &&
           (newest->resumed || registry_requirements(unit, newest->content)->update.canary == 0);
}

json_t *rollout_group_to_resume(const struct registry *registry, const json_t *names)
{
    _cleanup_(name_set_done) struct name_set chosen = {0};
    json_t *result = json_array(), *name;
    size_t i;

    json_array_foreach (names, i, name) {
        const struct registry_unit *unit = registry_unit(registry, json_string_value(name) ?: "");
        const struct registry_revision *newest = unit != NULL ? registry_newest_revision(unit) : NULL;
        _cleanup_(name_set_done) struct name_set group = {0};

        if (unit != NULL && !name_set_add(&chosen, unit->name))
            continue;
        if (newest != NULL)
            rollout_group_find(registry, unit, &group);
        if (newest != NULL && name_set_count(&group) > 1 && newest->resumed &&
            (newest->state == ROLLOUT_RUNNING || newest->state == ROLLOUT_DONE))
            continue;
        json_array_append(result, name);
        NAME_SET_FOREACH (entry, &group)
            if (follows_group(registry_unit(registry, entry->name)) && name_set_add(&chosen, entry->name))
                json_array_append_new(result, json_string(entry->name));
    }
    return result;
}

/* The unit's newest revision, if a rollback of this kind has made it; or NULL. 'unit' may be NULL. */
static const struct registry_revision *find_rollback(const struct registry_unit *unit, bool with_another)
{
    const struct registry_revision *newest =
        unit != NULL && unit->revision_count > 1 ? registry_newest_revision(unit) : NULL;

    if (newest == NULL || !newest->back)
        return NULL;
    return release_took_along(unit, newest - 1) == with_another ? newest : NULL;
}

bool rollout_group_is_back(const struct registry *registry, const char *name, uint64_t to,
                           const struct strlist *names)
{
    const struct registry_unit *unit = registry_unit(registry, name);
    const struct registry_revision *own = find_rollback(unit, true), *other;

    if (own == NULL || to > own->number)
        return false;
    if (to > 0) {
        other = registry_revision(unit, (unsigned)to);
        return other != NULL && other->content == own->content;
    }
    for (size_t i = 0; i < names->count; i++) {
        other = find_rollback(registry_unit(registry, names->items[i]), false);
        if (other != NULL && other->since == own->since)
            return false;
    }
    return true;
}
