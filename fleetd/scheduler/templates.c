/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/templates.h"

#include "base/cleanup.h"
#include "units/instances.h"
#include "units/name.h"

static void add_direct(const struct scheduler *scheduler, const struct registry_unit *unit,
                       struct strlist *ret)
{
    for (size_t i = 0; i < registry_extras(unit)->instances.count; i++) {
        const char *instance = registry_extras(unit)->instances.items[i];
        _cleanup_(freep) char *template = instances_template(instance);
        const struct registry_unit *stored = registry_unit(scheduler->registry, instance);
        /* Units on other machines may name a timer's instance, too. */
        const bool is_own = !streq(template, instance) && stored != NULL && stored->timer == NULL;

        if (!is_own && registry_unit(scheduler->registry, template) != NULL && !strlist_has(ret, template))
            strlist_add(ret, template);
    }
}

void scheduler_add_templates(const struct scheduler *scheduler, const struct registry_unit *unit,
                             struct strlist *ret)
{
    const size_t begin = ret->count;

    add_direct(scheduler, unit, ret);
    /* Templates may need other templates. */
    for (size_t i = begin; i < ret->count && i < begin + INSTANCES_MAX; i++)
        add_direct(scheduler, registry_unit(scheduler->registry, ret->items[i]), ret);
}

static bool needs_any(const struct scheduler *scheduler, const struct registry_unit *unit,
                      const struct strlist *templates)
{
    struct strlist needed = {0};
    bool found = false;

    scheduler_add_templates(scheduler, unit, &needed);
    for (size_t i = 0; i < needed.count && !found; i++)
        found = strlist_has(templates, needed.items[i]);
    strlist_done(&needed);
    return found;
}

void scheduler_mark_templates(struct scheduler *scheduler, const struct registry_changes *changes)
{
    _cleanup_(strlist_done) struct strlist templates = {0};
    _cleanup_(name_set_done) struct name_set leading = {0}; /* Those, and the templates that lead to them. */
    const struct registry_unit *unit;

    for (size_t i = 0; i < changes->units.count; i++) {
        const char *name = changes->units.items[i];

        if (registry_index_count(scheduler->registry, INDEX_WITH_INSTANCES, name) > 0 &&
            unit_name_is_template(name) && name_set_add(&leading, name))
            strlist_add(&templates, name);
    }
    NAME_SET_FOREACH (template, &leading)
        REGISTRY_FOREACH (unit, scheduler->registry, INDEX_WITH_INSTANCES, template->name) {
            if (unit_name_is_template(unit->name))
                name_set_add(&leading, unit->name);
            if (needs_any(scheduler, unit, &templates))
                scheduler_mark(scheduler, unit->name)->templates = true;
        }
}

bool scheduler_template_is_needed(const struct scheduler *scheduler, const char *template)
{
    _cleanup_(strlist_done) struct strlist templates = {0};
    _cleanup_(name_set_done) struct name_set leading = {0};
    const struct registry_unit *unit;

    strlist_add(&templates, template);
    name_set_add(&leading, template);
    NAME_SET_FOREACH (named, &leading)
        REGISTRY_FOREACH (unit, scheduler->registry, INDEX_WITH_INSTANCES, named->name) {
            if (unit_name_is_template(unit->name))
                name_set_add(&leading, unit->name);
            else if (unit->desired != UNIT_STATE_INACTIVE && needs_any(scheduler, unit, &templates))
                return true;
        }
    return false;
}
