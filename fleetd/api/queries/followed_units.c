/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/queries/followed_units.h"

#include <fnmatch.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/labels.h"
#include "protocol/limits.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/replicas.h"
#include "units/name.h"

void followed_units_done(struct followed_units *followed)
{
    strlist_done(&followed->patterns);
    selector_done(&followed->selector);
}

static bool matches(const char *pattern, const struct registry *registry, const char *name)
{
    const struct registry_unit *template;

    if (fnmatch(pattern, name, FNM_NOESCAPE) == 0 || registry_application_matches(registry, pattern, name))
        return true;
    template = unit_name_is_template(pattern) ? registry_replica_template(registry, name) : NULL;
    return template != NULL && streq(template->name, pattern);
}

static bool is_new(const struct followed_units *followed, const struct registry *registry,
                   const struct strlist *units, const struct registry_unit *unit)
{
    if (unit == NULL || unit->desired == UNIT_STATE_INACTIVE)
        return false;
    for (size_t i = 0; i < followed->patterns.count; i++)
        if (matches(followed->patterns.items[i], registry, unit->name))
            return api_labels_fit(&followed->selector, unit) && !strlist_has(units, unit->name);
    return false;
}

/* Removes a unit that cannot write any more. Returns false if there is none. */
static bool remove_ended(const struct registry *registry, struct strlist *units)
{
    for (size_t i = 0; i < units->count; i++) {
        const struct registry_unit *unit = registry_unit(registry, units->items[i]);

        if (unit == NULL || unit->desired == UNIT_STATE_INACTIVE) {
            _cleanup_(freep) char *name = xstrdup(units->items[i]);

            strlist_remove(units, name);
            return true;
        }
    }
    return false;
}

void followed_units_add(struct followed_units *followed, const struct registry *registry,
                        struct strlist *units)
{
    size_t count = 0;
    const struct registry_unit *const *all =
        followed->patterns.count > 0 ? registry_units(registry, &count) : NULL;

    followed->version = registry_version(registry);
    for (size_t i = 0; i < count && !followed->is_cut; i++) {
        if (!is_new(followed, registry, units, all[i]))
            continue;
        followed->is_cut = units->count >= API_UNITS_ASKED_MAX && !remove_ended(registry, units);
        if (!followed->is_cut)
            strlist_add(units, all[i]->name);
    }
}

bool followed_units_has_new(const struct followed_units *followed, const struct registry *registry,
                            const struct strlist *units, const char *name)
{
    const struct registry_unit *const *all;
    size_t count;

    if (followed->patterns.count == 0 || followed->is_cut || followed->version == registry_version(registry))
        return false;
    if (name[0] != '\0')
        return is_new(followed, registry, units, registry_unit(registry, name));
    all = registry_units(registry, &count);
    for (size_t i = 0; i < count; i++)
        if (is_new(followed, registry, units, all[i]))
            return true;
    return false;
}

static bool any_exists(const struct registry *registry, const struct strlist *names)
{
    for (size_t i = 0; i < names->count; i++)
        if (registry_unit(registry, names->items[i]) != NULL)
            return true;
    return false;
}

bool followed_units_exist(const struct followed_units *followed, const struct registry *registry,
                          const struct strlist *units)
{
    return any_exists(registry, units) || any_exists(registry, &followed->patterns);
}
