/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/timer_instances.h"

#include "base/alloc.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/state.h"
#include "units/name.h"
#include "units/options.h"

static bool starts(const struct registry_unit *timer, const char *name)
{
    return timer != NULL && timer->desired != UNIT_STATE_INACTIVE &&
           timer->requirements->timer_starts != NULL && streq(timer->requirements->timer_starts, name);
}

bool registry_has_timer(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_unit *other;

    REGISTRY_FOREACH (other, registry, INDEX_NAMING, unit->name)
        if (streq(other->requirements->timer_starts ?: "", unit->name))
            return true;
    return unit->timer != NULL;
}

bool registry_has_lost_timer(const struct registry *registry, const struct registry_unit *unit)
{
    return unit->timer != NULL && !starts(registry_unit(registry, unit->timer), unit->name);
}

/* Of several timers, an instance keeps the one that it has. NULL: no timer starts it. */
static const struct registry_unit *find_timer(const struct registry *registry, const char *name)
{
    const struct registry_unit *unit = registry_unit(registry, name), *timer;

    if (unit != NULL && !registry_has_lost_timer(registry, unit))
        return registry_unit(registry, unit->timer);
    REGISTRY_FOREACH (timer, registry, INDEX_NAMING, name)
        if (starts(timer, name))
            return timer;
    return NULL;
}

/* Whether the template's options place the instance, and the timer follows it as it follows any service. A
 * timer that has a machine already stays there, and one with rules of its own keeps them. */
static bool is_followed(const struct registry *registry, const char *name, const struct registry_unit *timer)
{
    const struct registry_unit *unit = registry_unit(registry, name), *other;
    const struct requirements *r = timer->requirements;

    if (strlist_has(&r->machine_of, name))
        return true;
    if (r->global || r->has_machine_id || r->machine_of.count > 0 || r->restrictions != NULL ||
        r->placement.scheduler != NULL)
        return false;
    REGISTRY_FOREACH (other, registry, INDEX_NAMING, timer->name)
        if (other != unit && strlist_has(&other->requirements->machine_of, timer->name))
            return false;
    return unit != NULL ? unit->timer_rules[0] == '\0' : timer->target[0] == '\0';
}

/* The section that places a unit on the timer's machines. The caller owns the text. */
static char *rules_of(const struct registry_unit *timer)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL, *rules = unit_file_new();
    enum xfleet_option known;

    if (!timer->requirements->global) {
        unit_file_add(rules, XFLEET_SECTION, "MachineOf", timer->name);
        return unit_file_serialize(rules, NULL);
    }
    file = registry_content_parse(timer->content);
    UNIT_OPTION_FOREACH (option, file, XFLEET_SECTION, NULL)
        if (xfleet_find(option->name, &known) && (known == XFLEET_GLOBAL || known == XFLEET_METADATA)) {
            _cleanup_(freep) char *value = unit_name_expand(timer->name, option->value);

            unit_file_add(rules, XFLEET_SECTION, option->name, value);
        }
    return unit_file_serialize(rules, NULL);
}

/* Adds the instance if it is missing, and gives it the unit file of 'source'. Empty rules leave that file's
 * own in effect. */
static void follow(struct registry *registry, const char *name, const struct registry_unit *source,
                   const struct registry_unit *timer)
{
    const struct registry_unit *before = registry_unit(registry, name);
    _cleanup_(freep) char *rules =
        !source->requirements->global && is_followed(registry, name, timer) ? xstrdup("") : rules_of(timer);
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;
    bool loads = before == NULL;

    change.name = (char *)name;
    change.has_text = change.keep_run = change.keeps_result = true;
    change.text = registry_text_of(source->content);
    if (before != NULL && before->requirements->global != timer->requirements->global) {
        change.desired = FLEET__DESIRED_STATE__DESIRED_INACTIVE; /* It gives up its machines first. */
        loads = true;
    } else if (before != NULL && before->content != source->content &&
               before->desired == UNIT_STATE_LAUNCHED && !before->requirements->job.run_once) {
        loads = true; /* After a user's start, it would run again with each revision. */
    }
    registry_unit_change(registry, &change);
    registry_unit_set_timer(registry, name, timer->name, rules);
    change.desired = FLEET__DESIRED_STATE__DESIRED_LOADED;
    if (loads)
        registry_unit_change(registry, &change);
}

static void update(struct registry *registry, const char *name)
{
    _cleanup_(freep) char *template_name = unit_name_template(name);
    const struct registry_unit *unit = registry_unit(registry, name), *template, *timer;

    if (template_name == NULL || (unit != NULL && unit->timer == NULL))
        return;
    template = registry_unit(registry, template_name);
    timer = find_timer(registry, name);
    if (unit == NULL) {
        if (timer != NULL && template != NULL && !template->requirements->has_replicas &&
            !template->replicas.scaled && str_has_suffix(name, ".service") &&
            unit_name_check(name, NULL) == 0 &&
            registry_unit_count(registry) < level_units_max(registry->level))
            follow(registry, name, template, timer);
    } else if (unit->desired == UNIT_STATE_LAUNCHED && (timer == NULL || !unit->requirements->job.ends)) {
        /* A user has started it: it outlives its timer, and a daemon is not restarted for its template. */
        if (registry_has_lost_timer(registry, unit))
            registry_unit_set_timer(registry, name, NULL, NULL);
    } else if (timer != NULL) {
        follow(registry, name, template != NULL ? template : unit, timer);
    } else {
        strlist_add(&registry->changes.units, name); /* For the leader, which destroys it. */
    }
}

/* Adds the instances that may depend on a timer or template, which may have been destroyed. */
static void add_dependent(const struct registry *registry, const char *name, struct strlist *to)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_WITH_INSTANCES, name)
        if (unit->requirements->timer_starts != NULL)
            strlist_add(to, unit->requirements->timer_starts);
    if (!str_has_suffix(name, ".timer"))
        return;
    REGISTRY_FOREACH (unit, registry, INDEX_NAMING, name)
        if (unit->timer != NULL)
            strlist_add(to, unit->name);
    unit = registry_unit(registry, name);
    if (unit != NULL && unit->requirements->timer_starts != NULL)
        strlist_add(to, unit->requirements->timer_starts);
}

void registry_update_timer_instances(struct registry *registry, size_t first)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    if (registry->level < FEATURE_LEVEL_TIMER_INSTANCES)
        return;
    registry_index_changes(registry);
    for (size_t i = first; i < registry->changes.units.count; i++)
        add_dependent(registry, registry->changes.units.items[i], &names);
    for (size_t i = 0; i < names.count; i++)
        update(registry, names.items[i]);
}
