/* SPDX-License-Identifier: Apache-2.0 */
/* The guards of what a service can reach: it gains no access to its machine, and loses no restriction,
 * without the user's word. */
#include <config.h>

#include "fleetctl/compose/guards/guard.h"
#include "fleetctl/convert/data.h"
#include "fleetctl/convert/variables.h"

/* ---- the machine ---- */

/* The options behind SOURCE:TARGET in a value of Volume=. */
static const char *options_of(const char *value)
{
    const char *target = strchr(value, ':'), *options = target != NULL ? strchr(target + 1, ':') : NULL;

    return options != NULL ? options + 1 : "";
}

/* Another target, ":ro", or a directory below the old one gives no further access. */
static bool mount_covers(const char *old_value, const char *new_value)
{
    _cleanup_(quadlet_mount_done) struct quadlet_mount old = quadlet_mount_read("Volume", old_value),
                                                       new = quadlet_mount_read("Volume", new_value);
    _cleanup_(strlist_done) struct strlist old_options = {0}, new_options = {0};

    strlist_add_split(&old_options, options_of(old_value), ',');
    strlist_add_split(&new_options, options_of(new_value), ',');
    for (size_t i = 0; i < new_options.count; i++)
        if (!is_harmless(new_options.items[i], "ro " HARMLESS_MOUNT_OPTIONS) &&
            !strlist_has(&old_options, new_options.items[i]))
            return false;
    if (old.source[0] == '\0' || (new.is_writable && !old.is_writable))
        return false;
    if (str_has_suffix(old.source, "/"))
        old.source[strlen(old.source) - 1] = '\0';
    return streq(new.source, old.source) || (is_below(new.source, old.source) && !strstr(new.source, ".."));
}

/* 'line' is OPTION=VALUE. */
static bool has_access(struct guard *g, const struct compose_unit *old, const char *line)
{
    const char *value = strchr(line, '=') + 1, *name = guard_text(g, "%.*s", (int)(value - 1 - line), line);

    UNIT_OPTION_FOREACH (option, old->file, NULL, name)
        if (streq(option->value, value) || (streq(name, "Volume") && mount_covers(option->value, value)))
            return true;
    return false;
}

/* The stored unit that this one continues, best with the same name; NULL: the service is new. */
static const struct compose_unit *find_predecessor(const struct edit *edit, const struct compose_unit *new)
{
    const struct compose_unit *found = NULL;

    NAME_MAP_FOREACH (struct compose_unit, old, &edit->before)
        if (old->successor == new && (found == NULL || old->file == new->stored))
            found = old;
    return found;
}

/* The converter has warned of each line. That is enough for the script that adds a service. */
static void check_access(struct guard *g, const struct compose_unit *old, const struct compose_unit *new)
{
    _cleanup_(strlist_done) struct strlist gained = {0};
    struct finding finding = {.unit = new->name};
    const char *list;

    NAME_MAP_FOREACH (struct variable, access, new->accesses) {
        const char *line = name_map_name(access);

        if ((old != NULL && has_access(g, old, line)) || strlist_has(&gained, access->value))
            continue;
        strlist_add(&gained, access->value);
        if (finding.option == NULL) {
            finding.option = guard_text(g, "%.*s", (int)strcspn(line, "="), line);
            finding.value = strchr(line, '=') + 1;
        }
    }
    if (gained.count == 0)
        return;
    list = project_keep(g->texts, strlist_join(&gained, ", "));
    if (old == NULL) {
        finding.severity = SEVERITY_QUESTION;
        finding.what = guard_text(g, "it gets access to its machine by %s", list);
    } else {
        finding.severity = SEVERITY_ERROR;
        finding.overruled_by = CONSENT_FORCE;
        finding.what = guard_text(g, "it gains access to its machine by %s", list);
        finding.remedy = "undo that, or use --force if you trust the file and the image";
    }
    guard_add(g, finding);
}

void guard_access(struct guard *g)
{
    NAME_MAP_FOREACH (struct compose_unit, new, &g->edit->after)
        if (!new->is_kept)
            check_access(g, find_predecessor(g->edit, new), new);
}

/* ---- other applications ---- */

static bool is_confined(const struct compose_unit *unit)
{
    const struct quadlet *quadlet = unit->rules->quadlet;

    return unit->rules->service.is_restricted || (quadlet != NULL && strlist_has(&quadlet->networks, "none"));
}

/* Unless the user has written the key, the converter's warning has the cause. */
void guard_restriction(struct guard *g)
{
    NAME_MAP_FOREACH (struct compose_unit, old, &g->edit->before)
        if (edit_changes(old) && is_confined(old) && !is_confined(old->successor))
            guard_object(g, old->successor->name, CONSENT_FORCE,
                         "it loses its restriction, and can reach all applications of the cluster",
                         guard_text(g, "undo that, name those that it needs with `Needs=`, or use --force"));
}
