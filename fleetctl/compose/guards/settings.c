/* SPDX-License-Identifier: Apache-2.0 */
/* The guards of a service's settings: it loses no input, no protection and no tie to its data in silence. */
#include <config.h>

#include "fleetctl/compose/guards/guard.h"
#include "fleetctl/quadlet/compose_record.h"
#include "units/files/private_paths.h"
#include "units/quadlet/rules.h"
#include "units/quadlet/values.h"

/* ---- inputs ---- */

static void check_inputs(struct guard *g, const struct compose_unit *old, const struct compose_unit *new)
{
    UNIT_OPTION_FOREACH (option, old->file, NULL, RECORD_GIVEN)
        if (strlist_has(new->lacking, option->value))
            guard_object_to_loss(
                g, new,
                guard_text(g, "it was applied with %s, which is missing or empty here", option->value),
                "provide it");
    UNIT_OPTION_FOREACH (option, old->file, NULL, RECORD_MERGED)
        if (!name_set_has(g->edit->merged, option->value))
            guard_object_to_loss(
                g, new, guard_text(g, "it was applied with %s, and loses its settings", option->value),
                "name that file, too");
}

/* Appends the variables of the stored unit's text that the service no longer has. */
static void list_lost_variables(const struct compose_unit *old, const struct compose_unit *new,
                                struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist before = {0}, after = {0};

    quadlet_list(old->file, "Container", "Environment", &before);
    quadlet_list(new->file, "Container", "Environment", &after);
    for (size_t i = 0; i < before.count; i++) {
        char *name = before.items[i];

        if (strlist_has(&after, name))
            continue;
        name[strcspn(name, "=")] = '\0';
        if (name_map_get(new->variables, name) == NULL)
            strlist_add(ret, name);
    }
}

/* A unit without a private file does not say which of its variables are from an env_file, so an empty one
 * restores none. */
static void check_empty_file(struct guard *g, const struct compose_unit *old, const struct compose_unit *new)
{
    _cleanup_(strlist_done) struct strlist lost = {0};
    _cleanup_(freep) char *names = NULL;
    const char *what;

    if (new->empty_file == NULL || private_variables_path(old->file) != NULL)
        return;
    list_lost_variables(old, new, &lost);
    if (lost.count == 0)
        return;
    names = strlist_join(&lost, ", ");
    what = guard_text(g, "it loses %s, and %s has no variable here", names, new->empty_file);
    if (edit_takes_over(g->edit))
        guard_add(g, (struct finding){.severity = SEVERITY_WARNING, .unit = new->name, .what = what});
    else
        guard_object_to_loss(g, new, what,
                             "apply once with --regenerate from a computer that has the values");
}

void guard_inputs(struct guard *g)
{
    NAME_MAP_FOREACH (struct compose_unit, old, &g->edit->before) {
        if (!edit_changes(old))
            continue;
        /* The inputs of another application's file say nothing about this one. */
        if (!edit_takes_over(g->edit))
            check_inputs(g, old, old->successor);
        check_empty_file(g, old, old->successor);
    }
}

/* ---- protections ---- */

static bool loses_protection(const struct edit *edit, const struct compose_unit *old, const char *option)
{
    const struct requirements *before = old->rules, *after = old->successor->rules;

    if (streq(option, "MirrorIntervalSec"))
        return before->mirror.interval_ms > 0 && after->mirror.interval_ms == 0;
    if (streq(option, "FailoverMaxLossSec"))
        return before->mirror.max_loss_ms > 0 && after->mirror.max_loss_ms == 0;
    if (streq(option, "OnDisconnect"))
        return before->stop_ms > 0 && after->stop_ms == 0;
    if (record_has(old->successor->file, option, NULL))
        return false;
    if (streq(option, "Publish"))
        return edit_takes_over(edit);
    return matches_any(option, "PublishPassword PublishAllow") && after->publish.count > 0;
}

/* The user may have written such a line into a converted unit. */
static bool loses_line(const struct compose_unit *new, const struct unit_option *option)
{
    const bool is_generated =
        matches_any(option->section, "X-Fleet-*") || matches_any(option->name, "X-* OptionalPorts");

    if (streq(option->name, "Environment") && private_variables_path(new->file) != NULL)
        return false;
    return !is_generated && unit_file_get(new->file, option->section, option->name) == NULL;
}

static void check_protections(struct guard *g, const struct compose_unit *old, const struct compose_unit *new)
{
    UNIT_OPTION_FOREACH (option, old->file, NULL, NULL)
        if (loses_protection(g->edit, old, option->name))
            guard_object_to_loss(g, new, guard_text(g, "it loses `%s=%s`", option->name, option->value),
                                 "add that key");
        else if (edit_takes_over(g->edit) && loses_line(new, option))
            guard_add(g, (struct finding){.severity = SEVERITY_WARNING,
                                          .unit = new->name,
                                          .what = guard_text(g, "it loses its unit's line %s=%s",
                                                             option->name, option->value)});
}

void guard_protections(struct guard *g)
{
    NAME_MAP_FOREACH (struct compose_unit, old, &g->edit->before)
        if (edit_changes(old))
            check_protections(g, old, old->successor);
}

/* ---- placement ---- */

/* The cluster refuses to place a unit away from its data, but a renamed service is a new unit. */
static void check_new_placement(struct guard *g, const struct compose_unit *old,
                                const struct compose_unit *new)
{
    UNIT_OPTION_FOREACH (option, new->file, XFLEET_SECTION, NULL) {
        const struct compose_unit *peer = name_map_get(&g->edit->after, option->value);
        const bool is_new_rule =
            str_has_prefix(option->name, "Machine") && !record_has(old->file, option->name, option->value);
        const bool follows_data =
            peer != NULL && state_overlaps(&peer->rules->state.used, &old->rules->state.used);

        if (is_new_rule && !follows_data)
            guard_object_to_loss(g, new,
                                 guard_text(g, "with `%s=%s`, it may start away from the data of %s",
                                            option->name, option->value, old->name),
                                 "apply the new name and the new placement one after the other");
    }
}

static bool is_sticky(const struct requirements *rules)
{
    return rules->state.sticky == STICKY_YES || state_is_sticky_by_volume(rules);
}

void guard_placement(struct guard *g)
{
    NAME_MAP_FOREACH (struct compose_unit, old, &g->edit->before) {
        const struct compose_unit *new = old->successor;

        if (!guard_changes_container_with_data(old))
            continue;
        if (edit_is_orphan(g->edit, old))
            check_new_placement(g, old, new);
        if (is_sticky(old->rules) && !is_sticky(new->rules) && !new->rules->global)
            guard_object_to_loss(g, new,
                                 "it is no longer sticky, and may start on a machine without its data",
                                 guard_text(g, "write `Sticky=yes`"));
    }
}
